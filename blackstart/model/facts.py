"""Facts: one immutable snapshot of the whole site at an instant.

Every fact names its source. A fact that could not be read says why: its ``value`` is then ``None``,
and nothing may be concluded from it.
"""

from __future__ import annotations

from blackstart.model.census import Census
from blackstart.model.dhcp_facts import DhcpFacts, LeaseTrial
from blackstart.model.k3s_facts import K3sFacts
from blackstart.model.maas_facts import MaasFacts
from blackstart.model.observed import Observed, Record, lost, unread

__all__ = [
    "ABSENT",
    "CertificateFacts",
    "ClusterFacts",
    "ComposeFacts",
    "Container",
    "GuestFacts",
    "HostFacts",
    "Mount",
    "Observed",
    "Record",
    "SiteFacts",
    "lost",
    "unread",
]


class Mount(Record):
    """A mounted file system, as ``/proc/self/mounts`` has it."""

    source: str
    """A device, or ``SERVER:/EXPORT``."""
    target: str
    """The path at which it is mounted."""
    fstype: str
    """``nfs4``, ``ext4`` ..."""
    answers: bool
    """Whether a read from it ended in time: a dead NFS mount stays in the table, and hangs."""


class HostFacts(Record):
    """The present state of one node, as it says itself over ssh."""

    boot_id: Observed[str]
    """Random for each boot (random(4)): another one means that it was rebooted."""
    uptime_s: Observed[float]
    """Seconds since its boot."""
    kernel: Observed[str]
    """The release of the running kernel, as ``6.12.48+deb13-amd64``."""
    system_state: Observed[str]
    """What ``systemctl is-system-running`` says: ``running``, ``degraded``, ``starting`` ..."""
    failed_units: Observed[tuple[str, ...]]
    """Units that systemd calls failed."""
    mounts: Observed[tuple[Mount, ...]]
    """Every mounted file system."""
    addresses: Observed[dict[str, tuple[str, ...]]]
    """The addresses of each interface, by its name; without those of the host alone."""
    memory_available_kib: Observed[int]
    """``MemAvailable`` of ``/proc/meminfo``, in KiB."""
    oom_lines: Observed[tuple[str, ...]]
    """The newest lines of the kernel's log about processes that it killed for want of memory."""
    # Facts saved by earlier versions have none.
    oom_kills: Observed[int] = Observed(source="/proc/vmstat", error="not recorded")
    """How many processes the kernel has killed for want of memory since the boot."""


NEIGHBOURS = "ping, ip neigh show to"
"""In the source of what only its host shows of a guest: its declared address, and no other."""


class GuestFacts(Record):
    """One guest, as its hypervisor sees it."""

    node: Observed[str]
    """The node on which it is."""
    status: Observed[str]
    """``running``, ``stopped`` ..."""
    onboot: Observed[bool]
    """Whether its node starts it at boot."""
    config: Observed[dict[str, str]]
    """Its configuration, as the API gives it: text by key."""
    booted: Observed[bool]
    """Whether its guest agent answers (virtual machine), or its init is up (container); without an
    agent, whether it answers its host."""
    interfaces: Observed[dict[str, tuple[str, ...]]]
    """Its addresses as seen from the inside, by the MAC of the card; without an agent, only the
    declared one."""


class Container(Record):
    """One container of a Compose project."""

    service: str
    """The name of its service in the Compose file."""
    state: str
    """``running``, ``exited`` ..."""
    image: str
    """The image that it was made of."""
    restart_policy: str
    """``always``, ``unless-stopped``, ``on-failure`` or ``no``."""


ABSENT = ""
"""Digest of a sentinel that does not exist."""


class ComposeFacts(Record):
    """One declared Compose project."""

    containers: Observed[tuple[Container, ...]]
    """Its containers, running or not."""
    sentinel_sha256: Observed[str]
    """The digest of the declared sentinel file, or ``ABSENT``."""


class CertificateFacts(Record):
    """The certificate that a declared TLS endpoint presents."""

    fingerprint_sha256: Observed[str]
    """The digest of the certificate."""
    addresses: Observed[tuple[str, ...]]
    """The IP addresses for which it is valid."""
    verified: Observed[bool]
    """Whether it is valid for the declared CA and address."""


class ClusterFacts(Record):
    """Votes and members of the Proxmox VE cluster, as a node sees them that is up."""

    quorate: Observed[bool]
    """Whether enough members are up for the cluster to work."""
    online: Observed[tuple[str, ...]]
    """The nodes that are up."""
    votes: Observed[int]
    """The votes that the cluster has now."""
    quorum: Observed[int]
    """The votes that it needs (votequorum(5))."""


AVAILABLE = "available"
"""The state of an undeclared mount that works."""


class SiteFacts(Record):
    """The present state of the whole site. Keys are names of the inventory, unless it is said."""

    taken_at: float
    """When it was read, in seconds since the epoch."""
    hosts: dict[str, HostFacts] = {}
    """Every node."""
    guests: dict[str, GuestFacts] = {}
    """Every declared guest."""
    names: dict[str, Observed[tuple[str, ...]]] = {}
    """What each DNS server answers to each declared name, by ``SERVER/NAME``; empty for an answer
    without an address (``NXDOMAIN``, ``SERVFAIL``)."""
    reverse: dict[str, Observed[tuple[str, ...]]] = {}
    """The names that it gives for each address, by ``SERVER/ADDRESS``."""
    dhcp: dict[str, DhcpFacts] = {}
    """What each DHCP server has on disk, by the guest or node that it runs on."""
    offers: dict[str, Observed[tuple[str, ...]]] = {}
    """The DHCP servers that offered an address, by the interface of this machine."""
    leases: dict[str, Observed[LeaseTrial]] = {}
    """A lease that was taken on trial, by DHCP server; only around a drill, where the inventory
    allows it (``lease: true``)."""
    compose: dict[str, ComposeFacts] = {}
    """Every declared Compose project."""
    certificates: dict[str, CertificateFacts] = {}
    """Every declared TLS endpoint."""
    mounts: dict[str, Observed[tuple[Mount, ...]]] = {}
    """What is mounted where a mount is declared; empty for nothing."""
    undeclared: dict[str, Observed[str]] = {}
    """Whether each guest that the inventory omits runs, by ``NODE/ID``; only around a drill."""
    undeclared_guests: dict[str, GuestFacts] = {}
    """The facts of those guests, by ``NODE/ID``; only around a drill."""
    undeclared_containers: dict[str, Observed[tuple[str, ...]]] = {}
    """Running Docker containers outside ``compose:``, by host; only around a drill."""
    undeclared_mounts: dict[str, Observed[dict[str, str]]] = {}
    """The state of network mounts outside ``mounts:``, by host and path; only around a drill."""
    census: Census | None = None
    """What the inventory omits, as found when the run began."""
    cluster: ClusterFacts | None = None
    """The Proxmox VE cluster; ``None`` without one."""
    maas: MaasFacts | None = None
    """What MAAS says; ``None`` where none is declared."""
    k3s: K3sFacts | None = None
    """The k3s cluster; ``None`` where none is declared."""
