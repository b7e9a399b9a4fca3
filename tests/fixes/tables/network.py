"""Addresses, routes, sysctls and waiting for the network."""

from blackstart.model.repairs import network, sysctl
from blackstart.model.repairs.kind import NOT_TEMPORARY
from tests.fixes.case import Case, Check, Group, Loss

REMOTE_NETWORKS = """
    ip netns add remote
    ip link add remote0 up master lan1 type veth peer eth0 netns remote
    ip -n remote link set lo up
    ip -n remote link set eth0 up
    ip -n remote address add 198.51.100.2/24 dev eth0
    ip -n remote address add 2001:db8:1::2/64 dev eth0 nodad
    ip -n remote address add 203.0.113.1/32 dev lo
    ip -n remote address add 2001:db8:7::1/128 dev lo
    ip -n remote route add default via 198.51.100.10
    nsenter --net=/run/netns/remote busybox httpd -p 80 -h /etc
"""
PROFILES = """
    printf 'auto lo\\niface lo inet loopback\\n' >/etc/network/interfaces
    profile() (
        umask 077
        nmcli --offline connection add con-name "$1" "${@:2}" \\
            >"/etc/NetworkManager/system-connections/$1.nmconnection"
    )
    profile 'Wired 1' type ethernet ifname eth0 ip4 192.0.2.10/24 gw4 192.0.2.1 \\
        ipv4.dns 192.0.2.1 ipv6.method disabled
    profile lab type ethernet ifname eth1 ip4 198.51.100.10/24 ip6 2001:db8:1::10/64 mtu 1400
    profile guests type macvlan ifname guests dev eth0 mode bridge ip4 10.1.0.1/24 \\
        ipv6.method disabled
    systemctl enable NetworkManager
    serve web 8080
"""
ONLINE_SERVICE = """
    serve online 8081 '[Unit]' Wants=network-online.target After=network-online.target
"""

NETWORK_MANAGER = Group(
    name="network-manager",
    network=True,
    sudo=True,
    client_setup=REMOTE_NETWORKS,
    setup=PROFILES,
    cases=[
        Case(
            name="disabled-nm-wait-online",
            kinds=[network.WAIT_ONLINE],
            setup=ONLINE_SERVICE,
            breaks="systemctl disable --now NetworkManager-wait-online",
            finding=Check("services_wait_for_the_network"),
            request="get home:8081; ssh home systemctl is-active NetworkManager-wait-online",
        ),
        Case(
            name="lost-address",
            kinds=[network.RESTORE_ADDRESS],
            condition=NOT_TEMPORARY,
            breaks="ip address add 198.51.100.54/24 dev eth1",
            finding=Loss("address 198.51.100.54/24"),
            request="get 198.51.100.54:8080",
        ),
        Case(
            name="lost-mtu",
            kinds=[network.RESTORE_MTU],
            condition=NOT_TEMPORARY,
            breaks="ip link set eth1 mtu 1500",
            finding=Loss("MTU of eth1"),
            request="busybox ping -c1 -W1 -s1472 198.51.100.10",
        ),
        Case(
            name="lost-backup-default-route",
            kinds=[network.RESTORE_ROUTE],
            condition=NOT_TEMPORARY,
            breaks="""
                ip route add default via 198.51.100.1 metric 200
                ip route add 203.0.113.0/28 via 198.51.100.2
            """,
            finding=Loss("route default via 198.51.100.1 on"),
            request="""
                ssh home ip route | grep 'default via 198.51.100.1 .*metric 200'
                ssh home ip route get 203.0.113.99 | grep 'via 192.0.2.1 '
                ssh home curl -fsm2 203.0.113.1/hosts
            """,
        ),
        Case(
            name="lost-ipv6-default-route",
            kinds=[network.RESTORE_ROUTE],
            condition=NOT_TEMPORARY,
            breaks="""
                ip -6 route add default dev eth1
                ip -6 route add 2001:db8:7::/64 via 2001:db8:1::2
            """,
            finding=Loss("route default on eth1"),
            request="ssh home busybox ping -c1 -W2 -I 2001:db8:1::10 2001:db8:7::1",
        ),
        Case(
            name="lost-forwarding",
            kinds=[sysctl.IP_FORWARD],
            condition=NOT_TEMPORARY,
            breaks="sysctl net.ipv4.ip_forward=1",
            finding=Loss("ip_forward"),
            request="ip route replace 198.51.100.2 via 192.0.2.10; get 198.51.100.2/hosts",
        ),
        *(
            Case(
                name=f"lost-nonlocal-bind-{family}",
                kinds=[sysctl.NONLOCAL_BIND],
                condition=NOT_TEMPORARY,
                breaks=f"sysctl net.{family}.ip_nonlocal_bind=1",
                finding=Loss(f"{family}.ip_nonlocal_bind"),
                request=f"""
                    echo 'from socket import *; socket({domain}).bind(("{address}", 80))' |
                        ssh home python3
                """,
            )
            for family, domain, address in (
                ("ipv4", "AF_INET", "192.0.2.99"),
                ("ipv6", "AF_INET6", "2001:db8::99"),
            )
        ),
    ],
)

