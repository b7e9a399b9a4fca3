# shellcheck shell=sh
# Runs on the real host, as root: creates, checks and removes the snapshot that a twin boots from.

#: prologue
export LC_ALL=C TZ=UTC LVM_SUPPRESS_FD_WARNINGS=1 PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"

#: lvm_unchanged
[ "$(vgs --noheadings -o vg_seqno @GROUP@ | tr -d ' ')" = @SEQNO@ ]

#: lvm_create
# setsid: LVM suspends the volume for a moment, and a timeout must not kill it in between.
# monitoring=0: dmeventd would stay running, and could grow the snapshot.
setsid -w lvcreate -qq --config 'backup{archive=0} activation{monitoring=0}' --snapshot \
    --permission r --chunksize 32k --size @SIZE@b --name @NAME@ @GROUP@/@VOLUME@

#: lvm_remove
volume=@GROUP@/@NAME@
lvs "$volume" >/dev/null 2>&1 || exit 0
# After a lost connection, our disk reader still has the device open.
if device=$(readlink -e "/dev/$volume"); then
    grep -ls 'blackstart-reade[r]' /proc/[0-9]*/cmdline | cut -d/ -f3 | while read -r reader; do
        if readlink "/proc/$reader"/fd/* | grep -qxF "$device"; then kill "$reader"; fi
    done
fi
setsid -w lvremove -qq --config 'backup{archive=0} activation{monitoring=0}' --yes "$volume"

#: lvm_absent
volumes=$(lvs --noheadings -o lv_name @GROUP@) || exit
! echo "$volumes" | tr -d ' ' | grep -qxF @NAME@

#: lvm_status
state=$(dmsetup status @DEVICE@) || exit
case $state in *' snapshot '[0-9]*) ;; *) echo "it is full" >&2; exit 1 ;; esac

#: zfs_possible
[ "$(zpool list -H -o checkpoint @POOL@)" = - ]

#: zfs_checkpoint
# Sets $created to the time of the pool's checkpoint, if it has one. A pool that is not imported
# yet may still have a checkpoint, so that is an error.
pool=@POOL@ record=@RECORD@ marker=@MARKER@
read_checkpoint() {
    status=$(zpool status "$pool") || return
    created=$(echo "$status" | sed -n 's/^ *checkpoint: created \([^,]*\),.*/\1/p')
}
# Sets $owner of that checkpoint to blackstart, other or unknown. Releases that marked it with a
# snapshot stored its time in a property, which stays in the pool's history without the snapshot.
# shellcheck disable=SC2317,SC2329 # called by the parts below
read_owner() {
    owner=unknown
    if [ -e "$record" ]; then ours=$(cat "$record") || return 0
    elif ! ours=$(zfs get -H -o value blackstart:checkpoint "$marker" 2>/dev/null); then
        ours=$(zpool history "$pool" | grep -F " $marker" |
            sed -n 's/.* blackstart:checkpoint=\(.*\) [^ ]*$/\1/p' | tail -n 1)
        [ -n "$ours" ] || return 0
    fi
    # Empty or "-": the creation was interrupted before it recorded the time.
    case $ours in ''|-|"$created") owner=blackstart ;; *) owner=other ;; esac
}

#: zfs_create
# Never snapshot a dataset here: see the docstring of zfs.py.
read_checkpoint || exit
[ -z "$created" ] || { echo none >"$record"; echo "$pool has a checkpoint already" >&2; exit 1; }
true >"$record" && sync -f "$record" || exit
zpool checkpoint "$pool" || { echo none >"$record"; exit 1; }
read_checkpoint && [ -n "$created" ] && echo "$created" >"$record" && exit 0
# The timer may have fired meanwhile, and removed the record with its own files.
zpool checkpoint -d "$pool"
exit 1

#: zfs_remove
read_checkpoint || exit
if [ -n "$created" ] && read_owner && [ "$owner" = blackstart ]; then
    zpool checkpoint -d "$pool" || exit
fi
! zfs list "$marker" >/dev/null 2>&1 || zfs destroy "$marker"

#: zfs_absent
read_checkpoint || exit
if [ -n "$created" ] && read_owner && [ "$owner" != other ]; then
    echo "ZFS pool $pool still has a checkpoint, created $created UTC;" \
        "unless it is your own, discard it: zpool checkpoint -d $pool" >&2
    exit 1
fi
snapshots=$(zfs list -H -o name -t snapshot -d 1 "$pool") || exit
! echo "$snapshots" | grep -qxF "$marker"

#: zfs_status
state=$(zpool list -Hp -o health,capacity @POOL@) || exit
# shellcheck disable=SC2086  # two fields
set -- $state
[ "$1" = ONLINE ] || { echo "the pool is $1" >&2; exit 1; }
[ "$2" -lt @FULL@ ] || { echo "the pool is $2% full" >&2; exit 1; }
zpool status @POOL@ | grep -o 'checkpoint: created [^,]*' || { echo "it was discarded" >&2; exit 1; }

#: zfs_txg
zpool history -i @POOL@ | sed -n 's/.* checkpointed uberblock txg=\([0-9]*\).*/\1/p' | tail -n 1

#: btrfs_is
[ "$(btrfs inspect-internal rootid @PATH@)" = @ID@ ]

#: btrfs_prepare
# Private, because a subvolume's own parent directory may be.
mkdir -m 700 @DIRECTORY@ && btrfs filesystem sync @DIRECTORY@ >/dev/null || exit
timeout @SECONDS@ btrfs subvolume sync @DIRECTORY@ >/dev/null
exit 0

#: btrfs_create
btrfs subvolume snapshot -r @PATH@ @TARGET@ >/dev/null

#: btrfs_sync
# btrfs drops deleted but open files from a new snapshot; commit that too.
btrfs filesystem sync @DIRECTORY@ >/dev/null

#: btrfs_remove
directory=@DIRECTORY@
[ -d "$directory" ] && ! [ -L "$directory" ] || exit 0
for snapshot in "$directory"/[0-9]*; do
    [ -L "$snapshot" ] || ! [ -d "$snapshot" ] || btrfs subvolume delete "$snapshot" >/dev/null
done
rmdir "$directory" && sync -f "${directory%/*}/"

#: btrfs_absent
# A file system that is not mounted yet may still have the snapshots.
[ "$(stat -f -c %T @MOUNT@)" = btrfs ] && ! [ -e @DIRECTORY@ ]

#: btrfs_status
# A balance moves the blocks of a snapshot, which gives it a new generation.
for snapshot in @DIRECTORY@/[0-9]*; do
    shown=$(btrfs subvolume show "$snapshot") || exit
    # shellcheck disable=SC2046  # word splitting joins the lines
    echo "${snapshot##*/}" $(echo "$shown" | awk '/^\t(Subvolume ID|Generation):/ { print $NF }')
done
