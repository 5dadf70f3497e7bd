#compdef rusdctl
# rusdctl for zsh: rusdctl completion zsh >"${fpath[1]}/_rusdctl"
_rusdctl()
{
    local -a plain open keys prefixes
    local line candidate description
    # With its open quote closed, so that (Q) can remove it.
    local word=$QIPREFIX${PREFIX-$words[CURRENT]}${QIPREFIX#\$}
    while IFS= read -r line; do
        candidate=${line%$'\t'*} description=${line##*$'\t'}
        case $description:$candidate in
        key:*) keys+=("$candidate") ;;
        prefix:*) prefixes+=("$candidate") ;;
        *=) open+=("${candidate//:/\\:}:$description") ;;
        *) plain+=("${candidate//:/\\:}:$description") ;;
        esac
    done < <("${words[1]}" __complete "${(@Q)words[2,CURRENT-1]}" "${(Q)word}" 2>/dev/null)
    # zsh does not quote keys for backquotes.  Within other quotes, it opens them only for the first
    # of several keys that it inserts, so these get only what they have in common.
    local -a all=("${keys[@]}" "${prefixes[@]}")
    if [[ ${(j::)all} == *[^[:alnum:]_+./:@-]* ]]; then
        [[ $PREBUFFER${LBUFFER//\\?} == *\`* ]] && return 1
        if [[ $compstate[quote] && ${#all} -gt 1 ]]; then
            word=$all[1]
            for candidate in "${all[@]}"; do
                while [[ $candidate != "$word"* ]]; do word=${word%?}; done
            done
            keys=() prefixes=("$word")
        fi
    fi
    (( ${#plain} )) && _describe rusdctl plain
    (( ${#open} )) && _describe option open -S ''
    (( ${#keys} )) && compadd -a keys
    (( ${#prefixes} )) && compadd -S '' -a prefixes
    (( ${#plain} + ${#open} + ${#keys} + ${#prefixes} )) || _files
}
# Read for the first completion, or by the user.
if [[ $funcstack[1] == _rusdctl ]]; then _rusdctl; else compdef _rusdctl rusdctl; fi
