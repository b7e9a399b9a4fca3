# shellcheck shell=sh

#: say
say() { printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$3" "$4"; }

#: of_host
# Read the qcow2 header directly, since qemu-img(1) needs a lock and gives up at a missing file. It
# has the name of the backing file, and extensions for that file's format and for a data file.
look() {
    state=there
    [ -e "$2" ] || { state=missing; ! hidden "$2" >/dev/null || state=hidden; }
    [ "$1/$state" != program/there ] || [ -x "$2" ] || state=noexec
    real=$(readlink -m "$2") || state=hidden
    [ $state != missing ] || ! hidden "$real" >/dev/null || state=hidden
    say "$1" "$2" $state "$real"
}
part() {
    [ "$3" -gt 0 ] && [ "$3" -lt 1024 ] || return 1
    next=$(tail -c +$(($2 + 1)) "$image" | head -c "$3" | tr '\t\n' '??')
    case ${next%%/*} in '') ;; *:*) return 1 ;; *) next=${image%/*}/$next ;; esac
    say "$1" "$image" "$next"; look path "$next"
}
chain() {
    image=$1 depth=0
    while [ -f "$image" ] || [ -b "$image" ]; do
        depth=$((depth + 1))
        [ $depth -le @DEEPEST@ ] && bytes=$(od -An -v -tx1 -N512 "$image") ||
            { say unread "$image" hidden; return; }
        # shellcheck disable=SC2086  # split into words
        set -- $bytes; bytes=$*
        [ "$1$2$3$4" = 514649fb ] && [ $# -gt 20 ] || return
        at=$((0x${13}${14}${15}${16})) size=$((0x${17}${18}${19}${20}))
        front=${bytes%%44 41 54 41 00 00 *}
        [ "$front" = "$bytes" ] || {
            # shellcheck disable=SC2086  # split into words
            set -- ${bytes#"$front"}; part data $((${#front} / 3 + 8)) $((0x$7$8))
        }
        [ $at -gt 0 ] && part backing $at $size || return
        case $bytes in *'e2 79 2a ca 00 00 00 03 72 61 77'*) return ;; esac
        image=$next
    done
}
path() { look path "$1"; [ -z "$2" ] || chain "$1"; }
socket() { look socket "$1"; }
program() {
    case $1 in /*) look program "$1"; return ;; esac
    if command -v "$1" >/dev/null; then say program "$1" there; else say program "$1" missing; fi
}
interface() {
    for file in /etc/sysconfig/network*/ifcfg-"$1"; do
        ! grep -qsE '^(STARTMODE|ONBOOT)=.?(auto|boot|on|hotplug|yes)' "$file" ||
            say named "$1" "$file" makes
    done
    [ ! -e "/sys/class/net/$1" ] || { say interface "$1" there; return; }
    all=$(ip link) || return
    # shellcheck disable=SC2086  # split into words
    set -- "$1" $all
    case "$* " in *" altname $1 "*) state=there ;; *) state=missing ;; esac
    say interface "$1" $state
}
address() {
    all=$(ip -o addr) || return
    state=missing
    case $all in *" $1"[/\ ]*) state=there ;; esac
    ! grep -qs 1 /proc/sys/net/ipv4/ip_nonlocal_bind || state=there
    say address "$1" $state
}
pci() {
    at=/sys/bus/pci/devices/$1 state=there
    [ ! -e "$at/physfn" ] || state=volatile
    [ "$2" = yes ] || case $(readlink "$at/driver") in *vfio*) ;; *) state=unbound ;; esac
    [ -e "$at/iommu_group" ] || state=noiommu
    [ -e "$at" ] || state=missing
    say pci "$1" $state
}
usb() {
    state=missing
    for at in /sys/bus/usb/devices/*; do
        [ -e "$at/idVendor" ] || continue
        read -r vendor <"$at/idVendor"; read -r product <"$at/idProduct"
        read -r bus <"$at/busnum"; read -r number <"$at/devnum"
        [ -z "$2" ] || [ "$2" = "$vendor:$product" ] || continue
        case $3 in "bus $bus device $number" | "bus $bus port ${at##*-}") state=there; break ;; esac
        [ -z "$2" ] || case $state in missing) state=there ;; *) state=several ;; esac
    done
    say usb "$1" $state
}
mdev() {
    state=volatile
    ! grep -qs '"auto"' /etc/mdevctl.d/*/"$1" || state=there
    [ -e "/sys/bus/mdev/devices/$1" ] || state=missing
    say mdev "$1" $state
}

#: of_libvirt
# The value of a secret is never read; it is a file beside the secret's definition.
secret() {
    all=$(@VIRSH@ secret-list) && brief=$(@VIRSH@ secret-list --ephemeral) || return
    uuid=$(printf '%s\n' "$all" | while read -r id _ usage; do
        [ "$id" != "$1" ] && [ "$usage" != "$1" ] || { echo "$id"; break; }
    done)
    state=there
    set -- "$1" /etc/libvirt/secrets/"$uuid".*
    [ $# -gt 2 ] || [ ! -e "$2" ] || state=novalue
    case $brief in *"$uuid"*) state=volatile ;; esac
    [ -n "$uuid" ] || state=missing
    say secret "$1" $state
}
filter() {
    if said=$(@VIRSH@ nwfilter-dumpxml --nwfilter "$1" 2>&1); then say filter "$1" there; else
        case $said in *'filter not found'*) say filter "$1" missing ;; esac
    fi
}
machine() {
    said=$(@VIRSH@ domcapabilities --machine "$1" --emulatorbin "$2" --arch "$3" \
        --virttype "$4" 2>&1)
    case $said in
    *'<domainCapabilities'*) say machine "$1 $2" there ;;
    *'the machine '*' is not supported'*) say machine "$1 $2" unsupported ;;
    esac
}

#: makers
# Only the names of files leave the host.
set -- @WORDS@
words=$(printf '%s\n' "$@")
grep -RsIHF -e "$words" --exclude='*~' --exclude='*.bak' --exclude='*.old' --exclude='*.orig' \
    --exclude-dir='*.wants' --exclude-dir='*.requires' -D skip \
    /etc/libvirt/hooks /etc/systemd/system /usr/local/lib/systemd/system /etc/tmpfiles.d \
    /usr/lib/tmpfiles.d /etc/udev/rules.d /etc/modprobe.d /etc/sysfs.conf /etc/sysfs.d \
    /etc/rc.local /etc/rc.d/rc.local /etc/init.d /etc/crontab /etc/cron.d /var/spool/cron \
    /etc/network /etc/netplan /etc/systemd/network /etc/NetworkManager /etc/sysconfig/network* \
    /etc/networkd-dispatcher /etc/netctl /etc/openvpn /usr/local/bin /usr/local/sbin /root/bin \
    /root/*.sh /opt/*.sh /opt/*/*.sh /usr/lib/systemd/system | while IFS=: read -r file line; do
    case $file:$line in
    *'link add '* | *'ip l a'* | *addbr* | *tuntap*add* | *.netdev:*Name=*) does=makes ;;
    *) does=names ;;
    esac
    for word in "$@"; do
        case $word in */'$') after='?' ;; *) after='[!A-Za-z0-9_./-]' ;; esac
        case " ${line%%#*} " in
        *[!A-Za-z0-9_-]"$word"$after*) say named "$word" "$file" $does ;;
        esac
    done
done
