# shellcheck shell=sh
# shellcheck disable=SC2016 # format strings of dpkg-query

#: kernel
read -r release </proc/sys/kernel/osrelease || exit
printf 'running//%s\n' "$release"
set --
for file in /boot/vmlinu[xz]* /boot/initr* /boot/grub*/grub.cfg /boot/loader/entries/* \
    /boot/firmware/*.txt; do
    [ ! -f "$file" ] || set -- "$@" "$file"
done
[ $# -eq 0 ] || exec stat -L -c '%n//%s %Y' "$@"

#: packages
if [ -s /var/lib/dpkg/status ]; then
    exec dpkg-query -W -f '${db:Status-Status} ${binary:Package} ${Version}\n'
elif command -v rpm >/dev/null; then
    exec rpm -qa --qf 'installed %{NAME} %{VERSION}-%{RELEASE}\n'
elif command -v pacman >/dev/null; then
    pacman -Q | sed 's/^/installed /'
elif [ -r /lib/apk/db/installed ]; then
    exec awk -F : '$1 == "P" { name = $2 } $1 == "V" { print "installed", name, $2 }' \
        /lib/apk/db/installed
fi

#: files
# Skip password hashes, and files that programs rewrite by themselves: caches, databases, logs.
# No path contains "//", so that separates a path from its attributes.
find /etc/ \( -name .git -o -name 'shadow*' -o -name 'gshadow*' -o -name '*.cache' \
    -o -name '*.db' -o -name '*.db-*' -o -name '*.log' -o -name '*.leases' -o -name '*.lock' \
    -o -name 'blkid.tab*' -o -path /etc/lvm/archive -o -path /etc/lvm/backup \
    -o -path /etc/ssl/certs -o -path /etc/pki/ca-trust/extracted -o -path '/etc/selinux/*/*' \
    -o -path /etc/adjtime -o -path /etc/.updated -o -path /etc/fake-hwclock.data \
    -o -path /etc/resolv.conf -o -path '/etc/cups/subscriptions.conf*' \
    -o -path /etc/pve \) -prune \
    -o -type l -exec stat -c '%n//%N' {} + \
    -o -exec stat -c '%n//%a %u:%g' {} + -type f -size -2048 -exec sha256sum {} + 2>/dev/null
# Most of Proxmox VE's /etc/pve is status, keys and other nodes' guests. Read only the settings.
for file in /etc/pve/*.cfg /etc/pve/*.conf /etc/pve/local/qemu-server/*.conf \
    /etc/pve/local/lxc/*.conf; do
    [ ! -f "$file" ] || sha256sum "$file" 2>/dev/null
done
:
