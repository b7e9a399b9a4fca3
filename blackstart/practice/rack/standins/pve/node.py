"""One hypervisor: the context of every API call and command."""

from __future__ import annotations

from dataclasses import dataclass

from .broadcast import ClusterStatusBroadcaster
from .guests import GuestConfigStore
from .layout import GUEST_PROGRAM, PveNodePaths
from .members import PveClusterMembership, read_membership
from .runtime import GuestRuntimeProtocol, SubprocessGuestRuntime
from .storage import PveStorageManager
from .tasks import PveTaskManager


@dataclass(frozen=True, slots=True)
class FakeProxmoxNode:
    """One hypervisor of the stand-in: its paths, guests, storages and tasks."""

    layout: PveNodePaths
    runtime: GuestRuntimeProtocol
    guests: GuestConfigStore
    storage: PveStorageManager
    tasks: PveTaskManager
    broadcast: ClusterStatusBroadcaster

    @property
    def name(self) -> str:
        """The node's name."""
        return self.layout.node

    def membership(self) -> PveClusterMembership:
        """Return the cluster as this node sees it now."""
        return read_membership(self.layout.members_file, self.name)


def make_node(layout: PveNodePaths, runtime: GuestRuntimeProtocol) -> FakeProxmoxNode:
    """Create a ``FakeProxmoxNode`` with all of its components."""
    broadcast = ClusterStatusBroadcaster(layout)
    return FakeProxmoxNode(
        layout=layout,
        runtime=runtime,
        guests=GuestConfigStore(layout),
        storage=PveStorageManager(layout),
        tasks=PveTaskManager(layout.task_logs, layout.node, broadcast.announce_tasks),
        broadcast=broadcast,
    )


def this_node() -> FakeProxmoxNode:
    """Return the node on which this process runs, with its real guests."""
    return make_node(PveNodePaths.for_this_machine(), SubprocessGuestRuntime(GUEST_PROGRAM))
