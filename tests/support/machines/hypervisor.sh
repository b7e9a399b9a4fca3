#!/bin/sh
# Starts a hypervisor of the rack without a virtual machine: the rack's own image, in namespaces as
# `start.sh` has them, with loop devices for its guests' disks. Nothing is written to the image.
#   $1: an empty directory    $2: the machine's disk; its root/ is laid over the image
#   $3: the image
set -eu
top=$1 disk=$2 image=$3
mount -t tmpfs -o mode=0755 machine "$top"
mkdir "$top/image" "$top/upper" "$top/work" "$top/root" "$top/dev"
mount -o ro,noload,loop "$image" "$top/image"
cp -a "$disk/root/." "$top/upper/"
mount -t overlay machine "$top/root" \
    -o "lowerdir=$top/image,upperdir=$top/upper,workdir=$top/work"
for device in null zero full random urandom tty loop-control; do
    cp -a "/dev/$device" "$top/dev/$device"
done
number=0
while [ "$number" -lt 64 ]; do
    mknod "$top/dev/loop$number" b 7 "$number"
    number=$((number + 1))
done
mkdir "$top/dev/pts" "$top/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$top/dev/pts"
ln -s pts/ptmx "$top/dev/ptmx"
ln -s /proc/self/fd "$top/dev/fd"
cd "$top/root"
mount --rbind "$top/dev" ./dev
mount -t tmpfs -o mode=0755 machine ./run
mount -t tmpfs -o mode=1777 machine ./tmp
mkdir -p ./run/blackstart-rack/base
mount --bind "$top/image" ./run/blackstart-rack/base
for store in srv/local mnt/nas/backups mnt/nas/vms; do
    mkdir -p "./$store"
    mount --bind "./$store" "./$store"
done
mount -t proc -o nosuid,nodev,noexec proc ./proc
mount --bind ./proc/sys ./proc/sys
mount -o remount,bind,ro ./proc/sys
mount -t sysfs -o ro sysfs ./sys
mount -t tmpfs -o mode=0755 machine ./sys/fs/cgroup
mount -t cgroup2 cgroup2 ./sys/fs/cgroup
hostname pve1
printf '[Unit]\nDefaultDependencies=no\nWants=%s\nAfter=%s\n' \
    systemd-journald.service systemd-journald.service >./etc/systemd/system/all.target
exec chroot . /usr/bin/env -i container=machine PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    /lib/systemd/systemd --unit=all.target
