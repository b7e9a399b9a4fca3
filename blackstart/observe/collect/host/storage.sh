# shellcheck shell=sh

#: datasets
# A dataset without its own key has `none`, an unencrypted one `-`.
zfs get -H -o value,name -t filesystem,volume keylocation >/dev/null || exit
zfs get -H -o value,name -t filesystem,volume keylocation | while read -r key dataset; do
    case $key in
    none|-) continue ;;
    file://*) [ -e "${key#file://}" ] && word=there || { hidden "${key#file://}"; word=gone; } ;;
    prompt|*://*) word=asked
        case $(zfs get -H -o value keyformat "$dataset") in hex|raw) word=fed ;; esac ;;
    *) printf 'unknown %s %s\n' "$key" "$dataset"; continue ;;
    esac
    # A raw received backup has no key loaded: it is not in use here, now or after a boot.
    [ "$word" = there ] || [ "$(zfs get -H -o value keystatus "$dataset")" != unavailable ] ||
        word=locked
    printf '%s %s %s\n' "$word" "$key" "$dataset"
done
zfs get -H -o value,name -t filesystem canmount | while read -r value dataset; do
    [ "$value" != noauto ] || printf '%s - %s\n' "$value" "$dataset"
done

#: pool_cache
# Runs after `datasets`. zfs-import-cache.service imports what the cache file lists, whatever the
# property `cachefile` says now. The file is a packed list whose strings lie between control bytes.
cache=/etc/zfs/zpool.cache cached='|'
command -v zpool >/dev/null || exit 0
pools=$(zpool list -H -o name) || exit
[ -n "$pools" ] || exit 0
! closed $cache && ! hidden $cache || exit 0
if [ -s $cache ]; then
    cached="|$(tr -cs ' -~' '|' <$cache)|"
    # As packaged, the scan runs only without a cache.
    scan=systemd/system/zfs-import-scan.service
    [ -e /etc/$scan ] || [ -e /etc/$scan.d ] ||
        ! grep -qs "^Condition[A-Za-z]*=!$cache" /usr/lib/$scan /lib/$scan || echo 'unscanned - -'
fi
stores=''
[ ! -e /etc/pve/storage.cfg ] || closed /etc/pve/storage.cfg ||
    stores="|$(grep -E '^[[:space:]]+pool[[:space:]]' /etc/pve/storage.cfg | tr -s '\t\n /' '|')"
printf '%s\n' "$pools" | while read -r pool; do
    # The host's name is in the file, too. The length of a long name is a printable byte.
    names=$cached
    while [ "$names" != "${names#*"|hostname|$pool|"}" ]; do
        names="${names%%"|hostname|$pool|"*}|${names#*"|hostname|$pool|"}"
    done
    case $names in *"|$pool|"*) ;; *"|name|"?"$pool|"*) [ ${#pool} -ge 32 ] ;; *) [ -z "$pool" ] ;; esac ||
        printf 'uncached - %s\n' "$pool"
    case $stores in ''|*"|pool|$pool|"*) ;; *) printf 'unstored - %s\n' "$pool" ;; esac
done

#: pools
if [ -e /sys/module/zfs ]; then
    zpool list -H -o health,name >/dev/null || exit
    zpool list -H -o health,name | while read -r health pool; do
        printf 'zfs %s %s\n' "$health" "$pool"
    done
fi
for pool in /sys/fs/btrfs/*-*-*-*-*; do
    [ -d "$pool" ] || continue
    health=UNKNOWN
    for disk in "$pool"/devinfo/*/missing; do
        [ -r "$disk" ] && read -r missing <"$disk" || continue
        case $missing in 0) health=ONLINE ;; *) health=DEGRADED; break ;; esac
    done
    printf 'btrfs %s %s\n' "$health" "${pool##*/}"
done
found=
[ ! -e /sys/module/dm_raid ] || { found=$(dmsetup status --target raid) || exit; }
printf '%s\n' "$found" | while read -r name start length target level disks alive rest; do
    case $target/$alive in
    raid/*[!Aa]*) health=DEGRADED ;;
    raid/*) health=ONLINE ;;
    *) continue ;;
    esac
    printf 'lvm %s %s\n' "$health" "${name%:}"
done

#: lvm
# Omit the comments, which are most of the file.
set --
for file in /etc/lvm/lvm.conf /etc/lvm/lvmlocal.conf; do
    [ ! -f "$file" ] || set -- "$@" "$file"
done
[ $# -gt 0 ] || exit 0
exec grep -Hn -e '^[[:space:]]*[^#[:space:]]' -- "$@"

#: rooms
set -- /
for path in /boot /boot/efi /var /var/lib/docker; do
    [ ! -d "$path" ] || set -- "$@" "$path"
done
exec stat -f -c '%S %b %a %c %d %n' -- "$@"

#: device_names
# Only the device name leaves the host: a password may be beside it.
set --
for file in /etc/crontab /etc/cron.*/* /var/spool/cron/crontabs/* /etc/vzdump.conf \
    /etc/systemd/system/*.service /usr/local/bin/* /usr/local/sbin/*; do
    [ ! -f "$file" ] || set -- "$@" "$file"
done
[ $# -gt 0 ] || exit 0
exec grep -IHnoP -m 20 \
    '^[^#]*\K/dev/(sd[a-z]+|hd[a-z]|x?vd[a-z]+|nvme\d+n\d+|mmcblk\d+)(p?\d+)?\b' -- "$@"

#: export_links
# exportfs resolves the links in configured paths that exist (nfs-utils, getexportent).
for file in /etc/exports /etc/exports.d/*.exports; do
    [ -r "$file" ] || continue
    while read -r line || [ -n "$line" ]; do
        case $line in
        \"/*) written=${line#\"} written=${written%%\"*} ;;
        /*) written=${line%%[[:blank:]]*} ;;
        *) continue ;;
        esac
        # shellcheck disable=SC2059 # the format is the path, for its escapes
        case $written in
        *%*) path=$written ;;
        *) path=$(printf "$written") ;; # of octal escapes, as \040
        esac
        [ -e "$path" ] && printf '%s\n%s\n' "$written" "$(readlink -f -- "$path")"
    done <"$file"
done
:
