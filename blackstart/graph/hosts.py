"""Add nodes to the boot graph: power, mounts, name resolution, quorum and the start of guests."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_address

from blackstart.graph.builder import NOT_READ, Growing, part_id
from blackstart.graph.spec import is_mounted_at_boot, lies_on, written
from blackstart.model import mounting
from blackstart.model.boot_graph import Link, LinkKind, Part, PartKind
from blackstart.model.closed import is_seen_by_clients
from blackstart.model.guest_ids import cluster_members
from blackstart.model.host_boot import FstabLine
from blackstart.model.inventory import Inventory, NfsMount
from blackstart.model.subjects import mounts_asked, subject

# --- Name resolution. A name that is not in /etc/hosts needs any one DNS server that knows it.

TABLE = "/etc/hosts"
RESOLVERS = "/etc/resolv.conf"


@dataclass(frozen=True, slots=True)
class Asked:
    """A DNS server that may resolve a name: its part id and the evidence."""

    part: str
    evidence: tuple[str, ...]


def need_server(grow: Growing, host: str, asker: str, server: str, *evidence: str) -> None:
    """Make ``asker``, a part on ``host``, depend on ``server`` and on resolving its name."""
    part, known = behind(grow, server)
    grow.needs(asker, part, f"connects to {server}", *evidence, *([known] if known else []))
    if not mounting.is_address(server) and _in_table(grow, host, server) is None:
        name = _name(grow, host, full_name(grow.given.inventory, server))
        grow.needs(asker, name, f"must resolve the server name {server}", *evidence)


def full_name(inventory: Inventory, name: str) -> str:
    """Return the fully qualified name; a short name gets the site's domain."""
    name = name.rstrip(".").lower()
    return name if "." in name else f"{name}.{inventory.domain}"


def behind(grow: Growing, server: str) -> tuple[str, str | None]:
    """Return the part id of the node or guest at an address or name, and the evidence.

    A name is looked up in the inventory, then in the DNS answers. An undeclared machine becomes an
    ``outside`` part.
    """
    if mounting.is_address(server):
        return grow.at_address(server)
    inventory, facts = grow.given.inventory, grow.given.facts
    fqdn = full_name(inventory, server)
    declared = inventory.dns.names.get(fqdn) if inventory.dns else None
    if declared is not None:
        part, known = grow.at_address(str(declared.addresses[0]))
        return part, known and f"inventory: dns.names.{fqdn}"
    for asked, answer in facts.names.items():
        if asked.partition("/")[2] == fqdn and answer.value:
            part, known = grow.at_address(answer.value[0])
            return part, known and f"{answer.source}: {answer.value[0]}"
    short = fqdn.removesuffix(f".{inventory.domain}")
    if short in inventory.nodes:
        return part_id(PartKind.NODE, short), f"inventory: nodes.{short}"
    return grow.outside(server), None


def _in_table(grow: Growing, host: str, server: str) -> str | None:
    """Return the file and line of the host's /etc/hosts entry for a name, if it has one."""
    names = grow.given.names.get(host)
    table = (names.table.value if names else None) or {}
    fqdn = full_name(grow.given.inventory, server)
    return table.get(server.rstrip(".").lower()) or table.get(fqdn)


def _name(grow: Growing, host: str, fqdn: str) -> str:
    """Add the part for resolving a name on one host, with its DNS servers; return its id."""
    name = part_id(PartKind.NAME, f"{fqdn} for {host}")
    if grow.has(name):
        return name
    grow.part(Part(id=name, kind=PartKind.NAME, label=fqdn, host=host, at_least=1))
    for asked in _resolvers(grow, host, fqdn, name):
        grow.needs(name, asked.part, f"resolves {fqdn} for {host}", *asked.evidence)
    return name


def _resolvers(grow: Growing, host: str, fqdn: str, name: str) -> Iterator[Asked]:
    """Yield the host's DNS servers that know the name, or the declared ones if it is unreadable."""
    given = grow.given
    names = given.names.get(host)
    if names is None or not names.table.known:
        source = names.table.source if names else f"ssh {host}: {TABLE}"
        because = names.table.because if names else None
        grow.unknown(
            name, f"could not read whether {host} resolves it without DNS", source, because
        )
    own = names.resolvers if names else None
    if own is None or own.value is None or all(_is_stub(item) for item in own.value):
        source = own.source if own else f"ssh {host}: {RESOLVERS}"
        why = (own.error if own else NOT_READ) or "only a local stub resolver is listed"
        because = own.because if own else None
        grow.unknown(name, f"the DNS servers of {host} are unknown ({why})", source, because)
        yield from _declared(grow, fqdn, None)
        return
    for resolver in own.value:
        said = f"{own.source}: {resolver}"
        known = list(_declared(grow, fqdn, resolver, said))
        yield from known
        if not known and not _is_declared(given.inventory, resolver):
            what = f"{resolver} is not a declared DNS server, so it was not queried for {fqdn}"
            grow.unknown(name, what, own.source)
            yield Asked(grow.outside(resolver), (said,))


def _declared(grow: Growing, fqdn: str, address: str | None, *evidence: str) -> Iterator[Asked]:
    """Yield the declared DNS servers, optionally at ``address``, that may know the name."""
    dns = grow.given.inventory.dns
    for server, declared in (dns.servers if dns else {}).items():
        if address is not None and str(declared.address) != address:
            continue
        answer = grow.given.facts.names.get(f"{server}/{fqdn}")
        if answer is not None and answer.known and not answer.value:
            continue  # the server was queried and does not know the name
        said = f"{answer.source}: {', '.join(answer.value)}" if answer and answer.value else None
        yield Asked(
            part_id(PartKind.DNS, server),
            (*evidence, said or f"inventory: dns.servers.{server}"),
        )


def _is_declared(inventory: Inventory, address: str) -> bool:
    servers = inventory.dns.servers.values() if inventory.dns else ()
    return any(str(server.address) == address for server in servers)


def _is_stub(address: str) -> bool:
    """Return whether a resolver is a local stub that forwards to others (resolved.conf(5))."""
    try:
        return ip_address(address).is_loopback
    except ValueError:
        return False


# --- Nodes, their mounts and quorum.

FSTAB = "/etc/fstab"


def add_hosts(grow: Growing) -> None:
    """Add the power supply, every node, its boot, and its network mounts."""
    site = grow.given.inventory.site
    power = grow.part(Part(id=part_id(PartKind.POWER, site), kind=PartKind.POWER, label="power"))
    for name, node in grow.given.inventory.nodes.items():
        host = Part(id=subject("node", name), kind=PartKind.NODE, label=name, host=name)
        grow.part(host)
        grow.needs(host.id, power, "needs power", f"inventory: nodes.{name}")
        if node.role != "nas":
            boot = Part(
                id=part_id(PartKind.BOOT, name),
                kind=PartKind.BOOT,
                label="starts guests" if node.role == "hypervisor" else "has booted",
                host=name,
            )
            grow.part(boot)
            grow.needs(boot.id, host.id, "boots", f"inventory: nodes.{name}.role")
    for name in grow.given.inventory.nodes:
        _mounts(grow, name)
    _declared_elsewhere(grow)
    _quorum(grow)


def mount_on(grow: Growing, host: str, path: str) -> str | None:
    """Add the fstab mount that holds a path and return its id; ``None`` for the root."""
    entries = {line.path: line for line in fstab_of(grow, host)}
    top = lies_on(path, list(entries))
    return None if top is None else _mount(grow, host, entries[top], entries)


def fstab_of(grow: Growing, host: str) -> tuple[FstabLine, ...]:
    """Return the host's fstab entries that are mounted at boot; record an unknown if unreadable.

    A NAS without a login is assumed to need nothing from this site to boot.
    """
    if is_seen_by_clients(grow.given.inventory, host):
        return ()
    read = grow.given.fstab.get(host)
    if read is None or read.value is None:
        source = read.source if read else f"ssh {host}: {FSTAB}"
        why = (read.error if read else NOT_READ) or "no answer"
        boot = part_id(PartKind.BOOT, host)
        whole = boot if grow.has(boot) else subject("node", host)
        because = read.because if read else None
        grow.unknown(whole, f"could not read what it mounts at boot ({why})", source, because)
        return ()
    return tuple(line for line in read.value if is_mounted_at_boot(line))


def _mounts(grow: Growing, host: str) -> None:
    """Add a host's network mounts and bind mounts of them; local mounts are added on demand."""
    entries = {line.path: line for line in fstab_of(grow, host)}
    for line in entries.values():
        if mounting.is_from_network(mounting.origin(line, entries.values())):
            _mount(grow, host, line, entries)


def _mount(grow: Growing, host: str, line: FstabLine, entries: dict[str, FstabLine]) -> str:
    mount = mount_id(grow, host, line.path)
    if grow.has(mount):
        return mount
    said = written(host, line)
    grow.part(Part(id=mount, kind=PartKind.MOUNT, label=line.path, host=host, evidence=(said,)))
    grow.needs(mount, subject("node", host), f"is mounted by {host}", said)
    for server in mounting.servers(line)[:1] if mounting.is_from_network(line) else ():
        need_server(grow, host, mount, server, said)
    # A mount needs the mount that holds its mount point, and the one that holds a bind source.
    others = [path for path in entries if path != line.path]
    is_file = line.spec.startswith("/") and not line.spec.startswith(("//", "/dev/"))
    tops = (lies_on(path, others) for path in (*[line.spec] * is_file, line.path))
    for top in dict.fromkeys(filter(None, tops)):
        under = _mount(grow, host, entries[top], entries)
        grow.needs(mount, under, f"is located below {top}", said)
    _waited_for(grow, host, mount, line, said)
    return mount


def _waited_for(grow: Growing, host: str, mount: str, line: FstabLine, said: str) -> None:
    boot = part_id(PartKind.BOOT, host)
    if not grow.has(boot):
        return
    if mounting.is_required(line):
        grow.needs(boot, mount, f"waits for {line.path}, which is not nofail", said)
    else:
        wants, why = LinkKind.WANTS, f"continues without {line.path}"
        grow.link(Link(before=mount, after=boot, kind=wants, why=why, evidence=(said,)))


def mount_id(grow: Growing, host: str, path: str) -> str:
    """Return the part id of a mount: its declared name, as for probes, or else host and path."""
    name = grow.mounts.get((host, path))
    return part_id(PartKind.MOUNT, f"{host}:{path}") if name is None else subject("mount", name)


def _declared_elsewhere(grow: Growing) -> None:
    """Add the declared mounts that are in no known fstab, depending on their host and server."""
    for name, mount in mounts_asked(grow.given.inventory).items():
        declared = subject("mount", name)
        if grow.has(declared):
            continue
        evidence = f"inventory: mounts.{name}"
        label = mount.path
        guest = mount.host if mount.host in grow.given.inventory.guests else None
        on = grow.given.inventory.guests[guest].node if guest else mount.host
        grow.part(
            Part(
                id=declared,
                kind=PartKind.MOUNT,
                label=label,
                host=on,
                guest=guest,
                evidence=(evidence,),
            )
        )
        carrier = subject("guest", guest) if guest else subject("node", mount.host)
        grow.needs(declared, carrier, f"is mounted by {mount.host}", f"{evidence}.host")
        grow.needs(declared, subject("node", mount.server), "is served by it", f"{evidence}.server")
        if guest is None:
            _nobody_mounts(grow, declared, mount)


def _nobody_mounts(grow: Growing, declared: str, mount: NfsMount) -> None:
    read = grow.given.fstab.get(mount.host)
    by_store = any(
        store.servers
        and store.path == mount.path
        and (not store.nodes or mount.host in store.nodes)
        for store in grow.given.stores.value or ()
    )
    if read is not None and read.known and not by_store:
        what = f"neither fstab nor a storage definition mounts {mount.path} at boot"
        grow.unknown(declared, what, read.source)


def _quorum(grow: Growing) -> None:
    """Make guest starts depend on cluster quorum (pvecm(1)); a standalone node always has it."""
    inventory, cluster = grow.given.inventory, grow.given.facts.cluster
    members = cluster_members(inventory)
    if len(members) < 2:
        return
    quorum = part_id(PartKind.QUORUM, inventory.site)
    votes, needed, online = (
        (cluster.votes, cluster.quorum, cluster.online) if cluster else (None, None, None)
    )
    if votes is None or needed is None or online is None:
        grow.unknown(quorum, "the number of required votes was not read", "api GET cluster/status")
        return
    for fact in (votes, needed, online):
        if fact.value is None:
            what = f"could not read the number of required votes ({fact.error})"
            grow.unknown(quorum, what, fact.source, fact.because)
            return
    assert votes.value is not None
    assert needed.value is not None
    elsewhere = max(0, votes.value - len(online.value or ()))
    said = f"{votes.source}: {votes.value} votes, {needed.value} needed, {elsewhere} elsewhere"
    enough = min(len(members), max(1, needed.value - elsewhere))
    label = f"quorum ({enough} of {len(members)} nodes)"
    grow.part(Part(id=quorum, kind=PartKind.QUORUM, label=label, at_least=enough, evidence=(said,)))
    for name in members:
        grow.needs(quorum, subject("node", name), "counts its vote", said)
        grow.needs(part_id(PartKind.BOOT, name), quorum, "starts guests once quorate", said)
