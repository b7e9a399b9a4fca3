"""Connections between the nodes' cluster file systems: JSON lines over TLS, each wait bounded.

A caller repeatedly sends its new figures and the versions of its files; the listener answers which
of them it lacks, and gets those. Every node calls every other one, each for its own changes.
"""

from __future__ import annotations

import asyncio
import hmac
import json
import ssl
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ..broadcast import ClusterStatusBroadcaster
from ..errors import PveCommandError
from .corosync import CorosyncNode
from .replica import EtcPveReplica

PERIOD_S = 2
"""The longest interval between two messages; a local change triggers one at once."""
RETRY_S = 1
IDLE_TIMEOUT_S = 10
ANSWER_TIMEOUT_S = 5
MAX_MESSAGE_BYTES = 32 * 1024 * 1024
_NO_CHECK_TIME = 0x200000  # X509_V_FLAG_NO_CHECK_TIME, X509_VERIFY_PARAM_set_flags(3)
_FAILURES = (OSError, EOFError, TimeoutError, PveCommandError, ValueError, KeyError, TypeError)
"""Errors from the network, a full disk or an invalid message: logged, and tried again."""


@dataclass(frozen=True, slots=True)
class ClusterPeerCredentials:
    """This node's name, certificate and key, the cluster's CA, and corosync's key."""

    node: str
    certificate: Path
    key: Path
    authority: Path
    authkey: Path

    def membership_hmac(self, node: str) -> str:
        """Return an HMAC that proves that a node knows corosync's key, which only members have."""
        return hmac.new(self.authkey.read_bytes(), node.encode(), "sha256").hexdigest()


class ClusterPeerConnections:
    """The connections over which this node replicates ``/etc/pve`` with the other nodes.

    ``heard`` is called with the name of each node that has just been synchronised.
    """

    def __init__(
        self,
        credentials: ClusterPeerCredentials,
        replica: EtcPveReplica,
        broadcast: ClusterStatusBroadcaster,
        heard: Callable[[str], None],
    ) -> None:
        self._credentials = credentials
        self._replica = replica
        self._broadcast = broadcast
        self._heard = heard
        self._changed: list[asyncio.Event] = []

    def send_changes_now(self) -> None:
        """Send this node's changes to the other nodes now, without waiting for the next round."""
        for changed in self._changed:
            changed.set()

    async def listen(self, address: str, port: int) -> None:
        """Start listening for other nodes. Raises ``OSError``, also for unusable TLS files."""
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(self._credentials.certificate, self._credentials.key)
        await asyncio.start_server(
            self._serve_peer, address, port, ssl=context, limit=MAX_MESSAGE_BYTES
        )

    async def keep_peer_in_sync(self, peer: CorosyncNode, port: int) -> None:
        """Keep one other node up to date, until cancelled."""
        changed, said = asyncio.Event(), ""
        self._changed.append(changed)
        while True:
            try:
                await self._send_updates(peer, port, changed)
            except _FAILURES as error:
                if repr(error) != said:  # log it once, not every second while a node is down
                    said = repr(error)
                    print(f"{peer.name}: {said}", flush=True)
            await asyncio.sleep(RETRY_S)

    async def _send_updates(self, peer: CorosyncNode, port: int, changed: asyncio.Event) -> None:
        context = ssl.create_default_context(cafile=str(self._credentials.authority))
        # Like corosync, the cluster file system must work with a wrong clock.
        context.verify_flags |= ssl.VerifyFlags(_NO_CHECK_TIME)
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(
                peer.address, port, ssl=context, server_hostname=peer.name, limit=MAX_MESSAGE_BYTES
            )
        node, told = self._credentials.node, dict[str, float]()
        try:
            await _send(writer, {"node": node, "proof": self._credentials.membership_hmac(node)})
            while True:
                changed.clear()
                figures = {}
                for key, (at, value) in self._broadcast.local_values().items():
                    if told.get(key) != at:
                        told[key], figures[key] = at, value
                await _send(writer, {"figures": figures, "versions": self._replica.versions()})
                missing = (await _receive(reader))["missing"]
                if missing:
                    await _send(writer, {"entries": self._replica.entries(missing)})
                with suppress(TimeoutError):
                    async with asyncio.timeout(PERIOD_S):
                        await changed.wait()
        finally:
            writer.close()

    async def _serve_peer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            hello = await _receive(reader)
            name = str(hello["node"])
            if not hmac.compare_digest(
                self._credentials.membership_hmac(name), str(hello["proof"])
            ):
                raise ValueError(f"{name!r} is no member of this cluster")
            while True:
                told = await _receive(reader, IDLE_TIMEOUT_S)
                for key, value in told["figures"].items():
                    self._broadcast.receive(name, key, value)
                missing = self._replica.outdated_paths(told["versions"])
                await _send(writer, {"missing": missing})
                if missing:
                    self._replica.receive((await _receive(reader))["entries"])
                self._heard(name)
        except _FAILURES as error:
            if not isinstance(error, EOFError):
                print(f"connection from another node ends: {error!r}", flush=True)
        finally:
            writer.close()


async def _send(writer: asyncio.StreamWriter, message: dict[str, Any]) -> None:
    writer.write(json.dumps(message).encode() + b"\n")
    async with asyncio.timeout(ANSWER_TIMEOUT_S):
        await writer.drain()


async def _receive(reader: asyncio.StreamReader, timeout_s: float = ANSWER_TIMEOUT_S) -> Any:
    async with asyncio.timeout(timeout_s):
        line = await reader.readline()
    if not line:
        raise EOFError
    return json.loads(line)
