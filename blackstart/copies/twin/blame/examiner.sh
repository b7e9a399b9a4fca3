# shellcheck shell=sh

#: guest
# A container of Proxmox VE that starts at boot needs its storages and its bind mounts.
file=/etc/pve/lxc/@NAME@.conf
if sed '/^\[/q' "$file" 2>/dev/null | grep -q '^onboot: 1'; then
    sed -nE -e '/^\[/q' -e 's,^(rootfs|mp[0-9]+): ([^/:]+):.*,Path=/mnt/pve/\2,p' \
        -e 's,^mp[0-9]+: /,Path=/,p' "$file"
fi
journalctl -b -q --no-pager --no-hostname -o short-monotonic -u incus -u libvirtd -u lxc -u lxd \
    --unit=pve-guests | grep -wF -- @NAME@ | tail -n 20

#: kernel
dmesg | grep -E @PATTERN@ | tail -n 10
