# shellcheck shell=sh

#: driver_changes
# Rules that are older than the boot have already taken effect. In a container's configuration, the
# snapshots start at the first bracket.
set -- /etc/modprobe.d/*.conf
[ -e "$1" ] || exit 0
while read -r key booted; do [ "$key" != btime ] || break; done </proc/stat
changed=$(stat -L -c '%Y %n' -- "$@" /etc/modules /etc/modules-load.d/*.conf 2>/dev/null)
IFS='
'
set --; listed=no
for line in $changed; do
    [ "${line%% *}" -gt "$booted" ] || continue
    case $line in
    *modprobe.d/*) set -- "$@" "${line#* }" ;;
    *) ! grep -qs '^vfio.pci' "${line#* }" || listed=yes ;;
    esac
done
[ $# -gt 0 ] || [ $listed = yes ] || exit 0
ids='^\s*options\s+vfio.pci\s+([^#]*\s)?ids=\S+'
rules=$(grep -HnosE -e '^\s*blacklist\s+\S+' -e '^\s*install\s+\S+\s+\S*(true|false)\s*$' \
    -e "$ids" -- /dev/null "$@"
[ $listed = no ] || grep -HnosE "$ids" /etc/modprobe.d/*.conf)
[ -n "$rules" ] || exit 0
for line in $rules; do printf 'rule %s\n' "$line"; done
unset IFS
! grep -qsE '^(softdep.*)?vfio.pci|^force_drivers.*vfio.pci' /etc/modprobe.d/*.conf /etc/modules \
    /etc/modules-load.d/*.conf /etc/initramfs-tools/modules /etc/dracut.conf.d/*.conf || echo vfio
for node in /sys/class/drm/* /sys/class/net/* /sys/class/tty/tty[UA]* /sys/class/video4linux/* \
    /sys/class/dvb/* /sys/class/apex/* /sys/class/accel/* /sys/bus/pci/drivers/nvidia/0*; do
    name='' id='' device=$node/device
    case $node in */nvidia/*) device=$node name=/dev/nvidiactl ;; esac
    cd -P "$device/driver/module" 2>/dev/null || continue
    for file in "$node/uevent" "$device/uevent"; do
        while IFS='=' read -r key value; do
            case $key in
            DEVNAME) name=${name:-/dev/$value} ;;
            PCI_ID) id=$value ;;
            INTERFACE) [ ! -r "$node/operstate" ] || {
                read -r state <"$node/operstate"; [ "$state" != up ] || name=${node##*/}; } ;;
            esac
        done <"$file"
    done
    [ -z "$name" ] || printf 'device %s %s %s\n' "$name" "${PWD##*/}" "$id"
done
for file in /etc/pve/lxc/*.conf /var/lib/lxc/*/config; do
    case $file in */config) [ ! -d /etc/pve/lxc ] || continue ;; esac
    [ -f "$file" ] && ! closed "$file" || continue
    row=0
    while read -r line || [ -n "$line" ]; do
        row=$((row + 1))
        case $line in
        '['*) break ;;
        dev[0-9]*/dev/*|lxc.mount.entry*/dev/*) line=/dev/${line#*/dev/}
            printf 'given %s:%s:%s\n' "$file" $row "${line%%[, ]*}" ;;
        esac
    done <"$file"
done
:
