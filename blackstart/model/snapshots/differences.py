"""Compares two snapshots of a site, and decides which differences the inventory tolerates."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from dataclasses import replace
from datetime import UTC, date, datetime
from fnmatch import fnmatchcase
from typing import Any

from pydantic import BaseModel, ConfigDict

from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.network.maas_health import WORKING
from blackstart.model.outages.subjects import mounts_to_probe
from blackstart.model.site.inventory import Inventory, Tolerance
from blackstart.model.snapshots.facts import (
    AVAILABLE,
    CertificateFacts,
    ComposeContainer,
    ComposeFacts,
    GuestFacts,
    HostFacts,
    Mount,
    ProxmoxClusterFacts,
    SiteFacts,
)
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode
from blackstart.model.snapshots.readings import (
    ComparableFact,
    Klass,
    Members,
    prefix_paths,
    presence_members,
    single_member,
    sorted_single_member,
    to_reading,
)
from blackstart.model.snapshots.service_readings import dns_and_dhcp_readings, maas_readings
from blackstart.model.values.observed import Observed

# --- Site facts, flattened for comparison.

_TRANSIENT_MOUNT = re.compile(
    r"/(proc|sys|dev|run|tmp|snap|var/lib/(docker|containerd|kubelet))(/|$)"
)
_TRANSIENT_FSTYPE = frozenset({"autofs", "devtmpfs", "nsfs", "overlay", "squashfs", "tmpfs"})
_LOCAL_MAC = re.compile(r"[0-9a-f][2367abef]:", re.IGNORECASE)
_KERNEL_NAME = re.compile(r"/dev/(sd|vd|xvd|nvme|mmcblk|loop|md|zd|dm-|nbd)[a-z0-9]+$")
_VOLATILE_CONFIG = frozenset({"digest"})
HANGS = ", which does not answer"


def flatten_facts(facts: SiteFacts) -> dict[str, ComparableFact]:
    """Flatten a snapshot into its facts by path, such as ``hosts/pve1/kernel``."""
    found: dict[str, ComparableFact] = {}
    for name, host in facts.hosts.items():
        found |= prefix_paths(f"hosts/{name}", _host_readings(host))
    for name, guest in facts.guests.items():
        found |= prefix_paths(f"guests/{name}", _guest_readings(guest))
    found |= dns_and_dhcp_readings(facts)
    for name, project in facts.compose.items():
        found |= prefix_paths(f"compose/{name}", _compose_readings(project))
    for name, certificate in facts.certificates.items():
        found |= prefix_paths(f"certificates/{name}", _certificate_readings(certificate))
    for name, mounted in facts.mounts.items():
        found[f"mounts/{name}"] = to_reading(mounted, "converging", _mount_members)
    for key, runs in facts.undeclared_guest_states.items():
        found[f"undeclared/{key}"] = to_reading(runs, "converging", single_member)
    found |= prefix_paths("undeclared", _undeclared_readings(facts))
    if facts.proxmox_cluster is not None:
        found |= prefix_paths("cluster", _cluster_readings(facts.proxmox_cluster))
    if facts.maas is not None:
        found |= prefix_paths("maas", maas_readings(facts.maas))
    if facts.k3s is not None:
        found |= prefix_paths("k3s", _k3s_readings(facts.k3s))
    return found


def _undeclared_readings(facts: SiteFacts) -> Iterator[tuple[str, ComparableFact]]:
    """Yield the facts about undeclared guests and mounts, for comparison.

    Only something that disappears counts as a difference, not something new.
    """

    def existing_members_reading(
        seen: Observed[Any], members: Callable[[Any], Members]
    ) -> ComparableFact:
        return replace(to_reading(seen, "converging", members), only_old=True)

    for key, guest in facts.undeclared_guests.items():
        if guest.status.value == "running":
            yield (
                f"{key}/inside",
                ComparableFact("converging", guest_boot_signs(guest), only_old=True),
            )
            yield f"{key}/config", to_reading(guest.config, "identity", _config_members)
    for host, states in facts.undeclared_mounts.items():
        if host not in facts.hosts:  # all mounts of a node are compared anyway
            yield f"{host}/mounts", existing_members_reading(states, _available_mount_members)


def guest_boot_signs(guest: GuestFacts) -> Members:
    """Return the signs that a guest has booted: its agent or init, and its NICs' addresses."""
    own = nic_macs(guest.config.value or {})
    addresses = {
        mac.lower(): _join_ipv4_addresses(found)
        for mac, found in (guest.interfaces.value or {}).items()
    }
    signs = {mac: text for mac, text in addresses.items() if mac in own and text != "none"}
    return {"booted": "yes", **signs} if guest.booted.value else signs


def _available_mount_members(states: Mapping[str, str]) -> Members:
    return {path: state for path, state in states.items() if state == AVAILABLE}


def _host_readings(host: HostFacts) -> Iterator[tuple[str, ComparableFact]]:
    yield "boot_id", to_reading(host.boot_id, "identity", single_member)
    yield "uptime_s", to_reading(host.uptime_s, "volatile", single_member)
    yield "kernel", to_reading(host.kernel, "identity", single_member)
    yield "system_state", to_reading(host.system_state, "converging", single_member)
    # ``hoststate`` compares these three. Here they must only be readable, and no mount may hang.
    yield "failed_units", to_reading(host.failed_units, "set", lambda _: {})
    yield "addresses", to_reading(host.addresses, "set", lambda _: {})
    yield "mounts", to_reading(host.mounts, "set", _mount_members)
    yield "memory_available_kib", to_reading(host.memory_available_kib, "volatile", single_member)
    # The kernel's log begins anew with every boot: only new lines are a difference.
    yield "oom_lines", to_reading(host.oom_lines, "set", presence_members, only_new=True)
    yield "oom_kills", to_reading(host.oom_kills, "volatile", single_member)


def _mount_members(mounts: Iterable[Mount]) -> Members:
    return {
        mount.target: f"{mount.fstype} of {_KERNEL_NAME.sub('a local disk', mount.source)}"
        + ("" if mount.answers else HANGS)
        for mount in mounts
        if mount.fstype not in _TRANSIENT_FSTYPE and not _TRANSIENT_MOUNT.match(mount.target)
    }


def _join_ipv4_addresses(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(item for item in addresses if ":" not in item)) or "none"


def _guest_readings(guest: GuestFacts) -> Iterator[tuple[str, ComparableFact]]:
    yield "node", to_reading(guest.node, "volatile", single_member)
    yield "status", to_reading(guest.status, "converging", single_member)
    yield "onboot", to_reading(guest.onboot, "identity", single_member)
    yield "config", to_reading(guest.config, "identity", _config_members)
    yield "booted", to_reading(guest.booted, "converging", single_member)
    yield "interfaces", to_reading(guest.interfaces, "converging", _address_members_by_mac)


def _config_members(config: Mapping[str, str]) -> Members:
    return {key: value for key, value in config.items() if key not in _VOLATILE_CONFIG}


def _address_members_by_mac(interfaces: Mapping[str, Iterable[str]]) -> Members:
    """List a guest's addresses by MAC, omitting interfaces that it creates for its containers.

    Those have locally administered MACs: Docker's bridge is 02:42:…, and a veth's is random. QEMU's
    52:54:00 is locally administered too, and is kept.
    """
    return {
        mac.lower(): _join_ipv4_addresses(items)
        for mac, items in interfaces.items()
        if not _LOCAL_MAC.match(mac) or mac.startswith("52:54:00")
    }


def _compose_readings(project: ComposeFacts) -> Iterator[tuple[str, ComparableFact]]:
    yield "containers", to_reading(project.containers, "set", _container_members_by_service)
    yield "sentinel_sha256", to_reading(project.sentinel_sha256, "identity", single_member)


def _container_members_by_service(containers: Iterable[ComposeContainer]) -> Members:
    """Count containers by service, because their ids and names change with each deployment."""
    kinds = Counter(
        (item.service, f"{item.state}, {item.image}, restart {item.restart_policy or 'no'}")
        for item in containers
    )
    found: dict[str, list[str]] = {}
    for (service, kind), count in sorted(kinds.items()):
        found.setdefault(service, []).append(f"{count} {kind}")
    return {service: "; ".join(texts) for service, texts in found.items()}


def _certificate_readings(certificate: CertificateFacts) -> Iterator[tuple[str, ComparableFact]]:
    yield (
        "fingerprint_sha256",
        to_reading(certificate.fingerprint_sha256, "identity", single_member),
    )
    yield "addresses", to_reading(certificate.addresses, "identity", sorted_single_member)
    yield "verified", to_reading(certificate.verified, "identity", single_member)


def _cluster_readings(cluster: ProxmoxClusterFacts) -> Iterator[tuple[str, ComparableFact]]:
    yield "quorate", to_reading(cluster.quorate, "converging", single_member)
    yield "online", to_reading(cluster.online, "converging", sorted_single_member)
    yield "votes", to_reading(cluster.votes, "converging", single_member)
    yield "quorum", to_reading(cluster.quorum, "identity", single_member)


def _k3s_readings(k3s: K3sFacts) -> Iterator[tuple[str, ComparableFact]]:
    yield "version", to_reading(k3s.version, "identity", single_member)
    yield "nodes", to_reading(k3s.nodes, "converging", _k3s_node_members)
    for name, server in k3s.servers.items():
        yield (
            f"servers/{name}/failing",
            to_reading(server.failing, "converging", sorted_single_member),
        )
        yield (
            f"servers/{name}/carried",
            to_reading(server.carried, "identity", sorted_single_member),
        )
        yield f"servers/{name}/verified", to_reading(server.verified, "identity", single_member)


def _k3s_node_members(nodes: Iterable[K3sNode]) -> Members:
    return {
        node.name: f"{'ready' if node.ready else 'not ready'}, {', '.join(node.addresses)}"
        for node in nodes
    }


# --- Comparing two snapshots.

NOTHING = "absent"
UNREAD = "not read"
_RECOVERIES = (
    ("hosts/*/system_state", ("degraded", "starting"), "running"),
    ("maas/images/*", ("incomplete",), "complete"),
)
"""Changes that are recoveries, not differences: a path, its unhealthy values, its healthy one."""


class FactDifference(BaseModel):
    """A fact that differs between two snapshots; ``unread`` is set if only one of them has it.

    ``tolerated`` is the user's reason, if a tolerance in the inventory covers the difference.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    path: str
    before: str
    after: str
    klass: Klass
    unread: bool = False
    tolerated: str | None = None

    def __str__(self) -> str:
        return f"{self.path}: {self.before} -> {self.after}"


def compare(
    before: SiteFacts,
    after: SiteFacts,
    *,
    rebooted: Set[str] = frozenset(),
    filled: Set[str] = frozenset(),
) -> tuple[FactDifference, ...]:
    """Return all differences between two snapshots, sorted by path, including volatile ones.

    - A change from unhealthy to healthy is not a difference.
    - A new boot id on the ``rebooted`` hosts is marked ``expected``, as are OOM kills on the
      ``filled`` hosts, whose memory the fault filled.
    - A fact that only one snapshot could read is marked ``converging``, because it may be readable
      again in a moment.
    """
    was, now = flatten_facts(before), flatten_facts(after)
    inner = tuple(f"undeclared/{key}/" for key in before.undeclared_guests)
    found: list[FactDifference] = []
    for path in sorted({*was, *now}):
        # An undeclared guest that is off has no internal state to compare; being off is already a
        # difference.
        if (path in was and path in now) or not path.startswith(inner):
            found += _compare_readings(path, was.get(path), now.get(path))
    expected = (
        *(f"hosts/{name}/boot_id" for name in rebooted),
        *(f"hosts/{name}/oom_lines/" for name in filled),
    )
    return tuple(
        item.model_copy(update={"klass": "expected"})
        if item.path.startswith(expected) and not item.unread
        else item
        for item in _without_addresses_of_unbooted_guests(found)
    )


def _without_addresses_of_unbooted_guests(
    differences: list[FactDifference],
) -> list[FactDifference]:
    """Omit the addresses that an undeclared guest lacks only because it has not booted."""
    unbooted = {item.path for item in differences if item.path.endswith("/inside/booted")}
    return [
        item
        for item in differences
        if item.path in unbooted or f"{item.path.rpartition('/')[0]}/booted" not in unbooted
    ]


def _compare_readings(
    path: str, was: ComparableFact | None, now: ComparableFact | None
) -> Iterator[FactDifference]:
    known = was or now
    if known is None or (_is_unread(was) and _is_unread(now)):
        return
    old, new = was.members if was else None, now.members if now else None
    if old is None or new is None:
        klass: Klass = "volatile" if known.klass == "volatile" else "converging"
        before, after = (UNREAD if old is None else "read"), (UNREAD if new is None else "read")
        yield FactDifference(path=path, before=before, after=after, klass=klass, unread=True)
        return
    for member in sorted({*old, *new}):
        one, other = old.get(member, NOTHING), new.get(member, NOTHING)
        if one == other or (known.only_new and other == NOTHING):
            continue
        if known.only_old and one == NOTHING:
            continue
        whole = f"{path}/{member}" if member else path
        if not _is_harmless(whole, one, other):
            yield FactDifference(path=whole, before=one, after=other, klass=known.klass)


def _is_harmless(path: str, before: str, after: str) -> bool:
    if fnmatchcase(path, "hosts/*/mounts/*"):
        return not after.endswith(HANGS)
    if fnmatchcase(path, "maas/racks/*"):  # only a service that has stopped working is a loss
        return before not in WORKING or after in WORKING
    return before == f"{after}{HANGS}" or any(
        before in ill and after == well and fnmatchcase(path, paths)
        for paths, ill, well in _RECOVERIES
    )


def _is_unread(reading: ComparableFact | None) -> bool:
    return reading is None or reading.members is None


def apply_tolerances(
    found: Iterable[FactDifference], tolerate: Iterable[Tolerance], today: date
) -> tuple[FactDifference, ...]:
    """Return the differences, adding the user's reason to each that a tolerance covers today.

    A tolerance covers its path (an ``fnmatch`` glob) and everything below it, until its date. A
    fact that could not be read is never covered. A DHCP client's address is also covered if all of
    its changed host entries are.
    """
    in_force = [item for item in tolerate if today <= item.until]
    found = tuple(found)

    def tolerance_reason(difference: FactDifference) -> str | None:
        for item in in_force:
            if not difference.unread and tolerance_covers(item, difference.path):
                return item.reason
        reasons = [tolerance_reason(it) for it in _changed_host_entries(difference, found)]
        return reasons[0] if reasons and None not in reasons else None

    return tuple(item.model_copy(update={"tolerated": tolerance_reason(item)}) for item in found)


def _changed_host_entries(
    address: FactDifference, found: Iterable[FactDifference]
) -> Iterator[FactDifference]:
    """Yield the changes of the host entries behind a change at ``dhcp/HOST/addresses/CLIENT``."""
    server, _, client = address.path.partition("/addresses/")
    if not (client and server.startswith("dhcp/")):
        return
    for item in found:
        if item.path.startswith((f"{server}/declared/", f"{server}/recorded/")):
            macs = (text.partition(" ")[0] for text in (item.before, item.after))
            if client in (*macs, item.path.split("/", 3)[3]):
                yield item


def tolerated_paths(inventory: Inventory, before: SiteFacts, after: SiteFacts) -> set[str]:
    """Return the paths of the differences between two snapshots that the inventory tolerates."""
    today = datetime.fromtimestamp(after.taken_at, UTC).date()
    found = apply_tolerances(compare(before, after), inventory.tolerate, today)
    return {item.path for item in found if item.tolerated is not None}


def is_tolerated(path: str, tolerate: Iterable[Tolerance], today: date) -> bool:
    """Return whether a tolerance covers a path today."""
    return any(today <= item.until and tolerance_covers(item, path) for item in tolerate)


def find_expired_tolerance(
    path: str, tolerate: Iterable[Tolerance], today: date
) -> Tolerance | None:
    """Return an expired tolerance that covered a path, if there is one."""
    gone = (item for item in tolerate if today > item.until and tolerance_covers(item, path))
    return next(gone, None)


def tolerance_covers(tolerance: Tolerance, path: str) -> bool:
    """Return whether a tolerance names a path or one above it, whatever its date."""
    return fnmatchcase(path, tolerance.path) or fnmatchcase(path, f"{tolerance.path}/*")


def tolerates(inventory: Inventory, wall: float, path: str) -> bool:
    """Return whether the inventory tolerates a change at ``path`` at this Unix time."""
    return is_tolerated(path, inventory.tolerate, datetime.fromtimestamp(wall, UTC).date())


def unexpected_differences(
    found: Iterable[FactDifference], tolerate: Iterable[Tolerance], today: date
) -> tuple[FactDifference, ...]:
    """Return the differences that are not volatile, expected, unreadable or tolerated."""
    return tuple(
        item
        for item in apply_tolerances(found, tolerate, today)
        if item.klass not in {"volatile", "expected"} and not item.unread and item.tolerated is None
    )


def describe_uncompared_facts(
    inventory: Inventory, before: SiteFacts, after: SiteFacts
) -> tuple[str, ...]:
    """List the facts that could not be compared because a snapshot lacks them, with the reasons."""
    found: list[str] = []
    for when, facts in (("before", before), ("after", after)):
        readings = flatten_facts(facts)
        found += (
            f"{path} {when}: {reading.why}"
            for path, reading in readings.items()
            if reading.members is None and reading.klass != "volatile"
        )
        found += (
            f"{path} {when}: not read" for path in _paths_missing_from_facts(inventory, facts)
        )
    return tuple(found)


def _paths_missing_from_facts(inventory: Inventory, facts: SiteFacts) -> Iterator[str]:
    dns = inventory.dns
    asked = [f"{server}/{name}" for server in dns.servers for name in dns.names] if dns else []
    served = inventory.maas.host if inventory.maas is not None else None
    wanted: tuple[tuple[str, Iterable[str], Iterable[str]], ...] = (
        ("hosts", inventory.nodes, facts.hosts),
        ("guests", inventory.guests, facts.guests),
        ("names", asked, facts.dns_answers),
        ("dhcp", [served] if served is not None else [], facts.dhcp),
        ("offers", {server.interface for server in inventory.dhcp.values()}, facts.dhcp_offers),
        ("compose", inventory.compose, facts.compose),
        ("certificates", inventory.certificates, facts.certificates),
        ("mounts", mounts_to_probe(inventory), facts.mounts),
    )
    for section, declared, seen in wanted:
        yield from (f"{section}/{name}" for name in sorted({*declared} - {*seen}))
    if facts.proxmox_cluster is None and proxmox_cluster_members(inventory):
        yield "cluster"
    if facts.maas is None and inventory.maas is not None:
        yield "maas"
    if inventory.k3s is not None:
        seen_servers = facts.k3s.servers if facts.k3s is not None else {}
        lacking = sorted({*inventory.k3s.servers} - {*seen_servers})
        yield from (f"k3s/servers/{name}" for name in lacking)
