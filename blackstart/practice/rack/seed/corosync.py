"""corosync's configuration: the nodes, and for a pair of them a quorum device on the NAS."""

import shutil
from pathlib import Path

from blackstart.practice.rack.seed import base
from blackstart.practice.rack.topology import RackMachine, RackTopology

# A real cluster has 1 s, but an emulated machine may pause for seconds.
TOKEN_MS = 5000


def nodes(topology: RackTopology) -> tuple[RackMachine, ...]:
    """Return the hypervisors, which are the cluster's nodes."""
    return tuple(machine for machine in topology.machines if machine.role == "hypervisor")


def quorum_device_host(topology: RackTopology) -> RackMachine:
    """Return the machine that runs the quorum device's daemon."""
    return next(machine for machine in topology.machines if machine.role == "nas")


def has_quorum_device(topology: RackTopology) -> bool:
    """Return whether the cluster needs a tie-breaker, which a single node does not."""
    return len(nodes(topology)) > 1


def total_votes(topology: RackTopology) -> int:
    """Return the cluster's total votes: one for each node and one for the quorum device."""
    return len(nodes(topology)) + 1 if has_quorum_device(topology) else 1


def render_corosync_conf(topology: RackTopology) -> str:
    """Return corosync.conf(5), laid out as Proxmox VE writes it."""
    members = "".join(
        f"  node {{\n    name: {node.name}\n    nodeid: {number}\n"
        f"    quorum_votes: 1\n    ring0_addr: {node.address}\n  }}\n"
        for number, node in enumerate(nodes(topology), start=1)
    )
    device = (
        "  device {\n    model: net\n    votes: 1\n"
        "    net {\n      algorithm: ffsplit\n"
        f"      host: {quorum_device_host(topology).address}\n"
        "      tls: off\n    }\n  }\n"
        if has_quorum_device(topology)
        else ""
    )
    system = "system {\n  sched_rr: no\n}\n\n" if topology.is_container else ""
    return (
        "logging {\n  debug: off\n  to_syslog: yes\n}\n\n"
        f"nodelist {{\n{members}}}\n\n"
        f"quorum {{\n{device}  provider: corosync_votequorum\n}}\n\n"
        f"{system}totem {{\n  cluster_name: {topology.site}\n  config_version: 3\n"
        "  interface {\n    linknumber: 0\n  }\n  ip_version: ipv4-6\n  link_mode: passive\n"
        f"  secauth: on\n  token: {TOKEN_MS}\n  transport: knet\n  version: 2\n}}\n"
    )


def write_cluster_node_files(topology: RackTopology, secrets: Path, root: Path) -> None:
    """Make a hypervisor a node of the cluster."""
    base.write(root / "etc/corosync/corosync.conf", render_corosync_conf(topology))
    key = root / "etc/corosync/authkey"
    shutil.copyfile(secrets / "corosync-authkey", key)
    key.chmod(0o400)
    base.enable_unit(root, "corosync.service")
    if has_quorum_device(topology):
        base.enable_unit(root, "corosync-qdevice.service")
