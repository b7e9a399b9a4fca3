# shellcheck shell=sh
# Sets up the healthy hosts that `drifts.yaml` changes. systemd, D-Bus, sshd, nft, apt, dpkg, Docker,
# Podman and firewalld are real. Of other daemons the scripts read only files and the state of a
# unit, so those have their real files and a unit that sleeps.

#: helpers
set -e
umask 022
# write FILE LINE..., and append FILE LINE. As with some editors, the last line gets no newline: a
# plain `while read` skips it.
write() {
    mkdir -p "${1%/*}"
    file=$1; shift
    printf %s "$(printf '%s\n' "$@")" >"$file"
}
append() { printf '\n%s' "$2" >>"$1"; }
# package_unit NAME LINE...: a unit as a package installs it. The lines begin in [Service].
package_unit() {
    name=$1; shift
    write "/usr/lib/systemd/system/$name" '[Install]' WantedBy=multi-user.target '[Service]' "$@"
}
sleeps='ExecStart=/bin/sleep infinity'
# as USER COMMAND...
as() {
    user=$1; shift
    setpriv --reuid "$user" --regid "$user" --init-groups env "HOME=/home/$user" \
        "XDG_RUNTIME_DIR=/run/user/$(id -u "$user")" "$@"
}
# network_mount SOURCE TARGET: an sshfs mount whose server is gone.
network_mount() {
    mkdir -p "$2"
    # With the newer system calls, mount(8) loses the subtype.
    LIBMOUNT_FORCE_MOUNT2=always mount -i -t fuse.sshfs \
        -o fd=3,rootmode=40000,user_id=0,group_id=0 "$1" "$2" 3<>/dev/fuse
    grep -q " $2 fuse.sshfs " /proc/self/mounts
}
# tunnel NAME ADDRESS
tunnel() {
    ip tuntap add "$1" mode tun
    ip address add "$2/32" dev "$1"
    ip link set "$1" up
}
# run_container NAME OPTION...
run_container() {
    name=$1; shift
    docker run -d --name "$name" -v /usr:/usr:ro "$@" "${image:-app}" sleep infinity
}
# installed NAME VERSION FIELD..., and offered NAME VERSION FIELD...: a package for dpkg and apt.
installed() {
    name=$1 version=$2; shift 2
    printf '%s\n' "Package: $name" "Status: install ok ${state:-installed}" "Version: $version" \
        'Architecture: all' 'Maintainer: none' 'Description: none' "$@" '' >>/var/lib/dpkg/status
    : >>"/var/lib/dpkg/info/$name.list"
}
offered() {
    name=$1 version=$2; shift 2
    printf '%s\n' "Package: $name" "Version: $version" 'Architecture: all' 'Size: 1000' \
        "Filename: $name.deb" "$@" '' >>"/srv/apt/${suite:-current}/Packages"
}
# apt_source DIRECTORY CODENAME
apt_source() {
    write "/srv/apt/$1/Release" 'Origin: Debian' 'Label: Debian' "Suite: $2" "Codename: $2"
    : >>"/srv/apt/$1/Packages"
    write "/etc/apt/sources.list.d/$1.list" "deb [trusted=yes] file:/srv/apt/$1 ./"
}
apt_update() {
    for directory in /srv/apt/*; do
        write "$directory/Release" "$(sed '/^SHA256:/,$d' "$directory/Release")"
        printf '\nSHA256:\n %s %s Packages\n' "$(sha256sum <"$directory/Packages" | cut -d ' ' -f 1)" \
            "$(wc -c <"$directory/Packages")" >>"$directory/Release"
    done
    rm -f /var/lib/apt/lists/_*
    apt-get -qq -o APT::Sandbox::User=root update
}
# kernel RELEASE MODULE...
kernel() {
    release=$1; shift
    write "/boot/vmlinuz-$release" kernel
    cp /var/lib/initrd "/boot/initrd.img-$release"
    mkdir -p "/lib/modules/$release"
    printf '%s\n' "$@" >"/lib/modules/$release/modules.dep"
}
running=$(uname -r)

#: base
for tree in /run/unpacked/*; do
    for directory in "$tree"/usr/* "$tree"/bin "$tree"/sbin "$tree"/lib; do
        case ${directory##*/} in bin|sbin|lib|libexec|share) ;; *) continue ;; esac
        [ ! -d "$directory" ] || [ -L "$directory" ] || cp -rsn "$directory" /usr/ || :
    done
done
kind=@KIND@
[ "$kind" = docker ] || rm -f /usr/bin/docker
[ "$kind" = podman ] || rm -f /usr/bin/podman
[ "$kind" = firewalld ] || rm -f /usr/bin/firewall-cmd
find /usr/lib/systemd/system /usr/lib/systemd/user /usr/lib/systemd/*-generators /usr/lib/tmpfiles.d \
    /usr/lib/sysctl.d -lname '/run/unpacked/*' -delete
ln -sf dash /usr/bin/sh
# Checks of the kernel and of disks skip containers.
rm /run/systemd/container

write /etc/passwd root:x:0:0::/root:/bin/sh sshd:x:100:65534::/run/sshd:/bin/false \
    owner:x:1000:1000::/home/owner:/bin/sh user:x:1001:1001::/home/user:/bin/sh \
    operator:x:1002:1002::/home/operator:/bin/sh
write /etc/group root:x:0: docker:x:999:operator owner:x:1000: user:x:1001: operator:x:1002:
for user in root owner user operator; do echo "$user:hash:20000::::::"; done >/etc/shadow
chmod 600 /etc/shadow
for user in owner user operator; do install -d -m 700 -o $user -g $user /home/$user; done
write /etc/nsswitch.conf 'passwd: files' 'group: files' 'shadow: files' 'hosts: files'
write /etc/hosts '127.0.0.1 localhost' '192.0.2.11 a1.lab.test a1'
write /etc/resolv.conf 'nameserver 127.0.0.1'

# What udev records of the disks: without it, lsblk shows an ordinary user no UUID and no type.
mkdir -p /run/udev/data /dev/disk/by-uuid /dev/disk/by-label
for device in /dev/loop*; do
    blkid -p -o udev "$device" | sed 's/^/E:/' >"/run/udev/data/b$(stat -c %Hr:%Lr "$device")"
    ln -s "../../${device##*/}" "/dev/disk/by-uuid/$(blkid -p -o value -s UUID "$device")"
    ln -s "../../${device##*/}" "/dev/disk/by-label/$(blkid -p -o value -s LABEL "$device")"
done
write /etc/fstab 'LABEL=root / ext4 defaults 0 1' 'LABEL=boot /boot ext4 defaults 0 2' \
    'LABEL=data /srv/data ext4 defaults 0 2'
# An empty cpio archive.
{ printf '070701%088d0000000B00000000TRAILER!!!' 0; head -c 392 /dev/zero; } | gzip >/var/lib/initrd
kernel "$running" kernel/net/bridge/bridge.ko:
mkdir /sys/module/bridge

ip link set lo up
ip link add eno1 type veth peer name veth0
ip link add vmbr0 type bridge
ip link set eno1 master vmbr0
ip address add 192.0.2.11/24 dev vmbr0
for interface in veth0 eno1 vmbr0; do ip link set $interface up; done
until ip link show eno1 | grep -q 'state UP' && ip link show vmbr0 | grep -q 'state UP'; do
    sleep 0.1
done
write /etc/network/interfaces 'auto lo' 'iface lo inet loopback' 'iface eno1 inet manual' \
    'auto vmbr0' 'iface vmbr0 inet static' '    address 192.0.2.11/24' '    bridge-ports eno1' \
    'source /etc/network/interfaces.d/*.cfg' 'source /opt/network/*'
package_unit networking.service Type=oneshot RemainAfterExit=yes ExecStart=/bin/true \
    '[Unit]' 'Before=network.target network-online.target' \
    'Wants=network.target network-online.target' '[Install]' WantedBy=network-online.target

# An ordinary user's systemctl needs the system bus.
write /etc/dbus.conf '<busconfig><type>system</type><auth>EXTERNAL</auth>' \
    '<listen>systemd:</listen><policy context="default"><allow user="*"/><allow own="*"/>' \
    '<allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>'
write /usr/lib/systemd/system/dbus.socket '[Socket]' ListenStream=/run/dbus/system_bus_socket
package_unit dbus.service Type=notify '[Unit]' Requires=dbus.socket '[Service]' \
    'ExecStart=/usr/bin/dbus-daemon --config-file=/etc/dbus.conf --nofork --systemd-activation'
write /usr/lib/systemd/system/systemd-journald.service '[Service]' "$sleeps"
package_unit ssh.service Type=notify 'ExecStart=/usr/sbin/sshd -D' RuntimeDirectory=sshd \
    '[Unit]' After=network.target
write /etc/ssh/sshd_config 'Include /etc/ssh/sshd_config.d/*.conf' \
    'HostKey /etc/ssh/ssh_host_ed25519_key'
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
systemctl -q enable --now dbus networking ssh
ssh-keygen -q -t ed25519 -N '' -f /run/key
echo "127.0.0.1 $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/run/known_hosts
for user in @LOGINS@; do
    install -D -m 644 /run/key.pub "$(getent passwd "$user" | cut -d : -f 6)/.ssh/authorized_keys"
    ssh -f -N -M -S "/run/login-$user" -i /run/key -o UserKnownHostsFile=/run/known_hosts \
        -o BatchMode=yes -o KexAlgorithms=curve25519-sha256 "$user@127.0.0.1" >/dev/null 2>&1
done

#: user_manager
write /usr/lib/systemd/system/user@.service '[Service]' Type=notify User=%i Slice=user-%i.slice \
    Delegate=yes Environment=XDG_RUNTIME_DIR=/run/user/%i 'ExecStart=/lib/systemd/systemd --user'
for target in default basic; do write /usr/lib/systemd/user/$target.target '[Unit]'; done
install -d -m 755 /run/user
install -d -m 700 -o owner -g owner /run/user/1000
write /var/lib/systemd/linger/owner
systemctl start user@1000

#: server
for name in nginx nfs-server kubelet openvpn@ postgresql@ pve-cluster corosync apache2; do
    package_unit "$name.service" "$sleeps"
done
write /etc/nginx/nginx.conf 'http { include /etc/nginx/conf.d/*.conf; }'
write /etc/nginx/conf.d/site.conf 'server {' '    listen 443 ssl;' \
    '    ssl_certificate_key /etc/ssl/private/site.key;' '}'
write /etc/ssl/private/site.key 'a key without a passphrase'
write /etc/postgresql/15/main/postgresql.conf "listen_addresses = 'localhost'"
write /etc/openvpn/office.conf 'auth-user-pass /etc/openvpn/office.login'
write /etc/exports '/srv/data 192.0.2.0/24(rw)'
write /var/lib/nfs/etab '/srv/data 192.0.2.0/24(rw,sync)'
write /var/lib/kubelet/config.yaml 'kind: KubeletConfiguration'
write /etc/corosync/corosync.conf 'totem { config_version: 2 }'
write /etc/pve/corosync.conf 'totem { config_version: 2 }'
write /etc/nftables.conf 'flush ruleset' 'table inet filter {' '    chain input {' \
    '        type filter hook input priority 0; policy accept;' '    }' '}' ''
package_unit nftables.service Type=oneshot RemainAfterExit=yes \
    'ExecStart=/usr/sbin/nft -f /etc/nftables.conf'
write /etc/app/environment PORT=8080
write /etc/systemd/system/app.service '[Service]' EnvironmentFile=/etc/app/environment "$sleeps" \
    '[Install]' WantedBy=multi-user.target
write /etc/lvm/lvm.conf 'global {' '    thin_check_options = [ "-q", "--clear-needs-check-flag" ]' '}'
write /etc/keys/vault.key secret
write /etc/crypttab 'vault LABEL=data /etc/keys/vault.key luks'
write /boot/grub/grub.cfg 'set default="0"' 'set timeout=5' "menuentry 'Debian' {" \
    "    linux /vmlinuz-$running root=LABEL=root" '}'
write /etc/kernel/proxmox-boot-uuids "$(findmnt -n -o UUID /boot)"
write /etc/nut/nut.conf MODE=standalone
write /etc/nut/ups.conf '[ups]' 'driver = usbhid-ups'
write /etc/nut/upsmon.conf 'MONITOR ups@localhost 1 monitor secret primary' \
    'SHUTDOWNCMD "/sbin/shutdown -h +0"' 'POWERDOWNFLAG /etc/killpower'
write /usr/lib/systemd/system-shutdown/nutshutdown '#!/bin/sh' \
    '/sbin/upsmon -K && /sbin/upsdrvctl shutdown'
chmod 755 /usr/lib/systemd/system-shutdown/nutshutdown
package_unit nut-monitor.service "$sleeps"
package_unit nut-driver@.service "$sleeps"
write /etc/keys/nas.key secret
append /etc/fstab \
    'backup@192.0.2.20:/media /mnt/media fuse.sshfs _netdev,nofail,IdentityFile=/etc/keys/nas.key 0 0'
network_mount backup@192.0.2.20:/media /mnt/media
# A mount that only a script of the owner makes at boot.
write /opt/scripts/mount.sh '#!/bin/sh' 'sshfs backup@192.0.2.20:/books /mnt/books'
chmod 755 /opt/scripts/mount.sh
write /etc/cron.d/books '@reboot root /opt/scripts/mount.sh'
network_mount backup@192.0.2.20:/books /mnt/books
# Debian's modes for these.
chmod 700 /etc/ssl/private
install -d -m 700 /var/lib/postgresql/15/main
chmod 640 /etc/nut/*.conf
package_unit worker.service User=worker "$sleeps"
append /etc/passwd worker:x:101:65534::/:/bin/false
systemctl -q enable --now app worker nginx nfs-server kubelet openvpn@office pve-cluster corosync \
    postgresql@15-main nftables nut-monitor nut-driver@ups
write /home/owner/.config/systemd/user/bot.service '[Service]' "$sleeps" '[Install]' \
    WantedBy=default.target
chown -R owner: /home/owner
as owner systemctl --user -q enable --now bot

#: apt
mkdir -p /var/lib/dpkg/info /var/lib/dpkg/updates /var/lib/apt/lists/partial /etc/apt/apt.conf.d \
    /etc/apt/preferences.d /var/cache/apt/archives/partial
write /var/lib/dpkg/info/format 1
rm /etc/os-release
write /etc/os-release ID=debian VERSION_ID=12 VERSION_CODENAME=bookworm
apt_source current bookworm
installed base-files 12
offered base-files 12.1

#: packages
installed openssh-server 9.2
installed mariadb-server 10.11.1
offered mariadb-server 10.11.2
installed linux-image-amd64 1
installed "linux-image-$running" 1
offered linux-image-amd64 2 'Depends: linux-image-99.0.0-1-amd64'
offered linux-image-99.0.0-1-amd64 2 'Installed-Size: 100'
write /etc/kernel/postinst.d/initramfs-tools '#!/bin/sh'
write /usr/sbin/update-initramfs '#!/bin/sh'
chmod 755 /etc/kernel/postinst.d/initramfs-tools /usr/sbin/update-initramfs
package_unit mariadb.service "$sleeps"
systemctl -q enable --now mariadb
apt_update

#: image
# An image without files of its own: its containers get the host's /usr.
mkdir -p /var/tmp/image/layer/usr
cd /var/tmp/image
for name in bin lib lib64; do ln -s "usr/$name" "layer/$name"; done
tar -C layer -cf layer.tar .
write ./config.json '{"os": "linux", "created": "2024-01-01T00:00:00Z", "config": {},' \
    "\"architecture\": \"$(dpkg --print-architecture)\", \"rootfs\": {\"type\": \"layers\"," \
    "\"diff_ids\": [\"sha256:$(sha256sum <layer.tar | cut -d ' ' -f 1)\"]}}"
write ./manifest.json \
    '[{"Config": "config.json", "RepoTags": ["app:latest", "traefik:v2"], "Layers": ["layer.tar"]}]'
tar -cf ../image.tar config.json manifest.json layer.tar
cd /

#: docker
write /etc/docker/daemon.json '{"iptables": false, "storage-driver": "vfs"}'
package_unit containerd.service Type=notify Delegate=yes KillMode=process \
    "ExecStart=$(command -v containerd)"
package_unit docker.service Type=notify Delegate=yes KillMode=process \
    "ExecStart=$(command -v dockerd) --containerd=/run/containerd/containerd.sock" \
    '[Unit]' 'After=network-online.target containerd.service'
systemctl -q enable --now containerd docker
docker load -q -i /var/tmp/image.tar
write /opt/shop/compose.yaml 'version: "3"' 'services:' '  web:' '    image: app' \
    '    command: sleep infinity' '    restart: unless-stopped' '    network_mode: bridge' \
    '    ports: ["8080:80"]' '    volumes: ["/usr:/usr:ro", "data:/data", "/srv/media:/media"]' \
    'volumes: {data: {}}'
cd /opt/shop
if docker compose version; then docker compose up -d; else docker-compose up -d; fi
installed docker.io 20.10.24
apt_update

#: firewalld
write /etc/firewalld/firewalld.conf DefaultZone=public FirewallBackend=nftables IPv6_rpfilter=no
package_unit firewalld.service Type=dbus BusName=org.fedoraproject.FirewallD1 \
    'ExecStart=/usr/sbin/firewalld --nofork --nopid'
systemctl -q enable --now firewalld
firewall-cmd --state

#: podman
write /etc/containers/policy.json '{"default": [{"type": "insecureAcceptAnything"}]}'
write /etc/containers/storage.conf '[storage]' 'driver = "vfs"' \
    'runroot = "/run/containers/storage"' 'graphroot = "/var/lib/containers/storage"'
write /etc/containers/containers.conf '[containers]' 'pids_limit = 0' 'netns = "host"' \
    'cgroups = "disabled"' \
    'default_ulimits = []' 'default_sysctls = []' 'log_driver = "none"' '[engine]' \
    'events_logger = "none"' 'cgroup_manager = "cgroupfs"' 'lock_type = "file"'
package_unit podman-restart.service Type=oneshot RemainAfterExit=yes \
    'ExecStart=/usr/bin/podman start --all --filter restart-policy=always'
systemctl -q enable podman-restart
podman load -q -i /var/tmp/image.tar
podman run -d --name wiki --restart always -v /usr:/usr:ro app /bin/sleep infinity
