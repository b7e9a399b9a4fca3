"""Values that each node sends to the others every ten seconds, and task lists at once.

The cluster file system transports them between nodes. They are not configuration: they are in
``/run``, and expire when their node is dead.
"""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

from .layout import PveNodePaths

if TYPE_CHECKING:
    from .tasks import PveTaskManager

EXPIRES_S = 300
"""Proxmox VE drops a node's values this long after the last update."""
TASKS_TOLD = 25


class ClusterStatusBroadcaster:
    """Status values that the cluster's nodes publish to each other, such as their task lists.

    The latest value is kept for each node and key, and expires if it is not refreshed.
    """

    def __init__(self, layout: PveNodePaths) -> None:
        self._directory = layout.status
        self._node = layout.node

    def publish(self, key: str, value: Any) -> None:
        """Publish one of this node's status values to the cluster."""
        self.receive(self._node, key, value)

    def receive(self, node: str, key: str, value: Any) -> None:
        """Store a status value that a node has published, with its time of arrival."""
        path = self._value_path(node, key)
        path.parent.mkdir(parents=True, exist_ok=True)
        temporary = path.with_name(f".{path.name}.{time.monotonic_ns()}")
        temporary.write_text(json.dumps({"at": time.monotonic(), "value": value}))
        temporary.replace(path)

    def published_value(self, node: str, key: str) -> Any | None:
        """Return a status value that a node has published; ``None`` if it is missing or expired."""
        try:
            record = json.loads(self._value_path(node, key).read_text())
        except FileNotFoundError:
            return None
        return record["value"] if time.monotonic() - record["at"] < EXPIRES_S else None

    def local_values(self) -> dict[str, tuple[float, Any]]:
        """Return this node's status values as ``{key: (time, value)}``, to send to other nodes."""
        values = {}
        for path in (self._directory / self._node).glob("[!.]*"):
            record = json.loads(path.read_text())
            values[path.name] = (record["at"], record["value"])
        return values

    def announce_tasks(self, tasks: PveTaskManager) -> None:
        """Publish the newest tasks of this node, as ``/cluster/tasks`` shows them."""
        active = [upid.fields() for upid in tasks.active()]
        finished = [
            entry.upid.fields() | {"endtime": entry.ended, "status": entry.status, "saved": "1"}
            for entry in tasks.finished()[:TASKS_TOLD]
        ]
        self.publish("tasks", (active + finished)[:TASKS_TOLD])

    def _value_path(self, node: str, key: str) -> Path:
        return self._directory / node / key
