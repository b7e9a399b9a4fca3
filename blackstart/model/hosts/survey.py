"""What ``discover`` reads from a host over ssh, before there is an inventory."""

from typing import Literal

from blackstart.model.hosts.boot import FstabLine
from blackstart.model.hosts.docker import DockerFacts
from blackstart.model.hosts.network import Nic, ResolvedHostname
from blackstart.model.hosts.power import HostPowerConfig
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.hypervisors.guest_tools import Api
from blackstart.model.hypervisors.guest_tools import Kind as GuestKind
from blackstart.model.network.site_network import HostNetwork
from blackstart.model.snapshots.facts import GuestFacts
from blackstart.model.values.observed import Observed, Record

Kind = Literal[Api, "k3s-server", "k3s-agent", "nas", "truenas-libvirt"]


class SshDiscoveredGuest(Record):
    """A guest that was discovered on a hypervisor over ssh; ``id`` is its id in the inventory.

    ``outside`` has the guest's addresses by MAC, as its host knows them.
    """

    name: str
    id: str
    facts: GuestFacts
    outside: dict[str, tuple[str, ...]]
    kind: GuestKind = "qemu"


Domains = Observed[tuple[SshDiscoveredGuest, ...]]


class TcpListener(Record):
    """A listening TCP port; ``address`` is empty if it listens on every address."""

    address: str
    port: int


class RunningDaemons(Record):
    """A host's running systemd services, and the UDP ports that are bound on any address."""

    units: tuple[str, ...]
    udp_ports: tuple[int, ...]


class HostDiscoveryFacts(Record):
    """The facts that ``discover`` reads from one host.

    ``exports`` are its NFS exports; ``container`` is as in ``HostBootFacts``.
    """

    own_name: Observed[ResolvedHostname]
    domain: Observed[str]
    kinds: Observed[tuple[Kind, ...]]
    listeners: Observed[tuple[TcpListener, ...]]
    cards: Observed[tuple[Nic, ...]]
    mounted: Observed[tuple[MountedFilesystem, ...]]
    fstab: Observed[tuple[FstabLine, ...]]
    exports: Observed[tuple[str, ...]]
    docker: Observed[DockerFacts]
    container: Observed[str]
    power: Observed[HostPowerConfig] = Observed(source="ssh", error="not asked")
    daemons: Observed[RunningDaemons] = Observed(source="ssh", error="not asked")
    network: Observed[HostNetwork] = Observed(source="ssh", error="not asked")
    automounts: Observed[tuple[MountedFilesystem, ...]] = Observed(source="ssh", error="not asked")
    """What systemd's active automount units mount, without the options."""
    podman_projects: Observed[dict[str, tuple[str, ...]]] = Observed(
        source="ssh", error="not asked"
    )
    """The running Podman containers of each Compose project."""
