# shellcheck shell=sh

#: restore
# Argument: "start", "check" or "status". The drill, `recover` and the dead-man timer share the
# files below, and so the limit of attempts.
record=@RECORD@
are_requirements_running() { @REQUIREMENTS@; }
is_running() { @PROOF@; }
is_starting() { @UNDER_WAY@; }
is_restarting() { @RESTARTING@; }
start() { @START@; }
inspect() {
    read -r now _ </proc/uptime
    now=${now%.*} attempts=0 attempted_at=0
    [ ! -s "$record" ] || read -r attempts attempted_at <"$record"
    # Requirements come first: a start, or even a query, could start one of them.
    if ! are_requirements_running; then state=waiting
    elif is_starting; then state=starting
    elif ! is_running; then state=down
    elif [ $((now - attempted_at)) -lt "@STABLE_S@" ]; then state=starting
    else state=running
    fi
} </dev/null >/dev/null 2>&1
inspect
case $1 in
check) [ $state = running ]; exit ;;
status) echo "$state $attempts $(cat "$record.needed" 2>/dev/null || echo 0)"; exit ;;
esac
umask 077
mkdir -p "${record%/*}"
[ $state != running ] || [ -e "$record.seen" ] || touch "$record.seen"
[ $state = down ] && [ "$attempts" -lt "@MAX_ATTEMPTS@" ] || exit 0
[ "$attempts" = 0 ] || [ $((now - attempted_at)) -ge "@PAUSE_S@" ] || exit 0
# If it was back minutes ago, then the fault is not why it is down now.
[ -z "$(find "$record.seen" -mmin +3 2>/dev/null)" ] || exit 0
echo "$((attempts + 1)) $now" >"$record"
is_restarting </dev/null >/dev/null 2>&1 || echo "$((attempts + 1))" >"$record.needed"
# A full /run must not prevent the start, so its errors are not redirected to a file.
error=$(umask 022; start 2>&1 >/dev/null </dev/null)
printf '%s\n' "$error" >"$record.error"
read -r now _ </proc/uptime
echo "$((attempts + 1)) ${now%.*}" >"$record"
exit 0
