# shellcheck shell=sh

#: volatile_files
# Lists the directory and change time of files that a boot deletes. Red Hat and SUSE keep a /tmp that
# is on a disk, and a file in /etc/tmpfiles.d replaces the packaged one (tmpfiles.d(5)).
set --
rules=/etc/tmpfiles.d/tmp.conf emptied=no
[ -e $rules ] || rules=/usr/lib/tmpfiles.d/tmp.conf
! grep -qsE '^D!? +/tmp[/[:blank:]]\s*[-0-9]' $rules || emptied=yes
while read -r source target kind rest; do
    case $kind/$target in
    tmpfs//tmp) emptied=yes ;;
    *//dev|*//sys/*|*//proc/*|*//run/*|*//var/log*|*/kubelet/*|*/docker/*|*/containers/*|*/lx[cd]/*|*/incus/*) ;;
    tmpfs//?*|ramfs//?*) set -- "$@" "$target" ;;
    esac
done </proc/self/mounts
if [ $emptied = yes ]; then set -- "$@" /tmp/; else set -- "$@" /tmp/systemd-private-*; fi
read -r uptime rest </proc/uptime
echo "clock $(date +%s.%N) $uptime"
for top; do
    find "$top" -xdev -maxdepth 6 \( -name systemd -o -name udev -o -name 'docker*' -o -name 'container*' \
        -o -name 'qb-*' -o -name 'blackstart*' -o -name '@CANARY@*' -o -name log -o -name '*cache*' \) \
        -prune -o -type f -size +0 ! -name '*.pid' -printf 'file %C@ %h\n' 2>/dev/null | head -n 20000
done | awk '$1 == "file" {
    time = $2; sub(/^file [^ ]+ /, "")
    if (time > newest[$0]) newest[$0] = time
    if (!($0 in oldest) || time < oldest[$0]) oldest[$0] = time
} END { for (path in newest) print "directory", oldest[path], newest[path], path }'
