#!/bin/sh
# Boot a machine as a systemd container. container.py starts this script as the first process of
# new mount and PID namespaces, so all mounts, loop devices and processes end with it.
set -eu
verb=$1
REBOOT=133 # the exit code of systemd-nspawn when the container reboots
mounts=/run/machine

supervise() {
    mount -t tmpfs -o mode=755 run /run
    mkdir -p $mounts/base $mounts/disk $mounts/root $mounts/guests
    mount -o loop,ro,noload "$IMAGE" $mounts/base
    mount -o loop,noatime "$DISK" $mounts/disk
    cd $mounts
    [ -d disk/upper ] || { mkdir disk/upper disk/work; tar -xpf "$SEED" -C disk/upper --numeric-owner; }
    mount -t overlay "$NAME" root -o lowerdir=base,upperdir=disk/upper,workdir=disk/work
    # Loop devices belong to the whole computer, so the container gets its guests' disks mounted.
    for volume in $GUEST_DISKS; do
        mkdir "guests/${volume%/*}"
        mount -o loop,noatime "disk/data/vz/images/$volume" "guests/${volume%/*}"
    done
    code=$REBOOT
    while [ "$code" = $REBOOT ]; do
        code=0
        sh "$0" isolate || code=$?
    done
    exit "$code"
}

# Give each boot a new cgroup, and an uptime that starts at zero. systemd-nspawn needs process 1
# to be inside that cgroup.
isolate() {
    group=$(mktemp -d "$CGROUP/boot-XXXXXX")
    chmod 755 "$group"
    echo $$ >"$group/cgroup.procs"
    monotonic=$("$PYTHON" -I -S -c 'import time; print(int(time.monotonic()))')
    read -r uptime _ </proc/uptime
    exec unshare --mount-proc --pid --cgroup --time --monotonic="-$monotonic" \
        --boottime="-${uptime%.*}" --fork sh "$0" boot
}

# The image's own systemd-nspawn makes /sys and /proc/sys read-only, except for the container's
# network settings. It grants neither CAP_SYS_MODULE nor CAP_SYS_TIME.
boot() {
    # mount(2) refuses to mount cgroup2 directly on top of itself, so cover the existing mount.
    mount -t tmpfs cover /sys/fs/cgroup
    # Outside a cgroup namespace, this mount would change the computer's cgroup options.
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    libraries=$mounts/base/usr/lib/x86_64-linux-gnu
    export SYSTEMD_NSPAWN_NETWORK_MAC="$MAC" SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
    # Without CAP_SYS_NICE, no process can get real-time priority over the user's programs.
    $libraries/ld-linux-x86-64.so.2 --library-path $libraries:$libraries/systemd \
        $mounts/base/usr/bin/systemd-nspawn --boot --quiet --keep-unit --register=no \
        --settings=no --directory=$mounts/root --machine="$NAME" --network-bridge="$BRIDGE" \
        --link-journal=no --resolv-conf=off --timezone=off --console=read-only \
        --system-call-filter='@keyring bpf' --drop-capability=CAP_SYS_NICE \
        --bind=$mounts/disk/data:/srv/local --bind=$mounts/guests:/run/blackstart-rack/disks \
        --bind-ro=$mounts/base:/run/blackstart-rack/base systemd.show_status=error
}

case $verb in supervise | isolate | boot) "$verb" ;; *) exit 2 ;; esac
