#!/bin/sh
# Boots a host whose files are all its own, in the namespaces that `machine.py` made. Its root and
# its disks are ext4 images in memory. /usr is this computer's, below a writable overlay.
#   $1: an empty directory    $2: unused    $3...: unpacked packages, which it has as if installed
set -eu
top=$1
shift 2
umask 022
# A failure here skips the tests.
ls /dev/fuse /dev/loop-control /dev/net/tun >/dev/null
ip link add probe type veth peer name probe-peer
ip link delete probe
mount -t tmpfs -o mode=0755 machine "$top"
mkdir "$top/root" "$top/upper" "$top/work"
disk() {
    truncate -s "$3" "$top/$1.img"
    mkfs.ext4 -q -m 0 -O ^has_journal -L "$1" "$top/$1.img"
    mkdir -p "$top/root$2"
    mount -o loop "$top/$1.img" "$top/root$2"
}
disk root '' 1G
disk boot /boot 96M
disk data /srv/data 16M
cd "$top/root"
mkdir -p dev etc/systemd/system home mnt opt proc run sys usr var/lib var/log var/tmp
mkdir -m 700 root
mkdir -m 1777 tmp
ln -s /run var/run
for name in bin sbin lib lib64; do ln -s "usr/$name" "$name"; done
mount -t overlay -o "lowerdir=/usr,upperdir=$top/upper,workdir=$top/work" usr usr

cp usr/lib/systemd/system-generators/systemd-fstab-generator "$top/"
# Units, hooks and kernels of this computer must not reach the checks.
for directory in local lib/modules lib/sysctl.d lib/tmpfiles.d lib/kernel lib/systemd/network \
    lib/systemd/system lib/systemd/system-generators lib/systemd/system-shutdown \
    lib/systemd/user lib/systemd/user-generators lib/systemd/user-environment-generators; do
    mkdir -p "usr/$directory"
    mount -t tmpfs -o mode=0755 machine "usr/$directory"
done
cp "$top/systemd-fstab-generator" usr/lib/systemd/system-generators/

mount -t tmpfs -o mode=0755 machine dev
mkdir dev/net dev/pts dev/shm
for device in null zero full random urandom tty; do cp -a "/dev/$device" dev/; done
for place in . boot srv/data; do cp -a "$(findmnt -n -o SOURCE "$PWD/$place")" dev/; done
mknod -m 666 dev/fuse c 10 229
mknod -m 666 dev/net/tun c 10 200
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
chmod 1777 dev/shm
mount -t tmpfs -o mode=0755 machine run
number=0
for tree; do
    number=$((number + 1))
    mkdir -p "run/unpacked/$number"
    mount --bind -o ro "$tree" "run/unpacked/$number"
done
mount -t proc -o nosuid,nodev,noexec proc proc
# Only the settings of its own network namespace can be changed.
mount --bind proc/sys proc/sys
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
# The modules, pools and firmware of this computer are not the host's.
for directory in fs module firmware; do
    [ ! -d "sys/$directory" ] || mount -t tmpfs -o mode=0755 machine "sys/$directory"
done
mkdir sys/fs/cgroup
mount -t cgroup2 cgroup2 sys/fs/cgroup

cp -a /etc/alternatives /etc/ld.so.cache etc/
for tree in "" "$@"; do
    for name in os-release protocols services; do
        [ ! -e "$tree/etc/$name" ] || cp -L "$tree/etc/$name" etc/
    done
done
echo root:x:0:0::/root:/bin/sh >etc/passwd
echo root:x:0: >etc/group
echo 0123456789abcdef0123456789abcdef >etc/machine-id
echo a1 >etc/hostname
hostname a1
printf '[Manager]\nDefaultTimeoutStopSec=5s\nLogTarget=null\n' >etc/systemd/system.conf
for target in sysinit basic timers sockets paths shutdown multi-user network network-online \
    local-fs remote-fs; do
    printf '[Unit]\nDefaultDependencies=no\n' >"usr/lib/systemd/system/$target.target"
done
ln -s multi-user.target usr/lib/systemd/system/default.target

pivot_root . mnt
export PATH=/usr/sbin:/usr/bin
hash -r
umount -l /mnt
exec env -i container=machine PATH=$PATH /lib/systemd/systemd
