"""Generates entries for the mounts, DNS servers, Compose projects and ports of discovered hosts.

Entries that are not certain are written as comments.
"""

import posixpath
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import chain, count
from typing import Any

from pydantic import TypeAdapter, ValidationError
from ruamel.yaml.comments import CommentedMap

from blackstart.linux.mounts import PROTOCOL_OF_TYPE
from blackstart.model.hosts.docker import DockerContainer
from blackstart.model.hosts.service_units import MAAS_UNITS
from blackstart.model.site.sections import Fqdn, Path
from blackstart.model.values.ip_addresses import bracket_ipv6, canonical_address, family
from blackstart.model.values.observed import Observed
from blackstart.observe.discover.endpoints import ApiEndpoint
from blackstart.observe.discover.hosts import (
    DiscoveredHost,
    HostInventoryEntries,
    HostInventoryEntry,
    is_nas,
    ssh_hypervisors,
)
from blackstart.observe.discover.maas_services import NO_SERVICES, DiscoveredMaasDnsDhcp
from blackstart.observe.discover.mounts import (
    describe_missing_mounts,
    network_mounts,
    server_and_export,
)
from blackstart.observe.discover.naming import dump_yaml, one_line, to_host_label
from blackstart.observe.discover.servers import propose_consent
lazy from blackstart.model.faults.undo import COMPOSE_PATH, SERVICE_NAME

DNS_PORT, K3S_PORT = 53, 6443
MOST_PORTS = 12
_OWN_PORTS = frozenset(
    {
        *(22, DNS_PORT, 111, 2049, 5355),  # ssh, names, NFS: declared elsewhere
        *(85, 3128, 8006, K3S_PORT),  # the APIs of Proxmox VE and k3s
        *(2379, 2380, 10248, 10249, 10250, 10256, 10257, 10258, 10259),  # between k3s' own nodes
    }
)
_EPHEMERAL = 32768
"""The start of the kernel's ephemeral port range (ip_local_port_range)."""
_PATH: TypeAdapter[str] = TypeAdapter(Path)
_NAME: TypeAdapter[str] = TypeAdapter(Fqdn)


@dataclass(frozen=True, slots=True)
class DiscoveredMounts:
    """The discovered NFS and SMB mounts and their servers.

    - ``entries``: mounts whose server is a node or a guest.
    - ``stores``: the address by name of each server that is added as a node without a login.
    - ``servers``: servers that may or may not be nodes; ``waiting`` has their mounts.
    - ``left_out``: why each remaining mount cannot be declared.
    """

    entries: Mapping[str, Mapping[str, str]]
    waiting: Mapping[str, Mapping[str, str]]
    stores: Mapping[str, str]
    servers: Mapping[str, str]
    left_out: tuple[str, ...]


def mounts_of(
    found: HostInventoryEntries,
    nodes: Mapping[str, str],
    guests: Mapping[str, str],
    *,
    whole: bool = False,
) -> DiscoveredMounts:
    """Collect the hosts' NFS and SMB mounts, and match their servers to nodes and guests.

    ``nodes`` and ``guests`` map all declared names to addresses. A server that is known only by its
    address is added as a node ``nasN``, unless it might be a guest or a host that did not answer.
    ``whole`` says that all guests' addresses are known, which rules out a guest.
    """
    entries: dict[str, Mapping[str, str]] = {}
    waiting: dict[str, Mapping[str, str]] = {}
    servers: dict[str, str] = {}
    left_out: list[str] = []
    machines = {**nodes, **guests}
    for item in found.placed:
        for mount in network_mounts(item.host.seen):
            where = f"{item.name} mounts {mount.source} at {mount.target}"
            protocol = PROTOCOL_OF_TYPE.get(mount.fstype)
            server, export = server_and_export(mount)
            node = _host_of_mount_server(server, found, machines)
            why = ""
            if protocol is None:
                why = f"{where} ({mount.fstype}); only NFS and SMB mounts are discovered"
            elif not (_is_valid_as(_PATH, mount.target) and _is_valid_as(_PATH, export)):
                why = f"{where}; `mounts:` does not support this path"
            elif node is None:
                address = ApiEndpoint(server, 0).stable_ip
                if address is None:
                    why = f"{where}; declare its server as a node or guest (role: nas)"
                else:
                    taken = {*machines, *servers.values()}
                    own = found.hosts.files_only.get(address, "")
                    node = servers.setdefault(address, _unused_nas_name(own, taken))
            if why or node is None:
                left_out.append(why)
                continue
            called = f"{item.name}-{to_host_label(posixpath.basename(mount.target), 'mount')}"
            body = {"host": item.name, "path": mount.target, "server": node, "export": export}
            if protocol == "smb":
                body["protocol"] = protocol
            sure = node in machines or _is_separate_machine(node, servers, found, whole=whole)
            kept = entries if sure else waiting
            kept[_unused_label(called, {**entries, **waiting})] = body
        left_out += describe_missing_mounts(item.name, item.host.seen)
    named = {name: address for address, name in servers.items()}
    stores = {
        it: named[it] for it in named if _is_separate_machine(it, servers, found, whole=whole)
    }
    others = {name: address for name, address in named.items() if name not in stores}
    return DiscoveredMounts(entries, waiting, stores, others, tuple(left_out))


def _unused_nas_name(called: str, taken: Collection[str]) -> str:
    """Return an unused node name for a file server: the one that the user gave, or ``nasN``."""
    own = "" if family(called) else to_host_label(called, "")
    numbered = (f"nas{number}" for number in count(1))
    return next(name for name in chain([own], numbered) if name and name not in taken)


def _is_separate_machine(
    name: str, servers: Mapping[str, str], found: HostInventoryEntries, *, whole: bool
) -> bool:
    """Return whether a file server is certainly neither a guest nor a host that did not answer."""
    address = next(address for address, known in servers.items() if known == name)
    if address in found.hosts.files_only:
        return True
    return whole and not any(address in why for why in found.left_out)


def render_nas_nodes(mounts: DiscoveredMounts) -> Iterator[str]:
    """Yield the lines below ``nodes:`` for file servers known only through their clients."""
    for name, address in mounts.stores.items():
        yield f"  # decide: {name} is checked only through its clients' mounts. Replace `ssh: none`"
        yield "  #   with a user and a key to check its disks and services too."
        yield dump_yaml({name: {"address": address, "role": "nas", "ssh": "none"}}, 2)


def render_service_sections(
    found: HostInventoryEntries,
    mounts: DiscoveredMounts,
    nodes: Mapping[str, str],
    maas: DiscoveredMaasDnsDhcp = NO_SERVICES,
    maas_host: str | None = None,
) -> Iterator[str]:
    """Yield the sections after nodes and guests: mounts, DNS, Compose projects and services."""
    if not found.placed and not maas.names:
        return
    yield from _render_mounts(mounts)
    yield from _render_canary_proposals(found)
    yield from _render_dns_section(found, nodes, maas, maas_host)
    yield from _render_compose_section(found)
    yield from _render_service_suggestions(found)
    for item in found.placed:
        yield from propose_consent(item.name, item.host.servers, datetime.now(UTC).date())
        yield from (
            f"# decide: {one_line(text)}"
            for text in _decision_comments(item, has_maas=bool(maas.address))
        )
    yield ""


def _render_mounts(mounts: DiscoveredMounts) -> Iterator[str]:
    if mounts.entries:
        yield "# decide: how quickly must each mount recover? Set `budget:` (default: 2 minutes)."
        yield "mounts:"
        yield from (dump_yaml({name: dict(body)}, 2) for name, body in mounts.entries.items())
    if mounts.servers:
        yield "# decide: hosts mount from these servers. If one is a separate machine, declare"
        yield "#   it as a node. It is checked through its mounts, and with `ssh:` also directly."
        yield "# nodes:"
        for name, address in mounts.servers.items():
            yield from _render_commented_out(
                {name: {"address": address, "role": "nas", "ssh": "none"}}
            )
        yield "# mounts:"
        for name, body in mounts.waiting.items():
            yield from _render_commented_out({name: dict(body)})
    for why in mounts.left_out:
        yield f"# left out: {one_line(why)}"


def _render_canary_proposals(hosts: HostInventoryEntries) -> Iterator[str]:
    """Yield a canary for each writable network mount, as comments, because it is a consent."""
    entries: dict[str, CommentedMap] = {}
    for item in hosts.placed:
        for mount in network_mounts(item.host.seen):
            if "ro" not in mount.options and _is_valid_as(_PATH, mount.target):
                name = f"{item.name}-{to_host_label(posixpath.basename(mount.target), 'mount')}"
                entry = CommentedMap(host=item.name, path=mount.target)
                entry.fa.set_flow_style()
                entries[_unused_label(name, entries)] = entry
    if entries:
        yield (
            "# decide: uncomment a canary to let drills write temporary files there, and measure "
            "lost data."
        )
        yield "# canaries:"
        yield from _render_commented_out(entries)


def _render_dns_section(
    found: HostInventoryEntries,
    nodes: Mapping[str, str],
    maas: DiscoveredMaasDnsDhcp,
    maas_host: str | None,
) -> Iterator[str]:
    """Yield the ``dns:`` section, with the node names that every DNS server resolves correctly.

    MAAS's own records are added if it is the only server, or if there are no such names.
    """
    hosts = {it.name: it.host for it in found.placed if it.host.resolves is not None}
    servers = {name: {"address": it.address, "host": name} for name, it in hosts.items()}
    names = _common_node_names([host.resolves or {} for host in hosts.values()], nodes)
    in_maas = {name: it for name, it in maas.names.items() if is_dns_name(name)}
    if in_maas and (not names or [*servers] == [maas_host]):
        if others := ", ".join(name for name in servers if name != maas_host):
            yield f"# decide: add DNS on {others} to `servers:` if it resolves MAAS's names."
        own = {"address": maas.address} | ({"host": maas_host} if maas_host else {})
        servers, names = {maas_host or "maas": own}, names | in_maas
    if names:
        yield "# decide: add any other names that all of these servers must resolve."
        entries = {name: {"addresses": [*it]} for name, it in names.items()}
        yield dump_yaml({"dns": {"servers": servers, "names": entries}})
    elif servers:
        yield f"# decide: DNS on {', '.join(servers)} resolves none of these hosts. In `dns:`,"
        yield "#   declare your DNS servers and the names that they must resolve."


def render_dns_proposal(
    found: HostInventoryEntries, nodes: Mapping[str, str], guests: Mapping[str, str]
) -> Iterator[str]:
    """Yield a commented ``dns:`` section for the resolvers that run in guests without a login."""
    resolvers = found.hosts.guest_resolvers
    if not resolvers:
        return
    declared = {address: name for name, address in guests.items()}
    servers: dict[str, object] = {}
    for address in resolvers:
        host = {"host": declared[address]} if address in declared else {}
        servers[_unused_label(declared.get(address, "dns"), servers)] = {"address": address, **host}
    names = _common_node_names([*resolvers.values()], nodes)
    entries = {name: {"addresses": [*addresses]} for name, addresses in names.items()}
    yield f"# decide: the hosts' DNS runs in a guest ({', '.join(resolvers)}). To restart it in a"
    yield "#   drill, a virtual machine needs `ssh: true`; an LXC or Incus container does not."
    yield "#   To give it a budget and names that it must resolve, add this to `dns:`."
    section = {"servers": servers, "names": entries or {"NAME": {"addresses": ["ADDRESS"]}}}
    yield from (f"# {line}" for line in dump_yaml({"dns": section}).splitlines())
    yield ""


def _common_node_names(
    answers: Sequence[Mapping[str, tuple[str, ...]]], nodes: Mapping[str, str]
) -> dict[str, tuple[str, ...]]:
    """Return the names that every server resolves to the same node."""
    return {
        name: addresses
        for name, addresses in (answers[0] if answers else {}).items()
        if len(addresses) == 1 and addresses[0] in nodes.values()
        if all(other.get(name) == addresses for other in answers)
    }


def _render_compose_section(found: HostInventoryEntries) -> Iterator[str]:
    """Yield the running Compose projects; only the user can choose their sentinel files."""
    entries: dict[str, object] = {}
    for item in found.placed:
        yield from describe_podman_projects(item.name, item.host)
        for name, containers in _running_projects(item.host).items():
            directory = containers[0].directory
            services = sorted({one.service for one in containers})
            if not re.fullmatch(COMPOSE_PATH, directory) or not directory.strip("/"):
                why = "its containers do not name a usable project directory"
            elif not all(re.fullmatch(SERVICE_NAME, service) for service in services):
                why = "`services:` does not support the names of its services"
            else:
                body = {"host": item.name, "directory": directory, "services": services}
                entries[_unused_label(to_host_label(name, item.name), entries)] = body
                continue
            yield f"# left out: the Compose project {one_line(name)} on {item.name}: {why}"
    if entries:
        yield "# decide: add `sentinel:` to each Compose project: a file in a bind mount below its"
        yield "#   directory that never changes. A drill then checks that this data survived."
        yield "compose:"
        yield from (dump_yaml({name: body}, 2) for name, body in entries.items())


def _running_projects(host: DiscoveredHost) -> dict[str, list[DockerContainer]]:
    """Return the running containers of a host by Compose project, without one-off containers."""
    docker = host.seen.docker.value
    projects: dict[str, list[DockerContainer]] = {}
    for one in docker.containers if docker is not None else ():
        if one.project and one.state == "running" and not one.one_off:
            projects.setdefault(one.project, []).append(one)
    return projects


def describe_podman_projects(name: str, host: DiscoveredHost) -> Iterator[str]:
    """Yield a comment for each Compose project that runs in Podman."""
    for project, containers in (host.seen.podman_projects.value or {}).items():
        listed = one_line(f"{project} in Podman ({', '.join(containers)})")
        yield (
            f"# {name} runs the Compose project {listed}. "
            "Drills compare it without an entry; `compose:` is only for Docker."
        )


def service_ports(host: DiscoveredHost) -> list[int]:
    """Return the ports of a host that could be declared as services."""
    ports = {item.port for item in host.seen.listeners.value or ()} - {
        *_OWN_PORTS,
        host.access.port,
    }
    return [port for port in sorted(ports) if port < _EPHEMERAL and host.listens_on(port)]


def suggest_service(name: str, host: DiscoveredHost, port: int) -> Iterator[str]:
    """Yield the commented-out entry of ``services:`` for a port of the host ``name``."""
    endpoint = {"tcp": f"{bracket_ipv6(host.address)}:{port}", "host": name}
    return _render_commented_out({f"{name}-{port}": endpoint})


def _render_service_suggestions(found: HostInventoryEntries) -> Iterator[str]:
    """Yield the listening ports as commented-out services, for the user to choose from."""
    lines: list[str] = []
    for item in found.placed:
        ports = service_ports(item.host)
        for port in ports[:MOST_PORTS]:
            lines += suggest_service(item.name, item.host, port)
        if len(ports) > MOST_PORTS:
            lines.append(f"#   {item.name} has {len(ports) - MOST_PORTS} more ports open.")
    if lines:
        yield "# decide: these ports accept connections now. Uncomment the services that matter."
        yield "# services:"
        yield from lines


def _decision_comments(item: HostInventoryEntry, *, has_maas: bool) -> Iterator[str]:
    host, name = item.host, item.name
    seen, address = host.seen, bracket_ipv6(host.address)
    if host.runs_any_of("proxmox") and item.section != "nodes":
        error = host.cluster.error if host.cluster is not None else None
        why = (
            error
            or "an inventory can describe only one cluster, and must use that cluster's node names"
        )
        yield f"{name} runs Proxmox VE, but its guests are left out: {why}"
    for row in ssh_hypervisors(seen) if item.section else ():
        yield f"add the guests of {name} that must recover to `guests:` (see {row.list_all})."
    if host.has_active_unit(*MAAS_UNITS) and not has_maas:
        entry = f"url: 'http://{address}:5240/MAAS', key: env:MAAS_API_KEY, host: {name}"
        yield f"{name} runs MAAS, whose drills need its API: `maas: {{{entry}}}`."
    if host.runs_any_of("k3s-server"):
        entry = f"servers: ['{address}:{K3S_PORT}'], token: env:K3S_TOKEN, ca: file:/PATH"
        yield f"{name} is a k3s server; add `k3s: {{{entry}}}`."
    if seen.exports.value and not is_nas(host):
        exports = ", ".join(seen.exports.value)
        yield f"{name} exports {exports} over NFS; if it is mainly a NAS, set `role: nas`."
    facts: dict[str, Observed[Any]] = {
        "listening ports": seen.listeners,
        "mounts": seen.mounted,
        "Docker containers": seen.docker,
        "Podman containers": seen.podman_projects,
    }
    for what, fact in facts.items():
        if fact.value is None:
            yield f"could not read the {what} of {name}: {fact.error}"


def is_dns_name(text: str) -> bool:
    """Return whether text is valid as a key of ``dns.names``."""
    return _is_valid_as(_NAME, text)


def _render_commented_out(entry: Mapping[str, Any]) -> Iterator[str]:
    """Yield a YAML entry commented out, so that removing each ``#`` activates it."""
    yield from (f"# {line}" for line in dump_yaml(entry, 2).splitlines())


def _host_of_mount_server(
    server: str, found: HostInventoryEntries, machines: Mapping[str, str]
) -> str | None:
    """Return the node or guest that a mount's server refers to, by address or by name."""
    address = canonical_address(server)
    by_address = next((name for name, known in machines.items() if known == address), None)
    if by_address is not None:
        return by_address
    for item in found.placed:
        if address in item.host.addresses:
            return item.name
    named = to_host_label(server, "") if ApiEndpoint(server, 0).ip is None else ""
    return named if named in machines else None


def _is_valid_as(kind: TypeAdapter[str], text: str) -> bool:
    try:
        kind.validate_python(text)
    except ValidationError:
        return False
    return True


def _unused_label(name: str, taken: Mapping[str, object]) -> str:
    offered: Sequence[str] = (name, *(f"{name}-{number}" for number in range(2, len(taken) + 3)))
    return next(text for text in offered if text not in taken)
