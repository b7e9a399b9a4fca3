# shellcheck shell=sh
# Runs on the real host and only reads: lists the storage that can be snapshotted.

#: starts
grep -H . /sys/class/block/*/start

#: pools
command -v zpool >/dev/null && [ -d /sys/module/zfs ] || exit 0
for pool in $(zpool list -H -o name); do
    # shellcheck disable=SC2046  # word splitting joins the lines
    echo "pool $pool" $(zpool get -Hp -o value \
        health,capacity,readonly,checkpoint,feature@zpool_checkpoint "$pool")
    zpool list -vHPL -o name "$pool" | awk '$1 ~ /^\// { print "member", $1 }'
done

#: btrfs
for fs in /sys/fs/btrfs/*-*; do
    [ -d "$fs" ] || continue
    echo "fs ${fs##*/}"
    command -v btrfs >/dev/null || continue
    echo "checksum $(cat "$fs/checksum" 2>/dev/null || echo crc32c)"
    echo "operation $(cat "$fs/exclusive_operation" 2>/dev/null || echo none)"
    echo "used $(cat "$fs/allocation/data/bytes_used" 2>/dev/null || echo 0)"
    for it in "$fs"/allocation/*/raid*; do [ -d "$it" ] && echo "profile ${it##*/}"; done
    for it in "$fs"/devices/*; do
        echo "member ${it##*/}"
        mount=${mount:-$(findmnt -nf -o TARGET -S "/dev/${it##*/}")}
    done
    if [ -n "$mount" ]; then
        all=$(btrfs subvolume list "$mount") && fixed=$(btrfs subvolume list -r "$mount") || exit
        echo "$all" | sed -n 's/^ID \([0-9]*\) gen [0-9]* top level [0-9]* path /subvolume \1 /p'
        echo "$fixed" | sed -n 's/^ID \([0-9]*\) .*/readonly \1/p'
    fi
    mount=
done
