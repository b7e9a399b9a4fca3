"""Records for MAAS's addresses, DNS names and services.

Terms are those of the MAAS API 2.0 (https://maas.io/docs/api). A list counts as read only with a
key that may see all of it, because MAAS silently omits what a key may not see.
"""

from typing import Literal

from pydantic import Field

from blackstart.model.values.observed import Observed, Record, stored_keys

ReservationKind = Literal["reservedip", "ipaddress", "static-link", "auto-link"]
"""What reserves an address in MAAS: a reserved IP (``reservedips/``, from 3.6), a user's
reservation (``ipaddresses/?op=reserve``), a static link of an interface, an automatic one."""
LinkMode = Literal["static", "auto", "dhcp", "link_up"]
ServiceStatus = Literal["unknown", "running", "degraded", "dead", "off"]

_OF_THE_REGION = ("bind9", "ntp_region", "syslog_region")
"""Services that every region controller runs, whatever its settings."""


class MaasVersion(Record):
    """The version as MAAS reports it, such as ``3.6.1``, and its series, ``3.6``."""

    text: str
    series: str


class MaasIpReservation(Record):
    """One address that MAAS reserves, and the API call that showed it.

    ``subnet`` is the id of its subnet. A reservation of an address alone has no ``mac``.
    """

    ip: str
    kind: ReservationKind
    mac: str | None
    hostname: str | None
    subnet: int | None
    source: str

    @property
    def fixes(self) -> bool:
        """Whether DHCP always gives the interface this address, which requires a MAC address.

        MAAS writes a dhcpd ``host`` block only for a reservation with an interface
        (``make_hosts_for_subnets``, maasserver/dhcp.py). Otherwise it merely keeps the address from
        other clients. If an interface has several addresses, only the first of each IP version gets
        a block.
        """
        return self.mac is not None


class MaasSubnetLink(Record):
    """How an interface gets its address on a subnet; ``address`` is ``None`` with DHCP."""

    mode: LinkMode
    address: str | None
    subnet: int | None


class MaasInterface(Record):
    """A network interface in MAAS; ``mac`` is in lower case, or ``None`` if it has none."""

    name: str
    mac: str | None
    links: tuple[MaasSubnetLink, ...]


class MaasNode(Record):
    """A MAAS machine (which MAAS installs) or device (to which it only assigns an address).

    ``power`` is the machine's power type (``ipmi``, ``virsh``, ``lxd`` ...), and ``pod`` the VM
    host that it was created on. ``activity`` is its status while it runs from the network, such as
    ``Deploying``; it is not stored.
    """

    system_id: str
    kind: Literal["machine", "device"]
    hostname: str
    fqdn: str
    interfaces: tuple[MaasInterface, ...]
    power: str | None = None
    pod: str | None = None
    activity: str = Field(default="", exclude=True)


class MaasSubnet(Record):
    """A subnet in MAAS; ``racks`` are the system ids of the rack controllers that serve its DHCP.

    More than one rack means DHCP failover. ``managed`` is whether MAAS assigns the subnet's
    addresses.
    """

    id: int
    name: str
    cidr: str
    managed: bool
    dhcp_on: bool
    racks: tuple[str, ...]
    gateway: str | None
    dns_servers: tuple[str, ...]


class MaasDynamicRange(Record):
    """A dynamic DHCP range in MAAS, including both ends."""

    subnet: int
    first: str
    last: str


class DnsRecord(Record):
    """One DNS record that MAAS serves.

    - ``node``: the system id of the machine or device that it belongs to.
    - ``resource``: the id of the DNS resource, if a user created the record.
    - ``leased``: it is known to come from a DHCP lease, and disappears with that lease.

    A record with neither ``node`` nor ``resource`` comes from a lease or a reservation.
    """

    fqdn: str
    rrtype: str
    value: str
    node: str | None
    resource: int | None
    leased: bool = False


class MaasNameLookups(Record):
    """The addresses that MAAS's DNS ``server`` returned for a sample of its names, by name."""

    server: str
    answers: dict[str, Observed[tuple[str, ...]]]

    @property
    def resolved(self) -> list[str]:
        """Return the names that have an address."""
        return [name for name, answer in self.answers.items() if answer.value]


class MaasRackService(Record):
    """A service of a rack controller, as reported every 30 s; ``info`` explains a bad state."""

    status: ServiceStatus
    info: str

    @property
    def left_to_the_region(self) -> bool:
        """Whether the region controller on the same machine runs this service under another name.

        MAAS never reports a state for ``ntp_rack``, ``dns_rack``, ``proxy_rack`` and
        ``syslog_rack`` there, as ``ntp_region``, ``bind9``, ``proxy`` and ``syslog_region`` do
        their work.
        """
        return self.status == "unknown" and self.info == "managed by the region"

    @property
    def unheard(self) -> bool:
        """Whether MAAS has received no status report for this service.

        Without a connection to ``rackd``, MAAS marks its services dead and gives no reason. A
        service that was actually found dead always has a reason.
        """
        return not self.info and self.status in ("dead", "unknown")


class MaasRackController(Record):
    """A rack controller and its services by name (``rackd``, ``dhcpd``, ``dns_rack``, …)."""

    system_id: str
    hostname: str
    services: dict[str, MaasRackService]

    @property
    def just_started(self) -> bool:
        """Whether the region controller on the same machine has not yet checked its services."""
        own = [self.services[name] for name in _OF_THE_REGION if name in self.services]
        return bool(own) and all(service.unheard for service in own)


class MaasBootImage(Record):
    """A MAAS boot image; ``complete`` is whether its newest version is fully downloaded.

    Only that proves an import, because the call that starts one returns 200 even if it then fails.
    ``size`` is in bytes.
    """

    id: int
    name: str
    architecture: str
    version: str | None
    size: int
    complete: bool


class MaasEvent(Record):
    """One line of MAAS' event log; ``created`` as MAAS writes it, to the second, in UTC."""

    id: int
    created: str
    level: str
    type: str
    hostname: str
    description: str


class MaasFacts(Record):
    """The addresses, DNS names, images and service states that MAAS reports."""

    model_config = stored_keys(
        is_admin_key="administrator",
        auto_imports_images="syncs_by_itself",
        is_importing_images="importing",
        is_authoritative_by_domain="domains",
    )

    version: Observed[MaasVersion]
    """The version of MAAS."""
    is_admin_key: Observed[bool]
    """Whether the key belongs to an administrator, who alone sees everything."""
    reservations: Observed[tuple[MaasIpReservation, ...]]
    """Every reserved address, of whatever kind; unknown when one of the lists could not be read.
    Without ``nodes`` the host names are missing."""
    nodes: Observed[tuple[MaasNode, ...]]
    """The machines and devices in MAAS."""
    subnets: Observed[tuple[MaasSubnet, ...]]
    """The subnets in MAAS."""
    dynamic_ranges: Observed[tuple[MaasDynamicRange, ...]]
    """The dynamic ranges, from which any client can get an address."""
    dns_records: Observed[tuple[DnsRecord, ...]]
    """The DNS records that MAAS serves."""
    racks: Observed[tuple[MaasRackController, ...]]
    """The rack controllers."""
    images: Observed[tuple[MaasBootImage, ...]]
    """The boot images."""
    is_importing_images: Observed[bool]
    """Whether MAAS is importing images. False proves nothing: this lock is rarely visible."""
    auto_imports_images: Observed[bool]
    """Whether MAAS imports images automatically, every hour."""
    events: Observed[tuple[MaasEvent, ...]]
    """The latest events, newest first."""
    # Facts saved by earlier versions lack this.
    is_authoritative_by_domain: Observed[dict[str, bool]] = Observed(
        source="maas GET domains/", error="not recorded"
    )
    """Whether MAAS is authoritative for each of its DNS domains."""
    name_lookups: Observed[MaasNameLookups] | None = None
    """The answers of MAAS's DNS server; only in ``verify`` and around a drill."""
