# shellcheck shell=bash
#: supervise
# Runs a command as process 1 of the client's namespaces, and then removes the control group.
mkdir "$CGROUP"
trap 'find "$CGROUP" -depth -type d -delete' EXIT
unshare --mount-proc --net --pid --uts --ipc --kill-child "$@"
#: create
# Creates both file systems and the client's network. They last until standard input is closed.
umask 022
mount -t tmpfs -o mode=755 run /run
mount --bind "${CGROUP%/*}" /sys/fs/cgroup
for name in host client; do
    mkdir -p /run/$name/{root,upper,work}
    mount -t overlay overlay /run/$name/root \
        -o "redirect_dir=on,lowerdir=$IMAGE,upperdir=/run/$name/upper,workdir=/run/$name/work"
    mkdir -p /run/$name/root/root/.ssh
    rm -f /run/$name/root/etc/resolv.conf
    echo 'nameserver 192.0.2.1' >/run/$name/root/etc/resolv.conf
    printf '127.0.0.1 localhost\n::1 localhost\n192.0.2.10 home\n' >/run/$name/root/etc/hosts
done

ssh-keygen -q -t ed25519 -N '' -f "$HOME/id_ed25519"
cp "$HOME/id_ed25519.pub" /run/host/root/root/.ssh/authorized_keys
echo "192.0.2.10,home $(cat "$IMAGE/etc/ssh/ssh_host_ed25519_key.pub")" >"$HOME/known_hosts"
cd /run/client/root
cp "$HOME/id_ed25519" "$HOME/known_hosts" root/.ssh/
printf '%s\n' 'BatchMode yes' 'ConnectTimeout 15' 'ServerAliveInterval 10' \
    'KexAlgorithms curve25519-sha256' >root/.ssh/config
mount -t sysfs -o ro sysfs sys
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount --bind proc/sys/net proc/sys/net
mount -o remount,bind,ro proc/sys

ip link set lo up
echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
echo 1 >/proc/sys/net/ipv4/ip_forward
for number in 0 1; do
    ip link add lan$number address 52:54:00:00:0$number:01 up type bridge
    ip address add 2001:db8:$number::1/64 dev lan$number
done
ip address add 192.0.2.1/24 dev lan0
ip address add 198.51.100.1/24 dev lan1
echo ready
cat # Not exec: this shell has to reap orphans.
exit
#: configure
# Runs in the host's file system before its first boot.
echo home >/etc/hostname
echo 0123456789abcdef0123456789abcdef >/etc/machine-id
rm -f /var/lib/dbus/machine-id
cat >/etc/network/interfaces <<END
source /etc/network/interfaces.d/*

auto lo
iface lo inet loopback

auto eth0
iface eth0 inet static
    address 192.0.2.10/24
    gateway 192.0.2.1
END
useradd --create-home --shell /bin/bash admin
cp -r /root/.ssh /home/admin/
chown -R admin: /home/admin
echo 'admin ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
mkdir -p /srv/www /etc/systemd/system.conf.d
echo hello >/srv/www/index.html
printf '[Manager]\nDefaultTimeoutStopSec=15s\n' >/etc/systemd/system.conf.d/tests.conf
systemctl --root=/ disable NetworkManager systemd-resolved firewalld dnsmasq cron e2scrub_reap
systemctl --root=/ mask console-getty
rm -f /etc/systemd/system/timers.target.wants/* /etc/update-motd.d/*

# The checks expect an installed kernel, and ignore virtual NICs.
kernel=$(uname -r)
mkdir -p "/lib/modules/$kernel/kernel"
echo | tee /boot/{vmlinuz,initrd.img}-"$kernel" "/lib/modules/$kernel"/modules.{dep,builtin}
echo '#!/bin/bash' >/usr/local/sbin/ip
cat >>/usr/local/sbin/ip <<'END'
[[ " $* " = *" -j"* ]] || exec /bin/ip "$@"
/bin/ip "$@" | sed -E 's/("address":"52:54:00:00:0.:10"[^{]*"linkinfo":\{)"info_kind":"veth",?/\1/g'
exit "${PIPESTATUS[0]}"
END
chmod +x /usr/local/sbin/ip
#: boot
cgroup=/sys/fs/cgroup/${CGROUP##*/}/$BOOT
mkdir "$cgroup"
echo $$ >"$cgroup/cgroup.procs"
if [ -e /run/netns/host ]; then
    for number in 0 1; do ip link delete port$number || :; done
    ip netns delete host
fi
ip netns add host
# A new namespace inherits these from this computer.
echo 0 | nsenter --net=/run/netns/host \
    tee /proc/sys/net/ipv4/{ip_forward,conf/{all,default}/rp_filter} >/dev/null
for number in 0 1; do
    ip link add port$number type veth peer eth$number address 52:54:00:00:0$number:10 netns host
    ip link set port$number master lan$number up
done
ip neighbour flush all
export SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
# The time namespace gives the host an uptime of its own.
exec unshare --time --monotonic="$MONOTONIC" --boottime="$UPTIME" --fork \
    systemd-nspawn --quiet --boot --directory=/run/host/root --machine=home \
    --register=no --keep-unit --console=read-only --link-journal=no --resolv-conf=off \
    --timezone=off --network-namespace-path=/run/netns/host --capability=CAP_NET_ADMIN \
    --system-call-filter='@keyring bpf' --bind="$DISK:/run/disk"
#: hide_container
# Several checks do not apply to containers, or without the firewall's kernel modules.
rm /run/systemd/container
if [ ! -d /sys/module ]; then
    mount -o remount,rw /sys
    mkdir -p /sys/module/nf_tables /sys/module/nf_nat
    mount -o remount,ro /sys
fi
