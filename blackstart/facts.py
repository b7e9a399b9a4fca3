"""The public types of the facts that checks and invariants receive."""

from blackstart.checking.clusters import ClusterViewsByHost
from blackstart.model.hosts.boot import (
    AddressBoundService,
    CrypttabLine,
    DeviceWithDriver,
    DockerApiClient,
    FstabLine,
    HostBootFacts,
    KernelReleases,
    ModprobeChanges,
    SelinuxProgram,
)
from blackstart.model.hosts.boot_commands import BootCommand
from blackstart.model.hosts.boot_files import BootFile
from blackstart.model.hosts.docker import DockerContainer
from blackstart.model.hosts.manual_changes import IscsiSession, ManualProcess
from blackstart.model.hosts.network import BridgePortVlans, InterfaceConfig, Nic
from blackstart.model.hosts.podman import PodmanContainer
from blackstart.model.hosts.power import HostPowerConfig, UpsAppliance, UpsSoftware
from blackstart.model.hosts.services import MissingServiceDependency, RejectedUnit
from blackstart.model.hosts.storage import EncryptedDataset, MountedFilesystem, MultiDiskPool
from blackstart.model.hosts.units import LoadedUnit
from blackstart.model.hypervisors.domain_needs import DomainRequirement
from blackstart.model.hypervisors.incus_guests import IncusFacts, IncusInstance
from blackstart.model.hypervisors.proxmox_facts import (
    ClusterVotes,
    HypervisorFacts,
    ProxmoxFacts,
    ProxmoxGuest,
    StorageDefinition,
    Volume,
)
from blackstart.model.network.dhcp_facts import DhcpFacts
from blackstart.model.network.maas_facts import MaasFacts, RackController
from blackstart.model.outages.boot_graph import BootGraph, BootGraphPartKind
from blackstart.model.site.inventory import Backup, Inventory
from blackstart.model.snapshots.cluster import Cluster
from blackstart.model.snapshots.facts import (
    CertificateFacts,
    ComposeFacts,
    GuestFacts,
    HostFacts,
    Mount,
    ProxmoxClusterFacts,
    SiteFacts,
)
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode, K3sServer
from blackstart.model.snapshots.readiness import (
    BmcFacts,
    DomainLogEvent,
    DomainLogEvents,
    DomainNic,
    HypervisorAndBmcFacts,
    LibvirtDomain,
    LibvirtFacts,
    LibvirtResource,
    PveConfigBackup,
)
from blackstart.model.values.located import FileLine, FileLocation
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import HostState
from blackstart.predict.power.forecast import PowerForecast
from blackstart.predict.upgrades.pending import (
    PackageChange,
    PendingUpgrade,
    UpgradePlan,
    UsedModule,
)

__all__ = [
    "AddressBoundService",
    "Backup",
    "BmcFacts",
    "BootCommand",
    "BootFile",
    "BootGraph",
    "BootGraphPartKind",
    "BridgePortVlans",
    "CertificateFacts",
    "Cluster",
    "ClusterViewsByHost",
    "ClusterVotes",
    "ComposeFacts",
    "CrypttabLine",
    "DeviceWithDriver",
    "DhcpFacts",
    "DockerApiClient",
    "DockerContainer",
    "DomainLogEvent",
    "DomainLogEvents",
    "DomainNic",
    "DomainRequirement",
    "EncryptedDataset",
    "FileLine",
    "FileLocation",
    "FstabLine",
    "GuestFacts",
    "HostBootFacts",
    "HostFacts",
    "HostPowerConfig",
    "HostState",
    "HypervisorAndBmcFacts",
    "HypervisorFacts",
    "IncusFacts",
    "IncusInstance",
    "InterfaceConfig",
    "Inventory",
    "IscsiSession",
    "K3sFacts",
    "K3sNode",
    "K3sServer",
    "KernelReleases",
    "LibvirtDomain",
    "LibvirtFacts",
    "LibvirtResource",
    "LoadedUnit",
    "MaasFacts",
    "ManualProcess",
    "MissingServiceDependency",
    "ModprobeChanges",
    "Mount",
    "MountedFilesystem",
    "MultiDiskPool",
    "Nic",
    "Observed",
    "PackageChange",
    "PendingUpgrade",
    "PodmanContainer",
    "PowerForecast",
    "ProxmoxClusterFacts",
    "ProxmoxFacts",
    "ProxmoxGuest",
    "PveConfigBackup",
    "RackController",
    "RejectedUnit",
    "SelinuxProgram",
    "SiteFacts",
    "StorageDefinition",
    "UpgradePlan",
    "UpsAppliance",
    "UpsSoftware",
    "UsedModule",
    "Volume",
]
