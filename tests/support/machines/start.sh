#!/bin/sh
# Starts a systemd of its own from this computer's programs, and becomes it. `machine.py` runs it
# in new namespaces (mounts, processes, control groups, network). The computer's files are
# read-only in there, and so are its kernel's settings; all else is in memory.
#   $1: an empty directory    $2: the machine's disk, a directory that outlives it
#   $3...: directories to be seen in there, also below those that it has anew
set -eu
top=$1 disk=$2
shift 2
mount -t tmpfs -o mode=0755 machine "$top"
mkdir "$top/root" "$top/dev"
mount --bind / "$top/root"
mount -o remount,bind,ro "$top/root"
for device in null zero full random urandom tty; do
    touch "$top/dev/$device"
    mount --bind "/dev/$device" "$top/dev/$device"
done
cd "$top/root"
mount --rbind "$top/dev" ./dev
for directory in tmp run root etc/systemd usr/local/sbin usr/lib/systemd/system \
    usr/lib/systemd/system-generators; do
    mount -t tmpfs -o mode=0755 machine "./$directory"
done
mkdir -p "$disk/var/lib" "$disk/units" "$disk/programs" ./etc/systemd/system
mount --bind "$disk/var" ./var
mount --bind "$disk/units" ./etc/systemd/system
mount --bind "$disk/programs" ./usr/local/sbin
mount -t proc -o nosuid,nodev,noexec proc ./proc
mount --bind ./proc/sys ./proc/sys
mount -o remount,bind,ro ./proc/sys
mount -t sysfs -o ro sysfs ./sys
mount -t tmpfs -o mode=0755 machine ./sys/fs/cgroup
mount -t cgroup2 cgroup2 ./sys/fs/cgroup
for seen; do
    [ ".$seen" -ef "$seen" ] || { mkdir -p ".$seen" && mount --bind "$seen" ".$seen"; }
done
printf '[Manager]\nDefaultTimeoutStopSec=5s\nLogTarget=null\n' >./etc/systemd/system.conf
for target in sysinit basic timers sockets paths shutdown; do
    printf '[Unit]\nDefaultDependencies=no\n' >"./usr/lib/systemd/system/$target.target"
done
printf '[Unit]\nDefaultDependencies=no\nWants=timers.target\n' >./usr/lib/systemd/system/all.target
# shellcheck source=/dev/null
[ ! -e "$disk/before-boot" ] || . "$disk/before-boot" # a test's own changes to the root
exec chroot . /usr/bin/env -i container=machine PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    /lib/systemd/systemd --unit=all.target
