"""The inventory: the user's declaration of a site.

The models are strict (an unknown key is an error), frozen, and free of secrets: they hold
references, which ``blackstart.secrets`` resolves on use. Cross-references are validated in
``blackstart.model.site.references``. The docstrings of the sections and their keys become the JSON
schema's descriptions and ``docs/reference/inventory.md``.
"""

from datetime import UTC, date, datetime, timedelta
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

from pydantic import (
    AfterValidator,
    AliasChoices,
    Discriminator,
    Field,
    PrivateAttr,
    Tag,
    model_validator,
)

from blackstart.model.faults.table import FaultName
from blackstart.model.hypervisors.guest_tools import Api, DomainId, Kind, Vmid
from blackstart.model.hypervisors.incus_guests import InstanceId
from blackstart.model.hypervisors.libvirt_guests import LibvirtUri
from blackstart.model.network.site_network import NOTHING_OBSERVED, SiteNetwork
from blackstart.model.site.canaries import Canary
from blackstart.model.site.compare_options import Comparing
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.custom_restores import OwnRestore
from blackstart.model.site.monitors import Monitors
from blackstart.model.site.out_of_band import Ipmi, Redfish
from blackstart.model.site.power_switch import PowerSwitch
from blackstart.model.site.reboot_command import RebootCommand
from blackstart.model.site.sections import (
    Address,
    AddressV4,
    AnyAddress,
    Domain,
    Endpoint,
    FileReference,
    Fingerprint,
    Fqdn,
    Hostname,
    Interface,
    InventorySection,
    Label,
    Mac,
    Path,
    Port,
    Reference,
    TimeOfDay,
    Zone,
    endpoint,
    hostname,
)
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.values.durations import Budget, Duration, duration_range_validator

# --- Where services run.

HOST_KEYS = ("host", "guest")
"""The key that names the node or guest on which a service runs, and its earlier name."""
_HOST_KEY = Field(validation_alias=AliasChoices(*HOST_KEYS))
HostService = Literal["docker", "dns", "dhcp", "maas"]


class Hosted(InventorySection):
    """Base of the sections that describe a service on a node or guest."""

    host: Annotated[str | None, _HOST_KEY] = None
    """The node or guest that it runs on."""

    @property
    def guest(self) -> str | None:
        """The same as ``host``, like the inventory key ``guest``."""
        return self.host


# --- Address assignment, and the clusters that depend most on stable addresses.


class Maas(Hosted):
    """Access to the MAAS API (3.4 or later), to compare its reservations with the inventory."""

    url: str
    """The URL of MAAS, as ``https://ADDRESS[:PORT]/MAAS``."""
    key: Reference
    """A reference to the API key, ``CONSUMER:TOKEN:SECRET`` as ``maas apikey`` prints it.
    ``docs/how-to/maas.md`` lists the rights that it needs."""
    ca: FileReference | None = None
    """A reference to the CA certificate that verifies MAAS."""
    fingerprint: Fingerprint | None = None
    """The SHA-256 fingerprint that MAAS's certificate must have, instead of ``ca``."""
    host: Annotated[Label | None, _HOST_KEY] = None
    """The node or guest that MAAS runs on. Its DHCP server's files are read over ssh. If the
    controllers run on several hosts, name the one that serves DHCP, and give the others
    ``runs: [maas]``."""
    budget: Budget | None = None
    """How long the API and the controllers' services may take to recover.
    The default is two minutes more than the budget of ``host``, or 10 minutes without one."""


def _validate_k3s_server(text: str) -> str:
    """Validate a k3s server, given as an endpoint or as the name of a guest or node."""
    return endpoint(text) if ":" in text else hostname(text)


def _require_one_server(servers: tuple[str, ...]) -> tuple[str, ...]:
    if not servers:
        raise ValueError(
            "a k3s cluster needs at least one server; list the servers as [k3s-1, k3s-2]"
        )
    return servers


Server = Annotated[str, AfterValidator(_validate_k3s_server)]


class DhcpServer(Hosted):
    """A DHCP server, which blackstart probes by requesting an address as a new client would."""

    address: AddressV4
    """The IPv4 address with which the server identifies itself in its offers."""
    interface: Interface
    """The interface of the machine that runs blackstart on which requests are sent."""
    budget: Budget = 120.0
    """How long the server may take to recover."""
    lease: bool = False
    """Whether a drill may take a real lease, renew it and release it."""


class VirtualAddress(InventorySection):
    """An IP address that moves between machines, as with VRRP (keepalived) or MetalLB."""

    address: Address
    """The virtual address."""
    held_by: tuple[Hostname, ...] = ()
    """The nodes and guests that take turns holding the address on a NIC, as with VRRP. Omit it if
    no NIC has the address, as with MetalLB; the address is then merely ignored when a machine's
    addresses are compared."""


class K3s(InventorySection):
    """A Kubernetes cluster, such as k3s or Talos, whose nodes must be ready again after a drill.

    Give either ``token`` and ``ca``, or ``kubeconfig``.
    """

    servers: Annotated[tuple[Server, ...], AfterValidator(_require_one_server)]
    """The servers, each as the name of a guest or node (with port 6443) or as ``ADDRESS:PORT``."""
    token: Reference | None = None
    """A reference to a bearer token that may list nodes, and optionally workloads."""
    ca: FileReference | None = None
    """A reference to a copy of the cluster's CA certificate,
    ``/var/lib/rancher/k3s/server/tls/server-ca.crt``."""
    kubeconfig: FileReference | None = None
    """A reference to a kubeconfig file, as kubectl uses it."""
    context: str | None = None
    """The kubeconfig context to use; by default, the one that points to these servers."""


# --- When drills may run, and where notifications go.


def _require_one_day(days: tuple[str, ...]) -> tuple[str, ...]:
    if not days:
        raise ValueError("a time window needs at least one day; list the days as [sat, sun]")
    return days


def _validate_metrics_path(text: str) -> str:
    if not text.startswith(("/", "~/")) or not text.endswith(".prom"):
        raise ValueError(
            "Prometheus reads only .prom files; write a path that begins with / or ~/ and ends "
            "with .prom"
        )
    return text


def _validate_page_path(text: str) -> str:
    if not text.startswith(("/", "~/")) or not text.endswith(".html"):
        raise ValueError(
            "invalid path for the status page; write one that begins with / or ~/ and ends "
            "with .html"
        )
    return text


PageFile = Annotated[str, AfterValidator(_validate_page_path)]
MetricsFile = Annotated[str, AfterValidator(_validate_metrics_path)]
DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")


class Window(InventorySection):
    """The maintenance window: the times at which drills may run."""

    days: Annotated[
        tuple[Literal["mon", "tue", "wed", "thu", "fri", "sat", "sun"], ...],
        AfterValidator(_require_one_day),
    ]
    """The days on which the window opens."""
    opens: TimeOfDay
    """The time at which the window opens, in quotes, such as ``"02:00"``."""
    closes: TimeOfDay
    """The time at which it closes; on the next day, if this is not later than ``opens``."""
    timezone: Zone
    """The time zone of these days and times, such as ``Europe/Berlin``."""

    def open_for_s(self, wall: float) -> float | None:
        """Return the seconds from a Unix time until the window closes; ``None`` if closed."""
        zone, now = ZoneInfo(self.timezone), datetime.fromtimestamp(wall, UTC)
        today = now.astimezone(zone).date()
        for day in (today - timedelta(days=1), today):
            if DAYS[day.weekday()] not in self.days:
                continue
            last = day if self.closes > self.opens else day + timedelta(days=1)
            # In UTC: within one zone Python subtracts wall clocks, which is wrong across a DST
            # change.
            opens = datetime.combine(day, self.opens, zone).astimezone(UTC)
            closes = datetime.combine(last, self.closes, zone).astimezone(UTC)
            if opens <= now < closes:
                return (closes - now).total_seconds()
        return None


class Notify(InventorySection):
    """Where notifications about unattended drills (``--unattended``) and the nightly watch go."""

    to: tuple[Reference, ...] = ()
    """References to Apprise URLs (mail, ntfy, Gotify, Telegram, Slack, a webhook)."""
    alive: Reference | None = None
    """A reference to a URL that is requested after each such run, so that a heartbeat monitor
    (Healthchecks, Uptime Kuma) can alert you when the runs stop."""


# --- Machines, services, and the inventory as a whole.


def _ssh_union_tag(value: object) -> str:
    return "[none]" if isinstance(value, str) else "[access]"


# The tags are in brackets, like pydantic's own path elements that are not keys (``[key]``).
Ssh = Annotated[
    Annotated[SshAccess, Tag("[access]")] | Annotated[Literal["none"], Tag("[none]")],
    Discriminator(_ssh_union_tag),
]
"""An ssh login, or ``none`` for a host that blackstart must not log in to."""


def _guest_ssh_union_tag(value: object) -> str:
    if isinstance(value, dict | SshAccess):
        return "[access]"
    return "[none]" if value == "none" else "[flag]"


GuestSsh = Annotated[
    Annotated[bool, Tag("[flag]")]
    | Annotated[SshAccess, Tag("[access]")]
    | Annotated[Literal["none"], Tag("[none]")],
    Discriminator(_guest_ssh_union_tag),
    AfterValidator(lambda value: False if value == "none" else value),
]
"""A guest's ssh login. ``none`` becomes ``False``, so the value is true if there is a login."""


class ProxmoxAccess(InventorySection):
    """Access to the Proxmox VE API over HTTPS.

    Without this section, nodes with ``api: proxmox`` are read by running pvesh over ssh.
    """

    token: Reference | None = None
    """A reference to an API token, written as ``USER@REALM!ID=UUID``."""
    ca: FileReference | None = None
    """A reference to the CA certificate that verifies the nodes."""
    fingerprint: Fingerprint | None = None
    """The SHA-256 fingerprint that every node's certificate must have, instead of ``ca``. If the
    nodes have different certificates, set ``fingerprint`` on each node."""
    port: Port = 8006
    """The port of the API."""


Consents = dict[FaultName, Consent]


class Attestation(InventorySection):
    """Your statement of something that you tested and blackstart cannot read."""

    until: date
    """The last day on which the statement is valid."""
    seen: Annotated[str, Field(min_length=1)]
    """What you observed, in your own words."""


class Node(InventorySection):
    """A physical machine or standalone host: a hypervisor, a NAS or any other server."""

    address: Address
    """The IP address at which blackstart reaches the node."""
    role: Literal["hypervisor", "nas", "host"] = "hypervisor"
    """``hypervisor`` for a node with guests, ``nas`` for a storage server, ``host`` for any other.
    """
    api: Api | None = None
    """The hypervisor that runs the node's guests. Proxmox VE is reached as the section ``proxmox``
    says; libvirt and Incus are reached over ssh."""
    libvirt_uri: LibvirtUri | None = None
    """The libvirt connection to use instead of ``qemu:///system``: ``lxc:///system`` for
    containers. Add ``?socket=PATH`` to either for another socket."""
    fingerprint: Fingerprint | None = None
    """The SHA-256 fingerprint of this node's API certificate; overrides ``proxmox.fingerprint``."""
    ssh: Ssh | None = None
    """The ssh login for this node, instead of the site's. Write ``none`` if it has no login; a NAS
    is then checked only through its clients' mounts."""
    machine_id: str | None = None
    """A hash of the node's ``/etc/machine-id``, as ``discover --host localhost`` writes it. On the
    computer with this ID and the node's address, blackstart runs its commands without ssh."""
    out_of_band: Redfish | None = None
    """Access to the node's BMC over Redfish."""
    ipmi: Ipmi | None = None
    """Access to the node's BMC over IPMI."""
    power_switch: PowerSwitch | None = None
    """A smart plug or PDU outlet that cuts the node's power in drills, instead of a BMC."""
    reboot_command: RebootCommand | None = None
    """Your command for the fault ``reboot``. A node without a login or systemd needs one."""
    power_returns: Attestation | None = None
    """Your confirmation that the node starts by itself after a power cut. Use it if the node has no
    BMC, or if its BMC does not report this setting."""
    runs: tuple[HostService, ...] = ()
    """Services to drill on this node that have no entry in ``compose``, ``dns`` or ``dhcp``, such
    as a resolver that listens only on the loopback interface. A service with an entry, such as a
    Pi-hole in ``dns.servers``, does not need this key."""
    may_break: Consents = {}
    """The faults that drills may inject into this node. Any other fault is refused."""
    boot_budget: Budget = 300.0
    """How long the node may take to recover."""
    stop_budget: Budget | None = None
    """How long the node takes to shut down with its guests. It is used only until a shutdown has
    been measured."""
    stand_ins: tuple[str, ...] = ()
    """The parts of this node that reports list as emulated."""

    @property
    def controllers(self) -> dict[str, Redfish | Ipmi]:
        """The node's BMC connections by their inventory key, the preferred one first."""
        declared = {"out_of_band": self.out_of_band, "ipmi": self.ipmi}
        return {key: access for key, access in declared.items() if access is not None}


class Guest(InventorySection):
    """A virtual machine or container."""

    vmid: Vmid | None = None
    """The guest's id in Proxmox VE, where it is required."""
    domain: DomainId | None = None
    """The name or UUID of the libvirt domain, if that differs from the guest's name here."""
    kind: Kind | None = None
    """``qemu`` for a virtual machine, ``lxc`` for a container. Required on Proxmox VE."""
    node: str
    """The node that the guest runs on."""
    address: Address
    """The IP address that the guest must have, also after a fault."""
    mac: Mac
    """The MAC address of the NIC that has this address."""
    names: tuple[Fqdn, ...] = ()
    """The guest's fully qualified DNS names. If there is a ``dns`` section, list them there too."""
    budget: Budget = 300.0
    """The recovery time objective: how long the guest may take to recover.
    """
    rpo: Duration | None = None
    """The recovery point objective: the maximum age of the guest's newest backup. The default is
    ``backups.guests_max_age``."""
    restore_budget: Budget | None = None
    """The time within which a restored copy of the guest must be serving. The default is
    ``backups.restore_budget``."""
    ssh: GuestSsh = False
    """``true`` to log in to the guest with the site's ssh settings, or the guest's own settings.
    With ``false`` or ``none``, blackstart does not log in."""
    running: bool = True
    """Set this to ``false`` for a guest that is meant to be off."""
    agent: bool = True
    """Set this to ``false`` if the hypervisor expects a guest agent but none is installed. The
    guest is then observed from its host, like any guest without an agent."""
    instance: InstanceId | None = None
    """The name of the Incus instance, if that differs from the guest's name here. Outside the
    default project, write ``PROJECT_NAME``."""
    runs: tuple[HostService, ...] = ()
    """Services on this guest whose drills should run although ``compose``, ``dns`` and ``dhcp``
    have no entry for them."""
    may_break: Consents = {}
    """The faults that drills may inject into this guest. Any other fault is refused."""
    stand_ins: tuple[str, ...] = ()
    """The parts of this guest that reports list as emulated."""
    role: Literal["nas"] | None = None
    """``nas`` for a storage server. It is optional if ``mounts`` names the guest as a server."""


class NameServer(Hosted):
    """A DNS server that must resolve every name in ``dns.names``."""

    address: Address
    """The IP address of the server."""
    budget: Budget = 120.0
    """How long the server may take to recover."""


class Name(InventorySection):
    """A fully qualified DNS name that every server in ``dns.servers`` must resolve."""

    addresses: Annotated[tuple[AnyAddress, ...], Field(min_length=1)]
    """The exact addresses that the name must resolve to. A records are queried if you list IPv4
    addresses, and AAAA records if you list IPv6 addresses."""


class Dns(InventorySection):
    """The site's DNS servers and the names that they must resolve."""

    servers: dict[Label, NameServer]
    """The DNS servers."""
    names: dict[Fqdn, Name]
    """The names that every server must resolve."""


class ComposeProject(InventorySection):
    """A Docker Compose project whose containers and data must survive a drill."""

    host: Annotated[str, _HOST_KEY]
    """The node or guest (with ``ssh: true``) that the project runs on."""
    directory: str
    """The absolute path of the project's directory."""
    services: Annotated[tuple[str, ...], Field(min_length=1)]
    """The Compose services that must be running."""
    sentinel: str | None = None
    """A file that never changes, in a bind-mounted volume below ``directory``. If its content
    differs after a drill, data was lost. Without it, only the containers are compared."""


class Service(Hosted):
    """A network service that is probed during drills. Give either ``http`` or ``tcp``."""

    http: str | None = None
    """A URL to request."""
    tcp: Endpoint | None = None
    """An ``ADDRESS:PORT`` to connect to."""
    expect_status: Annotated[int, Field(ge=100, le=599)] = 200
    """The HTTP status code that the URL must return."""
    ca: FileReference | None = None
    """A reference to the CA certificate for an https URL."""
    budget: Budget = 300.0
    """How long the service may take to recover."""


class NfsMount(InventorySection):
    """An NFS or SMB mount that is probed during drills."""

    host: str
    """The node or guest (with ``ssh: true``) that mounts the share."""
    path: Path
    """The mount point on that host."""
    server: str
    """The node or guest that exports the share."""
    export: Path
    """The path of the share as the client mounts it: ``EXPORT`` in ``SERVER:EXPORT``. For the SMB
    share ``//SERVER/media``, write ``/media``."""
    protocol: Literal["nfs", "smb"] = "nfs"
    """The protocol of the share."""
    budget: Budget = 120.0
    """How long the mount may take to recover."""


class NeverDown(InventorySection):
    """A redundant group of which at least one member must keep answering during every drill."""

    any_of: Annotated[tuple[str, ...], Field(min_length=1)]
    """The members, named as in reports, such as ``dns/maas`` or ``service/web``."""
    grace: Annotated[float, duration_range_validator("0s", "1h")] = 5.0
    """How long all members may be down before the drill stops and reverts its fault."""


class Backup(InventorySection):
    """A directory that must contain a recent backup."""

    host: str
    """The node or guest (with ``ssh: true``) that has the directory."""
    path: Path
    """The directory. The newest file below it counts as the backup."""
    max_age: Duration = 8 * 86400.0
    """The maximum age of that file (the recovery point objective)."""


class Backups(InventorySection):
    """The backups that must exist before a drill may run."""

    etc_pve: Backup | None = None
    """Where you keep copies of ``/etc/pve``, the configuration of a Proxmox VE cluster."""
    guests_max_age: Duration = 8 * 86400.0
    """The maximum age of a guest's newest backup, unless the guest sets ``rpo``."""
    restore_budget: Budget | None = None
    """The time within which a restored guest must be serving, unless the guest sets its own.
    If neither is set, the time is measured but has no limit."""


class Rehearse(InventorySection):
    """Limits for ``blackstart rehearse``, which restores copies of guests beside the originals."""

    share: Annotated[float, Field(ge=0.1, le=0.95)] = 0.8
    """The largest fraction of a host's memory, and of a storage, that may be in use while copies
    run. The running guests count towards it."""
    stores: tuple[str, ...] = ()
    """The storages that may hold the copies' disks; by default, any with enough free space."""
    ids_from: Vmid = 9000
    """The lowest vmid for copies; each gets the first free id from here on."""
    boot_budget: Budget = 600.0
    """The time within which a copy must be serving. The copies of one batch start together."""
    upgrade_budget: Budget = 1800.0
    """With ``--upgrade``, the time allowed for installing a copy's packages. Its container images
    get the same time again.
    """


class Ups(InventorySection):
    """The site's UPS, if there is only one. For several, or for a power forecast, use ``power``."""

    host: str
    """The node or guest (with ``ssh: true``) on which NUT or apcupsd manages the UPS."""
    name: Label
    """The name of the UPS on that host, as ``upsc -l`` lists it."""


class PowerSupply(InventorySection):
    """A UPS and the machines that depend on it."""

    host: Annotated[str, Field(pattern=r"^[A-Za-z0-9:][A-Za-z0-9.:-]*$")]
    """The machine that has the UPS's data cable and runs its server (NUT's primary): a node, a
    guest, a device in ``power.network``, or the address of another machine."""
    name: Label
    """The name of the UPS in NUT; any name for apcupsd."""
    feeds: Annotated[tuple[Hostname, ...], Field(min_length=1)]
    """The nodes and network devices that are plugged into the UPS."""
    secondaries: tuple[Hostname, ...] = ()
    """The machines that shut down when the UPS's server tells them to."""
    cycles_on_mains: bool | None = None
    """Whether the UPS still switches its outlets off and on when mains power has returned before it
    gets the command to do so. Find out by testing it."""
    low_battery_lasts: Budget | None = None
    """The time that you measured from "battery low" until the outlets switch off. It replaces the
    UPS's own estimate."""


class Power(InventorySection):
    """Which machines are plugged into which UPS, so that blackstart can forecast a power failure.

    A node or device that no UPS feeds is assumed to be plugged directly into mains power.
    """

    supplies: Annotated[dict[Label, PowerSupply], Field(min_length=1)]
    """The UPS units."""
    network: tuple[Hostname, ...] = ()
    """The names of the switches and routers that connect the machines."""


class Certificate(InventorySection):
    """A TLS endpoint whose certificate must contain the IP address of its guest."""

    guest: str
    """The guest that serves the certificate."""
    port: Port
    """The TLS port."""
    ca: FileReference
    """A reference to the CA certificate."""


class Tolerance(InventorySection):
    """A difference between the site before and after a drill that must not fail the drill."""

    path: str
    """The fact that may differ, such as ``hosts/nas/failed_units``. Wildcards (``*``) are allowed.
    """
    reason: str
    """Why you tolerate the difference."""
    until: date
    """The last day on which it is tolerated."""


def _require_nonblank_reason(text: str) -> str:
    if not text.strip():
        raise ValueError("the reason is empty; explain why you accept this finding")
    return text


class Acceptance(InventorySection):
    """A finding of ``blackstart verify`` that you accept for now, so that it does not block."""

    check: Annotated[str, Field(pattern=r"^[a-z0-9_]+$")]
    """The name of the check, as the finding shows it."""
    target: str
    """The target, as the finding shows it."""
    item: Annotated[str, Field(min_length=1)] | None = None
    """The one unit, mount point or container to accept. Without it, all of them are accepted."""
    reason: Annotated[str, AfterValidator(_require_nonblank_reason)]
    """Why you accept the finding."""
    until: date
    """The last day on which it is accepted."""


class NotApplicable(InventorySection):
    """A check of ``blackstart verify`` that does not apply to some targets.

    This entry never expires. For a real problem that you accept for a while, use ``accept``.
    """

    check: Annotated[str, Field(pattern=r"^[a-z0-9_]+$")]
    """The name of the check."""
    targets: Annotated[tuple[str, ...], Field(min_length=1)]
    """The targets to which it does not apply."""
    reason: Annotated[str, Field(min_length=1)]
    """Why it does not apply."""


class Probing(InventorySection):
    """How much load blackstart's probes and queries put on the site."""

    rate_hz: Annotated[float, Field(ge=0.1, le=20)] = 1.0
    """Probes per second for each target. A DNS server gets at most 5 queries per second."""
    timeout: Annotated[float, duration_range_validator("100ms", "30s")] = 2.0
    """How long a probe waits for an answer."""
    looks_at_once: Annotated[int, Field(ge=1, le=3)] = 3
    """How many of the three snapshots that ``verify`` and ``graph`` take (site state, boot
    configuration, APIs) are read in parallel. Lower it for hosts with little spare CPU."""


class Inventory(InventorySection):
    """A site: its machines and services, their recovery objectives, and the faults you permit."""

    site: Hostname
    """The name of the site. A drill changes nothing unless you pass this name to ``--arm``."""
    rack: Literal["pve", "libvirt", "demo", "quick"] | None = None
    """Marks an inventory of the practice rack. Omit it for your own site."""
    domain: Domain
    """The DNS domain of the machines, such as ``home.arpa``."""
    ssh: Ssh = SshAccess.model_construct()
    """The default ssh login for all hosts, or ``none`` if blackstart must not log in anywhere."""
    proxmox: ProxmoxAccess | None = None
    """Access to the Proxmox VE API."""
    nodes: Annotated[dict[Hostname, Node], Field(min_length=1)]
    """The physical machines and standalone hosts."""
    guests: dict[Hostname, Guest] = {}
    """The virtual machines and containers."""
    dns: Dns | None = None
    """The DNS servers and the names that they must resolve."""
    compose: dict[Label, ComposeProject] = {}
    """The Docker Compose projects."""
    services: dict[Label, Service] = {}
    """The HTTP and TCP services to probe."""
    certificates: dict[Label, Certificate] = {}
    """The TLS endpoints whose certificates are tied to an IP address."""
    mounts: dict[Label, NfsMount] = {}
    """The NFS and SMB mounts to probe."""
    canaries: dict[Label, Canary] = {}
    """The directories in which drills measure lost writes."""
    maas: Maas | None = None
    """Access to the MAAS API."""
    dhcp: dict[Label, DhcpServer] = {}
    """The DHCP servers."""
    k3s: K3s | None = None
    """The k3s cluster."""
    virtual_addresses: dict[Label, VirtualAddress] = {}
    """The IP addresses that move between machines."""
    never_down: dict[Label, NeverDown] = {}
    """The redundant groups that no drill may take down completely."""
    dead_man: Annotated[float, duration_range_validator("10s", "1h")] = 60.0
    """The dead-man timer: how long a target waits without contact from blackstart before it reverts
    a fault by itself."""
    backups: Backups = Backups.model_construct()
    """The backups that must exist before a drill."""
    rehearse: Rehearse = Rehearse.model_construct()
    """Limits for restore rehearsals."""
    restores: dict[Label, OwnRestore] = {}
    """The backups that a command of yours restores in a rehearsal."""
    ups: Ups | None = None
    """The site's only UPS; a shorter alternative to `power`."""
    power: Power | None = None
    """The UPS units and what is plugged into them."""
    window: Window | None = None
    """The times at which drills may run."""
    notify: Notify | None = None
    """Where notifications are sent."""
    metrics: MetricsFile | None = None
    """A ``.prom`` file for Prometheus's textfile collector, written after each drill and
    ``verify``."""
    page: PageFile | None = None
    """An ``.html`` file for the status page, written after each drill and ``verify``. Its path
    must begin with ``/`` or ``~/``."""
    mqtt: Reference | None = None
    """A reference to the URL of an MQTT broker (``mqtts://USER:PASSWORD@HOST``). Results are
    published there for Home Assistant after each drill and ``verify``."""
    monitors: Monitors = Monitors.model_construct()
    """Your Prometheus, Alertmanager and Uptime Kuma, which are read as evidence."""
    compare: Comparing = Comparing.model_construct()
    """The requests, ports and paths to leave out when a host's state is read."""
    tolerate: tuple[Tolerance, ...] = ()
    """The differences after a drill that you tolerate."""
    accept: tuple[Acceptance, ...] = ()
    """The findings that you accept until a date."""
    not_applicable: tuple[NotApplicable, ...] = ()
    """The checks that do not apply to some targets."""
    probing: Probing = Probing.model_construct()
    """The rate and timeout of probes."""
    hold: Annotated[float, duration_range_validator("1s", "1h")] = 60.0
    """The hold time: how long everything must answer without interruption to count as recovered."""
    settle: Annotated[float, duration_range_validator("0s", "1h")] = 30.0
    """How long after a recovery the site may take to return to its earlier state, for example while
    DNS caches expire. The site's state, DNS names and DHCP offers share this time."""
    real: tuple[str, ...] = ()
    """The systems that reports list as real."""
    stand_ins: tuple[str, ...] = ()
    """The systems that reports list as emulated."""

    _network: SiteNetwork | None = PrivateAttr(default=None)

    @model_validator(mode="after")
    def _default_to_pvesh(self) -> Inventory:
        """Set ``proxmox`` for every site that has Proxmox VE, even without a token."""
        if self.proxmox is None and any(it.api == "proxmox" for it in self.nodes.values()):
            self.__dict__["proxmox"] = ProxmoxAccess()
        return self

    @property
    def supplies(self) -> dict[str, PowerSupply]:
        """Every declared UPS by its label. The one in ``ups`` has its name as label, and no
        ``feeds``.
        """
        supplies = dict(self.power.supplies) if self.power is not None else {}
        ups = self.ups
        if ups and not any((it.host, it.name) == (ups.host, ups.name) for it in supplies.values()):
            supplies[ups.name] = PowerSupply.model_construct(host=ups.host, name=ups.name, feeds=())
        return supplies

    @property
    def observed_network(self) -> SiteNetwork:
        """What this run's census has observed. It is never read from or written to the file."""
        return self._network or NOTHING_OBSERVED

    def with_observed_network(self, network: SiteNetwork) -> Inventory:
        """Return a copy that carries these observations to every user of ``address_map``."""
        inventory = self.model_copy()
        inventory.update_observed_network(network)
        return inventory

    def update_observed_network(self, network: SiteNetwork) -> None:
        """Replace the observations in place, for an inventory that pytest has already cached."""
        self._network = network

    def may_break(self, target: str) -> Consents:
        """Return the faults that a node or guest consents to; none for an undeclared target."""
        declared = self.nodes.get(target) or self.guests.get(target)
        return declared.may_break if declared is not None else {}

    def rpo_of(self, guest: str) -> float:
        """Return the maximum age of a guest's newest backup, in seconds."""
        own = self.guests[guest].rpo
        return self.backups.guests_max_age if own is None else own

    def restore_budget_of(self, guest: str) -> float | None:
        """Return the seconds within which a restored guest must be serving; ``None`` if not set."""
        own = self.guests[guest].restore_budget
        return self.backups.restore_budget if own is None else own

    def ssh_of(self, host: str) -> SshAccess | None:
        """Return the ssh settings of a node or guest; ``None`` if it has no login."""
        node, guest = self.nodes.get(host), self.guests.get(host)
        if node is None and (guest is None or not guest.ssh):
            return None
        declared = (node or self.guests[host]).ssh
        access = declared if isinstance(declared, SshAccess | str) else self.ssh
        return None if access == "none" else access

    def guests_of(self, node: str) -> dict[str, Guest]:
        """Return the guests that are declared on a node, by name."""
        return {name: guest for name, guest in self.guests.items() if guest.node == node}
