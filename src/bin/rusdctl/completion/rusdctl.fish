# rusdctl for fish: rusdctl completion fish >~/.config/fish/completions/rusdctl.fish
function __rusdctl_complete
    set -l words (commandline -opc)
    set -l word (commandline -ct | string unescape)
    # fish would not quote a leading tilde.
    command $words[1] __complete $words[2..-1] "$word" 2>/dev/null | string match -v '~*'
end
complete -c rusdctl -f -a '(__rusdctl_complete)'
