"""The public types of the facts that checks and invariants receive."""

from blackstart.checking.clusters import ClusterViewsByHost
from blackstart.model.boot_graph import BootGraph, BootGraphPartKind
from blackstart.model.cluster import Cluster
from blackstart.model.dhcp_facts import DhcpFacts
from blackstart.model.domain_needs import DomainRequirement
from blackstart.model.facts import (
    CertificateFacts,
    ComposeFacts,
    GuestFacts,
    HostFacts,
    Mount,
    ProxmoxClusterFacts,
    SiteFacts,
)
from blackstart.model.host_acts import BootCommand
from blackstart.model.host_boot import (
    AddressBoundService,
    CrypttabLine,
    DeviceWithDriver,
    DockerApiClient,
    FstabLine,
    HostBootFacts,
    Kernels,
    ModprobeChanges,
    SelinuxProgram,
)
from blackstart.model.host_boot_files import BootFile
from blackstart.model.host_by_hand import IscsiSession, ManualProcess
from blackstart.model.host_docker import DockerContainer
from blackstart.model.host_network import BridgePortVlans, InterfaceConfig, Nic
from blackstart.model.host_podman import PodmanContainer
from blackstart.model.host_power import HostPower, UpsAppliance, UpsSoftware
from blackstart.model.host_services import MissingServiceDependency, RejectedUnit
from blackstart.model.host_storage import EncryptedDataset, MountedFilesystem, Pool
from blackstart.model.host_units import Unit
from blackstart.model.incus_guests import IncusFacts, IncusInstance
from blackstart.model.inventory import Backup, Inventory
from blackstart.model.k3s_facts import K3sFacts, K3sNode, K3sServer
from blackstart.model.located import FileLocation, Line
from blackstart.model.maas_facts import MaasFacts, RackController
from blackstart.model.observed import Observed
from blackstart.model.proxmox_facts import (
    ClusterVotes,
    HypervisorFacts,
    ProxmoxFacts,
    ProxmoxGuest,
    StorageDefinition,
    Volume,
)
from blackstart.model.readiness import (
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
    "FileLocation",
    "FstabLine",
    "GuestFacts",
    "HostBootFacts",
    "HostFacts",
    "HostPower",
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
    "Kernels",
    "LibvirtDomain",
    "LibvirtFacts",
    "LibvirtResource",
    "Line",
    "MaasFacts",
    "ManualProcess",
    "MissingServiceDependency",
    "ModprobeChanges",
    "Mount",
    "MountedFilesystem",
    "Nic",
    "Observed",
    "PackageChange",
    "PendingUpgrade",
    "PodmanContainer",
    "Pool",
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
    "Unit",
    "UpgradePlan",
    "UpsAppliance",
    "UpsSoftware",
    "UsedModule",
    "Volume",
]
