# rusdctl for bash: . <(rusdctl completion bash)

# Sets words to the unquoted words of $1, and quote to the quote that is still open.
_rusdctl_split()
{
    local i c
    words=('') quote=
    for ((i = 0; i < ${#1}; i++)); do
        c=${1:i:1}
        case $quote$c in
        \'\' | \"\") quote= ;;
        \' | \") quote=$c ;;
        \\) words[-1]+=${1:(++i):1} ;;
        \"\\) [[ ${1:i+1:1} == [\$\`\"\\] ]] && c=${1:(++i):1}; words[-1]+=$c ;;
        [[:space:]]) [[ ${words[-1]} ]] && words+=('') ;;
        *) words[-1]+=$c ;;
        esac
    done
}

_rusdctl()
{
    local line=${COMP_LINE:0:COMP_POINT} words quote kept candidate kind c open=
    # readline replaces only $2, which begins after an open quote, '=' or ':'.
    _rusdctl_split "${line%"${2-${line##*[ =:]}}"}"
    kept=${words[-1]}
    _rusdctl_split "$line"
    COMPREPLY=()
    # insert-completions (42) removes the open quote, and only its first word follows what is kept.
    if ((${COMP_TYPE-0} == 42)); then
        [[ $kept ]] && return 0
        quote=
    fi
    while IFS= read -r candidate; do
        kind=${candidate##*$'\t'} candidate=${candidate%$'\t'*}
        [[ $kind == prefix || ($kind != key && $candidate == *=) ]] && open=1
        candidate=${candidate#"$kept"}
        case $quote in
        \') [[ $candidate == *\'* ]] && continue ;;
        \") [[ $candidate == *[\"!]* ]] && continue
            for c in \\ \$ \`; do candidate=${candidate//"$c"/\\"$c"}; done ;;
        *) [[ $candidate ]] && printf -v candidate %q "$candidate" ;;
        esac
        COMPREPLY+=("$candidate")
    done < <("${words[0]}" __complete "${words[@]:1}" 2>/dev/null)
    [[ $open ]] && compopt -o nospace
    return 0
}
complete -o default -F _rusdctl rusdctl
