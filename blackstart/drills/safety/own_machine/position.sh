# shellcheck shell=sh
#: process
# The host may see the process under another ID, if it runs in a container.
pid=
# shellcheck disable=SC2013 # the paths have no spaces
for status in $(grep -lsE '^NSpid:.*[[:space:]]@PID@$' /proc/[0-9]*/status); do
    directory=${status%/status}
    [ "$(readlink "$directory/ns/pid")" != '@NAMESPACE@' ] || pid=${directory#/proc/}
done
[ -n "$pid" ] || exit 1
[ "$(stat -Lc %d:%i "/proc/$pid/root")" = "$(stat -c %d:%i /)" ] || echo container yes
while [ "${pid:-0}" -gt 1 ]; do
    grep -E '^0::|name=systemd:' "/proc/$pid/cgroup" | cut -d: -f3- | sed 's/^/cgroup /'
    tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^SSH_CONNECTION=\([^ %]*\).*/client \1/p'
    pid=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$pid/status")
done 2>/dev/null
