"""The address book: a table that compares each machine's address across all sources.

It has one row for each node, and for each declared guest that should be running. In the outage of
July 2025, the hypervisor was set to DHCP, MAAS had no reservation, the DHCP server had a dynamic
host entry and the certificate had the old address; no tool compared them.
"""

from datetime import date
from enum import Enum, auto
from ipaddress import ip_address, ip_network
from typing import Literal

from pydantic import Field, SkipValidation

from blackstart.model.hypervisors.guest_network import NicAddressConfig
from blackstart.model.network.dhcp_facts import DhcpAddressRange
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Record

Column = Literal[
    "configured", "reserved", "host entry", "leased", "seen", "DNS", "reverse", "certificate"
]
Topic = Literal["ranges", "holders", "served"]
COLUMNS: tuple[Column, ...] = (
    *("configured", "reserved", "host entry"),
    *("leased", "seen", "DNS", "reverse", "certificate"),
)


class AddressAssignmentMode(Enum):
    """What assigns an address to a guest's NIC, where the checks need to know."""

    RESERVED_IP = auto()
    """A reserved IP of MAAS 3.6 or later."""
    MAAS_HOST_ENTRY = auto()
    """A host entry in the ``dhcpd.conf`` that MAAS writes."""
    DYNAMIC_HOST_ENTRY = auto()
    """A host entry that exists only in the lease file."""
    OTHER_SERVER = auto()
    """A host entry or lease on a DHCP server other than MAAS's."""


class AddressTableCell(Record):
    """One cell of the address table: what one source, such as DNS or DHCP, has for one guest.

    - ``says``: the addresses, or in the column ``reverse`` the DNS names.
    - ``agrees``: whether they match the inventory; ``None`` if they cannot be compared.
    - ``note``: a label for the reader, such as ``reservedip`` or ``dynamic``.
    - ``binding``: ``None`` also for a record that is deleted or belongs to another NIC.
    - ``error``, ``because``: why the source could not be read, as in ``Observed``.
    """

    column: Column
    says: tuple[str, ...] = ()
    agrees: bool | None = None
    note: str = ""
    binding: AddressAssignmentMode | None = Field(default=None, exclude=True)
    source: str
    error: str | None = None
    because: FindingRootCause | None = Field(default=None, exclude=True)


class GuestAddressRow(Record):
    """One machine's row of the address book.

    Attributes:
        guest: The name of the guest or node.
        mac: Empty for a node whose MAC address is unknown.
        configured: ``None`` if it could not be read.
        is_compared: Whether the cells decide a verdict. For a node, they do only if a DHCP server
            that was read assigns its address.
        other_leases: The leases on a node's NIC, if its declared address is not known to be saved.
        reservation_fix: The commands that reserve the address in MAAS, if MAAS would accept them.
    """

    guest: str
    mac: str
    declared: str
    configured: NicAddressConfig | None
    cells: tuple[AddressTableCell, ...]
    kind: Literal["guest", "node"] = "guest"
    is_compared: bool = Field(default=True, exclude=True)
    other_leases: tuple[str, ...] = Field(default=(), exclude=True)
    reservation_fix: SkipValidation[str] = Field(default="", exclude=True)

    def of(self, column: Column) -> tuple[AddressTableCell, ...]:
        """Return the cells in one column."""
        return tuple(cell for cell in self.cells if cell.column == column)


class DhcpRangeWithSource(Record):
    """A dynamic DHCP range and the source that it was read from."""

    range: DhcpAddressRange
    source: str


class UndeclaredAddressHolder(Record):
    """An address record that belongs to no declared machine; ``who`` is its MAC address or name."""

    kind: Literal["reservation", "host entry", "lease", "DNS record"]
    address: str
    who: str
    source: str


class DhcpServedNetwork(Record):
    """A network and its DHCP servers; a single server is a single point of failure.

    ``away`` has the reason for each configured failover partner that is not serving addresses.
    """

    network: str
    servers: tuple[str, ...]
    source: str
    away: tuple[str, ...] = ()


class SingleDhcpWaiver(Record):
    """The user's acceptance of having only one DHCP server; ``over`` is whether it has expired."""

    reason: str
    until: date
    over: bool


class IpAddressTable(Record):
    """The address book of a site: a row for each machine, and site-wide DHCP data.

    Attributes:
        maas: Whether the inventory declares MAAS; without it, the source of addresses is unknown.
        others: The declared addresses that belong to no guest, each with its owner.
        unread: Why parts of ``ranges``, ``holders`` and ``served`` could not be read, by topic.
        causes: The unreachable endpoint behind each of those reasons.
        one_server: The user's acceptance of having only one DHCP server.
        networks: Whether MAAS serves DHCP in each of its networks; ``None`` if unknown.
        servers: The guests that serve DHCP.
        asked: Those of them, other than MAAS's, whose configuration was read.
    """

    site: str
    maas: bool
    rows: tuple[GuestAddressRow, ...]
    others: dict[str, str]
    ranges: tuple[DhcpRangeWithSource, ...]
    holders: tuple[UndeclaredAddressHolder, ...]
    served: tuple[DhcpServedNetwork, ...]
    unread: dict[Topic, tuple[str, ...]]
    causes: dict[str, FindingRootCause] = Field(default={}, exclude=True)
    one_server: SingleDhcpWaiver | None = None
    networks: dict[str, bool] | None = None
    servers: tuple[str, ...] = ()
    asked: tuple[str, ...] = ()

    def network_of(self, address: str) -> str | None:
        """Return a MAAS network that contains an address, preferring one with DHCP."""
        networks = self.networks or {}
        containing = (cidr for cidr in networks if ip_address(address) in ip_network(cidr))
        return max(containing, key=networks.__getitem__, default=None)
