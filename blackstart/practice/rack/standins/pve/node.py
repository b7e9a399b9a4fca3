"""One hypervisor: the context of every API call and command."""

from __future__ import annotations

from dataclasses import dataclass

from .broadcast import StatusBroadcast
from .guests import GuestConfigStore
from .layout import GUEST_PROGRAM, NodePaths
from .members import Membership, read_membership
from .runtime import GuestRuntime, HelperProgramRuntime
from .storage import StorageManager
from .tasks import TaskManager


@dataclass(frozen=True, slots=True)
class EmulatedNode:
    """One hypervisor of the stand-in: its paths, guests, storages and tasks."""

    layout: NodePaths
    runtime: GuestRuntime
    guests: GuestConfigStore
    storage: StorageManager
    tasks: TaskManager
    broadcast: StatusBroadcast

    @property
    def name(self) -> str:
        """The node's name."""
        return self.layout.node

    def membership(self) -> Membership:
        """Return the cluster as this node sees it now."""
        return read_membership(self.layout.members_file, self.name)


def make_node(layout: NodePaths, runtime: GuestRuntime) -> EmulatedNode:
    """Create an ``EmulatedNode`` with all of its components."""
    broadcast = StatusBroadcast(layout)
    return EmulatedNode(
        layout=layout,
        runtime=runtime,
        guests=GuestConfigStore(layout),
        storage=StorageManager(layout),
        tasks=TaskManager(layout.task_logs, layout.node, broadcast.announce_tasks),
        broadcast=broadcast,
    )


def this_node() -> EmulatedNode:
    """Return the node on which this process runs, with its real guests."""
    return make_node(NodePaths.for_this_machine(), HelperProgramRuntime(GUEST_PROGRAM))