NETWORKD = Group(
    name="networkd",
    client_setup="""
        dnsmasq --port=0 --dhcp-range=192.0.2.10,192.0.2.10 --no-ping \\
            --dhcp-range=set:lab,198.51.100.10,198.51.100.10 --dhcp-option=tag:lab,3
    """,
    setup="""
        printf 'auto lo\\niface lo inet loopback\\n' >/etc/network/interfaces
        printf '%s\\n' [Match] 'Name=e*' [Network] DHCP=ipv4 >/etc/systemd/network/10-all.network
        systemctl enable systemd-networkd
    """,
    cases=[
        Case(
            name="disabled-wait-online",
            kinds=[network.WAIT_ONLINE],
            setup=ONLINE_SERVICE,
            breaks="systemctl disable --now systemd-networkd-wait-online",
            finding=Check("services_wait_for_the_network"),
            request="get home:8081; ssh home systemctl is-active systemd-networkd-wait-online",
        ),
        Case(
            name="file-shared-by-two-nics",
            advice="matches only eth0",
            breaks="serve web 8080; ip address add 192.0.2.53/32 dev eth0",
            finding=Loss("address 192.0.2.53"),
            manual_repair="""
                cd /etc/systemd/network
                sed 's/e[*]/eth0/; $a Address=192.0.2.53/32' 10-all.network >05-eth0.network
            """,
            request="get 192.0.2.53:8080",
        ),
    ],
)

HOTPLUG = Group(
    name="ifupdown-hotplug",
    client_setup="busybox httpd -p 80 -h /etc",
    cases=[
        Case(
            name="mount-before-hotplug",
            kinds=[network.WAIT_ONLINE],
            # The host has no udev and no NFS: a timer plugs the NIC in, and the mount uses HTTP.
            setup="""
                sed -i 's/auto eth0/allow-hotplug eth0/' /etc/network/interfaces
                cd /etc/systemd/system
                printf '%s\\n' [Timer] OnActiveSec=4 AccuracySec=1ms [Install] \\
                    WantedBy=timers.target >hotplug.timer
                printf '%s\\n' [Service] 'ExecStart=ifup eth0' >hotplug.service
                systemctl enable hotplug.timer
                systemctl enable systemd-networkd  # which manages no link
                systemctl disable systemd-networkd-wait-online
                sed -i '$a EXCLUDE_INTERFACES=eth0' /etc/default/networking
                printf '%s\\n' '#!/bin/sh -e' 'curl -fsm1 192.0.2.1/hosts' \\
                    'mount -t tmpfs "$1" "$2"' >/sbin/mount.nfs
                chmod +x /sbin/mount.nfs
                echo '192.0.2.1:/media /mnt nfs nofail 0 0' >>/etc/fstab
            """,
            finding=Check("network_mounts_wait_for_the_network"),
            request="ssh home mountpoint /mnt",
        ),
    ],
)

GROUPS = [NETWORK_MANAGER, NETWORKD, HOTPLUG]
