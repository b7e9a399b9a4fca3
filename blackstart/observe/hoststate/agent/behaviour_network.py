"""Find the listeners and outgoing connections of each service, and name their other ends."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from blackstart.observe.hoststate.agent.behaviour_processes import (
    UNMANAGED,
    ProcessFileDescriptors,
    generalise,
)
from blackstart.observe.hoststate.agent.behaviour_sockets import (
    Address,
    InetSocket,
    UnixSocket,
    next_inode,
    read_namespace,
)
from blackstart.observe.hoststate.agent.jobs import Json, describe_error
from blackstart.observe.hoststate.agent.processes import ListeningSocket
from blackstart.observe.hoststate.agent.services import RunningServices

MOST_PEERS = 100
SYSTEM_BUS = re.compile(r"(/var)?/run/(systemd|dbus|user|nscd)/|/var/lib/sss/|@")
_INODE_BATCHES = 4096
"""Each processor takes inode numbers in batches of 1,024, so close numbers have no order."""
_DOCKER_RESOLVER = "127.0.0.11"

_PATH_VALUE = re.compile(r"(?:^|=|\bunix:(?://)?)(/[\w./@-]+)$")


class ServiceSockets:
    """The sockets of all services. Create it in a child process, which changes its namespace.

    Attributes:
        errors: Why the sockets of an owner could not be read.
    """

    def __init__(
        self, services: RunningServices, holders: Mapping[str, Sequence[ProcessFileDescriptors]]
    ) -> None:
        self._services, self._holders, self._now = services, holders, next_inode()
        self.errors: dict[str, str] = {}
        self._owners = {
            inode: owner
            for owner in sorted(holders, key=lambda name: name != "init.scope")
            for holder in holders[owner]
            for inode in holder.sockets.values()
        }
        self._listeners: dict[int, ListeningSocket] = {}
        self._unix: dict[int, UnixSocket] = {}
        self._outgoing: dict[int, tuple[str, InetSocket]] = {}
        self._servers: dict[tuple[str, Address], str] = {}
        self._incoming: set[int] = set()
        namespaces: dict[str, list[str]] = {}
        for owner, own in holders.items():
            namespaces.setdefault(own[0].process.link("ns/net"), []).append(owner)
        for namespace, owners in namespaces.items():
            try:
                self._read(namespace, holders[owners[0]][0].pid)
            except OSError as error:
                self.errors |= dict.fromkeys(owners, describe_error(error))
        for holder in (holder for own in holders.values() for holder in own):
            numbers = (number for number, inode in holder.sockets.items() if self.accepts(inode))
            holder.first_listener = min(numbers, default=None)

    def _read(self, namespace: str, pid: int) -> None:
        tcp, unix, listeners = read_namespace(pid, self._owners)
        self._unix |= unix
        self._listeners |= listeners
        self._incoming |= {inode for inode, end in unix.items() if end.path and end.peer}
        ports = {listener.port for listener in listeners.values() if listener.transport == "tcp"}
        unserved = {
            (end.local, end.remote): self._owners[inode]
            for inode, end in tcp.items()
            if end.local[1] not in ports
        }
        for inode, end in tcp.items():
            if end.local[1] in ports:
                self._incoming.add(inode)
                self._servers[_scoped(namespace, end.local)] = self._owners[inode]
            # Some libraries make a socket pair through a listener that they close at once.
            elif unserved.get((end.remote, end.local)) != self._owners[inode]:
                self._outgoing[inode] = namespace, end
        for inode, listener in listeners.items():
            if listener.transport == "tcp":
                self._servers[namespace, ("", listener.port)] = self._owners[inode]

    def is_incoming(self, inode: int) -> bool:
        """Return whether a socket is a connection that a listener has accepted."""
        return inode in self._incoming

    def partner_of(self, inode: int) -> int:
        """Return the inode at the other end of a Unix socket, or 0."""
        return self._unix[inode].peer if inode in self._unix else 0

    def traffic(self, inode: int) -> dict[str, int]:
        """Return the counters of an outgoing TCP connection."""
        return self._outgoing[inode][1].traffic()

    def unix_listeners(self) -> dict[str, str]:
        """Return the program behind each listening Unix socket, by its path."""
        return {
            generalise(self._unix[inode].path): holder.name
            for owner in self._holders
            for holder, _, inode in self._sockets(owner)
            if inode in self._unix and self._unix[inode].is_listening
        }

    def named_sockets(self, holder: ProcessFileDescriptors) -> dict[str, str]:
        """Return the Unix sockets in a process's arguments and environment, by their paths.

        Each maps to the owner that listens there, or to nothing. A value that is not known to be a
        socket may be a secret, so it must at least look like one.
        """
        owners = {
            end.path: self._owners.get(inode, "")
            for inode, end in self._unix.items()
            if end.is_listening
        }
        values = (*holder.process.arguments, *holder.process.environment.values())
        paths = (match[1] for match in map(_PATH_VALUE.search, values) if match)
        return {
            generalise(path): owners.get(path, "")
            for path in paths
            if path in owners or re.search(r"sock|agent", path)
        }

    def has_fixed_address(self, inode: int) -> bool:
        """Return whether a socket listens, other than at a path that is named after a process."""
        path = self._unix[inode].path if inode in self._unix else ""
        return self.accepts(inode) and not re.search(r"\d\d[^/]*$", path)

    def accepts(self, inode: int) -> bool:
        """Return whether a socket listens for connections."""
        if inode in self._listeners:
            return self._listeners[inode].transport == "tcp"
        return inode in self._unix and self._unix[inode].is_listening

    def _sockets(self, owner: str) -> Iterator[tuple[ProcessFileDescriptors, int, int]]:
        """Yield each socket of a service once, with the oldest process that holds it."""
        seen = set()
        for holder in self._holders[owner]:
            for number, inode in holder.sockets.items():
                if inode not in seen:
                    seen.add(inode)
                    yield holder, number, inode

    def count_clients(self, owner: str) -> int:
        """Return the number of connections that a service has accepted from others."""
        inodes = {inode for _, _, inode in self._sockets(owner)}
        own = sum(self.other_end(inode)[0] == owner for inode in inodes & self._outgoing.keys())
        return max(len(inodes & self._incoming) - own, 0)

    def listeners(self, owner: str) -> Json:
        """Describe a service's listeners by port (``80/tcp``) or path."""
        listeners: Json = {}
        for holder, _, inode in self._sockets(owner):
            bound = self._listeners.get(inode)
            if bound and bound.address != _DOCKER_RESOLVER:
                key, is_local = f"{bound.port}/{bound.transport}", _is_loopback(bound.address)
            elif not bound and self.accepts(inode) and self._unix[inode].path.startswith("/"):
                key, is_local = generalise(self._unix[inode].path), True
            else:
                continue
            if key in listeners:
                listeners[key]["is_local"] &= is_local
            elif len(listeners) < MOST_PEERS:
                listeners[key] = self._describe(holder, inode) | {"is_local": is_local}
        return listeners

    def connections(self, owner: str) -> Json:
        """Describe the first connection of a service to each peer, and count the others."""
        connections: Json = {}
        for holder, number, inode in self._sockets(owner):
            peer, address, port = self.other_end(inode)
            # A login session has a new name each time, and may run several servers.
            is_unmanaged = UNMANAGED.fullmatch(peer) is not None
            if peer == owner or not address or (SYSTEM_BUS.match(address) and not is_unmanaged):
                continue
            endpoint = f"{address}:{port}" if port else address
            key = endpoint if is_unmanaged else peer or endpoint
            if key in connections:
                connections[key]["count"] += 1
            elif len(connections) < MOST_PEERS:
                connections[key] = self._describe(holder, inode) | {
                    "peer": peer,
                    "address": address,
                    "port": port,
                    "count": 1,
                    "descriptor": number,
                    "first_listener": holder.first_listener,
                    "follows_client": self._follows_client(holder, number),
                    **(self.traffic(inode) if port else {}),
                }
        return connections

    def other_end(self, inode: int) -> tuple[str, str, int]:
        """Return the owner, the address or path, and the port to which a socket has connected."""
        if inode in self._unix:
            peer = self._unix[inode].peer
            if peer not in self._unix or self._unix[inode].path.startswith("/"):
                return "", "", 0
            return self._owners.get(peer, ""), generalise(self._unix[peer].path), 0
        if inode not in self._outgoing:
            return "", "", 0
        namespace, end = self._outgoing[inode]
        address, port = end.remote
        server = self._servers.get(_scoped(namespace, end.remote), "")
        if not server and (_is_loopback(address) or address == end.local[0]):
            server = self._servers.get((namespace, ("", port)), "")
        if not server.startswith("container "):
            server = self._container_at(address, port) or server
        return server, address, port

    def _container_at(self, address: str, port: int) -> str:
        is_host = _is_loopback(address) or address in self._services.request["addresses"]
        for key, container in self._services.containers.items():
            published = (outer for own in container["published"].values() for _, outer in own)
            if address in container["addresses"] or (is_host and port in published):
                return f"container {key}"
        return ""

    def _follows_client(self, holder: ProcessFileDescriptors, number: int) -> bool:
        """Return whether a descriptor may have been opened while a client was being served.

        The kernel assigns the lowest free number. So that client's connection lies between the
        listener and the descriptor, or has left a gap there.
        """
        return holder.first_listener is not None and any(
            lower not in holder.links or holder.sockets.get(lower) in self._incoming
            for lower in range(holder.first_listener, number)
        )

    def _describe(self, holder: ProcessFileDescriptors, inode: int) -> Json:
        """Estimate a socket's age, which the kernel does not record, from its inode number."""
        first = holder.first_inode
        distance = inode - first
        share = 1 - distance / max(self._now - first, distance) if distance > _INODE_BATCHES else 1
        return {"id": inode, "holder": holder.name, "held_s": round(share * holder.age_s)}


def _is_loopback(address: str) -> bool:
    return address == "::1" or address.startswith("127.")


def _scoped(namespace: str, address: Address) -> tuple[str, Address]:
    return namespace if _is_loopback(address[0]) else "", address
