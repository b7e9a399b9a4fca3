# shellcheck shell=sh

#: functions
# A file that is missing or closed to this user is a result, and no error.
exec 2>/dev/null
# `servers NAME...` prints the ids of the processes with these names, without their children.
servers() {
    patterns=''
    for program in "$@"; do patterns="$patterns -e $program"; done
    # shellcheck disable=SC2013,SC2086 # these paths and names have no spaces
    for path in $(grep -lsx $patterns /proc/[0-9]*/comm); do
        path=${path%/comm}
        read -r _ program _ parent _ <"$path/stat" || continue
        read -r line <"/proc/$parent/comm"
        [ "($line)" = "$program" ] || echo "${path#/proc/}"
    done
}
# `begin PID` starts the report on a server, and sets $root, $engine and $container. It fails for
# the server of a guest or pod, and for one that this user may not inspect.
# shellcheck disable=SC2154,SC3013 # owners.sh sets $engine; dash, BusyBox and bash have -ef
begin() {
    root=/proc/$1/root
    [ -d "$root/" ] || return 1
    find_owner "$1"
    [ -n "$engine" ] || [ "/proc/$1/ns/pid" -ef /proc/self/ns/pid ] || return 1
    echo 'server running'
    report_owner "$1"
}
# shellcheck disable=SC3013
report_owner() {
    print_owner
    awk 'FNR == 1 { file++ } /32 host LOCAL/ && !seen[file, last]++ { print tag, last } { last = $2 }' \
        tag=address "/proc/$1/net/fib_trie" tag=host-address /proc/self/net/fib_trie
    [ "/proc/$1/ns/net" -ef /proc/self/ns/net ] || while read -r _ to via _ _ _ _ mask _; do
        [ "$via" != 00000000 ] || [ "$to" = 00000000 ] || echo "network $to $mask"
    done <"/proc/$1/net/route"
    return 0
}
# `begin_stopped UNIT...` starts the report on a stopped server, if one of its units should run.
begin_stopped() {
    for unit in "$@"; do
        systemctl -q is-enabled "$unit" || continue
        echo 'server stopped'; echo "unit $unit"
        return 0
    done
    return 1
}
