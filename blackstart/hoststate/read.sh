# shellcheck shell=sh
# shellcheck disable=SC2016,SC2086 # formats of other programs; lists are split on purpose

#: system
read -r value </proc/sys/kernel/osrelease && printf 'kernel %s\n' "$value"
read -r value </proc/sys/kernel/random/boot_id && printf 'boot %s\n' "$value"
[ ! -r /etc/os-release ] || while read -r value; do
    case $value in PRETTY_NAME=*) printf 'release %s\n' "${value#*=}" ;; esac
done </etc/os-release
for file in /run/systemd/container /run/.containerenv /.dockerenv /dev/.lxc-boot-id; do
    [ ! -e $file ] || echo 'container yes'
done
for file in /boot/vmlinuz-* /boot/vmlinux-* /lib/modules/*/vmlinuz; do
    [ -s "$file" ] || continue
    file=${file#/boot/vmlinu?-}; file=${file#/lib/modules/}
    [ ! -e "/lib/modules/${file%/vmlinuz}/modules.dep" ] || printf 'image %s\n' "${file%/vmlinuz}"
done
[ ! -e /run/reboot-required ] || echo 'reboot yes'
:

#: packages
if [ -s /var/lib/dpkg/status ]; then
    exec dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n'
fi
command -v rpm >/dev/null || { echo 'unknown the system has neither dpkg nor rpm'; exit 0; }
exec rpm -qa --qf 'installed %{NAME} %|EPOCH?{%{EPOCH}:}|%{VERSION}-%{RELEASE}\n'

#: modules
# A container sees the modules of its host.
for file in /run/systemd/container /run/.containerenv /.dockerenv /dev/.lxc-boot-id; do
    [ ! -e $file ] || exit 0
done
[ -e /proc/modules ] || exit 0
while read -r line; do printf 'loaded %s\n' "$line"; done </proc/modules
for file in /etc/modules /etc/modules-load.d/*.conf /usr/lib/modules-load.d/*.conf; do
    [ ! -r "$file" ] || while read -r name _ || [ -n "$name" ]; do
        case $name in [A-Za-z0-9]*) printf 'wanted %s\n' "$name" ;; esac
    done <"$file"
done
for device in /sys/bus/pci/devices/* /sys/bus/usb/devices/*:* /sys/bus/virtio/devices/*; do
    [ -r "$device/modalias" ] && read -r alias <"$device/modalias" || continue
    driver=''
    for bound in "${device%/devices/*}"/drivers/*/"${device##*/}"; do
        [ ! -e "$bound" ] || { driver=${bound%/*}; driver=${driver##*/}; }
    done
    printf 'device %s %s\n' "$alias" "$driver"
done
read -r release </proc/sys/kernel/osrelease
# An upgrade may remove the files of the kernel that still runs.
cd "/lib/modules/$release" 2>/dev/null && [ -r modules.dep ] || exit 0
[ ! -r modules.builtin ] || while read -r line; do printf 'builtin %s\n' "$line"; done <modules.builtin
exec cut -d : -f 1 modules.dep

#: units
[ -d /run/systemd/system ] || { echo 'unknown the system @NO_SYSTEMD@'; exit 0; }
TZ=UTC; export TZ
date +Now=%s || exit
# systemd unloads a unit that is neither enabled nor active; its file shows that it still exists.
printf Files=
for file in /etc/systemd/system/*.* /usr/lib/systemd/system/*.* /lib/systemd/system/*.*; do
    [ ! -f "$file" ] || printf '%s ' "${file##*/}"
done
echo
systemctl show -p SystemState -p UserspaceTimestamp -p UserspaceTimestampMonotonic || exit
echo
exec systemctl show --all -p @PROPERTIES@ -- '*.service' '*.socket' '*.timer' '*.path' '*.mount' \
    '*.automount'

#: ports
# The shell's `read` gets only the first digit of a number in /proc/sys.
low=$(cut -f 1 /proc/sys/net/ipv4/ip_local_port_range) && printf 'range %s\n' "$low"
cd /proc/net || exit
set -- tcp udp
[ ! -e tcp6 ] || set -- "$@" tcp6 udp6
grep -E '^ *[0-9]+: [0-9A-F:]+ 0+:0000 0[A7] ' "$@"
[ $? -le 1 ] || exit 2
# The listening programs are reported only if ss(8) is installed.
command -v ss >/dev/null || exit 0
ss -H -l -n -t -u -p 2>/dev/null | while read -r protocol _ _ _ at _ users; do
    case $users in *'(("'*'",pid='*) ;; *) continue ;; esac
    pid=${users#*'",pid='}; pid=${pid%%,*}; name=${users#*'(("'}; group=''
    [ ! -r "/proc/$pid/cgroup" ] || while read -r line; do
        case $line in 0::*|*:name=systemd:*) group=${line#*:*:} ;; esac
    done <"/proc/$pid/cgroup"
    printf 'owner\t%s\t%s\t%s\t%s\n' "$protocol" "${at##*:}" "${name%%'"'*}" "$group"
done
:

#: containers
# Any query would start a socket-activated Docker, so check that it is running first.
command -v docker >/dev/null || exit 0
[ -d /run/systemd/system ] || { echo 'unknown cannot check for Docker without systemd'; exit 0; }
systemctl is-active --quiet docker.service snap.docker.dockerd.service || exit 0
unset DOCKER_HOST; export DOCKER_CONTEXT=default
ids=$(docker ps -aq --no-trunc) || { echo 'unknown this user cannot query Docker'; exit 0; }
date +%s || exit
[ -n "$ids" ] || exit 0
docker inspect --type container --format @FORMAT@ $ids && exit 0
# A container may have exited and been removed in the meantime.
ids=$(docker ps -aq --no-trunc) || exit
[ -z "$ids" ] || exec docker inspect --type container --format @FORMAT@ $ids

#: files
# Left out: other file systems (/etc/pve), history, caches, passwords, and what every boot writes.
exec find /etc -xdev \( -name .git -o -name 'shadow*' -o -name 'gshadow*' -o -name '*.cache' \
    -o -path /etc/lvm/archive -o -path /etc/lvm/backup -o -path /etc/ssl/certs \
    -o -path /etc/pki/ca-trust/extracted -o -path '/etc/selinux/*/*' -o -path /etc/adjtime \
    -o -path /etc/.updated -o -path /etc/fake-hwclock.data -o -path /etc/resolv.conf \) -prune \
    -o -type f -size -2048 -exec sha256sum {} + 2>&1
