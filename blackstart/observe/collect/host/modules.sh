# shellcheck shell=sh

#: built_modules
# Helper modules are split, merged and renamed between releases. So only two kinds count: modules
# that services request by name, and hardware or out-of-tree drivers that no other module depends
# on. The file system type of every mount counts too, as does the driver of every network interface,
# disk and disk controller. In modules.dep the module is left of the colon. An upgrade may have
# removed the directory of the running kernel.
read -r running </proc/sys/kernel/osrelease
set -- /lib/modules/"$running"/modules.dep
[ -e "$1" ] || set -- /lib/modules/*/modules.dep
[ -e "$1" ] || exit 0
loaded=/.ko found='' used=' '
while read -r source target kind rest; do
    case $used in *" $kind "*) ;; *) used="$used$kind " ;; esac
done </proc/self/mounts
for driver in $(readlink /sys/class/net/*/device/driver/module /sys/block/*/device/driver/module \
    /sys/class/scsi_host/*/device/../driver/module 2>/dev/null); do
    used="$used${driver##*/} "
done
for module in /sys/module/*; do loaded="$loaded
/${module##*/}.ko"; done
for file in $(cut -d: -f1 -- "$@" | tr - _ | grep -F -e "$loaded"); do
    name=${file##*/}; name=${name%%.ko*} users=1
    case $name in
    bridge|br_netfilter|veth|vxlan|geneve|wireguard|tun|macvlan|ipvlan|bonding|8021q|openvswitch|\
    ipip|ip_gre|ip_vs|ip_vs_rr|ip_set|xt_set|nf_tables|nf_nat|nf_conntrack|nft_compat|iptable_*|\
    ip6table_*|xt_nat|xt_conntrack|xt_addrtype|xt_MASQUERADE|xt_comment|xt_mark|xt_multiport|\
    kvm_intel|kvm_amd|vhost_net|vfio_pci|dm_crypt|dm_thin_pool|iscsi_tcp|nvme|nvme_tcp|rbd|nbd|\
    drbd|zram|cdc_acm|btusb|zfs|nvidia|overlay|nfsd|i915|amdgpu) ;;
    # systemd and initrds load these whether they are used or not.
    ip_tables|ip6_tables|nfs|nfsv[34]|cifs|ceph|fuse|btrfs|xfs|f2fs|bcachefs|reiserfs|ntfs3|exfat|\
    raid[0-9]*|bcache|dm_multipath)
        [ ! -r "/sys/module/$name/refcnt" ] || read -r users <"/sys/module/$name/refcnt"
        [ "$users" != 0 ] || continue ;;
    *) case $used in *" $name "*) ;; *)
        case $file in
        kernel/nvidia*|kernel/drivers/net/ethernet/*|kernel/drivers/net/usb/*|\
        kernel/drivers/net/wireless/*|kernel/drivers/usb/serial/*|kernel/drivers/scsi/*/*|\
        kernel/drivers/ata/*|kernel/drivers/media/usb/*) ;;
        kernel/*) continue ;;
        esac
        for holder in "/sys/module/$name"/holders/*; do [ ! -e "$holder" ] || continue 2; done ;;
        esac ;;
    esac
    while [ "$name" != "${name#*_}" ]; do name=${name%%_*}.${name#*_}; done
    found=$found${found:+'|'}$name
done
[ -n "$found" ] || exit 0
set --
for file in /lib/modules/*/modules.dep /lib/modules/*/modules.builtin; do
    [ ! -e "$file" ] || set -- "$@" "$file"
done
exec grep -HoE "^[^:]*/($found)\.ko" "$@"
