"""One hypervisor: the context of every API call and command."""

from __future__ import annotations

from dataclasses import dataclass

from .broadcast import Broadcast
from .guests import Guests
from .layout import GUEST_PROGRAM, Layout
from .members import Membership, read_membership
from .runtime import GuestRuntime, ProgramRuntime
from .storage import Storage
from .tasks import Tasks


@dataclass(frozen=True, slots=True)
class Node:
    """One hypervisor of the stand-in: its paths, guests, storages and tasks."""

    layout: Layout
    runtime: GuestRuntime
    guests: Guests
    storage: Storage
    tasks: Tasks
    broadcast: Broadcast

    @property
    def name(self) -> str:
        """The node's name."""
        return self.layout.node

    def membership(self) -> Membership:
        """Return the cluster as this node sees it now."""
        return read_membership(self.layout.members_file, self.name)


def make_node(layout: Layout, runtime: GuestRuntime) -> Node:
    """Create a ``Node`` with all of its components."""
    broadcast = Broadcast(layout)
    return Node(
        layout=layout,
        runtime=runtime,
        guests=Guests(layout),
        storage=Storage(layout),
        tasks=Tasks(layout.task_logs, layout.node, broadcast.announce_tasks),
        broadcast=broadcast,
    )


def this_node() -> Node:
    """Return the node on which this process runs, with its real guests."""
    return make_node(Layout.for_this_machine(), ProgramRuntime(GUEST_PROGRAM))
