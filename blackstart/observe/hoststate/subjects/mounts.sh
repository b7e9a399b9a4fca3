# shellcheck shell=sh

#: mounts
cat /proc/1/mountinfo 2>/dev/null || cat /proc/self/mountinfo || exit
[ ! -d /dev/disk/by-uuid ] || exec ls -l /dev/disk/by-uuid
