"""The public types of the facts that checks and invariants receive."""

from blackstart.checking.clusters import ClusterViewsByHost
from blackstart.model.hosts.boot import (
    AddressBoundService,
    CrypttabLine,
    DeviceWithDriver,
    DockerApiContainer,
    FstabLine,
    HostBootFacts,
    KernelReleases,
    ModprobeChanges,
    SelinuxProgram,
)
from blackstart.model.hosts.boot_commands import BootCommand
from blackstart.model.hosts.boot_files import BootFile
from blackstart.model.hosts.docker import DockerContainer
from blackstart.model.hosts.manual_changes import IscsiSession, ManuallyStartedProcess
from blackstart.model.hosts.network import BridgePortVlans, InterfaceConfig, Nic
from blackstart.model.hosts.podman import PodmanContainer
from blackstart.model.hosts.power import ApplianceUpsConfig, HostPowerConfig, UpsSoftwareConfig
from blackstart.model.hosts.services import InvalidSystemdUnit, MissingServiceDependency
from blackstart.model.hosts.storage import EncryptedDataset, MountedFilesystem, MultiDiskPool
from blackstart.model.hosts.units import LoadedSystemdUnit
from blackstart.model.hypervisors.domain_needs import LibvirtDomainRequirement
from blackstart.model.hypervisors.incus_guests import IncusFacts, IncusInstance
from blackstart.model.hypervisors.proxmox_facts import (
    ClusterVotes,
    HypervisorFacts,
    ProxmoxFacts,
    ProxmoxGuest,
    ProxmoxStorageConfig,
    ProxmoxVolume,
)
from blackstart.model.network.dhcp_facts import DhcpFacts
from blackstart.model.network.maas_facts import MaasFacts, MaasRackController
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
    HypervisorAndBmcFacts,
    LibvirtDomain,
    LibvirtDomainNic,
    LibvirtFacts,
    LibvirtLogEvent,
    LibvirtLogEvents,
    LibvirtResource,
    PveConfigBackup,
)
from blackstart.model.values.located import FileLine, FileLocation
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import HostState
from blackstart.predict.power.forecast import PowerForecast
from blackstart.predict.upgrades.pending import (
    KernelModuleInUse,
    PackageChange,
    PendingUpgrade,
    UpgradePlan,
)

__all__ = [
    "AddressBoundService",
    "ApplianceUpsConfig",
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
    "DockerApiContainer",
    "DockerContainer",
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
    "InvalidSystemdUnit",
    "Inventory",
    "IscsiSession",
    "K3sFacts",
    "K3sNode",
    "K3sServer",
    "KernelModuleInUse",
    "KernelReleases",
    "LibvirtDomain",
    "LibvirtDomainNic",
    "LibvirtDomainRequirement",
    "LibvirtFacts",
    "LibvirtLogEvent",
    "LibvirtLogEvents",
    "LibvirtResource",
    "LoadedSystemdUnit",
    "MaasFacts",
    "MaasRackController",
    "ManuallyStartedProcess",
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
    "ProxmoxStorageConfig",
    "ProxmoxVolume",
    "PveConfigBackup",
    "SelinuxProgram",
    "SiteFacts",
    "UpgradePlan",
    "UpsSoftwareConfig",
]
