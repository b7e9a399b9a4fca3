"""Look up routes, and send echo requests and DNS queries, from a client's network namespace.

Routes are looked up as root and without a firewall mark, so rules for other users or for marked
packets do not apply.
"""

from __future__ import annotations

import fcntl
import os
import socket
import struct
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress

from blackstart.linux.networks import is_loopback
from blackstart.observe.hoststate.agent.behaviour_sockets import netlink_attributes
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT, Json, enter_network
from blackstart.observe.hoststate.agent.json_types import Question
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport, ask

QUERIES_PER_SECOND = 5
MAX_REFUSALS = 2
NOT_SENT = "not sent"
"""The result of a query that the rate limit would have delayed beyond the deadline."""
LOCAL_NAME = "localhost"
"""A name that a resolver answers without its upstream (RFC 6761)."""
_STUB_TIMEOUT_S = 3.0
"""A stub that fails this late has waited in vain for its upstream. Docker's waits for 4 s."""
_WINDOW_S = 1.05
"""One second, and a margin for queries that are delayed on their way."""
_RTM_NEWROUTE, _RTM_GETROUTE = 24, 26
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PREFSRC, _RTA_METRICS, _RTA_CACHEINFO = 1, 4, 5, 7, 8, 12
_RTAX_MTU, _SIOCGIFMTU = 2, 0x8921


def in_parallel(tasks: Iterable[Callable[[], object]]) -> None:
    """Run each task in a thread of its own, and raise the first error once all have ended."""
    errors: list[Exception] = []

    def run(task: Callable[[], object]) -> None:
        try:
            task()
        except Exception as error:
            errors.append(error)

    threads = [threading.Thread(target=run, args=(task,)) for task in tasks]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]


class SharedDnsQueryLimits:
    """The limits that all clients of a host share, because a resolver sees them as one.

    Attributes:
        own: The host's addresses, which ban tools exempt.
        refused: The names that each other machine has refused. They are not sent again.
        refused_before: Those of the baseline, which do not count towards ``MAX_REFUSALS``.
    """

    def __init__(
        self, timeout_s: float, total_s: float, own: Collection[str], refused: Json
    ) -> None:
        self.timeout_s, self.own, self.refused = timeout_s, own, refused
        self.refused_before: Json = {}
        self._created_at = time.monotonic()
        self._deadline = self._created_at + total_s
        self._sent: dict[str, list[float]] = defaultdict(list)
        self._lock = threading.Lock()

    def exclude_setup_time(self, most_s: float) -> None:
        """Postpone the deadline by the time so far, which on a busy host can be all of it."""
        self._deadline += min(time.monotonic() - self._created_at, most_s)

    def acquire(self, resolvers: Sequence[str]) -> bool:
        """Wait until all these resolvers may get a query; return false if that is too late."""
        while True:
            with self._lock:
                now, logs = time.monotonic(), [self._sent[resolver] for resolver in resolvers]
                full = (log for log in logs if len(log) >= QUERIES_PER_SECOND)
                free_at = max([now, *(log[-QUERIES_PER_SECOND] + _WINDOW_S for log in full)])
                if free_at > self._deadline:
                    return False
                if free_at == now:
                    for log in logs:
                        log.append(now)
                    return True
            time.sleep(free_at - now)


class NetworkNamespace:
    """The network namespace of a process. Its methods move the calling thread there.

    Attributes:
        replies: The result of each query so far, by server and name.
        query_timeout_s: How long a query waits for its reply.
    """

    def __init__(self, pid: int, limits: SharedDnsQueryLimits) -> None:
        self.pid, self.limits = pid, limits
        self.query_timeout_s = limits.timeout_s
        self.replies: dict[str, dict[str, str]] = {}
        self._addresses: dict[tuple[str, str], list[str]] = {}
        self._locks: dict[str, threading.RLock] = {}

    def query(
        self, server: str, name: str, upstreams: Sequence[str] = (), *, is_local: bool = False
    ) -> tuple[str, list[str]]:
        """Return a server's result and addresses for a name, which is sent at most once.

        The query also counts for the ``upstreams`` to which a stub may pass it. A stub answers an
        ``is_local`` name by itself, so that is sent even if all other queries have timed out.
        """
        with self._locks.setdefault(server, threading.RLock()):
            replies = self.replies.setdefault(server, {})
            if name not in replies:
                is_dead = not is_local and replies.get(LOCAL_NAME) == TIMED_OUT
                replies[name] = TIMED_OUT if is_dead else self._send(server, name, "A", upstreams)
                if replies[name] == "NOERROR without a record":
                    replies[name] = self._send(server, name, "AAAA", upstreams)
                if {*replies.values()} == {TIMED_OUT}:
                    self.query(server, LOCAL_NAME, upstreams)
            return replies[name], self._addresses.get((server, name), [])

    def _send(self, server: str, name: str, kind: str, upstreams: Sequence[str]) -> str:
        limits = self.limits
        refused = limits.refused.get(server, [])
        if name in refused:
            return "REFUSED"
        resolver = f"{server} of {self.pid}" if is_loopback(server) else server
        refusals = len(refused) - len(limits.refused_before.get(server, ()))
        if refusals >= MAX_REFUSALS or not limits.acquire([resolver, *upstreams]):
            return NOT_SENT
        enter_network(self.pid)
        question = Question(protocol="dns", address=server, port=53, name=name, path=kind)
        timeout_s = self.query_timeout_s / 3 if name == LOCAL_NAME else self.query_timeout_s
        sent_at = time.monotonic()
        reply = ask(question | {"wants_addresses": True}, DirectSocketTransport(), timeout_s)
        is_late = time.monotonic() - sent_at >= _STUB_TIMEOUT_S
        if is_late and upstreams and is_loopback(server) and reply.get("result") == "SERVFAIL":
            return TIMED_OUT  # the result on a host whose timeouts are not extended
        if reply.get("refused") and not (is_loopback(server) or server in limits.own):
            limits.refused.setdefault(server, []).append(name)
        self._addresses[server, name] = reply.get("addresses", [])
        return str(reply.get("result") or reply["error"])

    def route(self, address: str) -> Json:
        """Return the kernel's choice for an address, as ``ip route get`` does. Nothing is sent."""
        enter_network(self.pid)
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        packed = socket.inet_pton(family, address)
        body = struct.pack("=BB10xHH", family, 8 * len(packed), 4 + len(packed), _RTA_DST) + packed
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as channel:
            channel.send(struct.pack("=IHH8x", 16 + len(body), _RTM_GETROUTE, 1) + body)
            reply = channel.recv(4096)
        path: Json = {"address": address}
        if struct.unpack_from("=4xH", reply) != (_RTM_NEWROUTE,):
            return path
        fields = netlink_attributes(reply, 28)
        path["interface"] = socket.if_indextoname(*struct.unpack("=I", fields[_RTA_OIF]))
        for key, number in (("gateway", _RTA_GATEWAY), ("source", _RTA_PREFSRC)):
            if number in fields:
                path[key] = socket.inet_ntop(family, fields[number])
        # An MTU that expires was learnt from the network, and is not a setting.
        expires = any(fields.get(_RTA_CACHEINFO, b"")[8:12])
        metric = netlink_attributes(fields.get(_RTA_METRICS, b""), 0).get(_RTAX_MTU)
        if path["interface"] != "lo" and not (metric and expires):
            path["mtu"] = struct.unpack("=I", metric)[0] if metric else mtu_of(path["interface"])
        return path

    def ping(self, address: str) -> bool | None:
        """Return whether one of two echo requests is answered, or ``None`` if none may be sent."""
        enter_network(self.pid)
        is_ipv6, token = ":" in address, os.urandom(12)
        family, protocol, kind = (socket.AF_INET6, 58, 128) if is_ipv6 else (socket.AF_INET, 1, 8)
        checksum = -((kind << 8) + sum(struct.unpack("!6H", token))) % 0xFFFF
        try:
            channel = socket.socket(family, socket.SOCK_RAW, protocol)
        except OSError:
            return None
        with channel:
            for _ in range(2):
                deadline = time.monotonic() + self.limits.timeout_s / 4
                with suppress(OSError):
                    channel.connect((address, 0))
                    channel.send(struct.pack("!BxH", kind, checksum) + token)
                    while (left_s := deadline - time.monotonic()) > 0:
                        channel.settimeout(left_s)
                        reply = channel.recv(256)[-16:]
                        if reply[4:] == token and reply[0] != kind:
                            return True
        return False

    def connects(self, address: str, port: int) -> bool:
        """Return whether a TCP connection can be opened."""
        enter_network(self.pid)
        question = Question(protocol="connect", address=address, port=port)
        return "error" not in ask(question, DirectSocketTransport(), self.limits.timeout_s)


def mtu_of(interface: str) -> int:
    """Return the MTU of an interface in this thread's namespace. Raises ``OSError``."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as channel:
        reply = fcntl.ioctl(channel, _SIOCGIFMTU, struct.pack("16s24x", interface.encode()))
    return int(struct.unpack_from("=16xi", reply)[0])
