"""Which members answer at their known address: the basis for quorum and node readiness.

Each server checks its peers itself, over TLS verified against their known addresses, at k3s' own
``/ping``, which needs no token. An answer replaces the heartbeats of a kubelet and of etcd in a
real cluster.
"""

from __future__ import annotations

import socket
import ssl
import threading
import time
from typing import NamedTuple

from .cluster import FakeK3sServerConfig, has_local_address


class K3sNodeStatus(NamedTuple):
    """One k3s node's status, as this server sees it.

    ``heard`` is the Unix time of its last heartbeat, and ``since`` that of the last change of
    ``ready``.
    """

    name: str
    address: str
    ready: bool
    heard: float
    since: float


class K3sPeerState:
    """The state of another k3s server, updated only by the thread that polls it."""

    def __init__(self, name: str, address: str, grace_s: float) -> None:
        self.name, self.address = name, address
        self._grace_s = grace_s
        self.answers = False
        self._last: float | None = None
        self._heard = self._ready_since = time.time()  # never heard: not ready since then

    def record_check_result(self, answers: bool) -> None:
        """Record whether the peer answered a check.

        The grace period uses the monotonic clock, because the wall clock jumps when a machine is
        restored from a saved state.
        """
        if answers:
            now = time.time()
            if not self._within_grace():
                self._ready_since = now
            self._last, self._heard = time.monotonic(), now
        self.answers = answers

    def node_status(self) -> K3sNodeStatus:
        """Return the peer's node status as the API shows it."""
        ready = self._within_grace()
        lost = not ready and self._last is not None
        since = self._heard + self._grace_s if lost else self._ready_since
        return K3sNodeStatus(self.name, self.address, ready, self._heard, since)

    def _within_grace(self) -> bool:
        return self._last is not None and time.monotonic() - self._last < self._grace_s


class K3sMembershipTracker:
    """Tracks which servers of the cluster answer, to derive quorum and node readiness."""

    def __init__(self, configuration: FakeK3sServerConfig) -> None:
        self._configuration = configuration
        self._trust = ssl.create_default_context(cafile=str(configuration.authority))
        self._peers = tuple(
            K3sPeerState(name, address, configuration.grace_s)
            for name, address in configuration.peers.items()
        )
        self._began = time.time()

    def start_polling_peers(self) -> None:
        """Check every peer from now on, each in its own thread, so that one that hangs does not
        affect the others."""
        for peer in self._peers:
            threading.Thread(target=self._poll_forever, args=(peer,), daemon=True).start()

    def quorate(self) -> bool:
        """Return whether a majority of the servers answers.

        A server that has lost its address never has quorum: its peers reject connections from an
        address that is not in its certificate.
        """
        if not has_local_address(self._configuration.address):
            return False
        there = 1 + sum(peer.answers for peer in self._peers)
        return there * 2 > len(self._configuration.members)

    def node_statuses(self) -> list[K3sNodeStatus]:
        """Return every node, in the order of the member list."""
        mine = self._configuration.name
        seen = {peer.name: peer.node_status() for peer in self._peers}
        seen[mine] = K3sNodeStatus(
            mine, self._configuration.address, True, time.time(), self._began
        )
        return [seen[name] for name in self._configuration.members]

    def _poll_forever(self, peer: K3sPeerState) -> None:
        while True:
            peer.record_check_result(self._peer_answers(peer.address))
            time.sleep(self._configuration.look_every_s)

    def _peer_answers(self, address: str) -> bool:
        """Return whether a peer answers ``/ping`` in time.

        Only the first bytes count, so that a slow sender cannot prolong the check.
        """
        endpoint, limit_s = (address, self._configuration.port), self._configuration.election_s
        until = time.monotonic() + limit_s
        try:
            with socket.create_connection(endpoint, limit_s) as plain:
                plain.settimeout(_seconds_until(until))
                with self._trust.wrap_socket(plain, server_hostname=address) as secure:
                    secure.sendall(f"GET /ping HTTP/1.0\r\nHost: {address}\r\n\r\n".encode())
                    secure.settimeout(_seconds_until(until))
                    return secure.recv(64).partition(b" ")[2].startswith(b"200 ")
        except OSError:
            return False


def _seconds_until(until: float) -> float:
    """Return a socket timeout that ends at a monotonic time; never 0, which means non-blocking."""
    return max(until - time.monotonic(), 0.1)
