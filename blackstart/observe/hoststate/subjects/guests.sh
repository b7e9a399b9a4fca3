# shellcheck shell=sh

#: guests
# Only the words up to the name are printed, because later ones may hold a console password.
grep -lsE '^(kvm|qemu-system-.*|qemu-kvm|lxc-start|incusd|lxd|libvirt_lxc)$' /proc/[0-9]*/comm |
    while IFS=/ read -r _ _ pid _; do
        tr '\0' ' ' <"/proc/$pid/cmdline" |
            grep -oE -e '^\[lxc monitor\] [^ ]+ [^ ]+' -e ' -(id|name) [^ ]+' -e 'libvirt_lxc --name [^ ]+' \
                -e 'lxc-start( -F)? -n [^ ]+' |
            head -n 1
    done 2>/dev/null
:
