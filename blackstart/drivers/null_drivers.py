"""Null drivers for a site whose inventory declares no hypervisor API."""

from collections.abc import Mapping

from blackstart.errors import Rejected
from blackstart.model.hypervisors.guest_tools import API_ADVICE
from blackstart.model.hypervisors.proxmox_facts import ClusterVotes
from blackstart.model.site.inventory import Guest
from blackstart.model.snapshots.facts import GuestFacts, Observed, unknown_record
from blackstart.model.snapshots.precondition_facts import (
    ClusterMemory,
    GuestRuntimeStatus,
    HaManagerState,
    NodeStorage,
    RunningProxmoxTask,
)

WHY = "the inventory declares no hypervisor API (`proxmox:` and `api: proxmox` of a node)"
_WHY_NO_GUESTS = f"the inventory declares no hypervisor API; {API_ADVICE}"
SOURCE = "inventory"


class NullGuestControl:
    """A ``GuestControl`` for guests without a hypervisor API: nothing is known or possible."""

    def __init__(self, guests: Mapping[str, Guest]) -> None:
        self._guests = tuple(guests)

    def observe(self) -> Mapping[str, GuestFacts]:
        """Return every declared guest, with all of its facts unknown."""
        return {name: unknown_record(GuestFacts, SOURCE, _WHY_NO_GUESTS) for name in self._guests}

    def status(self, guest: str) -> str:
        """Raise ``Rejected``, because no API can report the guest's status."""
        raise Rejected(f"{guest}: {WHY}")

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Raise ``Rejected``, because no API can report the guest's uptime and memory."""
        raise Rejected(f"{guest}: {WHY}")

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Raise ``Rejected``, because no API can reboot the guest."""
        raise Rejected(f"{guest} cannot be rebooted within {timeout_s:.0f} s: {WHY}")

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Raise ``Rejected``, because no API can report whether the node has started its guests."""
        raise Rejected(
            f"cannot tell whether {node} has started its guests since {since_wall:.0f}: {WHY}"
        )


class NullClusterReader:
    """A ``ClusterReaderProtocol`` for a site that has no hypervisor cluster."""

    def quorate(self) -> Observed[bool]:
        """Report the quorum state as unknown."""
        return Observed(source=SOURCE, error=WHY)

    def online(self) -> Observed[tuple[str, ...]]:
        """Report the list of online nodes as unknown."""
        return Observed(source=SOURCE, error=WHY)

    def is_standalone(self) -> Observed[bool]:
        """Report as unknown whether the node is standalone."""
        return Observed(source=SOURCE, error=WHY)

    def running_tasks(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        """Report no running tasks, since there is no API that could run any."""
        return Observed(source=SOURCE, value=())

    def tasks_of_online_nodes(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        """Report no running tasks."""
        return self.running_tasks()

    def stores(self) -> Observed[tuple[NodeStorage, ...]]:
        """Report no storage, since there is no API that could define any."""
        return Observed(source=SOURCE, value=())

    def high_availability(self) -> Observed[HaManagerState]:
        """Report that no guest is managed by high availability."""
        nothing = HaManagerState(managed=(), maintenance=(), disarmed=False)
        return Observed(source=SOURCE, value=nothing)

    def votes(self) -> Observed[ClusterVotes]:
        """Report the votes as unknown."""
        return Observed(source=SOURCE, error=WHY)

    def memory(self) -> Observed[ClusterMemory]:
        """Report the memory of nodes and guests as unknown."""
        return Observed(source=SOURCE, error=WHY)
