# shellcheck shell=sh
# shellcheck disable=SC2154 # owners.sh sets $container

#: keepalived
# A daemon in a container counts if it uses this machine's network; that of a guest does not.
root='' file='' engine='' processes=''
# shellcheck disable=SC2013 # these paths have no spaces
for path in $(grep -lsx keepalived /proc/[0-9]*/comm); do
    pid=${path%/comm}
    # shellcheck disable=SC3013 # dash, BusyBox and bash all have -ef
    [ "$pid/ns/net" -ef /proc/self/ns/net ] || continue
    processes="$processes _PID=${pid##*/}"
    [ -z "$root" ] || continue
    root=$pid/root
    file=$(tr '\0' ' ' <"$pid/cmdline" | sed -nE 's/.* (-f|--use-file)[ =]*([^ ]+).*/\2/p')
    echo 'daemon running'
    find_owner "${pid##*/}"; print_owner
done
! systemctl -q is-enabled keepalived.service 2>/dev/null || echo 'daemon enabled'
# Passwords stay on the host.
show() {
    [ -r "$1" ] && [ "$2" -lt 4 ] || return 0
    sed -E '/auth_pass/s/auth_pass[[:space:]]+[^[:space:]]+//; s/^/config /' "$1"; echo
    sed -nE 's/^[[:space:]]*include[a-z]*[[:space:]]+([^[:space:]]+).*/\1/p' "$1" |
        while read -r pattern || [ -n "$pattern" ]; do
            case $pattern in /*) pattern=$root$pattern ;; *) pattern=${1%/*}/$pattern ;; esac
            for included in $pattern; do (show "$included" $(($2 + 1))); done
        done
}
for file in $file /etc/keepalived/keepalived.conf /usr/local/etc/keepalived/keepalived.conf; do
    [ ! -e "$root$file" ] || { show "$root$file" 0; break; }
done
read -r line </proc/sys/kernel/hostname; echo "hostname $line"
ip -o address show | while read -r _ _ _ line _; do echo "address ${line%/*}"; done
# Only the running daemon's messages count: an earlier one may have been in another state.
{
    # shellcheck disable=SC2086 # one argument for each process
    journalctl -b -q -o cat -n 10000 SYSLOG_IDENTIFIER=Keepalived_vrrp $processes
    [ -z "$engine" ] || timeout -k 1 5 "$engine" logs --tail 10000 \
        --since "$(timeout -k 1 5 "$engine" inspect -f '{{json .State.StartedAt}}' "$container" | tr -d '"')" \
        "$container" 2>&1
} 2>/dev/null | sed -nE '/ [Ee]ntering |VRRP_Script\(|for tracked process|effective priority/s/^/log /p' |
    tail -n 1000
systemctl list-units --type=service --state=running --plain --no-legend 2>/dev/null |
    while read -r line _; do echo "running $line"; done
:
