"""Records for the configuration and the lease file of an ISC DHCP server."""

from ipaddress import ip_address

from blackstart.model.values.ip_addresses import family
from blackstart.model.values.observed import Observed, Record, stored_keys


class DhcpLease(Record):
    """The latest lease record of one address. Times are Unix times; ``None`` if never or unset.

    ``state`` is dhcpd's: active, free, expired, released, abandoned, reset or backup.
    """

    address: str
    mac: str | None = None
    hostname: str | None = None
    starts: float | None = None
    ends: float | None = None
    state: str

    def held_at(self, wall: float) -> bool:
        """Return whether the lease is active at the given Unix time."""
        return self.state == "active" and (self.ends is None or self.ends > wall)


class DhcpHostEntry(Record):
    """A DHCP host declaration. ``addresses`` are as written, and may be host names.

    ``dynamic`` entries were made over OMAPI while the server ran, and exist only in its lease file;
    ``deleted`` records that the entry of this name was removed. ``line`` is in ``file``, or in the
    server's main file if that is empty; it is 0 if unknown.
    """

    name: str
    mac: str | None = None
    addresses: tuple[str, ...] = ()
    dynamic: bool = False
    deleted: bool = False
    line: int
    file: str = ""

    def where(self, source: str) -> str:
        """Return the entry's file and line, given the main file's source (``ssh HOST: PATH``)."""
        if self.file:
            source = f"{source.partition(': ')[0]}: {self.file}"
        return f"{source} line {self.line}" if self.line else source


# Failover states from dhcpd.leases(5). Any other state means that the two servers are still
# negotiating.
_AWAY_BY_MINE = frozenset({"communications-interrupted", "partner-down", "resolution-interrupted"})
_AWAY_BY_PARTNERS = frozenset({"unknown-state", "paused", "shutdown"})


class DhcpFailoverState(Record):
    """The failover state of a DHCP server and of its partner, as in dhcpd.leases(5)."""

    mine: str
    partner: str

    @property
    def partner_serves(self) -> bool | None:
        """Whether the partner also serves addresses; ``None`` while they are still negotiating."""
        if self.mine == self.partner == "normal":
            return True
        if self.mine in _AWAY_BY_MINE or self.partner in _AWAY_BY_PARTNERS:
            return False
        return None

    def __str__(self) -> str:
        return f"partner state {self.partner}, my state {self.mine}"


class DhcpAddressRange(Record):
    """A dynamic DHCP range, including both ends."""

    first: str
    last: str

    def __contains__(self, address: str) -> bool:
        """Return whether the range contains an address; false for a host name."""
        if family(address) is None or family(address) != family(self.first):
            return False
        first, found, last = (int(ip_address(it)) for it in (self.first, address, self.last))
        return first <= found <= last

    def __str__(self) -> str:
        return f"{self.first}-{self.last}"


class DhcpLeaseTestResult(Record):
    """The result of requesting a DHCP lease and renewing it immediately.

    ``address`` and ``lease_s`` describe the lease. ``refused`` says what the server did instead,
    and is ``None`` if it granted and renewed the lease.
    """

    address: str | None = None
    lease_s: int | None = None
    refused: str | None = None


class DhcpFacts(Record):
    """The configuration and the lease file of an ISC DHCP server."""

    model_config = stored_keys(
        configured_host_entries="declared",
        lease_file_host_entries="recorded",
        failover_partners="partners",
    )

    configured_host_entries: Observed[tuple[DhcpHostEntry, ...]]
    """Host entries in the configuration, which survive a restart."""
    lease_file_host_entries: Observed[tuple[DhcpHostEntry, ...]]
    """Host entries in the lease file, made at run time; MAAS removes them at each start."""
    leases: Observed[tuple[DhcpLease, ...]]
    """The latest lease of each address that the server has assigned."""
    ranges: Observed[tuple[DhcpAddressRange, ...]]
    """The dynamic ranges from which the server assigns addresses."""
    failover_partners: Observed[tuple[str, ...]]
    """The failover partners that share the server's leases."""
    lease_s: Observed[int]
    """The longest default lease time, in seconds (``default-lease-time``)."""
    # Facts saved by earlier versions lack this.
    failover: Observed[dict[str, DhcpFailoverState]] = Observed(
        source="dhcpd.leases", error="not recorded"
    )
    """The last state of each failover partner."""

    def assigns(self, address: str, mac: str = "") -> bool | None:
        """Return whether the server assigns an address; ``None`` if its files do not show that."""
        configured, ranges = self.configured_host_entries, self.ranges
        entries = (*(configured.value or ()), *(self.lease_file_host_entries.value or ()))
        if (
            any(address in entry.addresses or entry.mac == mac for entry in entries)
            or any(address in pool for pool in ranges.value or ())
            or self.has_leased(address)
        ):
            return True
        is_complete = configured.known and ranges.known and (configured.value or ranges.value)
        return False if is_complete else None

    def has_leased(self, address: str) -> bool:
        """Return whether the latest record of an address is an active lease."""
        leases = self.leases.value or ()
        return any(lease.address == address and lease.state == "active" for lease in leases)
