"""Facts read from inside a restored copy, and what the inventory expects of its guest."""

import re
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

from blackstart.copies.rehearsal.copy_options import MAY_BE_NEEDED
from blackstart.copies.rehearsal.leases import dhcp_server_guests
from blackstart.copies.rehearsal.model import PlannedGuestCopy, RestoreBatch
from blackstart.copies.rehearsal.steps import NOT_STARTED
from blackstart.model.hosts.stopped_boot import find_boot_stop_line, waits_for_login
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import canonical_address, endpoint_parts
from blackstart.model.values.observed import Observed, Record

DNS_PORT, DHCP_PORT = 53, 67
NO_AGENT = "No QEMU guest agent configured"
"""Proxmox VE's error for a guest without an agent (PVE::QemuServer::Agent)."""
AGENT_SILENT = "QEMU guest agent is not running"
"""Proxmox VE's error for an agent that does not answer, and also for ``agent: 0``."""
BROKEN, NEVER_RAN = "the backup could not be restored", "the restored copy does not start"
"""The error prefixes for a copy that never ran; the output of the restore or start follows."""
SAYS_NOTHING = re.compile(
    # The copy's storage is full, or cannot create a volume.
    "no space left|(insufficient|not enough) free space|quota exceeded|(?<!running )out of space"
    "|free space in thin pool .* reached threshold|insufficient suitable allocatable extents"
    "|(lvcreate|rbd create) '[^']*' error|zfs error: cannot create|no such volume group"
    "|unable to allocate an image name|disk image '[^']*' already exists"
    # A storage or the backup server is unreachable.
    "|is not online|activate storage|storage '[^']*' is (disabled|not activated|not available)"
    "|connection check for storage|mount error|stale file handle|error fetching datastores"
    "|connection (refused|timed out|reset)|no route to host|network is unreachable"
    "|error trying to connect|tcp connect error|deadline has elapsed"
    # The host cannot run this copy now.
    "|already exists on node|no quorum|cannot allocate memory|got timeout|timeout waiting"
    "|KVM virtualisation|vcpus allowed per VM|too old to run machine type"
    "|host doesn't support requested features|bigger than (the )?bridge MTU"
    "|bridge '[^']*' does not exist|volume '[^']*:(iso|snippets)/[^']*' does not exist"
    # The backup was pruned.
    r"|volume '[^']*:backup/[^']*' does not exist|snapshot \S+ does not exist",
    re.I,
)
"""Matches failures that are caused by the environment and not by the backup. A missing backup
existed during planning, so a newer one has replaced it (vzdump(1), prune-backups).
"""
_DAMAGE = re.compile(
    "premature end|unexpected (EOF|end of file)|short vma extent|wrong magic|checksum|crc error"
    "|corrupt|decoding error|not in gzip format|unable to (load|read) chunk",
    re.I,
)
_ERROR = re.compile(r"error|fail|unable|cannot|can't|could not|no such|^(kvm|tar|vma):", re.I)
_NO_CAUSE = re.compile(
    r"failed: (exit code|got signal) \d+$|QEMU exited with code|startup for container \S+ failed"
    "|state is NOT cleaned up|^tar: (Error is not recoverable|Exiting with failure)"
)
_WARNING = re.compile(r"\bwarn(ing)?:", re.I)
_LONG_COMMAND = re.compile(r"(command '.{30}).{30,}(' failed)")
_WEB = {"http": 80, "https": 443}


def explain_restore_failure(output: str) -> str:
    """Build the error for a copy from the last lines of its restore log.

    The last line says which step failed. The one before usually names only a command and its exit
    code; the cause is further up.
    """
    *before, last = output.splitlines()
    lines = [_LONG_COMMAND.sub(r"\1 ...\2", line.strip()) for line in before if line.strip()]
    return f"{NEVER_RAN if last == NOT_STARTED else BROKEN}: {_extract_cause(lines)}"


def _extract_cause(log: list[str]) -> str:
    lines = [line for line in dict.fromkeys(log) if not _WARNING.search(line)]
    outside = [line for line in lines if SAYS_NOTHING.search(line)]
    damage = [line for line in lines if _DAMAGE.search(line)]
    # A lost storage also truncates the stream, while a timeout may be a result of damage.
    if damage and all("got timeout" in line for line in outside):
        return "; ".join(damage[:2])
    if outside:
        return outside[-1]
    errors = [line for line in lines if _ERROR.search(line) and not _NO_CAUSE.search(line)]
    if errors and _NO_CAUSE.search(log[-1]):
        return "; ".join(errors[:2])
    return log[-1] if log else "no output"


