"""The rack's own network: a namespace with one bridge, and a tap for each machine.

It is not connected to the host's network: no uplink, no forwarding.
"""

import os
from pathlib import Path

from blackstart.practice.rack.command import run
from blackstart.practice.rack.directories import RUNTIME
from blackstart.practice.rack.record import ProcessIdentity
from blackstart.practice.rack.topology import RackTopology
from blackstart.runtime.location import SHARED_KERNEL_NETWORK

NAMESPACE = "blackstart-rack"
HANDLE = Path("/run/netns") / NAMESPACE
MOUNT_MARKER = RUNTIME / "mounted-netns"
"""Exists if ip(8) made the directory of ``HANDLE`` a mount point for the rack."""
BRIDGE = "br0"
TIMEOUT_S = 20.0
PRIVILEGES = {
    # For unprivileged ICMP probes (ping sockets): the kernel's default allows no group.
    "ping_group_range": "0 2147483647",
    # For a DHCP client's port, when the harness runs as the caller of sudo.
    "ip_unprivileged_port_start": "68",
}
"""The sysctls that are set inside the rack's namespace only (ip(7), icmp(7))."""


def tap_name(machine: str) -> str:
    """Return the name of a machine's tap device, cut to 15 characters."""
    return f"tap-{machine}"[:15]


def exists() -> bool:
    """Return whether the rack's network namespace exists."""
    return HANDLE.exists()


def create(topology: RackTopology) -> None:
    """Create the rack's network namespace with its bridge, addresses and tap devices.

    Raises ``RackError`` with the message of ip(8) on failure.
    """
    if not _is_directory_mounted():
        MOUNT_MARKER.touch()
    run(["ip", "netns", "add", NAMESPACE], timeout=TIMEOUT_S)
    if topology.is_container:
        SHARED_KERNEL_NETWORK.symlink_to(HANDLE)
    prefix = topology.network.prefixlen
    commands = [
        "link set lo up",
        f"link add {BRIDGE} address {topology.bridge_mac} "
        "type bridge stp_state 0 forward_delay 0 mcast_snooping 0",
        f"address add {topology.controller}/{prefix} dev {BRIDGE}",
    ]
    for machine in () if topology.is_container else topology.machines:
        commands += [
            f"address add {machine.bmc_address}/{prefix} dev {BRIDGE}",
            f"tuntap add dev {tap_name(machine.name)} mode tap",
            f"link set {tap_name(machine.name)} master {BRIDGE} up",
        ]
    commands.append(f"link set {BRIDGE} up")
    run(["ip", "-n", NAMESPACE, "-batch", "-"], timeout=TIMEOUT_S, stdin="\n".join(commands) + "\n")
    for setting, value in PRIVILEGES.items():
        run(
            ["nsenter", f"--net={HANDLE}", "tee", f"/proc/sys/net/ipv4/{setting}"],
            timeout=TIMEOUT_S,
            stdin=f"{value}\n",
        )


def processes() -> list[ProcessIdentity]:
    """Return all processes in the rack's namespace, except this one and its ancestors."""
    if not exists():
        return []
    listing = run(["ip", "netns", "pids", NAMESPACE], timeout=60)
    inside = {int(word) for word in listing.split()} - _own_and_ancestor_pids()
    return [
        process for pid in sorted(inside) if (process := ProcessIdentity.from_pid(pid)) is not None
    ]


def _own_and_ancestor_pids() -> set[int]:
    """Return the ids of this process and all its ancestors."""
    line, pid = set(), os.getpid()
    while pid > 0:
        line.add(pid)
        pid = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])
    return line


def remove() -> None:
    """Remove the namespace with its bridge and taps, if it exists."""
    if exists():
        run(["ip", "netns", "delete", NAMESPACE], timeout=TIMEOUT_S)
    if MOUNT_MARKER.exists() and _is_directory_mounted() and not any(HANDLE.parent.iterdir()):
        run(["umount", "--lazy", HANDLE.parent], timeout=TIMEOUT_S)


def _is_directory_mounted() -> bool:
    return f" {HANDLE.parent} " in Path("/proc/self/mounts").read_text(errors="replace")
