# shellcheck shell=sh

#: state
# The script's arguments are the instance's name and its project.
@MAY_ASK@
state=$(incus --force-local query "/1.0/instances/$1/state?project=$2") || exit 1
pid=$(printf '%s\n' "$state" | grep -E '^[[:space:]]"pid":' | tr -dc 0-9)
age=0
[ "${pid:-0}" = 0 ] || age=$(ps -o etimes= -p "$pid")
printf '%s\n' "$age" "$state"

#: inside
@MAY_ASK@
state=$(incus --force-local exec "$1" --project "$2" -- systemctl is-system-running 2>&1)
printf '%s\n' "$?" "$state"

#: starts
# The daemon's unit becomes active once it has tried to start every instance. If the boot has ended
# without it, no instance will start. The order matters, since the boot may end between the two.
grep '^btime ' /proc/stat
systemctl is-system-running
systemctl is-active incus.service
true
