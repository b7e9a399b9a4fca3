# shellcheck shell=sh disable=SC2086 # lists of matches

#: boots
# Every query uses indexed fields, and only the listed fields leave the host. journalctl -q silently
# omits what this user may not read, so check access first.
for file in /run/log/journal/*/ /run/log/journal/*/system.journal /var/log/journal/*/system.journal
do ! closed "$file" || exit 0; done
for file in /var/log/journal/*/system.journal; do [ ! -e "$file" ] || echo persistent=yes; done
[ -z "${container_type?}" ] || echo container=yes
set -f
fields=MESSAGE_ID,UNIT,SHUTDOWN,KERNEL_USEC,INITRD_USEC,USERSPACE_USEC,_SOURCE_REALTIME_TIMESTAMP
kept='^(__(REALTIME|MONOTONIC)_TIMESTAMP|_SOURCE_REALTIME_TIMESTAMP|MESSAGE_ID|UNIT|SHUTDOWN'
kept="$kept|(KERNEL|INITRD|USERSPACE)_USEC"
journal() { journalctl --system -q --no-pager -o export --output-fields=$fields "$@"; }
# A boot that lasts months has a million unit entries: stop reading soon after "Startup finished".
start_of() {
    journal "$1" _PID=1 @STARTS@ MESSAGE_ID=@FINISHED@ MESSAGE_ID=@IN_CONTAINER@ |
        grep -E -m 12000 "$kept)=" | grep -m 1 -B 12000 -A 1500 '^USERSPACE_USEC='
}
last_of() { journal -n 1 "$1" | grep -E "$kept)="; }
end_of() {
    longest=@LONGEST_S@
    journal -r -n 1500 --since="@$((${2%??????} - longest))" "$1" _PID=1 @STOPS@ + \
        "$1" _UID=0 MESSAGE_ID=@JOURNAL_STOPPED@ MESSAGE_ID=@SHUTDOWN@ | grep -E "$kept)="
}

read -r began _ </proc/uptime
IFS=- read -r a b c d e </proc/sys/kernel/random/boot_id
present=_BOOT_ID=$a$b$c$d$e
index=$(journal -r -n 100 _UID=0 MESSAGE_ID=@JOURNAL_STARTED@ MESSAGE_ID=@JOURNAL_STOPPED@ \
    MESSAGE_ID=@SHUTDOWN@ + _PID=1 UNIT=shutdown.target) || exit
echo "boot=${present#*=}"
start=$(start_of "$present")
printf '%s\n' "$start"
last_of "$present" || echo "clock=$(date +%s) $began"
if [ -z "$start" ] || [ -d /sys/firmware/efi ]; then
    timeout -k 1 @SHOW_S@ systemctl show -p FirmwareTimestampMonotonic \
        -p UserspaceTimestampMonotonic -p FinishTimestampMonotonic
fi
if [ -z "$start" ]; then
    echo part=shown
    timeout -k 1 @SHOW_S@ systemctl show -p Id -p InactiveExitTimestampMonotonic \
        -p ActiveEnterTimestampMonotonic '*.service' '*.target' '*.mount' '*.scope' 'ssh*.socket' |
        head -n 8000
fi

# Read the newest boot first, and older ones only while time remains.
listed=$present count=1 boot='' at=''
for line in $index; do
    case $line in
    __REALTIME_TIMESTAMP=*) at=${line#*=}; continue ;;
    _BOOT_ID=*) boot=$line; continue ;;
    MESSAGE_ID=*) case $listed in *"$boot"*) continue ;; esac ;;
    *) continue ;;
    esac
    read -r now _ </proc/uptime
    [ $count -lt @BOOTS@ ] && [ $((${now%.*} - ${began%.*})) -lt @ENOUGH_S@ ] || break
    listed="$listed $boot" count=$((count + 1))
    echo "boot=${boot#*=}"
    start_of "$boot"
    if [ "$line" = MESSAGE_ID=@JOURNAL_STARTED@ ]; then last_of "$boot"; else end_of "$boot" "$at"; fi
done
echo part=index
printf '%s\n' "$index" | grep -E "$kept|_BOOT_ID)="
:

#: restarts
set -f
fields=MESSAGE_ID,UNIT,_SOURCE_REALTIME_TIMESTAMP
journal() { journalctl --system -q --no-pager -o export --output-fields=$fields "$@"; }
units=$(journal -r -n 200 _PID=1 JOB_TYPE=restart | grep '^UNIT=' | sort -u)
[ -n "$units" ] || exit 0
journal -r -n 800 _PID=1 $units @JOBS@ |
    grep -E '^((__REALTIME|__MONOTONIC|_SOURCE_REALTIME)_TIMESTAMP|_BOOT_ID|MESSAGE_ID|UNIT)='
:

#: tasks
# Print START:KIND:VMID: END for Proxmox VE's tasks, without their user and result.
grep -hsE '^UPID(:[^:]*){4}:(qm|vz)(start|shutdown):' /var/log/pve/tasks/index.1 \
    /var/log/pve/tasks/index | tail -n 1000 | cut -d: -f5-7,9 | cut -d' ' -f1,2

#: started
# Incus has no unit per guest, nor has libvirt without machined. Both write these files at a start.
stat -c '%Y %n' /run/incus/*/lxc.conf /run/incus/*/qemu.pid /run/libvirt/qemu/*.pid \
    /run/libvirt/lxc/*.pid 2>/dev/null
:
