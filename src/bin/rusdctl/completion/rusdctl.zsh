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
    done < <(COMPLETION_QUOTES_KEYS=1 "${words[1]}" __complete "${(@Q)words[2,CURRENT-1]}" \
        "${(Q)word}" 2>/dev/null)
    (( ${#plain} )) && _describe rusdctl plain
    (( ${#open} )) && _describe option open -S ''
    (( ${#keys} )) && compadd -a keys
    (( ${#prefixes} )) && compadd -S '' -a prefixes
    (( ${#plain} + ${#open} + ${#keys} + ${#prefixes} )) || _files
}
# Read for the first completion, or by the user.
if [[ $funcstack[1] == _rusdctl ]]; then _rusdctl; else compdef _rusdctl rusdctl; fi
