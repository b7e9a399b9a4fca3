"""What a restored copy says from inside, and what the inventory promises of its guest."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

from blackstart.model.families import canonical, endpoint_parts
from blackstart.model.inventory import Inventory
from blackstart.model.observed import Observed, Record
from blackstart.model.stopped_boot import stopped_at, waits_for_login
from blackstart.rehearsal.model import Copy, Turn
from blackstart.rehearsal.steps import NOT_STARTED

DNS_PORT, DHCP_PORT = 53, 67
NO_AGENT = "No QEMU guest agent configured"
"""What Proxmox VE says of a guest without one (PVE::QemuServer::Agent)."""
AGENT_SILENT = "QEMU guest agent is not running"
"""What it says of an agent that does not answer, and also of ``agent: 0``."""
BROKEN, NEVER_RAN = "the backup could not be restored", "the restored copy does not start"
"""Begin the error of a copy that never ran; what the restore or the start said follows."""
SAYS_NOTHING = re.compile(
    # The store of the copy is full, or takes no new volume.
    "no space left|(insufficient|not enough) free space|quota exceeded|(?<!running )out of space"
    "|free space in thin pool .* reached threshold|insufficient suitable allocatable extents"
    "|(lvcreate|rbd create) '[^']*' error|zfs error: cannot create|no such volume group"
    "|unable to allocate an image name|disk image '[^']*' already exists"
    # A store or the backup server is away.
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
"""Of a failure that says nothing about the backup itself. One that is gone was there when it was
planned: a newer one has taken its place (vzdump(1), prune-backups)."""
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


def why_broken(said: str) -> str:
    """The error of a copy whose claim ended with these lines.

    The last line says which step failed. The one before mostly names a command and its exit code;
    the cause is further up.
    """
    *before, last = said.splitlines()
    lines = [_LONG_COMMAND.sub(r"\1 ...\2", line.strip()) for line in before if line.strip()]
    return f"{NEVER_RAN if last == NOT_STARTED else BROKEN}: {_cause(lines)}"


def _cause(log: list[str]) -> str:
    lines = [line for line in dict.fromkeys(log) if not _WARNING.search(line)]
    outside = [line for line in lines if SAYS_NOTHING.search(line)]
    damage = [line for line in lines if _DAMAGE.search(line)]
    # A store that goes away also cuts the stream short; a timeout may follow from the damage.
    if damage and all("got timeout" in line for line in outside):
        return "; ".join(damage[:2])
    if outside:
        return outside[-1]
    errors = [line for line in lines if _ERROR.search(line) and not _NO_CAUSE.search(line)]
    if errors and _NO_CAUSE.search(log[-1]):
        return "; ".join(errors[:2])
    return log[-1] if log else "no output"


class Listening(Record):
    """A socket that waits for others. ``address``: the only one of its machine that it serves."""

    port: int
    tcp: bool = True
    address: str | None = None


class Running(Record):
    """``sockets``: those that another machine reaches. ``read_only``: its root should be writable,
    and is not."""

    sockets: tuple[Listening, ...]
    read_only: bool = False


class Capture(Record):
    """Of the frames that a host sent by its own interfaces: how many, and those of copies, which it
    kept. ``sent``: by the copies, on their network. ``frames``: those kept that were recorded."""

    sent: int
    left: int
    kept: int
    frames: tuple[str, ...] = ()


class Isolation(Record):
    """The network of the copies. ``strangers``: ports of it that are no copy's. ``refused``: frames
    that its host kept from leaving or entering; ``None`` once it lets them pass, as ``capture`` is
    once nothing records them."""

    strangers: tuple[str, ...]
    refused: int | None
    capture: Capture | None

    @property
    def holds(self) -> bool:
        """Whether nothing can get out."""
        if self.refused is None or self.capture is None:
            return False
        return not (self.strangers or self.capture.kept)


class CopyFacts(Record):
    """A copy, asked through its guest agent.

    ``interfaces`` maps each MAC to its addresses, ``sentinels`` has the digest (SHA-256) of the one
    of each Compose project, or ``ABSENT``. ``well_at``: when it was first as promised, on the
    drill's clock; ``stayed``: it was so again after ``hold``. ``console``: what the serial console
    showed last of one that has no agent.
    """

    interfaces: Observed[dict[str, tuple[str, ...]]]
    running: Observed[Running]
    sentinels: Mapping[str, Observed[str]] = {}
    well_at: float | None = None
    stayed: bool = False
    console: str = ""
    never_ran: bool = False

    @property
    def has_no_agent(self) -> bool:
        """Whether it has no agent, so that only its console can say something."""
        return NO_AGENT in (self.interfaces.error or "")

    @property
    def has_ended_its_boot(self) -> bool:
        """Whether its console waits for a person, at a login or where the boot has stopped."""
        return waits_for_login(self.console) or bool(stopped_at(self.console))


class Promise(Record):
    """Where something declared on a guest is reached. ``tcp``: not by UDP instead."""

    address: str
    port: int
    tcp: bool = True

    def is_kept(self, sockets: Iterable[Listening], own: Iterable[str]) -> bool:
        """Whether one of these sockets serves it; ``own`` are all addresses of their machine.

        A network inside the guest has servers of its own (dnsmasq of libvirt and LXD), which no
        other machine reaches. An address that the guest does not have is translated on the way.
        """
        there = canonical(self.address)
        anywhere = there not in own
        return any(
            it.port == self.port
            and (it.tcp or not self.tcp)
            and (anywhere or it.address in (None, there))
            for it in sockets
        )


def promises(inventory: Inventory, guest: str) -> Mapping[str, Promise]:
    """Each service, name server and DHCP server that the inventory declares on a guest."""
    found: dict[str, Promise] = {}
    for name, service in inventory.services.items():
        if service.guest != guest:
            continue
        if service.tcp is not None:
            address, port = endpoint_parts(service.tcp)
            found[f"service/{name}"] = Promise(address=address, port=port)
        elif service.http is not None:
            found[f"service/{name}"] = _of_url(service.http)
    names = inventory.dns.servers if inventory.dns is not None else {}
    servers = [(f"dns/{name}", DNS_PORT, it.address, it.guest) for name, it in names.items()]
    servers += [
        (f"dhcp/{name}", DHCP_PORT, it.address, it.guest) for name, it in inventory.dhcp.items()
    ]
    return found | {
        name: Promise(address=str(address), port=port, tcp=False)
        for name, port, address, on in servers
        if on == guest
    }


def promised_ports(inventory: Inventory, guest: str) -> Mapping[str, int]:
    """The port of each of them."""
    return {name: promise.port for name, promise in promises(inventory, guest).items()}


def _of_url(text: str) -> Promise:
    url = urlsplit(text)
    return Promise(address=url.hostname or "", port=url.port or _WEB.get(url.scheme, 80))


def lacking(inventory: Inventory, guest: str, facts: CopyFacts) -> tuple[str, ...]:
    """What is promised of a guest and is not so in its copy, in words; only from what was read."""
    declared = inventory.guests[guest]
    found = []
    if facts.interfaces.value is not None:
        own = facts.interfaces.value.get(declared.mac, ())
        if canonical(str(declared.address)) not in own:
            found.append(f"the copy has {', '.join(own) or 'no address'}, not {declared.address}")
    running = facts.running.value
    if running is not None:
        every = {it for some in (facts.interfaces.value or {}).values() for it in some}
        found += [
            f"{name}: nothing listens on port {promise.port}"
            for name, promise in promises(inventory, guest).items()
            if not promise.is_kept(running.sockets, every)
        ]
        if running.read_only:
            found.append("the copy's root file system is read-only")
    return tuple(found)


def out_of_reach(inventory: Inventory, turn: Turn, copy: Copy, facts: CopyFacts) -> str | None:
    """Why what a copy lacks says nothing of its backup: only other copies are on its network.

    So no router gives it an address, either. ``None`` where it has all that it needs.
    """
    if copy.without:
        return f"the guest needs {', '.join(copy.without)}, which was not restored with it"
    own = (facts.interfaces.value or {}).get(inventory.guests[copy.point.guest].mac)
    giving = {server.guest for server in inventory.dhcp.values()}
    if inventory.maas is not None:
        giving.add(inventory.maas.guest)
    there = {it.point.guest for it in turn.copies}
    if own is None or not all(it.startswith("169.254.") for it in own) or giving & there:
        return None
    named = sorted(filter(None, giving))
    if named:
        return f"if the guest uses DHCP, rehearse {' or '.join(named)} together with it"
    return "if the guest uses DHCP, its copy gets no lease: the DHCP server is not a declared guest"
