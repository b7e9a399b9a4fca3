# shellcheck shell=sh

#: killed
# Without a persistent journal there is no previous boot, and nothing is printed.
command -v journalctl >/dev/null || exit 0
journal() { journalctl -b -1 -q --no-pager --since=@@SINCE@ _PID=1 "$@" 2>/dev/null; }
journal -o cat | grep -F "' timed out" | while IFS= read -r line; do
    printf '%s\n' "$line"
    journal -o short-monotonic "UNIT=${line%%: *}" | awk -F '[][]' '
        /]: Stopping / { began = $2 }
        /: State .* timed out/ && began { seconds = $2 - began }
        END { printf "waited %d\n", seconds }'
done
:

#: edited
# systemd creates this socket when it starts.
[ -e /run/systemd/notify ] || exit 0
find /etc -xdev -name .git -prune -o -type f -cnewer /run/systemd/notify -printf '%C@ %p\n' 2>/dev/null | head -n 200
