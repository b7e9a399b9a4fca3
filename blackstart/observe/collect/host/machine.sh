# shellcheck shell=sh

#: container
printf 'container %s\n' "${container_type?}"
vendor=''
[ ! -r /sys/class/dmi/id/sys_vendor ] || read -r vendor </sys/class/dmi/id/sys_vendor || :
while read -r key flags; do
    case $key in flags)
        case " $flags " in *' hypervisor '*) vendor=QEMU ;; esac
        break ;;
    esac
done </proc/cpuinfo
[ "$vendor" != QEMU ] || echo virtual
while read -r key own effective rest; do
    case $key in Uid:) printf 'user %s\n' "$effective"; break ;; esac
done </proc/self/status

#: journal_seen
# journalctl -q does not say that it leaves out what this user may not read.
for file in /var/log/journal/*/system.journal /run/log/journal/*/system.journal; do
    ! closed "$file" || exit 0
done

#: last_end
# Without an earlier boot, journalctl's message differs before version 256, and differs again if no
# journal is kept. After a clean shutdown, the last line is journald's own; if /var is unmounted
# earlier, other lines show the shutdown.
[ -d /var/log/journal ] || { echo 'nothing kept'; exit 0; }
# The message id is that of a requested shutdown (sd-messages.h).
down='UNIT=shutdown.target + UNIT=umount.target + UNIT=final.target'
down="$down + MESSAGE_ID=98268866d1d54a499c4e98921d93bc40"
# shellcheck disable=SC2086 # several matches
said=$(journalctl -b -1 -q --no-pager -o cat -n 1 $down 2>&1); status=$?
case $said in
*'o journal boot entry'*|*'o such boot'*|*'no effect'*) echo 'no earlier boot'; exit 0 ;;
esac
[ "$status" -eq 0 ] || { printf '%s\n' "$said" >&2; exit "$status"; }
[ -z "$said" ] || { echo ordered; exit 0; }
last=$(journalctl -b -1 -q --no-pager -o cat -n 1) || exit
if [ "$last" = 'Journal stopped' ]; then echo ordered; else echo abrupt; fi

#: crashes
for file in /sys/fs/pstore/* /var/lib/systemd/pstore/*; do
    [ ! -e "$file" ] || printf '%s\n' "$file"
done
:

#: cluster_file
# This runs under a timeout: reading below /etc/pve hangs when its file system does (pmxcfs(8)).
own=/etc/corosync/corosync.conf
if [ ! -d /etc/pve ]; then
    [ -e "$own" ] && echo alone || echo none
    exit 0
fi
if [ ! -e "$own" ]; then
    [ ! -e /etc/pve/corosync.conf ] || { echo differs; exit 0; }
    # The file counts as absent only if /etc/pve is mounted (pmxcfs(8) creates this link).
    [ -L /etc/pve/local ] || exit 1
    echo none
    exit 0
fi
cmp -s /etc/corosync/corosync.conf /etc/pve/corosync.conf
case $? in 0) echo same ;; 1) echo differs ;; *) exit 1 ;; esac
