# shellcheck shell=sh

#: oom
# Keep only the newest lines: a container in a crash loop logs three for each kill, for months. Only
# the last status of the pipeline counts, so an empty result is valid. A rotated journal has lost
# the boot banner, but still shows each new kill.
journalctl -k -b -q --no-pager -o short-monotonic | {
    IFS= read -r first || exit 0
    echo '@HAS_LINES@'
    case $first in
    *'@BANNER@'*|*[Oo]'ut of memory'*|*oom-kill:*|*oom_reaper*) printf '%s\n' "$first" ;;
    esac
    exec grep -iE '@BANNER@|out of memory|oom-kill:|oom_reaper'
} | tail -n @MOST_LINES@

#: oom_count
# The counter exists since Linux 4.13, and is correct even if a starved journald has lost lines.
while read -r key amount; do
    case $key in oom_kill) echo "$amount" ;; esac
done </proc/vmstat

#: memory
while read -r key amount unit; do
    case $key in MemAvailable:) echo "$key $amount $unit" ;; esac
done </proc/meminfo
