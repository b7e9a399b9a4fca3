# shellcheck shell=sh
# These parts run on the live hypervisor, and only read.

#: machines
# Files are read, because virsh could start a daemon and its guests. libvirt reads them again at boot.
hide='s/ passwd="[^"]*"//g; s/ passwd=.[^ />]*//g; /^ *(cipassword|sshkeys):/d'
for file in /run/libvirt/qemu/*.pid /run/qemu-server/*.pid; do
    pid=
    [ ! -f "$file" ] || read -r pid <"$file"
    [ "$file" != /run/libvirt/qemu/driver.pid ] && [ -d "/proc/${pid:-none}" ] || continue
    name=${file##*/}
    name=${name%.pid}
    case $file in
    /run/libvirt/*)
        [ -f "${file%.pid}.xml" ] || continue
        [ ! -e "/etc/libvirt/qemu/autostart/$name.xml" ] || printf '\n@@ autostart %s\n' "$name"
        printf '\n@@ libvirt %s\n' "$name"
        sed -E "$hide" "/etc/libvirt/qemu/$name.xml" 2>/dev/null
        printf '\n@@ running %s\n' "$name"
        sed -E "$hide" "${file%.pid}.xml"
        ;;
    *)
        printf '\n@@ proxmox %s\n' "$name"
        sed -E "$hide" "/etc/pve/qemu-server/$name.conf" 2>/dev/null
        ;;
    esac
done
:

#: facts
[ ! -e /etc/pve/corosync.conf ] || echo cluster
[ ! -f /etc/pve/ha/resources.cfg ] || sed -nE 's/^(vm|ct): *([0-9]+).*/ha \2/p' /etc/pve/ha/resources.cfg
[ ! -d /etc/pve/lxc ] || echo pct
[ ! -S /var/lib/incus/unix.socket ] || echo incus
if [ -d /etc/libvirt/qemu ] && systemctl is-active --quiet libvirt-guests.service; then
    # The last setting is in effect; distributions differ in the script's default.
    grep -hsE '^ON_BOOT=' /usr/libexec/libvirt-guests.sh /usr/lib/libvirt/libvirt-guests.sh \
        /etc/default/libvirt-guests /etc/sysconfig/libvirt-guests | tail -n 1
fi
:
