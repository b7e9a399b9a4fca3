# shellcheck shell=sh
# These parts run on the live hypervisor, and only read.

#: image
manager=@MANAGER@ source=@SOURCE@
case $manager:$source in
*:/*) path=$source ;;
proxmox:*) path=$(pvesm path "$source") || exit ;;
*) path=$(virsh -c qemu:///system vol-path --pool "${source%%/*}" --vol "${source#*/}") || exit ;;
esac
case $path in
/*) [ -e "$path" ] || { echo missing; exit; } ;;
*) echo remote; exit ;;
esac
# The hypervisor can read such a device, but its twin has none.
[ ! -b "$path" ] || ! lsblk -nrso TRAN "$path" | grep -qE '^(iscsi|fc|fcoe)$' || echo san
# -U takes no lock, so the running guest is not disturbed.
exec qemu-img info -U -f @FORMAT@ --backing-chain --output=json "$path"
