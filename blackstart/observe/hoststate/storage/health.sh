# shellcheck shell=sh

#: health
# Only the kernel's memory is read, so this neither wakes a disk nor waits for a dead one.
value() { text=''; [ ! -r "$1" ] || IFS= read -r text <"$1"; printf ' %s' "${text:--}"; }
printf 'clock %s %s\n' "$(date +%s)" "$(cut -d ' ' -f 22 /proc/self/stat)"
for path in /sys/class/block/*; do
    printf 'block %s' "${path##*/}"
    value "$path/dev"; value "$path/device/state"
    value "$path/loop/offset"; value "$path/loop/backing_file"; echo
done
for path in /sys/fs/ext4/*; do
    read -r errors <"$path/errors_count" || continue
    printf 'ext4 %s %s' "${path##*/}" "$errors"
    if [ "$errors" != 0 ]; then
        value "$path/first_error_time"; value "$path/last_error_time"; value "$path/last_error_func"
        # The journal's thread starts when the file system is mounted.
        read -r task <"$path/journal_task"
        printf ' %s' "$(cut -d ' ' -f 22 "/proc/$task/stat" || echo -)" \
            "$(grep '^errors=' "/proc/fs/ext4/${path##*/}/options" || echo -)"
    fi
    echo
done 2>/dev/null
log=$(dmesg 2>/dev/null | grep -E @EVENTS@ | tail -n 400)
[ -z "$log" ] || printf '%s\n' "$log" | sed 's/^/kernel /'
# The kernel's own timestamps drift, so the time of a failure comes from the journal.
case $log in *Abort* | *read-only* | *readonly* | *hut*\ down*)
    timeout -k 1 @JOURNAL_S@ journalctl -k -q --no-pager -o short-unix -n 3000 2>/dev/null |
        grep -E @EVENTS@ | tail -n 400 | sed 's/^/journal /' ;;
esac
# An XFS that has shut down fails every stat(2). Otherwise the cached inode answers.
awk '{ mounts[$5] = $0 ~ / - xfs / ? $3 : "" }
    END { for (path in mounts) if (mounts[path] != "" && !seen[mounts[path]]++) print mounts[path], path }
' /proc/self/mountinfo | while read -r device path; do
    path=$(printf '%b' "$(printf '%s' "$path" | sed 's/\\/\\0/g')")
    case $(timeout -k 1 @STAT_S@ stat -c %i -- "$path" 2>&1) in
        *'Input/output error' | *'I/O error') echo "unreadable $device" ;;
    esac
done
:
