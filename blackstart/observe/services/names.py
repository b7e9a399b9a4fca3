"""The names by which protected services are recognised.

Each pattern is matched against the start of a unit's name, a container's name and image, and the
names of its processes, which the kernel cuts to 15 characters. A match ends at a word boundary.
"""

import re
from collections.abc import Iterable, Mapping

LOGIN = "ssh and logins"
NETWORK = "network"
TUNNEL = "VPN or tunnel"
CLUSTER = "cluster stack"
GUESTS = "guests"
STORAGE = "storage"
WATCHDOG = "watchdog"
MAINTENANCE = "backup, upgrade or scheduled job"
SYSTEM = "part of the system"

PROTECTED: Mapping[str, str] = {
    SYSTEM: (
        r"blackstart|systemd-(?!network|nspawn|machined)|user@|user-runtime-dir|\w*getty"
        r"|(serial|console|container)-getty|polkit|auditd|cloud-(init|config|final)|rescue"
        r"|emergency|rc-local"
    ),
    LOGIN: r"sshd?|openssh|dropbear|tinysshd?|sssd|nslcd|nscd|winbindd?|teleport|sslh",
    NETWORK: (
        r"network(ing|manager|d)?|systemd-network\w*|ifup\w*|ifplugd|dhclient|dhcpcd|udhcpc"
        r"|connmand?|wicked\w*|iwd|wpa_supplicant|hostapd|modemmanager|pppd?|pppoe|netplan"
        r"|openvswitch|ovs\w*|ovn|frr|zebra|bird|radvd|firewalld|nftables|ip6?tables|ufw"
        r"|netfilter|shorewall"
    ),
    TUNNEL: (
        r".*vpn\w*|tailscaled?|headscale|wg|awg|wireguard|zerotier|netbird|nebula|tincd?|netclient"
        r"|strongswan|charon|ipsec|pluto|xl2tpd|openconnect|ocserv|gluetun|autossh|cloudflared"
        r"|warp-svc|frp[cs]|rathole|chisel|ngrok|newt|twingate|.*tunnel\w*"
    ),
    "D-Bus": r"dbus",
    CLUSTER: (
        r"corosync|pacemaker\w*|pcsd|sbd|dlm|pve\w*|pmxcfs|spiceproxy|proxmox-firewall|keepalived"
        r"|ucarp|patroni|repmgrd|k3s|k0s\w*|rke2|kube\w*|microk8s|crio|flanneld?|calico|cilium"
        r"|consul|nomad"
    ),
    GUESTS: (
        r"qemu|kvm|qmeventd|libvirt\w*|virt[a-z]+d|lxc\w*|lxd|incusd?|systemd-(nspawn|machined)"
        r"|vbox\w*|xen\w*|firecracker|multipassd?|swtpm|vmware|vmtoolsd|open-vm-tools"
    ),
    STORAGE: (
        r"(open-)?iscsi\w*|tgtd?|targetd|tcmu|multipathd|nvmf|nbd|ceph|rbd\w*|radosgw|microceph"
        r"|gluster\w*|drbd\w*|linstor|zfs|zed|mdmon\w*|mdadm|lvm\w*|dm-?eventd?|blkmapd|udisks\w*"
        r"|nfs\w*|rpc\w*|gssproxy|ganesha|smbd?|nmbd?|samba|ksmbd|autofs|automount|\w*fuse\w*"
        r"|mergerfs|sshfs|s3fs|minio|garage|seaweedfs|moosefs|longhorn"
    ),
    WATCHDOG: r".*watchdog\w*|wd_keepalive",
    "UPS monitor": (
        r"nut|ups|upsd|upsmon|upssched|upsdrv\w*|\w+-ups|apcupsd|pwrstatd|powerpanel|nutdrv\w*"
    ),
    MAINTENANCE: (
        r".*backup\w*|restic|rest-server|borg\w*|kopia|duplica\w+|rclone|rsync|rsnapshot|vzdump"
        r"|bacula|bareos|[sz]anoid|syncoid|zrepl|btrbk|snapper\w*|timeshift|pgbackrest|barman"
        r"|pg_dump\w*|mysqldump|mariadb-dump|apt|dpkg|unattended-upgr\w*|packagekitd?|dnf\d?|yum"
        r"|rpm|zypper|pacman|snapd|fwupd|watchtower"
    ),
}
"""The classes of services that ``units: all`` never includes."""
ENGINE = r"(snap\.docker\.)?dockerd?$|docker-compose$|containerd$|podman$"
"""Container engines, and their clients in a unit that runs a container."""


def matches(pattern: str, names: Iterable[str]) -> bool:
    """Return whether one of the names starts with the pattern, followed by no further letter."""
    expression = re.compile(rf"(snap\.)?({pattern})((?<=[-@])|(?![a-z]))", re.IGNORECASE)
    return any(map(expression.match, names))
