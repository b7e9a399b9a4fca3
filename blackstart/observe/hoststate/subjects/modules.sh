# shellcheck shell=sh
# shellcheck disable=SC2086 # a loop over fixed paths

#: modules
# A container sees the modules of its host.
[ -z "${container_type?}" ] || exit 0
[ -e /proc/modules ] || exit 0
while read -r line; do printf 'loaded %s\n' "$line"; done </proc/modules
for file in /etc/modules /etc/modules-load.d/*.conf /usr/lib/modules-load.d/*.conf; do
    [ ! -r "$file" ] || while read -r name _ || [ -n "$name" ]; do
        case $name in [A-Za-z0-9]*) printf 'wanted %s\n' "$name" ;; esac
    done <"$file"
done
for device in /sys/bus/pci/devices/* /sys/bus/usb/devices/*:* /sys/bus/virtio/devices/*; do
    [ -r "$device/modalias" ] && read -r alias <"$device/modalias" || continue
    driver=''
    for bound in "${device%/devices/*}"/drivers/*/"${device##*/}"; do
        [ ! -e "$bound" ] || { driver=${bound%/*}; driver=${driver##*/}; }
    done
    printf 'device %s %s\n' "$alias" "$driver"
done
read -r release </proc/sys/kernel/osrelease
# An upgrade may remove the files of the kernel that still runs.
cd "/lib/modules/$release" 2>/dev/null && [ -r modules.dep ] || exit 0
[ ! -r modules.builtin ] || while read -r line; do printf 'builtin %s\n' "$line"; done <modules.builtin
exec cut -d : -f 1 modules.dep
