# shellcheck shell=sh

#: machine
printf 'uid %s\narch %s\n' "$(id -u)" "$(uname -m)"
while read -r key value _; do
    case $key in MemTotal: | MemAvailable:) printf '%s %s\n' "${key%:}" "$value" ;; esac
done </proc/meminfo
printf 'cpus %s\n' "$(grep -c '^processor' /proc/cpuinfo)"
for key in sys_vendor product_name product_serial product_uuid chassis_asset_tag; do
    [ ! -r /sys/class/dmi/id/$key ] || printf '%s %s\n' $key "$(cat /sys/class/dmi/id/$key)"
done
sed -n 's/^ID\(_LIKE\)\{0,1\}=/os /p' /etc/os-release
[ -z "${container_type?}" ] || echo 'container yes'
for path in /dev/disk/*/* /dev/mapper/* /dev/md* /dev/[sv]d* /dev/nvme* /dev/*/*; do
    [ ! -b "$path" ] || printf 'device %s\n' "$path"
done
grep -ahsv '^ *#' /etc/fstab /etc/crypttab /proc/cmdline /etc/zfs/zpool.cache |
    grep -ao '/dev/disk/by-id/[A-Za-z0-9:._+-]*' | sed 's/^/configured /'
# Ways to unlock a disk that need a TPM, a token or a server.
if grep -qsE '^[^#].*(tpm2-device|fido2-device|pkcs11-uri|keyscript)' /etc/crypttab ||
    command -v clevis >/dev/null; then
    echo 'unlocks yes'
fi
printf 'cmdline %s\n' "$(cat /proc/cmdline)"
findmnt -nrv -o SOURCE,FSTYPE,FSROOT / 2>/dev/null | sed 's/^/root /'
if grep -qsE '^[^#]*\<(driver:|Driver=)' /etc/netplan/*.yaml /etc/systemd/network/*; then
    echo 'by_driver yes'
fi
printf 'ssh %s\n' "${SSH_CONNECTION-}"

#: devices
show() { [ ! -r "$2" ] || { value=''; read -r value <"$2"; printf '%s %s\n' "$1" "$value"; }; }
drivers() (
    cd -P "$1" || exit
    printf 'path %s\n' "$PWD"
    while [ "$PWD" != /sys ] && [ "$PWD" != / ]; do
        [ ! -e driver ] || (cd -P driver && printf 'driver %s\n' "${PWD##*/}")
        cd ..
    done
)
for disk in /sys/block/*; do
    [ -e "$disk/device" ] && [ -r "$disk/dev" ] || continue
    printf '\ndisk %s\n' "${disk##*/}"
    show sectors "$disk/size"
    show logical "$disk/queue/logical_block_size"
    show physical "$disk/queue/physical_block_size"
    show rotational "$disk/queue/rotational"
    show serial "$disk/serial"
    for key in serial vendor model; do show $key "$disk/device/$key"; done
    show wwid "$disk/wwid"
    drivers "$disk/device"
    read -r number <"$disk/dev"
    sed -n -e 's/^E:\(ID_SERIAL_SHORT\|ID_SCSI_SERIAL\|ID_MODEL\|ID_WWN\|ID_BUS\)=/\1 /p' \
        "/run/udev/data/b$number"
done 2>/dev/null
for nic in /sys/class/net/*; do
    [ -e "$nic/device" ] || continue
    printf '\nnic %s\n' "${nic##*/}"
    [ ! -e "$nic/phy80211" ] || echo 'wireless yes'
    [ ! -e "$nic/device/physfn" ] || echo 'virtual yes'
    drivers "$nic/device"
done
for member in /sys/block/md*/md/dev-*; do
    [ -e "$member/block" ] || continue
    printf '\nmember %s\n' "$(cd -P "$member/block" && echo "$PWD")"
    show start "$member/block/start"
    show sectors "$member/block/size"
    show metadata "${member%/*}/metadata_version"
    show degraded "${member%/*}/degraded"
done
:

#: efi
[ -d /sys/firmware/efi ] || exit 0
echo uefi
cd /sys/firmware/efi/efivars || exit 0
for file in Boot[0-9A-F][0-9A-F][0-9A-F][0-9A-F]-8be4df61-* BootOrder-8be4df61-* \
    BootNext-8be4df61-* SecureBoot-8be4df61-*; do
    [ ! -r "$file" ] || printf '%s %s\n' "${file%%-*}" "$(od -An -v -tx1 "$file" | tr -d ' \n')"
done
