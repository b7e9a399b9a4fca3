"""The cluster as this node sees it: members, which of them are online, and quorum.

Read from ``/etc/pve/.members``, which the cluster file system writes. A node without corosync is a
cluster of its own, always quorate.
"""

from __future__ import annotations

import json
import socket
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .errors import PveCommandError


@dataclass(frozen=True, slots=True)
class PveClusterMember:
    """A cluster node; ``node_id`` is its corosync id, or 0 if there is no cluster."""

    name: str
    node_id: int
    online: bool
    address: str


@dataclass(frozen=True, slots=True)
class PveClusterInfo:
    """A cluster's name and quorum state; ``version`` is corosync's configuration version."""

    name: str
    version: int
    quorate: bool


@dataclass(frozen=True, slots=True)
class PveClusterMembership:
    """The members by name, and the cluster; ``cluster`` is None for a standalone node."""

    node: str
    members: Mapping[str, PveClusterMember] = field(default_factory=dict)
    cluster: PveClusterInfo | None = None

    @property
    def quorate(self) -> bool:
        """Whether this node may change the configuration."""
        return self.cluster is None or self.cluster.quorate

    def require_quorum(self) -> None:
        """Raise ``PveCommandError`` with Proxmox VE's text when there is no quorum."""
        if not self.quorate:
            raise PveCommandError("cluster not ready - no quorum?")

    def names(self) -> tuple[str, ...]:
        """Return every node, including a standalone one."""
        return tuple(self.members) or (self.node,)

    def online(self, name: str) -> bool:
        """Return whether corosync shows the node as online."""
        member = self.members.get(name)
        return member.online if member else name == self.node

    def address(self, name: str) -> str:
        """Return a node's address; raises ``PveCommandError`` when it has only a loopback one."""
        member = self.members.get(name)
        if member and member.address:
            return member.address
        return _resolve_address(name)


def read_membership(path: Path, node: str) -> PveClusterMembership:
    """Read ``.members``; without the file the node is standalone."""
    try:
        content: dict[str, Any] = json.loads(path.read_text())
    except FileNotFoundError:
        return PveClusterMembership(node)
    if "cluster" not in content:
        return PveClusterMembership(node)
    cluster = content["cluster"]
    return PveClusterMembership(
        node=node,
        members={
            name: PveClusterMember(name, entry["id"], bool(entry["online"]), entry.get("ip", ""))
            for name, entry in content["nodelist"].items()
        },
        cluster=PveClusterInfo(cluster["name"], cluster["version"], bool(cluster["quorate"])),
    )


def format_membership(membership: PveClusterMembership, version: int) -> bytes:
    """Return the content of ``.members`` as Proxmox VE's cluster file system writes it."""
    content: dict[str, Any] = {"nodename": membership.node, "version": version}
    if membership.cluster is not None:
        content["cluster"] = {
            "name": membership.cluster.name,
            "version": membership.cluster.version,
            "nodes": len(membership.members),
            "quorate": int(membership.cluster.quorate),
        }
        content["nodelist"] = {
            member.name: {
                "id": member.node_id,
                "online": int(member.online),
                "ip": member.address,
            }
            for member in membership.members.values()
        }
    return json.dumps(content, indent=1).encode() + b"\n"


def non_loopback_addresses(name: str) -> list[str]:
    """The name's addresses outside 127.0.0.0/8 and ::1; raises ``socket.gaierror``."""
    found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
    addresses = [str(info[4][0]) for info in found]
    return [a for a in addresses if not a.startswith("127.") and a != "::1"]


def _resolve_address(name: str) -> str:
    try:
        addresses = non_loopback_addresses(name)
    except socket.gaierror as error:
        raise PveCommandError(
            f"hostname lookup '{name}' failed - failed to get address info for: "
            f"{name}: {error.strerror}"
        ) from error
    if not addresses:
        raise PveCommandError(f"address lookup for '{name}' did not find any IP address")
    return addresses[0]