class RestoredGuestSocket(Record):
    """A listening socket. ``address`` is the address that it is bound to, or ``None`` for all."""

    port: int
    tcp: bool = True
    address: str | None = None


class RestoredGuestState(Record):
    """A copy's externally reachable ``sockets``, and whether its root is unexpectedly read-only."""

    sockets: tuple[RestoredGuestSocket, ...]
    read_only: bool = False


class NetworkLeakCounters(Record):
    """Frame counters that show whether traffic from the restored copies tried to leave the host.

    - ``sent``: frames that the copies sent on their own network.
    - ``left``: all outgoing frames on the host's interfaces.
    - ``kept``: those of them that came from copies, and were dropped.
    - ``frames``: descriptions of the dropped frames that were recorded.
    """

    sent: int
    left: int
    kept: int
    frames: tuple[str, ...] = ()


class NetworkIsolationFacts(Record):
    """The observed isolation of the network that the restored copies are on.

    - ``strangers``: bridge ports that belong to no copy.
    - ``refused``: how many frames the host blocked; ``None`` if its firewall rules are gone.
    - ``capture``: the frame counters; ``None`` if nothing records frames.
    """

    strangers: tuple[str, ...]
    refused: int | None
    capture: NetworkLeakCounters | None

    @property
    def is_intact(self) -> bool:
        """Return whether the network is still fully isolated."""
        if self.refused is None or self.capture is None:
            return False
        return not (self.strangers or self.capture.kept)


class RestoredGuestDiff(Record):
    """The result of comparing a copy with its original.

    It passes, with its ``summary``, if ``failed`` and ``unproven`` are empty. ``is_final`` means
    that waiting will not change it. ``table`` has the differences and the coverage.
    """

    failed: tuple[str, ...] = ()
    unproven: tuple[str, ...] = ()
    summary: str = ""
    notes: tuple[str, ...] = ()
    is_final: bool = False
    table: HostStateDiff | None = None


class RestoredGuestFacts(Record):
    """What was read from a restored copy through its guest agent.

    - ``interfaces``: the addresses of each MAC address.
    - ``sentinels``: the SHA-256 of each Compose project's sentinel file, or ``ABSENT``.
    - ``well_at``: when the copy was first healthy, on the drill's clock.
    - ``stayed``: whether it was still healthy after the hold time.
    - ``console``: the last serial output, for a copy without an agent.
    - ``never_ran``: its restore or start failed.
    - ``comparison``: ``None`` until the hold time is over, and on a simulated site.
    """

    interfaces: Observed[dict[str, tuple[str, ...]]]
    running: Observed[RestoredGuestState]
    sentinels: Mapping[str, Observed[str]] = {}
    well_at: float | None = None
    stayed: bool = False
    console: str = ""
    never_ran: bool = False
    comparison: RestoredGuestDiff | None = None

    @property
    def has_no_agent(self) -> bool:
        """Return whether the copy has no guest agent, so that only its console can be read."""
        return NO_AGENT in (self.interfaces.error or "")

    @property
    def has_ended_its_boot(self) -> bool:
        """Return whether the console shows a login prompt, or a boot that is stuck."""
        return waits_for_login(self.console) or bool(find_boot_stop_line(self.console))


class DeclaredEndpoint(Record):
    """The address and port of a declared service. Unless ``tcp`` is set, UDP is accepted too."""

    address: str
    port: int
    tcp: bool = True

    def is_served_by(self, sockets: Iterable[RestoredGuestSocket], own: Iterable[str]) -> bool:
        """Return whether one of a copy's listening sockets serves this endpoint.

        ``own`` are the guest's addresses. A socket that is bound to another of them does not count:
        it may be a server for an internal network, like the dnsmasq of libvirt or LXD. If the
        endpoint's address is not in ``own``, NAT is assumed and any socket on the port counts.
        """
        there = canonical_address(self.address)
        anywhere = there not in own
        return any(
            it.port == self.port
            and (it.tcp or not self.tcp)
            and (anywhere or it.address in (None, there))
            for it in sockets
        )


