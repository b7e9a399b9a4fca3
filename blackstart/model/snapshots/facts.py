"""Facts: an immutable snapshot of the whole site at one moment.

Every fact names its source. A fact that could not be read has an error instead of a ``value``, and
nothing may be concluded from it.
"""

from operator import not_
from typing import Any

from pydantic import Field, SerializerFunctionWrapHandler, field_serializer

from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpLeaseTestResult
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.network.maas_facts import MaasFacts
from blackstart.model.site.census import UndeclaredSiteWorkloads
from blackstart.model.snapshots.k3s_facts import K3sFacts
from blackstart.model.values.observed import (
    Observed,
    Record,
    stored_keys,
    unknown_fact,
    unknown_record,
)

__all__ = [
    "ABSENT",
    "CertificateFacts",
    "ComposeContainer",
    "ComposeFacts",
    "GuestFacts",
    "HostFacts",
    "Mount",
    "Observed",
    "ProxmoxClusterFacts",
    "Record",
    "SiteFacts",
    "unknown_fact",
    "unknown_record",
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
    """Whether a read finished in time; a dead NFS mount stays listed, but hangs."""


class HostFacts(Record):
    """The current state of one node, read over ssh."""

    boot_id: Observed[str]
    """A random id for each boot (random(4)); a new one means that the node rebooted."""
    uptime_s: Observed[float]
    """Seconds since the node booted."""
    kernel: Observed[str]
    """The release of the running kernel, as ``6.12.48+deb13-amd64``."""
    system_state: Observed[str]
    """The output of ``systemctl is-system-running``: ``running``, ``degraded``, ``starting`` ...

    It is ``offline`` on a host without systemd.
    """
    failed_units: Observed[tuple[str, ...]]
    """The systemd units in the failed state."""
    mounts: Observed[tuple[Mount, ...]]
    """Every mounted file system."""
    addresses: Observed[dict[str, tuple[str, ...]]]
    """The addresses of each interface by name, without host-scoped ones such as loopback."""
    memory_available_kib: Observed[int]
    """``MemAvailable`` of ``/proc/meminfo``, in KiB."""
    oom_lines: Observed[tuple[str, ...]]
    """The latest kernel log lines about processes that the OOM killer ended."""
    # Facts saved by earlier versions have none.
    oom_kills: Observed[int] = Observed(source="/proc/vmstat", error="not recorded")
    """The number of OOM kills since the boot."""


NEIGHBOURS = "ping, ip neigh show to"
"""Appears in the ``source`` of guest facts that were observed from the host, without an agent.

Such facts can confirm only the declared address.
"""


class GuestFacts(Record):
    """One guest, as its hypervisor sees it."""

    node: Observed[str]
    """The node that the guest is on."""
    status: Observed[str]
    """``running``, ``stopped`` ..."""
    onboot: Observed[bool]
    """Whether the node starts the guest at boot."""
    config: Observed[dict[str, str]]
    """The guest's configuration from the API, as text by key."""
    booted: Observed[bool]
    """Whether the guest agent answers (virtual machine) or init is up (container); without an
    agent, whether the guest answers its host.
    """
    interfaces: Observed[dict[str, tuple[str, ...]]]
    """The addresses that the guest reports, by MAC address; without an agent, only the declared
    one.
    """


class ComposeContainer(Record):
    """One container of a Compose project."""

    service: str
    """The name of the container's service in the Compose file."""
    state: str
    """``running``, ``exited`` ..."""
    image: str
    """The image that the container was created from."""
    restart_policy: str
    """``always``, ``unless-stopped``, ``on-failure`` or ``no``."""


ABSENT = ""
"""The checksum that stands for a sentinel file that does not exist."""


class ComposeFacts(Record):
    """The state of one declared Compose project."""

    containers: Observed[tuple[ComposeContainer, ...]]
    """The project's containers, running or not."""
    sentinel_sha256: Observed[str]
    """The digest of the declared sentinel file, or ``ABSENT``."""


class CertificateFacts(Record):
    """The certificate that a declared TLS endpoint presents."""

    fingerprint_sha256: Observed[str]
    """The digest of the certificate."""
    addresses: Observed[tuple[str, ...]]
    """The IP addresses for which the certificate is valid."""
    verified: Observed[bool]
    """Whether the certificate is valid for the declared CA and address."""


class ProxmoxClusterFacts(Record):
    """The votes and members of the Proxmox VE cluster, according to a node that is up."""

    quorate: Observed[bool]
    """Whether enough members are up for the cluster to work."""
    online: Observed[tuple[str, ...]]
    """The nodes that are up."""
    votes: Observed[int]
    """The votes that the cluster has now."""
    quorum: Observed[int]
    """The votes that the cluster needs for quorum (votequorum(5))."""


AVAILABLE = "available"
"""The state of an undeclared mount that works."""


class SiteFacts(Record):
    """A snapshot of the whole site. Keys are names from the inventory, unless stated otherwise."""

    model_config = stored_keys(
        dns_answers="names",
        reverse_dns_answers="reverse",
        dhcp_offers="offers",
        dhcp_offer_details="dhcp-offers",
        trial_leases="leases",
        undeclared_guest_states="undeclared",
        undeclared_at_start="census",
        proxmox_cluster="cluster",
    )

    taken_at: float
    """When the snapshot was taken, in seconds since the epoch."""
    hosts: dict[str, HostFacts] = {}
    """Every node."""
    guests: dict[str, GuestFacts] = {}
    """Every declared guest."""
    dns_answers: dict[str, Observed[tuple[str, ...]]] = {}
    """What each DNS server answers to each declared name, by ``SERVER/NAME``; empty for an answer
    without an address (``NXDOMAIN``, ``SERVFAIL``)."""
    ipv6_records: dict[str, Observed[tuple[str, ...]]] = {}
    """The AAAA records of names that are declared only with IPv4 addresses, by ``SERVER/NAME``;
    only around a drill."""
    reverse_dns_answers: dict[str, Observed[tuple[str, ...]]] = {}
    """Each DNS server's reverse lookup of each address, by ``SERVER/ADDRESS``."""
    dhcp: dict[str, DhcpFacts] = {}
    """Each DHCP server's configuration and leases, by the guest or node that it runs on."""
    dhcp_offers: dict[str, Observed[tuple[str, ...]]] = {}
    """The DHCP servers that offered an address, by the local interface that asked."""
    dhcp_offer_details: dict[str, DhcpOffer] = Field(default_factory=dict, exclude_if=not_)
    """The settings that each declared DHCP server offered, and whether they work."""
    trial_leases: dict[str, Observed[DhcpLeaseTestResult]] = {}
    """The result of a trial lease, by DHCP server; only around a drill, and with ``lease: true``.
    """
    compose: dict[str, ComposeFacts] = {}
    """Every declared Compose project."""
    certificates: dict[str, CertificateFacts] = {}
    """Every declared TLS endpoint."""
    mounts: dict[str, Observed[tuple[Mount, ...]]] = {}
    """What is mounted at each declared mount point; empty if nothing is."""
    undeclared_guest_states: dict[str, Observed[str]] = {}
    """Whether each guest that the inventory omits runs, by ``NODE/ID``; only around a drill."""
    undeclared_guests: dict[str, GuestFacts] = {}
    """The facts of the undeclared guests, by ``NODE/ID``; only around a drill."""
    undeclared_containers: dict[str, Observed[tuple[str, ...]]] = {}
    """Running Docker containers outside ``compose:``, by host; only in a drill's evidence."""
    undeclared_mounts: dict[str, Observed[dict[str, str]]] = {}
    """The state of network mounts outside ``mounts:``, by host and path; only around a drill."""
    undeclared_at_start: UndeclaredSiteWorkloads | None = None
    """What the inventory omits, as found when the run began."""
    proxmox_cluster: ProxmoxClusterFacts | None = None
    """The Proxmox VE cluster; ``None`` without one."""
    maas: MaasFacts | None = None
    """The facts from MAAS; ``None`` if the inventory does not declare it."""
    k3s: K3sFacts | None = None
    """The k3s cluster; ``None`` where none is declared."""

    @field_serializer("undeclared_at_start", mode="wrap")
    def _omit_saved_addresses(self, census: Any, write: SerializerFunctionWrapHandler) -> Any:
        """Omit ``is_address_saved``, which is not part of the stored format."""
        written = write(census)
        for host in (written or {}).get("hosts", {}).values():
            (host.get("network") or {}).pop("is_address_saved", None)
        return written
