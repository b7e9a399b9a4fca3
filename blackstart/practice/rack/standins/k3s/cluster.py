"""The members, and whether this server is one of them at its present address.

A member of embedded etcd is always known by its address. One that starts at another address is
refused (k3s-io/k3s issue 11778; ``Test`` in k3s' ``pkg/etcd/etcd.go``), so the member list always
has the address of the last start, which is the node's ``InternalIP`` (issue 2827).
"""

from __future__ import annotations

import json
import socket
import time
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

PEER_PORT = 2380
"""etcd's port, for the text of a refusal; members of this stand-in check each other's API."""
ADDRESS_WAIT_S = 60.0
"""How long a start waits for its machine to get any address; then systemd tries again."""
ADDRESS_POLL_S = 1.0
LOOK_EVERY_S = 10.0
"""The kubelet's own rate (``nodeStatusUpdateFrequency``). Each check costs an emulated processor a
TLS handshake on both sides."""
GRACE_S = 30.0
"""Time from the last answer until a node is not ready: 40 s in Kubernetes, 50 s since 1.32. Three
heartbeats here, to shorten drills while tolerating one that a busy processor missed."""
ELECTION_S = 5.0
"""etcd's election timeout under k3s: a leader that is silent for longer is replaced."""


class K3sStartupError(Exception):
    """Raised with k3s' own message when this server refuses to start."""


class FakeK3sServerConfig(NamedTuple):
    """The settings of one k3s stand-in server.

    ``members`` maps names to addresses, including its own. ``readers`` are the users that may list
    nodes; others see only what ``system:public-info-viewer`` allows.
    """

    name: str
    members: Mapping[str, str]
    readers: tuple[str, ...]
    certificate: Path
    key: Path
    authority: Path
    tokens: Path
    bind: str
    port: int
    look_every_s: float
    grace_s: float
    election_s: float

    @classmethod
    def read(cls, path: Path) -> FakeK3sServerConfig:
        """Load the configuration from a JSON file.

        Optional keys have the same names as in k3s, the kubelet or the controller manager. Times
        are in seconds.
        """
        told = json.loads(path.read_text("utf-8"))
        server = Path(told["server"])
        return cls(
            name=told["name"],
            members=dict(told["members"]),
            readers=tuple(told["readers"]),
            certificate=server / "tls/serving-kube-apiserver.crt",
            key=server / "tls/serving-kube-apiserver.key",
            authority=server / "tls/server-ca.crt",
            tokens=server / "cred/tokens.csv",
            bind=told.get("bind-address", "0.0.0.0"),  # noqa: S104 - as k3s does
            port=told.get("https-listen-port", 6443),
            look_every_s=told.get("node-status-update-frequency", LOOK_EVERY_S),
            grace_s=told.get("node-monitor-grace-period", GRACE_S),
            election_s=told.get("election-timeout", ELECTION_S),
        )

    @property
    def address(self) -> str:
        """This server's address in the member list."""
        return self.members[self.name]

    @property
    def peers(self) -> Mapping[str, str]:
        """The addresses of the other members, by name."""
        return {name: address for name, address in self.members.items() if name != self.name}


def has_local_address(address: str) -> bool:
    """Return whether this machine has an address now."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
        try:
            own.bind((address, 0))
        except OSError:
            return False
    return True


def await_address(configuration: FakeK3sServerConfig) -> None:
    """Wait until this machine has the address that the member list gives for it.

    Raises ``K3sStartupError`` at once if it has a different address, and after ``ADDRESS_WAIT_S``
    seconds if it has none. Waiting is cheaper than having systemd restart Python every few seconds.
    """
    until = time.monotonic() + ADDRESS_WAIT_S
    while not has_local_address(configuration.address):
        current = _local_address_towards([*configuration.peers.values(), configuration.address])
        if current is not None:
            raise K3sStartupError(_not_a_member_message(configuration, current))
        if time.monotonic() >= until:
            raise K3sStartupError("no default routes found in /proc/net/route")
        time.sleep(ADDRESS_POLL_S)


def _local_address_towards(addresses: list[str]) -> str | None:
    """Return the local address that would be used to reach one of these, without connecting."""
    for address in addresses:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            try:
                probe.connect((address, PEER_PORT))
            except OSError:
                continue
            return str(probe.getsockname()[0])
    return None


def _not_a_member_message(configuration: FakeK3sServerConfig, current: str) -> str:
    found = " ".join(
        f"{name}=https://{address}:{PEER_PORT}" for name, address in configuration.members.items()
    )
    return (
        f"this server is a not a member of the etcd cluster. Found [{found}], "
        f"expect: {configuration.name}=https://{current}:{PEER_PORT}"
    )
