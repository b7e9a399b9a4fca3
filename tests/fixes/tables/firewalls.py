"""Lost firewall rules and network settings, for which a command would be harmful."""

from tests.fixes.case import Case, Check, Group, Loss

SECOND_NIC = """
    printf '%s\\n' 'auto eth1' 'iface eth1 inet static' 'address 198.51.100.10/24' \\
        >/etc/network/interfaces.d/eth1
"""

FIREWALLD = Group(
    name="firewalld",
    network=True,
    sudo=True,
    client_setup="""
        busybox httpd -p 80 -h /etc
        ip netns add lab
        ip link add lab0 up master lan1 type veth peer eth0 netns lab
        ip -n lab link set eth0 up
        ip -n lab address add 198.51.100.2/24 dev eth0
        ip -n lab route add default via 198.51.100.10
        ip route add blackhole 198.51.100.2
    """,
    setup=SECOND_NIC
    + """
    sed -i 's/^IPv6_rpfilter=.*/IPv6_rpfilter=no/' /etc/firewalld/firewalld.conf
    firewall-offline-cmd --zone=trusted --add-interface=eth1
    echo net.ipv4.ip_forward=1 >/etc/sysctl.d/router.conf
    systemctl enable firewalld
    """,
    cases=[
        Case(
            name="unsaved-port-and-service",
            advice="permanent configuration",
            setup="serve web 80; serve wiki 8080",
            breaks="firewall-cmd --add-service=http; firewall-cmd --add-port=8080/tcp",
            finding=Check("firewall_lets_the_same_in"),
            manual_repair="firewall-cmd --permanent --add-service=http; "
            "firewall-cmd --permanent --add-port=8080/tcp",
            request="get home:80; get home:8080",
        ),
        Case(
            name="port-that-was-opened-for-an-hour",
            advice="may have been temporary",
            setup="serve photos 8081",
            breaks="firewall-cmd --add-port=8081/tcp --timeout=1h",
            finding=Loss("port 8081"),
            manual_repair="firewall-cmd --permanent --add-port=8081/tcp",
            request="get home:8081",
        ),
        Case(
            name="lost-masquerading",
            advice="may have been temporary",
            breaks="firewall-cmd --add-masquerade",
            finding=Loss("masquerade"),
            manual_repair="firewall-cmd --permanent --add-masquerade",
            request="nsenter --net=/run/netns/lab curl -fsm2 192.0.2.1/hosts",
        ),
    ],
)

ADVICE = Group(
    name="network-advice",
    packages=("ipset", "iptables-persistent", "isc-dhcp-client"),
    client_setup="""
        dnsmasq --no-resolv --address=/#/203.0.113.80 --no-ping \\
            --dhcp-range=192.0.2.10,192.0.2.10 --dhcp-option=6,192.0.2.9
    """,
    setup=SECOND_NIC + "    systemctl enable nftables; serve web 8080",
    cases=[
        Case(
            name="drop-after-a-chain-that-admits-ssh",
            advice="with the chains and sets that they use",
            breaks="""
                iptables -N trusted
                iptables -A trusted -p tcp --dport 22 -j ACCEPT
                iptables -A INPUT -j trusted
                iptables -A INPUT -i eth0 -p tcp -j DROP
            """,
            finding=Check("settings_are_written"),
        ),
        Case(
            name="reject-after-its-exceptions",
            advice="all together and in order",
            breaks="""
                iptables -A OUTPUT -p tcp --sport 22 -j ACCEPT
                iptables -A OUTPUT -o eth0 -p tcp -j REJECT
            """,
            finding=Loss("filter OUTPUT"),
        ),
        Case(
            name="rule-with-an-interface-index",
            advice="iifname",
            breaks="nft add rule inet filter forward iif eth1 drop",
            finding=Loss("inet filter forward"),
        ),
        Case(
            name="nat-rule-beside-a-ban-list",
            advice="without the rules of Docker or of a ban tool",
            breaks="""
                ipset create crowdsec-blacklists hash:ip
                iptables -I INPUT -m set --match-set crowdsec-blacklists src -j DROP
                iptables -t nat -A POSTROUTING -s 10.8.0.0/24 -j MASQUERADE
            """,
            finding=Loss("MASQUERADE"),
        ),
        Case(
            name="backup-default-route",
            advice="via 198.51.100.1 dev eth1 metric 200",
            breaks="ip route add default via 198.51.100.1 metric 200",
            finding=Loss("default via 198.51.100.1"),
        ),
        Case(
            name="ipv6-forwarding",
            advice="accept_ra = 2",
            breaks="sysctl net.ipv6.conf.eth0.accept_ra=2 net.ipv6.conf.all.forwarding=1",
            finding=Loss("ipv6.conf.all.forwarding"),
        ),
        Case(
            name="resolver-of-dhclient",
            advice="which dhclient reads only when it starts",
            setup="sed -i 's/static/dhcp/; /address/d; /gateway/d' /etc/network/interfaces",
            breaks="echo nameserver 192.0.2.1 >/etc/resolv.conf",
            finding=Loss("host/names"),
        ),
        Case(
            name="alias-without-auto",
            advice="its own auto line",
            breaks="""
                printf '%s\\n' 'iface eth0:1 inet static' 'address 192.0.2.53/24' \\
                    >>/etc/network/interfaces
                ifup eth0:1
            """,
            finding=Loss("192.0.2.53"),
        ),
    ],
)

GROUPS = [FIREWALLD, ADVICE]
