# shellcheck shell=sh

#: arrays
# This starts no process, and reads no disk. Without the module there is no array.
[ ! -e /proc/mdstat ] || {
    while read -r line; do printf '%s\n' "$line"; done </proc/mdstat && {
        [ ! -e /etc/synoinfo.conf ] || echo '@SYNOLOGY@'
        for md_link in /dev/disk/by-id/md-uuid-*; do
            for md_device in /dev/md[0-9]*; do
                # shellcheck disable=SC3013 # dash, BusyBox and bash all have -ef
                [ ! "$md_link" -ef "$md_device" ] || echo "uuid ${md_device#/dev/} ${md_link#*md-uuid-}"
            done
        done
    }
}
