# shellcheck shell=sh

#: files
# Left out: other file systems (/etc/pve), history, caches, passwords, and what every boot writes.
exec find /etc -xdev \( -name .git -o -name 'shadow*' -o -name 'gshadow*' -o -name '*.cache' \
    -o -path /etc/lvm/archive -o -path /etc/lvm/backup -o -path /etc/ssl/certs \
    -o -path /etc/pki/ca-trust/extracted -o -path '/etc/selinux/*/*' -o -path /etc/adjtime \
    -o -path /etc/.updated -o -path /etc/fake-hwclock.data -o -path /etc/resolv.conf \) -prune \
    -o -type f -size -2048 -exec sha256sum {} + 2>&1
