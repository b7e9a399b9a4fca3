# shellcheck shell=sh

#: name_servers
list() {
    [ -r "$2" ] || return 0
    while read -r keyword address _ || [ -n "$keyword" ]; do
        [ "$keyword" != nameserver ] || printf '%s %s\n' "$1" "$address"
    done <"$2"
}
list host /etc/resolv.conf
list resolved /run/systemd/resolve/resolv.conf
