"""The cluster file system as a process on loopback, with a quorum that a file decides.

``python -m tests.support.vendors.pve_cluster_fs DIRECTORY NODE PORT LOOK_S``: real processes, so
that they can be killed; only corosync and the mount are replaced.
"""

import asyncio
import json
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from blackstart.practice.rack.standins.pve.broadcast import ClusterStatusBroadcaster
from blackstart.practice.rack.standins.pve.layout import PveNodePaths
from blackstart.practice.rack.standins.pve.replication.corosync import (
    CorosyncConfig,
    CorosyncNode,
    QuorumState,
)
from blackstart.practice.rack.standins.pve.replication.daemon import prepare
from blackstart.practice.rack.standins.pve.replication.mount import BindMount
from blackstart.practice.rack.standins.pve.replication.peers import ClusterPeerCredentials
from blackstart.practice.rack.standins.pve.replication.service import (
    ClusterFsDependencies,
    ClusterFsService,
)

NODES = ("pve1", "pve2")
LOOPBACK = {"pve1": "127.0.0.1", "pve2": "127.0.0.2", "nas1": "127.0.0.9"}
CONVERGES_S = 10.0
"""What the rack's cluster file system promises; measured by one test, and no bound of others."""
ARRIVES_S = 15.0
"""For those who only want to see that it arrives, on a machine that is busy with other things."""
STARTS_S = 15.0


class RecordedMount(BindMount):
    """Writes down what would happen to the mount."""

    def __init__(self, record: Path) -> None:
        self.record = record

    def attach(self) -> None:
        self.record.write_text("ro")

    def set_writable(self, writable: bool) -> bool:
        self.record.write_text("rw" if writable else "ro")
        return True

    def detach(self) -> None:
        self.record.write_text("detached")


@dataclass
class FileSystemNode:
    """One node's cluster file system: its directory and, while it runs, its process."""

    directory: Path
    name: str
    port: int
    look_s: float = 0.1
    process: subprocess.Popen[bytes] | None = None

    @property
    def config(self) -> Path:
        return self.directory / "state/config"

    @property
    def mount(self) -> str:
        return (self.directory / "mount").read_text()

    def quorum(self, *present: str) -> None:
        """Corosync's view: quorate with these nodes, or not at all."""
        numbers = [NODES.index(name) + 1 for name in present]
        content = json.dumps({"quorate": bool(present), "present": numbers})
        temporary = self.directory / "quorum.new"
        temporary.write_text(content)
        temporary.replace(self.directory / "quorum")

    def start(self) -> None:
        """Start the process and wait until it has prepared its directory."""
        (self.directory / "mount").unlink(missing_ok=True)
        words = [str(self.directory), self.name, str(self.port), str(self.look_s)]
        command = [sys.executable, "-m", __name__, *words]
        log = (self.directory / "log").open("ab")
        with log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        await_that((self.directory / "mount").exists, STARTS_S)

    def kill(self) -> None:
        """As a power cut or ``kill -9``: nothing is put in order."""
        self._end("kill")

    def stop(self) -> None:
        """In order, as systemd does."""
        self._end("terminate")

    def _end(self, how: str) -> None:
        if self.process:
            getattr(self.process, how)()
            self.process.wait(STARTS_S)
            self.process = None

    def log(self) -> str:
        return (self.directory / "log").read_text()


def await_that(condition: Callable[[], bool], bound_s: float) -> float:
    """Wait until it is so; how long that took, in seconds. Fails when it takes too long."""
    began = time.monotonic()
    while not condition():
        assert time.monotonic() - began < bound_s, f"not so within {bound_s} s"
        time.sleep(0.02)
    return time.monotonic() - began


def main(directory: Path, name: str, port: int, look_s: float) -> None:
    """Serve until SIGTERM."""

    async def watch_quorum(report: Callable[[QuorumState], None]) -> None:
        while True:
            view = json.loads((directory / "quorum").read_text())
            report(QuorumState(view["quorate"], frozenset(view["present"])))
            await asyncio.sleep(0.1)

    nodes = tuple(
        CorosyncNode(node, number, LOOPBACK[node]) for number, node in enumerate(NODES, start=1)
    )
    keys = directory / "keys"
    configuration = CorosyncConfig("lab", 2, nodes)
    mount = RecordedMount(directory / "mount")
    setting = ClusterFsDependencies(
        configuration=configuration,
        credentials=ClusterPeerCredentials(
            name, keys / "own.crt", keys / "own.key", keys / "ca.crt", keys / "authkey"
        ),
        mount=mount,
        watch_quorum=watch_quorum,
        listen=(LOOPBACK[name], port),
        look_s=look_s,
        patience_s=2.0,
    )
    nowhere = directory / "nowhere"
    layout = PveNodePaths(
        name, directory / "state/config", nowhere, directory / "status", nowhere, nowhere, nowhere
    )
    replica = prepare(name, configuration, directory / "state", mount)
    asyncio.run(ClusterFsService(setting, replica, ClusterStatusBroadcaster(layout)).run())


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2], int(sys.argv[3]), float(sys.argv[4]))
