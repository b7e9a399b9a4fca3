# shellcheck shell=sh

#: system
read -r value </proc/sys/kernel/osrelease && printf 'kernel %s\n' "$value"
read -r value </proc/sys/kernel/random/boot_id && printf 'boot %s\n' "$value"
read -r value </proc/sys/kernel/hostname && printf 'hostname %s\n' "$value"
[ ! -r /etc/os-release ] || while read -r value; do
    case $value in PRETTY_NAME=*) printf 'release %s\n' "${value#*=}" ;; esac
done </etc/os-release
[ -z "${container_type?}" ] || echo 'container yes'
for file in /boot/vmlinuz-* /boot/vmlinux-* /lib/modules/*/vmlinuz; do
    [ -s "$file" ] || continue
    file=${file#/boot/vmlinu?-}; file=${file#/lib/modules/}
    [ ! -e "/lib/modules/${file%/vmlinuz}/modules.dep" ] || printf 'image %s\n' "${file%/vmlinuz}"
done
[ ! -e /run/reboot-required ] || echo 'reboot yes'
:
