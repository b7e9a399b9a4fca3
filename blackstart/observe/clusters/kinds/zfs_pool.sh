# shellcheck shell=sh

#: states
# This starts no process, and reads no disk. zpool(8) can spin up a pool's disks, so it runs only
# for a pool that is damaged, or while a scrub or resilver has its kernel threads.
zfs_pools=''
for zfs_path in /proc/spl/kstat/zfs/[A-Za-z]*/state; do
    { [ -r "$zfs_path" ] && read -r zfs_state <"$zfs_path"; } || continue
    zfs_path=${zfs_path%/state}
    echo "zfs $zfs_state ${zfs_path##*/}"
    { [ "$zfs_state" = ONLINE ] && ! runs dsl_scan_iss; } || zfs_pools="$zfs_pools${zfs_path##*/}
"
done
[ -z "$zfs_pools" ] || ! command -v zpool >/dev/null || QUERIED=$zfs_pools @DETAILS@ || :

#: details
printf %s "$QUERIED" | while read -r pool; do zpool status "$pool"; done | sed 's/^/status /'
