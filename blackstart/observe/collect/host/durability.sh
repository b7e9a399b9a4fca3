# shellcheck shell=sh

#: datasets
# A container sees its host's module, but has neither the device nor the program.
[ -e /dev/zfs ] && command -v zfs >/dev/null || exit 0
datasets=$(zfs list -H -t filesystem,volume -o sync,readonly,name) || exit
case $datasets in *disabled*) printf '%s\n' "$datasets" | grep ^disabled || : ;; esac

#: disks
# Prints SOURCE:TEXT, and only for definitions that mention an unsafe cache. The filters keep
# passwords and cloud-init data on the host.
set --
for directory in /etc/pve/qemu-server /etc/libvirt/qemu /run/libvirt/qemu; do
    hidden $directory || closed $directory
    for file in "$directory"/*.conf "$directory"/*.xml; do
        [ ! -f "$file" ] || set -- "$@" "$file"
    done
done
files=''
[ $# = 0 ] || files=$(grep -lE 'cache=.?unsafe' -- "$@") || [ $? = 1 ] || exit 2
[ -z "$files" ] || printf '%s\n' "$files" | while IFS= read -r file; do
    grep -HoE -e '^\[|^template: 1|^(ide|sata|scsi|virtio)[0-9]+: .*cache=unsafe.*' \
        -e '<(disk|driver|target) [^>]*>|<(readonly|transient|/disk)' -- "$file"
done
# The entries are links into storage pools, which may be on a share, so none is followed.
machines=/var/lib/incus/virtual-machines
set -- "$machines"/*
[ -L "$1" ] || { [ -d $machines ] && [ ! -r $machines ]; } || exit 0
@MAY_ASK@
instances=$(incus --force-local query '/1.0/instances?recursion=1&all-projects=true') || exit
case $instances in *'"unsafe"'*) ;; *) exit 0 ;; esac
# Incus prints one value on each line. The brackets are kept, so that the result is still JSON.
echo 'incus:'
printf '%s\n' "$instances" |
    grep -E '[[{]$|^\s*[]}],?$|^\s*"(name|project|path|source|readonly|io\.cache)": ' |
    while read -r line; do printf 'incus:%s\n' "$line"; done
