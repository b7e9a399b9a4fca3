"""The service ``pve-cluster``: the cluster file system of one node.

It starts in two stages, because the boot waits for the first: creating ``/etc/pve`` and mounting it
needs few imports; the modules for replication are imported afterwards.
"""

from __future__ import annotations

import socket
import sys
import time
from importlib import import_module
from pathlib import Path

from .. import notify
from ..layout import PveNodePaths
from ..members import non_loopback_addresses
from .corosync import CONFIGURATION, NO_QUORUM, CorosyncConfig, membership, read_configuration
from .mount import BindMount
from .replica import EtcPveReplica
from .tree import EtcPveReplicaDirectory

STATE = Path("/var/lib/pve-cluster")


def main(_arguments: list[str]) -> int:
    """Serve until SIGTERM. Blocks as long as the node's name has only loopback addresses."""
    layout = PveNodePaths.for_this_machine()
    await_address(layout.node)
    configuration = read_configuration(CONFIGURATION)
    if configuration is None:
        print(f"{CONFIGURATION} does not exist", file=sys.stderr)
        return 1
    config = STATE / "config"
    replica = prepare(layout.node, configuration, STATE, BindMount(config, layout.etc_pve))
    notify.notify_systemd_ready()
    import_module(".service", __package__).serve(layout, config, configuration, replica)
    return 0


def prepare(
    node: str, configuration: CorosyncConfig, state: Path, mount: BindMount
) -> EtcPveReplica:
    """Create this node's configuration and mount it, read-only and without quorum."""
    names = tuple(each.name for each in configuration.nodes)
    (state / "config").mkdir(parents=True, exist_ok=True)
    tree = EtcPveReplicaDirectory(state / "config", node, names)
    replica = EtcPveReplica(tree, state / "versions.json", configuration.node_id(node))
    replica.load_saved_state()
    # The file from before the boot may say quorate.
    replica.publish_members(membership(node, configuration, NO_QUORUM))
    mount.attach()
    return replica


def await_address(node: str, poll_s: float = 1.0) -> None:
    """Wait until the node's name resolves to an address that other nodes can reach.

    Proxmox VE's cluster file system waits for this too, and blocks the boot meanwhile. Debian's
    ``127.0.1.1 NAME`` line in ``/etc/hosts`` is enough to trigger that.
    """
    said = False
    while not _has_address(node):
        if not said:
            said = True
            print(
                f"Unable to resolve node name '{node}' to a non-loopback IP address - "
                "missing entry in '/etc/hosts' or DNS?",
                file=sys.stderr,
                flush=True,
            )
        time.sleep(poll_s)


def _has_address(node: str) -> bool:
    try:
        return bool(non_loopback_addresses(node))
    except socket.gaierror:
        return False