def declared_endpoints(inventory: Inventory, guest: str) -> Mapping[str, DeclaredEndpoint]:
    """Return the endpoint of each service, DNS server and DHCP server declared on a guest."""
    found: dict[str, DeclaredEndpoint] = {}
    for name, service in inventory.services.items():
        if service.host != guest:
            continue
        if service.tcp is not None:
            address, port = endpoint_parts(service.tcp)
            found[f"service/{name}"] = DeclaredEndpoint(address=address, port=port)
        elif service.http is not None:
            found[f"service/{name}"] = _endpoint_of_url(service.http)
    names = inventory.dns.servers if inventory.dns is not None else {}
    servers = [(f"dns/{name}", DNS_PORT, it.address, it.host) for name, it in names.items()]
    servers += [
        (f"dhcp/{name}", DHCP_PORT, it.address, it.host) for name, it in inventory.dhcp.items()
    ]
    return found | {
        name: DeclaredEndpoint(address=str(address), port=port, tcp=False)
        for name, port, address, on in servers
        if on == guest
    }


def declared_ports(inventory: Inventory, guest: str) -> Mapping[str, int]:
    """Return the port of each service, DNS server and DHCP server declared on a guest."""
    return {name: promise.port for name, promise in declared_endpoints(inventory, guest).items()}


def _endpoint_of_url(text: str) -> DeclaredEndpoint:
    url = urlsplit(text)
    return DeclaredEndpoint(address=url.hostname or "", port=url.port or _WEB.get(url.scheme, 80))


def find_copy_problems(
    inventory: Inventory, guest: str, facts: RestoredGuestFacts
) -> tuple[str, ...]:
    """Describe each way in which a copy differs from its declaration, using only known facts."""
    declared = inventory.guests[guest]
    found = []
    if facts.interfaces.value is not None:
        own = facts.interfaces.value.get(declared.mac, ())
        if canonical_address(str(declared.address)) not in own:
            found.append(f"the copy has {', '.join(own) or 'no address'}, not {declared.address}")
    running = facts.running.value
    if running is not None:
        every = {it for some in (facts.interfaces.value or {}).values() for it in some}
        found += [
            f"{name}: nothing listens on port {promise.port}"
            for name, promise in declared_endpoints(inventory, guest).items()
            if not promise.is_served_by(running.sockets, every)
        ]
        if running.read_only:
            found.append("the copy's root file system is read-only")
    return tuple(found)


def explain_by_rehearsal(
    inventory: Inventory, turn: RestoreBatch, copy: PlannedGuestCopy, facts: RestoredGuestFacts
) -> str | None:
    """Return what the rehearsal withholds from a copy that could explain its problems."""
    return explain_by_isolation(inventory, turn, copy, facts) or _describe_removed_options(copy)


def _describe_removed_options(copy: PlannedGuestCopy) -> str | None:
    """Name the host resources that were removed from a copy, if a service may need them."""
    names = [name for name in copy.point.left_out if MAY_BE_NEEDED.fullmatch(name)]
    return (
        f"the guest may need {', '.join(names)}, which a restored copy may not use "
        "(host devices or host-specific options)"
        if names
        else None
    )


def explain_by_isolation(
    inventory: Inventory, turn: RestoreBatch, copy: PlannedGuestCopy, facts: RestoredGuestFacts
) -> str | None:
    """Return how being isolated could explain a restored copy's problems, or ``None``.

    The copy's network has only other copies, so a guest that it needs, or its DHCP server, may be
    missing.
    """
    if copy.without:
        return f"the guest needs {', '.join(copy.without)}, which was not restored with it"
    own = (facts.interfaces.value or {}).get(inventory.guests[copy.point.guest].mac)
    giving = dhcp_server_guests(inventory)
    there = {it.point.guest for it in turn.copies}
    if own is None or not all(it.startswith("169.254.") for it in own) or giving & there:
        return None
    if copy.leases:
        return "the copy did not take the DHCP lease that the rehearsal offered"
    if giving:
        return f"if the guest uses DHCP, rehearse {' or '.join(sorted(giving))} together with it"
    return "the rehearsal has no DHCP lease for this address"
