"""Renders discovered data as the text of an inventory.

The result permits no faults, refers to secrets without containing them, and has comments wherever
the user must decide something.
"""

import textwrap
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from pydantic import TypeAdapter, ValidationError

from blackstart.errors import Unproven
from blackstart.model.hypervisors.guest_address import Reserved
from blackstart.model.hypervisors.proxmox_survey import DiscoveredBackupJob, DiscoveredCluster
from blackstart.model.network.maas_facts import MaasNode
from blackstart.model.site.sections import Domain, format_fingerprint
from blackstart.model.values.observed import Observed
from blackstart.observe.discover import domains, guests, machines, power
from blackstart.observe.discover import services as served
from blackstart.observe.discover.endpoints import PROXMOX_PORT, ApiEndpoint
from blackstart.observe.discover.hosts import (
    DiscoveredHosts,
    HostInventoryEntries,
    ssh_hypervisors,
    ssh_section,
)
from blackstart.observe.discover.maas_services import (
    NO_SERVICES,
    DiscoveredMaasDnsDhcp,
    render_dhcp_section,
)
from blackstart.observe.discover.naming import dump_yaml, one_line, to_host_label
from blackstart.observe.discover.unread_guests import render_unread_comments
from blackstart.runtime.shipped import example_inventory_path
lazy from blackstart.observe.discover import members as nodes
lazy from blackstart.observe.discover.members import ProxmoxApiSettings

# --- Comments about discovered things that have no entry in the inventory yet.

NO_NODES: Mapping[str, str] = {}
_SID = {"vm": "qemu", "ct": "lxc"}


def manual_additions_comment() -> tuple[str, ...]:
    """Return the comment lines that list what cannot be discovered and must be added by hand."""
    return (
        "decide: which services must keep working? To declare dns, services, mounts, compose, k3s,",
        f"dhcp and never_down, see {example_inventory_path()}.",
    )


def render_closing_comments(
    survey: DiscoveredCluster, names: Mapping[int, str], nodes: Mapping[str, str] = NO_NODES
) -> Iterator[str]:
    """Yield the final comments: storages, backups, high availability, and what to add by hand.

    ``nodes`` are the declared nodes, with their addresses.
    """
    for line in _closing_comment_lines(survey, names, nodes):
        yield f"# {line}"


def _closing_comment_lines(
    survey: DiscoveredCluster, names: Mapping[int, str], nodes: Mapping[str, str]
) -> Iterator[str]:
    yield from _storage_comments(survey, nodes)
    yield from _backup_job_comments(survey, names)
    yield from _high_availability_comments(survey, names)
    yield from manual_additions_comment()


def _storage_comments(survey: DiscoveredCluster, nodes: Mapping[str, str]) -> Iterator[str]:
    yield "Storages that the API lists. decide: declare a NAS as a node (role: nas), and its shares"
    yield "in `mounts:`; both need `ssh:`."
    if survey.stores.value is None:
        yield _format_read_error(survey.stores)
    for store in survey.stores.value or ():
        where = f" on {', '.join(store.nodes)}" if store.nodes else ""
        off = "" if store.enabled else " (disabled)"
        yield "  " + one_line(f"{store.name}: {store.kind} {store.place}{where}{off}")
    servers = {
        it: name
        for it, name in _external_storage_servers(survey).items()
        if it not in nodes.values()
    }
    if servers:
        which = "This server provides" if len(servers) == 1 else "These servers provide"
        yield f"{which} those storages. decide: copy each line below `nodes:`, and blackstart"
        yield "also checks the server over ssh."
    for address, name in servers.items():
        yield f"  {name}: {{address: {address}, role: nas}}"


def _external_storage_servers(survey: DiscoveredCluster) -> dict[str, str]:
    """Map the address of each storage server outside the cluster to a generated node name."""
    inside = {node.address for node in survey.nodes}
    for guest in survey.guests:
        shown = (*(guest.facts.interfaces.value or {}).values(), *guest.outside.values())
        inside |= {address.partition("/")[0] for cards in shown for address in cards}
    found: dict[str, str] = {}
    for store in survey.stores.value or ():
        server = ApiEndpoint(store.place.partition(":")[0], 0).stable_ip
        if store.enabled and server is not None and server not in inside:
            found.setdefault(server, f"nas{len(found) + 1}")
    return found


def _backup_job_comments(survey: DiscoveredCluster, names: Mapping[int, str]) -> Iterator[str]:
    yield "Backup jobs. decide: add `backups: etc_pve` to have your copies of /etc/pve checked."
    jobs, uncovered = survey.backup_jobs, survey.uncovered
    if jobs.value is None:
        yield _format_read_error(jobs)
    elif not jobs.value:
        yield "  none"
    for job in jobs.value or ():
        off = "" if job.enabled else " (disabled)"
        yield "  " + one_line(f"{job.name}: {job.covers}, {job.schedule}, to {job.store}{off}")
    if uncovered.value is None:
        yield _format_read_error(uncovered)
    elif uncovered.value:
        yield from _wrap_comment(f"no job covers {_format_guests(uncovered.value, names)}")
    # Proxmox VE's list of uncovered guests counts a disabled job as coverage.
    for disabled, vmids in _guests_with_only_disabled_jobs(jobs.value or ()).items():
        are = "is" if len(disabled) == 1 else "are"
        only = f"only {one_line(', '.join(disabled))}, which {are} disabled"
        yield from _wrap_comment(f"{only}, would cover {_format_guests(vmids, names)}")


def _guests_with_only_disabled_jobs(
    jobs: Iterable[DiscoveredBackupJob],
) -> dict[tuple[str, ...], list[int]]:
    """Return the guests that only disabled backup jobs cover, grouped by those jobs."""
    safe = {vmid for job in jobs if job.enabled for vmid in job.guests}
    waiting: dict[int, tuple[str, ...]] = {}
    for job in jobs:
        for vmid in {*job.guests} - safe:
            waiting[vmid] = (*waiting.get(vmid, ()), job.name)
    found: dict[tuple[str, ...], list[int]] = {}
    for vmid, off in sorted(waiting.items()):
        found.setdefault(off, []).append(vmid)
    return found


def _high_availability_comments(
    survey: DiscoveredCluster, names: Mapping[int, str]
) -> Iterator[str]:
    managed = survey.managed
    if managed.value is None:
        yield "High availability:"
        yield _format_read_error(managed)
    for sid, state in sorted((managed.value or {}).items()):
        kind, _, vmid = sid.partition(":")
        known = kind in _SID and vmid.isdigit()
        yield one_line(
            f"High availability keeps {_format_guest(int(vmid), names) if known else sid} {state}."
        )


def _format_guest(vmid: int, names: Mapping[int, str]) -> str:
    return f"{names[vmid]} ({vmid})" if vmid in names else str(vmid)


def _format_guests(vmids: Iterable[int], names: Mapping[int, str]) -> str:
    return ", ".join(_format_guest(vmid, names) for vmid in vmids)


def _wrap_comment(text: str) -> Iterator[str]:
    """Wrap a possibly long list of guests into indented lines, without truncating it."""
    yield from textwrap.wrap(text, 96, initial_indent="  ", subsequent_indent="    ")


def _format_read_error(seen: Observed[Any]) -> str:
    return "  " + one_line(f"could not be read: {seen.source}: {seen.error}")


# --- The inventory's text.

HOME_DOMAIN = "home.arpa"
"""The domain for a site without a search domain; reserved for home networks (RFC 8375)."""
NO_HOSTS = DiscoveredHosts()
NO_GUESTS, NO_DOMAINS = guests.GuestInventoryEntries((), ()), domains.SshGuestEntries()
_DOMAIN: TypeAdapter[str] = TypeAdapter(Domain)


@dataclass(frozen=True, slots=True)
class DiscoveredMaas:
    """What was discovered from MAAS: its inventory section, address, reservations and remarks.

    ``machines`` are its machines and devices, for a site where no other API lists nodes and guests.
    """

    section: Mapping[str, str]
    host: str
    reserved: Reserved
    remarks: tuple[str, ...]
    version: str = ""
    machines: tuple[MaasNode, ...] = ()
    services: DiscoveredMaasDnsDhcp = NO_SERVICES


def render_proxmox_inventory(
    survey: DiscoveredCluster,
    access: ProxmoxApiSettings,
    maas: DiscoveredMaas | None,
    taken_at: str,
    hosts: DiscoveredHosts = NO_HOSTS,
) -> str:
    """Render the inventory of a Proxmox VE cluster. Raises ``Unproven`` if no node is usable."""
    found = nodes.choose_node_addresses(survey.nodes, access)
    if not found.addresses:
        gone = "; ".join(found.left_out) or "the API lists none"
        raise Unproven(f"no usable node was found, so no inventory was written: {gone}")
    placement = guests.select_cluster_guests(survey, found.addresses, maas.reserved if maas else {})
    homes = {item.known.address: item.name for item in placement.placed}
    guests_at = {name: address for address, name in homes.items()}
    whole = not placement.left_out and survey.hidden.value == {}
    read = _SshDiscoveryResult.match_to_api_listing(
        hosts, found.addresses, guests_at, maas.reserved if maas else {}, whole=whole
    )
    source = f"the API of Proxmox VE {survey.version}"
    # A site that was discovered through its hosts is named after their domain.
    site = survey.name if access.token else hosts.most_common_domain.value or survey.name
    lines = [
        *_render_header(
            f"{source}{read.format_extra_host_count}",
            taken_at,
            site,
            survey.domain,
            hosts,
            cluster=survey,
        ),
        "",
        *(_render_proxmox_section(access) if access.token else ()),
        *nodes.render_nodes_section(survey.nodes, found, access, read.placement),
        *read.nodes(),
        "",
        *guests.render_guests_section(
            placement, survey.templates, read.placement, read.render_guest_lines()
        ),
        *guests.render_hidden_path_comments(survey.hidden),
        "",
        *(_render_maas_section(maas, read, guests_at) if maas else ()),
        *read.served(maas.services if maas else NO_SERVICES, guests_at),
        *render_closing_comments(
            survey, {item.guest.vmid: item.name for item in placement.placed}, read.known
        ),
    ]
    return "\n".join(lines) + "\n"


def render_maas_inventory(
    maas: DiscoveredMaas, taken_at: str, hosts: DiscoveredHosts = NO_HOSTS
) -> str:
    """Render an inventory from MAAS's machines. Raises ``Unproven`` if none is usable."""
    found = machines.classify_maas_machines(maas.machines)
    if not found.nodes and not hosts:
        gone = "; ".join(found.left_out) or "it lists no machines"
        raise Unproven(f"MAAS lists no usable node, so no inventory was written: {gone}")
    domain = machines.most_common_domain(maas.machines)
    homes = {item.address: item.name for item in found.guests}
    known = {item.name: item.address for item in found.nodes}
    guests_at = {name: address for address, name in homes.items()}
    read = _SshDiscoveryResult.match_to_api_listing(
        hosts, known, guests_at, maas.reserved, whole=not found.left_out
    )
    found = machines.classify_maas_machines(maas.machines, read.macs_and_addresses)
    source = f"MAAS {maas.version}{read.format_extra_host_count}"
    lines = [
        *_render_header(source, taken_at, domain.value or "site", domain, hosts),
        "",
        *machines.render_maas_machines(
            found, read.placement, read.nodes(), read.render_guest_lines()
        ),
        "",
        *_render_maas_section(maas, read, guests_at),
        *read.served(maas.services, guests_at),
        *(f"# {line}" for line in manual_additions_comment()),
    ]
    return "\n".join(lines) + "\n"


def render_cluster_inventory(
    hosts: DiscoveredHosts, maas: DiscoveredMaas | None, taken_at: str
) -> str | None:
    """Render the inventory of the cluster that pvesh found on these hosts; ``None`` if none."""
    if hosts.cluster is None:
        return None
    reached = {host.name: host.address for host in hosts.found if host.runs_any_of("proxmox")}
    access = ProxmoxApiSettings(
        ApiEndpoint(next(iter(reached.values())), PROXMOX_PORT), None, reached=reached
    )
    return render_proxmox_inventory(hosts.cluster, access, maas, taken_at, hosts)


def render_hosts_inventory(hosts: DiscoveredHosts, taken_at: str) -> str:
    """Render an inventory from one or more hosts that were read over ssh, with their guests."""
    if text := render_cluster_inventory(hosts, None, taken_at):
        return text
    read, domain = (
        _SshDiscoveryResult.match_to_api_listing(hosts, {}, {}, {}, whole=True),
        hosts.most_common_domain,
    )
    lines = [
        *_render_header(_format_host_count(hosts), taken_at, domain.value or "site", domain, hosts),
        "",
        nodes.DECIDE_BMC,
        "nodes:",
        *read.nodes(),
        "",
        *read.render_guests_section(),
        *read.served(),
        *(f"# {line}" for line in manual_additions_comment()),
    ]
    return "\n".join(lines) + "\n"


@dataclass(frozen=True, slots=True)
class _SshDiscoveryResult:
    """The hosts that were read over ssh, with their guests and mounts, named for the inventory."""

    placement: HostInventoryEntries
    domains: domains.SshGuestEntries
    mounts: served.DiscoveredMounts
    known: Mapping[str, str]
    """Every node with its address."""
    reserved: Reserved

    @classmethod
    def match_to_api_listing(
        cls,
        hosts: DiscoveredHosts,
        nodes: Mapping[str, str],
        guests: Mapping[str, str],
        reserved: Reserved,
        *,
        whole: bool,
    ) -> _SshDiscoveryResult:
        """Match the hosts read over ssh to the nodes and guests that an API listed.

        ``whole`` is true if no guest was left out of the API's list.
        """
        placement = hosts.assign_inventory_names(nodes, guests)
        inside = domains.select_ssh_guests(placement, {**nodes, **guests}, reserved)
        if inside.placed:  # some of the hosts may be guests of another
            guests = {**guests, **inside.addresses}
            placement = hosts.assign_inventory_names(nodes, guests)
        new = {it.name: it.host.address for it in placement.placed if not it.section}
        known = {**nodes, **new}
        whole = whole and not inside.left_out
        whole = whole and not any(
            it.host.runs_any_of("proxmox") if not it.section else ssh_hypervisors(it.host.seen)
            for it in placement.placed
        )
        mounts = served.mounts_of(placement, known, guests, whole=whole)
        return cls(placement, inside, mounts, {**known, **mounts.stores}, reserved)

    def nodes(self) -> Iterator[str]:
        """Yield the lines below ``nodes:`` for the machines that no API lists."""
        reserved = {address for addresses in self.reserved.values() for address in addresses}
        yield from self.placement.render_unlisted_nodes(reserved)
        yield from served.render_nas_nodes(self.mounts)

    @property
    def format_extra_host_count(self) -> str:
        hosts = self.placement.hosts
        return f" and {_format_host_count(hosts)}" if hosts else ""

    @property
    def macs_and_addresses(self) -> frozenset[str]:
        """The MAC addresses of the guests, and the IP addresses of the hosts."""
        addresses = (it for placed in self.placement.placed for it in placed.host.addresses)
        return frozenset({*(it.known.mac.lower() for it in self.domains.placed), *addresses})

    def render_guest_lines(self) -> tuple[str, ...]:
        """Return the lines below ``guests:`` for the guests that were read over ssh."""
        return tuple(domains.render_ssh_guests(self.domains, self.placement))

    def render_guests_section(self) -> Iterator[str]:
        """Yield a whole ``guests:`` section, for a site whose guests were all read over ssh."""
        if self.domains != NO_DOMAINS:
            yield from guests.render_guests_section(NO_GUESTS, (), more=self.render_guest_lines())
            yield ""

    def served(
        self, maas: DiscoveredMaasDnsDhcp = NO_SERVICES, guests: Mapping[str, str] = NO_NODES
    ) -> Iterator[str]:
        """Yield the sections for services; ``guests`` has the addresses of an API's guests."""
        machines = {**guests, **self.domains.addresses, **self.known}
        host = next((name for name, it in machines.items() if it == maas.address), None)
        is_seen = any(
            it.name == host and "dhcp" in it.host.services for it in self.placement.placed
        )
        yield from render_dhcp_section(maas, host, is_seen=is_seen)
        yield from served.render_service_sections(
            self.placement, self.mounts, self.known, maas, host
        )
        yield from served.render_dns_proposal(self.placement, self.known, machines)
        yield from power.render_power_section(self.placement, self.known)


def _format_host_count(hosts: DiscoveredHosts) -> str:
    return f"{len(hosts.found)} host{'s' if len(hosts.found) > 1 else ''}"


def _render_header(  # noqa: PLR0913
    source: str,
    taken_at: str,
    name: str,
    searched: Observed[str],
    hosts: DiscoveredHosts,
    *,
    cluster: DiscoveredCluster | None = None,
) -> Iterator[str]:
    yield f"# Discovered from {one_line(source)} on {taken_at}."
    yield "# Comments that begin with `decide:` need your attention. To allow a fault:"
    yield "#   blackstart inventory allow HOST FAULT --until YYYY-MM-DD"
    yield from render_unread_comments(hosts, cluster)
    yield ""
    yield "# The site's name. A drill that you start without a schedule needs it as --arm."
    yield dump_yaml({"site": to_host_label(name, "site")})
    domain = searched.value or ""
    try:
        yield dump_yaml({"domain": _DOMAIN.validate_python(domain)})
    except ValidationError:
        why = searched.error or f"the nodes' search domain is {domain!r}"
        yield f"# decide: the site's domain ({one_line(why)})."
        yield dump_yaml({"domain": HOME_DOMAIN})
    yield ""
    if hosts:
        yield dump_yaml({"ssh": ssh_section(hosts.most_common_ssh_access)})
        return
    yield "# decide: set `ssh:` to a user and a key, so that blackstart can read mounts, units,"
    yield "# kernels and quorum votes on the hosts. Until then, those checks are unproven."
    yield dump_yaml({"ssh": "none"})


def _render_proxmox_section(access: ProxmoxApiSettings) -> Iterator[str]:
    section: dict[str, Any] = {"token": access.token}
    if access.ca is not None:
        section["ca"] = access.ca
    if access.entrance.port != PROXMOX_PORT:
        section["port"] = access.entrance.port
    if access.needs_pinned_certificates:
        yield "# decide: a pinned certificate is rejected once renewed. To avoid that, replace"
        yield "# every `fingerprint:` with `ca:` here, a copy of /etc/pve/pve-root-ca.pem."
    yield dump_yaml({"proxmox": section})
    yield ""


def _render_maas_section(
    maas: DiscoveredMaas, read: _SshDiscoveryResult, guests: Mapping[str, str]
) -> Iterator[str]:
    """Yield the ``maas:`` section and the machine that runs it; ``guests`` has addresses."""
    section = dict(maas.section)
    if "fingerprint" in section:
        section["fingerprint"] = format_fingerprint(section["fingerprint"])
    homes = {**guests, **read.domains.addresses, **read.known}
    inside = next((name for name, address in homes.items() if address == maas.host), None)
    if inside is None and (named := maas.host.partition(".")[0]) in homes:
        inside = named
        yield f"# decide: `host:` was set to {named} because that name is in the URL."
    for remark in maas.remarks:
        yield f"# decide: {one_line(remark)}"
    if inside is not None:
        section["host"] = inside
    else:
        yield "# decide: set `host:` to the node or guest that runs MAAS, to read dhcpd's files."
        yield "# No machine above has the URL's address; `--host` adds another machine."
    yield dump_yaml({"maas": section})
    yield ""
