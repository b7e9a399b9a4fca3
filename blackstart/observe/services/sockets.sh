# shellcheck shell=sh

#: addresses
[ -O /proc/1 ] || { echo 'only root can see which process listens' >&2; exit 1; }
cd /proc || exit
# One process for each network namespace, starting with PID 1.
# shellcheck disable=SC2012
ls -l [0-9]*/ns/net 2>/dev/null | awk '$(NF-1) == "->" { print $(NF-2) + 0, $NF }' | sort -n |
    awk '!listed[$2]++ { print $1 }' | while read -r pid; do
    if [ "$pid" = 1 ]; then ip -o address; else nsenter -t "$pid" -n ip -o address 2>/dev/null; fi |
        awk -v pid="$pid" '{ print pid, $2, $4 }'
done

#: nft
! command -v nft >/dev/null || nft -j list ruleset 2>/dev/null || :

#: iptables
# Rules may be in both back ends. With -t, the program would load a table that is not in use.
set -- @PROGRAM@-save
! command -v @PROGRAM@-nft-save >/dev/null || set -- @PROGRAM@-nft-save
if grep -qsx nat /proc/net/@TABLES@_names && command -v @PROGRAM@-legacy-save >/dev/null; then
    set -- "$@" @PROGRAM@-legacy-save
fi
for program; do
    ! command -v "$program" >/dev/null || "$program" 2>/dev/null | sed -n '/^[*]nat/,/^COMMIT/p'
done

#: sockets
pid=@PID@
if [ "$pid" = 1 ]; then sockets=$(ss -Hulnp); else sockets=$(nsenter -t "$pid" -n ss -Hulnp); fi || exit
printf '%s\n' "$sockets"
cd /proc || exit
for pid in 1 $(printf '%s\n' "$sockets" | grep -o 'pid=[0-9]*' | cut -c 5- | sort -u); do
    grep -asHE '^(0:|[0-9]+:name=systemd):' "$pid/cgroup"
    grep -asH '' "$pid/comm"
    # Only these arguments are printed, because those of other programs may hold secrets.
    ! grep -qsx docker-proxy "$pid/comm" || echo "$pid/proxy:$(tr '\0' ' ' <"$pid/cmdline")"
done
