"""The systemd units of well-known services."""

MAAS_SNAP = ("snap.maas.pebble.service", "snap.maas.supervisor.service")
MAAS_CONTROLLERS = ("maas-regiond.service", "maas-rackd.service")
"""On one host, whichever starts first monitors the network, with its helpers and port 5240/udp."""
MAAS_DHCP = ("maas-dhcpd.service", "maas-dhcpd6.service")
MAAS_AGENT = "maas-agent.service"
MAAS_DEB_UNITS = (
    *MAAS_DHCP,
    MAAS_AGENT,
    *("named.service", "maas-http.service", "maas-proxy.service", "maas-syslog.service"),
    *("maas-temporal.service", "maas-temporal-worker.service", "maas-apiserver.service"),
    "maas-openfga.service",
    *MAAS_CONTROLLERS,
)
"""The units of MAAS's deb packages. The controllers are last, because they start the others."""

DHCP_SERVER_UNITS = (
    "maas-dhcpd.service",
    "isc-dhcp-server.service",
    "kea-dhcp4-server.service",
    "dnsmasq.service",
)
DNS_SERVER_UNITS = ("named.service", "bind9.service", "unbound.service", "dnsmasq.service")
MAAS_UNITS = (*MAAS_SNAP, *MAAS_CONTROLLERS)
DOCKER_UNITS = ("docker.service", "snap.docker.dockerd.service")
COROSYNC_UNITS = ("corosync.service",)
LIBVIRT_UNITS = ("virtqemud.service", "libvirtd.service")
"""Alternative unit names of each service across products and releases, newest first.

``MAAS_UNITS`` stands for all of MAAS on a host, including DHCP and DNS.
"""
SERVER_UNITS = {"dns": (*DNS_SERVER_UNITS, *MAAS_UNITS), "dhcp": (*DHCP_SERVER_UNITS, *MAAS_UNITS)}
"""The servers that a consent allows without ``units:``, on a host that is declared to run one."""
