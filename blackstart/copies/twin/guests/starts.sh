# shellcheck shell=sh
# These parts run only in the twin of a hypervisor.

#: quorum
status=$(corosync-quorumtool -s 2>/dev/null)
votes=$(echo "$status" | sed -n 's/^Total votes: *//p')
case $status in *Quorate:*Yes*) echo quorate; exit ;; esac
[ -n "$votes" ] || exit
corosync-cmapctl -s quorum.cancel_wait_for_all u8 1
corosync-quorumtool -e "$votes"

#: libvirt_definition
exec virsh -q -c qemu:///system dumpxml --inactive --domain @ID@

#: libvirt_park
[ ! -e /run/libvirt/qemu/@ID@.pid ] || virsh -q -c qemu:///system destroy --domain @ID@
printf %s @DEFINITION@ | virsh -q -c qemu:///system define /dev/stdin

#: libvirt_start
exec virsh -q -c qemu:///system start --domain @ID@

#: libvirt_stop
[ ! -e /run/libvirt/qemu/@ID@.pid ] || exec virsh -q -c qemu:///system destroy --domain @ID@

#: proxmox_definition
exec cat /etc/pve/qemu-server/@ID@.conf

#: proxmox_park
[ ! -e /run/qemu-server/@ID@.pid ] || qm stop @ID@
printf %s @DEFINITION@ >/etc/pve/qemu-server/@ID@.conf

#: proxmox_start
exec qm start @ID@ --timeout 600

#: proxmox_stop
[ ! -e /run/qemu-server/@ID@.pid ] || exec qm stop @ID@

#: status
# virsh is not used, because its request would start a daemon that the boot has not started.
for id in @IDS@; do
    pid=
    for file in "/run/libvirt/qemu/$id.pid" "/run/qemu-server/$id.pid"; do
        [ ! -f "$file" ] || read -r pid <"$file"
    done
    [ ! -d "/proc/${pid:-none}" ] || { printf 'runs %s\n' "$id"; continue; }
    missing=1
    if [ -e "/etc/libvirt/qemu/autostart/$id.xml" ] || grep -qs '^onboot: 1' "/etc/pve/qemu-server/$id.conf"; then
        printf 'autostart %s\n' "$id"
    fi
done
[ -z "$missing" ] || journalctl -b -q --no-pager -o cat -u libvirtd -u virtqemud -u pve-guests |
    grep -E 'Failed to autostart VM|Starting VM [0-9]+ failed' | sed 's/^/log /'
:
