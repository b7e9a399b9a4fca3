"""Add to each host's state its clusters, as all their members see them."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from blackstart.drivers.base import ClusterReportSource
from blackstart.model.hypervisors.guest_ids import find_declared_guest
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import Cluster, HostClusters, MachineClusterReport
from blackstart.model.values.observed import Observed
from blackstart.observe.clusters.merge import merge
from blackstart.observe.hoststate.model import HostState

_SOURCE = "the members of each cluster"


class CollectedClusterReports(NamedTuple):
    """The arguments for ``merge``, and the hosts' states with their clusters added."""

    views: Mapping[str, MachineClusterReport]
    known: Sequence[Cluster]
    states: dict[str, HostState]


def survey_clusters(
    reader: ClusterReportSource,
    states: Mapping[str, HostState],
    earlier: Iterable[HostState] = (),
    unreachable: Mapping[str, str] | None = None,
) -> CollectedClusterReports:
    """Merge the views in these states, and read the hosts that have none.

    The ``earlier`` states supply the members whose hosts cannot be read now. The
    ``unreachable`` hosts, given with their errors, are not tried again.
    """
    own = {host: _views_in(reader.inventory, host, state) for host, state in states.items()}
    views, known = reader.survey(
        {host: MachineClusterReport(error=error) for host, error in (unreachable or {}).items()}
        | {name: view for found in own.values() for name, view in found.items()},
        [it for state in earlier if state.clusters.value for it in state.clusters.value.clusters],
    )
    shared = [it for it in merge(reader.inventory, views, known) if not it.is_within_host]
    completed = {}
    for host, state in states.items():
        machines = tuple(dict.fromkeys((host, *own[host])))
        clusters = [it for it in shared if any(seen.name in machines for seen in it.viewers)]
        completed[host] = _with(state, machines, clusters) if clusters else state
    return CollectedClusterReports(views, known, completed)


def with_present_clusters(
    reader: ClusterReportSource, state: HostState, baseline: HostState
) -> HostState:
    """Read all members of the baseline's clusters again, and add the result to a later state."""
    if (before := baseline.clusters.value) is None:
        return state
    views = reader.read_members(before.clusters)
    return _with(state, before.machines, merge(reader.inventory, views, before.clusters))


def _with(state: HostState, machines: tuple[str, ...], clusters: Iterable[Cluster]) -> HostState:
    shared = tuple(cluster for cluster in clusters if not cluster.is_within_host)
    value = HostClusters(machines=machines, clusters=shared)
    return state.model_copy(
        update={"clusters": Observed[HostClusters](source=_SOURCE, value=value)}
    )


def states_by_machine(inventory: Inventory, host: str, state: HostState) -> dict[str, HostState]:
    """Return a host's state and those of the guests inside it, by their names in the inventory."""
    states = {host: state}
    guests = state.hypervisor.value.guests if state.hypervisor.value else {}
    for key, inside in state.guest_states.items():
        guest = guests[key]
        ids = (int(guest.id),) if guest.manager == "proxmox" else (guest.id, guest.uuid)
        if host in inventory.nodes and (name := find_declared_guest(inventory, host, *ids)):
            states[name] = inside
    return states


def _views_in(inventory: Inventory, host: str, state: HostState) -> dict[str, MachineClusterReport]:
    states = states_by_machine(inventory, host, state)
    return {name: view for name, own in states.items() if (view := _view_of(own))}


def _view_of(state: HostState) -> MachineClusterReport | None:
    view, system = state.cluster_view.value, state.system.value
    if view is None or system is None:
        return None
    names = (
        system.hostname,
        *(address.partition("/")[0] for address in state.addresses.value or ()),
    )
    return view.model_copy(update={"names": names, "boot_id": system.boot_id})
