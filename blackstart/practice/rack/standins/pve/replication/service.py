"""The running cluster file system of one node."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import time
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from .. import REPLICATION_PORT
from ..broadcast import ClusterStatusBroadcaster
from ..layout import PveNodePaths
from .corosync import (
    AUTHKEY,
    MEMBER_ROW,
    MEMBER_TABLE,
    NO_QUORUM,
    QUORUMTOOL,
    CorosyncConfig,
    QuorumState,
    membership,
    parse_quorum,
)
from .mount import BindMount
from .peers import ClusterPeerConnections, ClusterPeerCredentials
from .replica import EtcPveReplica

EVERYWHERE = "0.0.0.0"  # noqa: S104  peers prove themselves before they are heard
LISTEN_RETRY_S = 10.0
LOOK_S = 2.0
"""The seconds between two scans of the directory, each of which costs 30 ms under emulation."""
PATIENCE_S = 5.0
"""The seconds after which a node that sends nothing is no longer waited for."""
# Line-buffered: into a pipe it would otherwise delay its tables.
MONITOR = ("stdbuf", "-oL", QUORUMTOOL, "-m")
MONITOR_RETRY_S = 1
ASK_AGAIN_S = 30.0
"""How often corosync's monitor is restarted. It can miss a node that joins while the cluster waits
for its quorum device, and a new monitor begins with the current state.
"""


@dataclass(frozen=True, slots=True)
class ClusterFsDependencies:
    """What the cluster file system service depends on; tests substitute their own."""

    configuration: CorosyncConfig
    credentials: ClusterPeerCredentials
    mount: BindMount
    watch_quorum: Callable[[Callable[[QuorumState], None]], Coroutine[Any, Any, None]]
    listen: tuple[str, int]
    look_s: float = LOOK_S
    patience_s: float = PATIENCE_S


class ClusterFsService:
    """The running cluster file system."""

    def __init__(
        self,
        setting: ClusterFsDependencies,
        replica: EtcPveReplica,
        broadcast: ClusterStatusBroadcaster,
    ) -> None:
        self._setting = setting
        self._node = setting.credentials.node
        self._replica = replica
        self._heard: set[str] = set()
        self._peers = ClusterPeerConnections(
            setting.credentials, replica, broadcast, self._heard.add
        )
        self._quorum = NO_QUORUM
        self._quorate_since = 0.0
        self._open = False

    async def run(self) -> None:
        """Serve until SIGTERM or SIGINT."""
        stop = asyncio.Event()
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, stop.set)
        setting, port = self._setting, self._setting.listen[1]
        works = [
            self._poll_local_changes(),
            self._listen(),
            setting.watch_quorum(self.apply_quorum_state),
        ]
        works += [
            self._peers.keep_peer_in_sync(it, port)
            for it in setting.configuration.peers(self._node)
        ]
        tasks = [asyncio.create_task(work) for work in works]
        stopping = asyncio.create_task(stop.wait())
        done, _ = await asyncio.wait([stopping, *tasks], return_when=asyncio.FIRST_COMPLETED)
        for task in (stopping, *tasks):
            task.cancel()
        await asyncio.gather(stopping, *tasks, return_exceptions=True)
        if self._open:
            self._replica.record_local_changes(settled=False)
        for task in done - {stopping}:
            # A task that ended has failed. Raise its error: systemd restarts the service, and until
            # then the configuration stays mounted.
            task.result()
        self._setting.mount.detach()

    def apply_quorum_state(self, state: QuorumState) -> None:
        """Update the members and the mount's writability from corosync's quorum state."""
        if state.quorate and not self._quorum.quorate:
            self._quorate_since = time.monotonic()
            self._heard.clear()
        self._quorum = state
        self._update_writability()

    async def _poll_local_changes(self) -> None:
        while True:
            self._update_writability()
            if self._open and self._quorum.quorate and self._replica.record_local_changes():
                self._peers.send_changes_now()
            await asyncio.sleep(self._setting.look_s)

    async def _listen(self) -> None:
        while True:
            try:
                await self._peers.listen(*self._setting.listen)
                break
            except OSError as error:
                print(f"cannot listen to the other nodes: {error}", flush=True)
                await asyncio.sleep(LISTEN_RETRY_S)
        await asyncio.Event().wait()  # the end of a task counts as a failure

    def _update_writability(self) -> None:
        """Make the mount writable only with quorum, once all online nodes have synchronised."""
        configuration, present = self._setting.configuration, self._quorum.present
        # First, because ``.members`` explains why the mount is read-only.
        self._replica.publish_members(membership(self._node, configuration, self._quorum))
        peers = {it.name for it in configuration.peers(self._node) if it.node_id in present}
        waited = time.monotonic() - self._quorate_since > self._setting.patience_s
        writable = self._quorum.quorate and (waited or peers <= self._heard)
        if writable != self._open and self._setting.mount.set_writable(writable):
            self._open = writable


async def watch_quorum(
    report: Callable[[QuorumState], None],
    command: tuple[str, ...] = MONITOR,
    ask_again_s: float | None = ASK_AGAIN_S,
) -> None:
    """Call back with each quorum state that corosync reports, until cancelled.

    One long-running process prints a table at each change, since polling would take a tenth of an
    emulated CPU. If it exits, quorum counts as lost, and it is restarted after ``ask_again_s``
    seconds.
    """
    while True:
        try:
            process = await asyncio.create_subprocess_exec(
                *command,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.DEVNULL,
            )
            try:
                async with asyncio.timeout(ask_again_s):
                    await _report_tables(process.stdout, report)
            except TimeoutError:
                continue
            finally:
                await _terminate_process(process)
        except OSError as error:
            print(f"{command[0]}: {error.strerror}", flush=True)
        report(NO_QUORUM)
        await asyncio.sleep(MONITOR_RETRY_S)


async def _report_tables(
    output: asyncio.StreamReader | None, report: Callable[[QuorumState], None]
) -> None:
    text = ""
    while output and (line := (await output.readline()).decode(errors="replace")):
        text += line
        if not line.strip() and MEMBER_ROW.search(text.partition(MEMBER_TABLE)[2]):
            report(parse_quorum(text))
            text = ""


async def _terminate_process(process: asyncio.subprocess.Process) -> None:
    with contextlib.suppress(ProcessLookupError):
        process.kill()
    try:
        await process.wait()
    except asyncio.CancelledError:
        await process.wait()  # it was killed, and the canceller waits for its end, too
        raise


def serve(
    layout: PveNodePaths, config: Path, configuration: CorosyncConfig, replica: EtcPveReplica
) -> None:
    """Run the service of this machine until SIGTERM; ``config`` is what is mounted."""
    own = config / "nodes" / layout.node
    has_peers = len(configuration.nodes) > 1
    setting = ClusterFsDependencies(
        configuration=configuration,
        credentials=ClusterPeerCredentials(
            layout.node,
            own / "pve-ssl.pem",
            own / "pve-ssl.key",
            config / "pve-root-ca.pem",
            AUTHKEY,
        ),
        mount=BindMount(config, layout.etc_pve),
        watch_quorum=partial(watch_quorum, ask_again_s=ASK_AGAIN_S if has_peers else None),
        listen=(EVERYWHERE, REPLICATION_PORT),
    )
    asyncio.run(ClusterFsService(setting, replica, ClusterStatusBroadcaster(layout)).run())
