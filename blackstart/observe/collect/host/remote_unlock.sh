# shellcheck shell=sh

#: unlock_address
# The files are in the order in which the initrd reads them. Without any setting it uses DHCP.
echo '/etc/initramfs-tools/initramfs.conf:1:'
for file in /etc/initramfs-tools/initramfs.conf /etc/initramfs-tools/conf.d/*; do
    [ -f "$file" ] && ! closed "$file" || continue
    row=0
    while read -r line || [ -n "$line" ]; do
        row=$((row + 1)) line=${line#export }
        case $line in IP=*) printf '%s:%s:%s\n' "$file" $row "${line#IP=}" ;; esac
    done <"$file"
done
set -f; read -r line </proc/cmdline
for word in $line; do
    case $word in ip=*) printf '/proc/cmdline:1:%s\n' "${word#ip=}" ;; esac
done
