"""The paths on the machine; tests use a directory of their own."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

GUEST_PROGRAM = Path("/usr/lib/blackstart-rack/guest")


@dataclass(frozen=True, slots=True)
class PveNodePaths:
    """Paths of one node. ``node`` is its name, as in ``/etc/pve/nodes/NODE``."""

    node: str
    etc_pve: Path
    task_logs: Path
    status: Path
    locks: Path
    mountinfo: Path
    interfaces: Path
    hosts: Path = Path("/etc/hosts")
    systemctl: Path = Path("/usr/bin/systemctl")
    qdevice: Path = Path("/run/corosync-qdevice/corosync-qdevice.sock")

    @classmethod
    def for_this_machine(cls) -> PveNodePaths:
        """Return the layout of the machine that this process runs on."""
        return cls(
            node=os.uname().nodename.partition(".")[0],
            etc_pve=Path("/etc/pve"),
            task_logs=Path("/var/log/pve/tasks"),
            status=Path("/run/pve-cluster/status"),
            locks=Path("/run/lock"),
            mountinfo=Path("/proc/self/mountinfo"),
            interfaces=Path("/sys/class/net"),
        )

    @property
    def members_file(self) -> Path:
        """The cluster's members as the cluster file system sees them."""
        return self.etc_pve / ".members"

    @property
    def ca_certificate_file(self) -> Path:
        """Certificate of the CA that signed every node's certificate."""
        return self.etc_pve / "pve-root-ca.pem"

    def certificate(self, node: str) -> Path:
        """Return a node's certificate."""
        return self.etc_pve / "nodes" / node / "pve-ssl.pem"

    def key(self, node: str) -> Path:
        """Return the private key of a node's certificate."""
        return self.etc_pve / "nodes" / node / "pve-ssl.key"
