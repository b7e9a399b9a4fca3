# shellcheck shell=sh

#: sourced
# interfaces(5) can source files anywhere, and these can source others.
sourced() {
    [ -r "$1" ] && [ "$2" -gt 0 ] || return 0
    while read -r word pattern rest || [ -n "$word" ]; do
        case $word in source) ;; source-directory) pattern="$pattern/*" ;; *) continue ;; esac
        case $pattern in /*) ;; *) pattern=${1%/*}/$pattern ;; esac
        blocked 'hidden ' find "$pattern"
        for more in $pattern; do
            case $more in "$1".d/*|/etc/network/interfaces.d/*) ;; *) show "$more" words ;; esac
            sourced "$more" "$(($2 - 1))"
        done
    done <"$1"
}

#: staged
# Even an empty interfaces.new replaces the current file at boot (pvenetcommit.service). netplan
# regenerates its files whenever a configuration is applied, and at boot (netplan-generate(8)).
# cloud-init may write the same configuration again before it records its result.
staged=none newest=''
[ ! -f /etc/network/interfaces.new ] || staged=staged
for file in /run/systemd/network/10-netplan-* /run/cloud-init/result.json \
    /run/NetworkManager/system-connections/netplan-*; do
    [ -e "$file" ] && { [ -z "$newest" ] || [ "$file" -nt "$newest" ]; } && newest=$file
done
for file in /etc/netplan/*.yaml; do
    [ -e "$file" ] && [ -n "$newest" ] && [ "$file" -nt "$newest" ] && staged=staged
done
echo $staged
