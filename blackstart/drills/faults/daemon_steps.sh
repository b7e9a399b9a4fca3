# shellcheck shell=sh

#: functions
# The record has the PID and start time of each process that the program had when it was killed.
# Workers can outlive their daemon, so only a process that is not in the record counts as a new one.
unit='@UNIT@' killed='@RECORDS@/@UNIT@.killed'
list_program() {
    list_processes | unit=$unit awk '$6 == ENVIRON["unit"] && $8 == "@PROGRAM@" { print $1, $3 }'
}
is_running() { list_program | grep -qx "$1 $2"; }
has_daemon() {
    if [ -e "$killed" ]; then list_program | grep -qvxFf "$killed"; else list_program | grep -q .; fi
}
kill_daemon() {
    is_running "$1" "$2" || { echo "the process $1 of $unit has ended since the plan" >&2; return 1; }
    (umask 077; mkdir -p "${killed%/*}" && list_program >"$killed.new") || return
    kill -KILL "$1" && mv "$killed.new" "$killed"
}
# They would keep the port that the new daemon needs.
end_orphans() {
    list_program | grep -sxFf "$killed" | while read -r pid _; do kill "$pid"; done
}
