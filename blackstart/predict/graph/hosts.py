"""Add nodes to the boot graph: power, mounts, name resolution, quorum and the start of guests."""

from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_address

from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraphPartKind,
)
from blackstart.model.outages.subjects import mounts_to_probe, subject
from blackstart.model.site.inventory import Inventory, NfsMount
from blackstart.model.site.without_ssh import appliances, is_nas_without_login
from blackstart.observe.clusters.kinds.proxmox import cluster_from_api
from blackstart.predict.graph.builder import NOT_READ, BootGraphBuilder, part_id
lazy from blackstart.model.hosts import fstab
lazy from blackstart.model.hosts.boot import FstabLine
lazy from blackstart.predict.graph.spec import (
    format_fstab_entry,
    is_mounted_at_boot,
    mount_point_holding,
)

# --- Name resolution. A name that is not in /etc/hosts needs any one DNS server that knows it.

TABLE = "/etc/hosts"
RESOLVERS = "/etc/resolv.conf"


@dataclass(frozen=True, slots=True)
class DnsBootComponent:
    """A DNS server that may resolve a name: its part id and the evidence."""

    part: str
    evidence: tuple[str, ...]


def add_server_dependency(
    builder: BootGraphBuilder, host: str, asker: str, server: str, *evidence: str
) -> None:
    """Make the part ``asker`` depend on the machine ``server``, and on DNS if that is a name.

    ``host`` is the machine that ``asker`` runs on, whose /etc/hosts may make DNS unnecessary.
    """
    part, known = find_machine_at(builder, server)
    builder.add_dependency(
        asker, part, f"connects to {server}", *evidence, *([known] if known else [])
    )
    if not fstab.is_ip_address(server) and _hosts_file_entry(builder, host, server) is None:
        name = _add_name_lookup(builder, host, full_name(builder.given.inventory, server))
        builder.add_dependency(asker, name, f"must resolve the server name {server}", *evidence)


def full_name(inventory: Inventory, name: str) -> str:
    """Return the fully qualified name; a short name gets the site's domain."""
    name = name.rstrip(".").lower()
    return name if "." in name else f"{name}.{inventory.domain}"


def find_machine_at(builder: BootGraphBuilder, server: str) -> tuple[str, str | None]:
    """Return the part id of the node or guest at an address or name, and the evidence.

    A name is looked up in the inventory, then in the DNS answers. An undeclared machine becomes an
    ``outside`` part.
    """
    if fstab.is_ip_address(server):
        return builder.find_part_at_address(server)
    inventory, facts = builder.given.inventory, builder.given.facts
    fqdn = full_name(inventory, server)
    declared = inventory.dns.names.get(fqdn) if inventory.dns else None
    if declared is not None:
        part, known = builder.find_part_at_address(str(declared.addresses[0]))
        return part, known and f"inventory: dns.names.{fqdn}"
    for asked, answer in facts.dns_answers.items():
        if asked.partition("/")[2] == fqdn and answer.value:
            part, known = builder.find_part_at_address(answer.value[0])
            return part, known and f"{answer.source}: {answer.value[0]}"
    short = fqdn.removesuffix(f".{inventory.domain}")
    if short in inventory.nodes:
        return part_id(BootGraphPartKind.NODE, short), f"inventory: nodes.{short}"
    if short in inventory.guests:
        return part_id(BootGraphPartKind.GUEST, short), f"inventory: guests.{short}"
    return builder.add_external_machine(server), None


def _hosts_file_entry(builder: BootGraphBuilder, host: str, server: str) -> str | None:
    """Return the file and line of the host's /etc/hosts entry for a name, if it has one."""
    names = builder.given.names.get(host)
    table = (names.table.value if names else None) or {}
    fqdn = full_name(builder.given.inventory, server)
    return table.get(server.rstrip(".").lower()) or table.get(fqdn)


def _add_name_lookup(builder: BootGraphBuilder, host: str, fqdn: str) -> str:
    """Add the part for resolving a name on one host, with its DNS servers; return its id."""
    name = part_id(BootGraphPartKind.NAME, f"{fqdn} for {host}")
    if builder.has_part(name):
        return name
    builder.add_part(
        BootComponent(id=name, kind=BootGraphPartKind.NAME, label=fqdn, host=host, at_least=1)
    )
    for asked in _resolvers_for_name(builder, host, fqdn, name):
        builder.add_dependency(name, asked.part, f"resolves {fqdn} for {host}", *asked.evidence)
    return name


def _resolvers_for_name(
    builder: BootGraphBuilder, host: str, fqdn: str, name: str
) -> Iterator[DnsBootComponent]:
    """Yield the DNS servers through which a host can resolve a name.

    If the host's resolver configuration is unknown, the declared DNS servers are assumed.
    """
    given = builder.given
    names = given.names.get(host)
    if names is None or not names.table.known:
        source = names.table.source if names else f"ssh {host}: {TABLE}"
        because = names.table.because if names else None
        builder.record_unknown(
            name, f"could not read whether {host} resolves this name without DNS", source, because
        )
    own = names.resolvers if names else None
    if own is None or own.value is None or all(_is_stub_resolver(item) for item in own.value):
        source = own.source if own else f"ssh {host}: {RESOLVERS}"
        why = (own.error if own else NOT_READ) or "only a local stub resolver is listed"
        because = own.because if own else None
        builder.record_unknown(
            name, f"the DNS servers of {host} are unknown ({why})", source, because
        )
        yield from _declared_resolvers(builder, fqdn, None)
        return
    for resolver in own.value:
        cited = f"{own.source}: {resolver}"
        known = list(_declared_resolvers(builder, fqdn, resolver, cited))
        yield from known
        if not known and not _is_declared_resolver(given.inventory, resolver):
            what = f"{resolver} is not a declared DNS server, so it was not queried for {fqdn}"
            builder.record_unknown(name, what, own.source)
            yield DnsBootComponent(_undeclared_resolver(builder, host, resolver), (cited,))


def _undeclared_resolver(builder: BootGraphBuilder, host: str, address: str) -> str:
    """Return the part of the machine behind a resolver. A host does not wait for itself."""
    if address_map(builder.given.inventory).machine_at(address) == host:
        return builder.add_external_machine(address)
    return builder.find_part_at_address(address)[0]


def _declared_resolvers(
    builder: BootGraphBuilder, fqdn: str, address: str | None, *evidence: str
) -> Iterator[DnsBootComponent]:
    """Yield the declared DNS servers, optionally at ``address``, that may know the name."""
    dns = builder.given.inventory.dns
    for server, declared in (dns.servers if dns else {}).items():
        if address is not None and str(declared.address) != address:
            continue
        answer = builder.given.facts.dns_answers.get(f"{server}/{fqdn}")
        if answer is not None and answer.known and not answer.value:
            continue  # the server was queried and does not know the name
        cited = f"{answer.source}: {', '.join(answer.value)}" if answer and answer.value else None
        yield DnsBootComponent(
            part_id(BootGraphPartKind.DNS, server),
            (*evidence, cited or f"inventory: dns.servers.{server}"),
        )


def _is_declared_resolver(inventory: Inventory, address: str) -> bool:
    servers = inventory.dns.servers.values() if inventory.dns else ()
    return any(str(server.address) == address for server in servers)


def _is_stub_resolver(address: str) -> bool:
    """Return whether a resolver is a local stub that forwards to others (resolved.conf(5))."""
    try:
        return ip_address(address).is_loopback
    except ValueError:
        return False


# --- Nodes, their mounts and quorum.

FSTAB = "/etc/fstab"


def add_hosts(builder: BootGraphBuilder) -> None:
    """Add the power supply, every node, its boot, and its network mounts."""
    site = builder.given.inventory.site
    power = builder.add_part(
        BootComponent(
            id=part_id(BootGraphPartKind.POWER, site), kind=BootGraphPartKind.POWER, label="power"
        )
    )
    for name, node in builder.given.inventory.nodes.items():
        host = BootComponent(
            id=subject("node", name), kind=BootGraphPartKind.NODE, label=name, host=name
        )
        builder.add_part(host)
        builder.add_dependency(host.id, power, "needs power", f"inventory: nodes.{name}")
        is_hypervisor = node.role == "hypervisor" or node.api is not None
        if is_hypervisor or node.role != "nas":
            boot = BootComponent(
                id=part_id(BootGraphPartKind.BOOT, name),
                kind=BootGraphPartKind.BOOT,
                label="starts guests" if is_hypervisor else "has booted",
                host=name,
            )
            builder.add_part(boot)
            builder.add_dependency(boot.id, host.id, "boots", f"inventory: nodes.{name}.role")
    for name in builder.given.inventory.nodes:
        _add_network_mounts(builder, name)
    _add_mounts_not_in_fstab(builder)
    _add_quorum(builder)


def add_mount_holding(builder: BootGraphBuilder, host: str, path: str) -> str | None:
    """Add the fstab mount that holds a path and return its id; ``None`` for the root."""
    entries = {line.path: line for line in fstab_of(builder, host)}
    top = mount_point_holding(path, list(entries))
    return None if top is None else _add_mount(builder, host, entries[top], entries)


def fstab_of(builder: BootGraphBuilder, host: str) -> tuple[FstabLine, ...]:
    """Return the host's fstab entries that are mounted at boot; record an unknown if unreadable.

    A NAS or an appliance without a login is assumed to need nothing from this site to boot.
    """
    inventory = builder.given.inventory
    if is_nas_without_login(inventory, host) or host in appliances(inventory):
        return ()
    read = builder.given.fstab.get(host)
    if read is None or read.value is None:
        source = read.source if read else f"ssh {host}: {FSTAB}"
        why = (read.error if read else NOT_READ) or "no answer"
        boot = part_id(BootGraphPartKind.BOOT, host)
        whole = boot if builder.has_part(boot) else subject("node", host)
        because = read.because if read else None
        builder.record_unknown(
            whole, f"could not read what it mounts at boot ({why})", source, because
        )
        return ()
    return tuple(line for line in read.value if is_mounted_at_boot(line))


def _add_network_mounts(builder: BootGraphBuilder, host: str) -> None:
    """Add a host's network mounts and bind mounts of them; local mounts are added on demand."""
    entries = {line.path: line for line in fstab_of(builder, host)}
    for line in entries.values():
        if fstab.is_network_mount(fstab.follow_bind_mount(line, entries.values())):
            _add_mount(builder, host, line, entries)


def _add_mount(
    builder: BootGraphBuilder, host: str, line: FstabLine, entries: dict[str, FstabLine]
) -> str:
    mount = mount_id(builder, host, line.path)
    if builder.has_part(mount):
        return mount
    cited = format_fstab_entry(host, line)
    builder.add_part(
        BootComponent(
            id=mount, kind=BootGraphPartKind.MOUNT, label=line.path, host=host, evidence=(cited,)
        )
    )
    builder.add_dependency(mount, subject("node", host), f"is mounted by {host}", cited)
    for server in fstab.mount_servers(line)[:1] if fstab.is_network_mount(line) else ():
        add_server_dependency(builder, host, mount, server, cited)
    # A mount needs the mount that holds its mount point, and the one that holds a bind source.
    others = [path for path in entries if path != line.path]
    is_file = line.spec.startswith("/") and not line.spec.startswith(("//", "/dev/"))
    tops = (mount_point_holding(path, others) for path in (*[line.spec] * is_file, line.path))
    for top in dict.fromkeys(filter(None, tops)):
        under = _add_mount(builder, host, entries[top], entries)
        builder.add_dependency(mount, under, f"is located below {top}", cited)
    _link_boot_to_mount(builder, host, mount, line, cited)
    return mount


def _link_boot_to_mount(
    builder: BootGraphBuilder, host: str, mount: str, line: FstabLine, cited: str
) -> None:
    boot = part_id(BootGraphPartKind.BOOT, host)
    if not builder.has_part(boot):
        return
    if fstab.is_required_for_boot(line):
        builder.add_dependency(boot, mount, f"waits for {line.path}, which is not nofail", cited)
    else:
        wants, why = BootDependencyKind.WANTS, f"continues without {line.path}"
        builder.add_link(
            BootDependency(before=mount, after=boot, kind=wants, why=why, evidence=(cited,))
        )


def mount_id(builder: BootGraphBuilder, host: str, path: str) -> str:
    """Return the part id of a mount: its declared name, as for probes, or else host and path."""
    name = builder.mounts.get((host, path))
    return (
        part_id(BootGraphPartKind.MOUNT, f"{host}:{path}")
        if name is None
        else subject("mount", name)
    )


def _add_mounts_not_in_fstab(builder: BootGraphBuilder) -> None:
    """Add the declared mounts that are in no known fstab, depending on their host and server."""
    for name, mount in mounts_to_probe(builder.given.inventory).items():
        declared = subject("mount", name)
        if builder.has_part(declared):
            continue
        evidence = f"inventory: mounts.{name}"
        label = mount.path
        guest = mount.host if mount.host in builder.given.inventory.guests else None
        on = builder.given.inventory.guests[guest].node if guest else mount.host
        builder.add_part(
            BootComponent(
                id=declared,
                kind=BootGraphPartKind.MOUNT,
                label=label,
                host=on,
                guest=guest,
                evidence=(evidence,),
            )
        )
        client = _machine_part(builder, mount.host)
        server = _machine_part(builder, mount.server)
        builder.add_dependency(declared, client, f"is mounted by {mount.host}", f"{evidence}.host")
        builder.add_dependency(declared, server, "is served by it", f"{evidence}.server")
        if guest is None:
            _note_if_never_mounted(builder, declared, mount)


def _machine_part(builder: BootGraphBuilder, name: str) -> str:
    return subject("node" if name in builder.given.inventory.nodes else "guest", name)


def _note_if_never_mounted(builder: BootGraphBuilder, declared: str, mount: NfsMount) -> None:
    read = builder.given.fstab.get(mount.host)
    by_store = any(
        store.servers
        and store.path == mount.path
        and (not store.nodes or mount.host in store.nodes)
        for store in builder.given.stores.value or ()
    )
    if read is not None and read.known and not by_store:
        what = f"neither fstab nor a storage definition mounts {mount.path} at boot"
        builder.record_unknown(declared, what, read.source)


def _add_quorum(builder: BootGraphBuilder) -> None:
    """Make guest starts depend on cluster quorum (pvecm(1)); a standalone node always has it."""
    inventory, cluster = builder.given.inventory, builder.given.facts.proxmox_cluster
    members = proxmox_cluster_members(inventory)
    if len(members) < 2:
        return
    quorum = part_id(BootGraphPartKind.QUORUM, inventory.site)
    if cluster is None:
        builder.record_unknown(
            quorum, "the number of votes required for quorum was not read", "api GET cluster/status"
        )
        return
    for fact in (cluster.votes, cluster.quorum, cluster.online):
        if fact.value is None:
            what = f"could not read the number of votes required for quorum ({fact.error})"
            builder.record_unknown(quorum, what, fact.source, fact.because)
            return
    voters = cluster_from_api(cluster, None, members)
    elsewhere = sum(member.votes for member in voters.members if member.instance)
    counts = f"{cluster.votes.value} votes, {cluster.quorum.value} needed, {elsewhere} elsewhere"
    cited = f"{cluster.votes.source}: {counts}"
    enough = min(len(members), max(1, voters.needed - elsewhere))
    label = f"quorum ({enough} of {len(members)} nodes)"
    builder.add_part(
        BootComponent(
            id=quorum,
            kind=BootGraphPartKind.QUORUM,
            label=label,
            at_least=enough,
            evidence=(cited,),
        )
    )
    for name in members:
        builder.add_dependency(quorum, subject("node", name), "counts its vote", cited)
        builder.add_dependency(
            part_id(BootGraphPartKind.BOOT, name), quorum, "starts guests once quorate", cited
        )
