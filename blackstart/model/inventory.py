"""The inventory: what the owner declares about a site.

Strict (an unknown key is an error), frozen, and free of secrets: it holds references, which
``blackstart.secrets`` resolves when they are used. Cross-references are validated in
``blackstart.model.references``.
"""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

from pydantic import AfterValidator, Discriminator, Field, Tag, model_validator

from blackstart.model.fault_table import FaultName
from blackstart.model.guest_tools import Api, DomainId, Kind, Vmid
from blackstart.model.incus_guests import InstanceId
from blackstart.model.libvirt_guests import LibvirtUri
from blackstart.model.out_of_band import Ipmi, Redfish
from blackstart.model.own_restores import OwnRestore
from blackstart.model.parts import (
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
    Label,
    Mac,
    Part,
    Path,
    Port,
    Reference,
    TimeOfDay,
    Zone,
    endpoint,
    hostname,
)
from blackstart.model.quantities import Budget, Duration, within
from blackstart.model.ssh_access import SshAccess as SshAccess  # noqa: PLC0414 - public here

# --- Inventory parts: what assigns addresses, and the clusters that depend most on stable ones.


class Maas(Part):
    """How the MAAS API is reached (version 3.5 to 3.7).

    ``url`` is ``https://ADDRESS[:PORT]/MAAS``, ``key`` refers to ``CONSUMER:TOKEN:SECRET`` as
    ``maas apikey`` prints it, ``guest`` is the guest or node that MAAS runs on. ``docs/maas.md``
    lists the rights that the key needs. The certificate is verified against ``ca``, or must have
    the SHA-256 ``fingerprint``.
    """

    url: str
    key: Reference
    ca: FileReference | None = None
    fingerprint: Fingerprint | None = None
    guest: Label | None = None


def _server(text: str) -> str:
    """An endpoint, or the name of a guest."""
    return endpoint(text) if ":" in text else hostname(text)


def _any_server(servers: tuple[str, ...]) -> tuple[str, ...]:
    if not servers:
        raise ValueError("a k3s cluster needs at least one server; write them as [k3s-1, k3s-2]")
    return servers


Server = Annotated[str, AfterValidator(_server)]


class DhcpServer(Part):
    """A DHCP server, asked as a new client would, on an interface of this machine.

    ``address`` is its server identifier, always IPv4; budget in seconds. ``lease`` allows a
    drill to take a real lease, have it renewed, and release it.
    """

    address: AddressV4
    interface: Interface
    guest: str | None = None
    budget: Budget = 120.0
    lease: bool = False


class VirtualAddress(Part):
    """An address that moves between machines, such as one of VRRP or MetalLB.

    ``held_by`` names the nodes and guests that may have it on a card, one at a time (VRRP: RFC
    5798). Without it no card has the address (MetalLB), and it is only excluded when machines are
    compared.
    """

    address: Address
    held_by: tuple[Hostname, ...] = ()


class K3s(Part):
    """A k3s cluster: its servers, each a guest (then port 6443) or an endpoint.

    ``token`` refers to a bearer token that may list nodes, ``ca`` to the cluster's own CA
    (``/var/lib/rancher/k3s/server/tls/server-ca.crt``). ``kubeconfig`` refers to a file that
    kubectl uses and replaces both; ``context`` names one of its contexts, by default that of these
    servers.
    """

    servers: Annotated[tuple[Server, ...], AfterValidator(_any_server)]
    token: Reference | None = None
    ca: FileReference | None = None
    kubeconfig: FileReference | None = None
    context: str | None = None


# --- When drills may run on a site, and who is told how unattended ones ended.


def _any_day(days: tuple[str, ...]) -> tuple[str, ...]:
    if not days:
        raise ValueError("a window needs at least one day; write them as [sat, sun]")
    return days


def _for_the_collector(text: str) -> str:
    if not text.startswith(("/", "~/")) or not text.endswith(".prom"):
        raise ValueError(
            "Prometheus reads only .prom files; write a path that begins with / or ~/ and ends "
            "with .prom"
        )
    return text


def _for_a_browser(text: str) -> str:
    if not text.startswith(("/", "~/")) or not text.endswith(".html"):
        raise ValueError(
            "invalid path for the status page; write one that begins with / or ~/ and ends "
            "with .html"
        )
    return text


PageFile = Annotated[str, AfterValidator(_for_a_browser)]
MetricsFile = Annotated[str, AfterValidator(_for_the_collector)]
DAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")


class Window(Part):
    """When drills may run. ``days`` are those on which it opens, in the given time zone.

    ``closes`` at or before ``opens`` is on the next day.
    """

    days: Annotated[
        tuple[Literal["mon", "tue", "wed", "thu", "fri", "sat", "sun"], ...],
        AfterValidator(_any_day),
    ]
    opens: TimeOfDay
    closes: TimeOfDay
    timezone: Zone

    def open_for_s(self, wall: float) -> float | None:
        """Seconds until it closes, at a wall-clock time (seconds); ``None`` while it is closed."""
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


class Notify(Part):
    """Who is told how unattended drills ended (``--unattended``).

    Each of ``to`` is a reference to an Apprise URL (mail, ntfy, Gotify, Telegram, Slack, a
    webhook). ``alive`` is one to a URL that is asked after each such run: a monitor behind it
    (Healthchecks, Uptime Kuma) tells when it hears nothing.
    """

    to: tuple[Reference, ...] = ()
    alive: Reference | None = None


# --- The inventory: what the owner declares about a site.


def _kind_of_access(value: object) -> str:
    return "[none]" if isinstance(value, str) else "[access]"


# In brackets, as pydantic marks steps of a path that are no keys (``[key]``).
Ssh = Annotated[
    Annotated[SshAccess, Tag("[access]")] | Annotated[Literal["none"], Tag("[none]")],
    Discriminator(_kind_of_access),
]
"""How to log in, or ``none``: no login, so that facts only a host shows stay unread."""


class ProxmoxAccess(Part):
    """How the Proxmox VE API is reached over HTTPS. ``token`` refers to ``USER@REALM!ID=UUID``.

    Without this section, nodes with ``api: proxmox`` are read with pvesh(1), over ssh.
    Certificates are verified against ``ca``, or each must have the SHA-256 ``fingerprint``; where
    nodes differ, the fingerprint is declared at the node.
    """

    token: Reference | None = None
    ca: FileReference | None = None
    fingerprint: Fingerprint | None = None
    port: Port = 8006


class Consent(Part):
    """Permission to break one target in one way, until a date (inclusive)."""

    until: date
    reason: str | None = None


Consents = dict[FaultName, Consent]


class Attestation(Part):
    """What a person has seen and no program can read, valid until a date (inclusive)."""

    until: date
    seen: Annotated[str, Field(min_length=1)]


class Node(Part):
    """A hypervisor, a storage server (``role: nas``) or another machine without guests
    (``role: host``).

    ``api`` is what controls its guests: ``proxmox`` (pvesh(1), or see ``proxmox:``), ``libvirt``
    (virsh(1), over ssh) or ``incus`` (incus(1), over ssh); ``libvirt_uri`` is the connection that
    virsh asks, for containers ``lxc:///system``. ``fingerprint`` is that of its API's certificate
    and overrides the one of ``proxmox``.
    ``power_returns``: the owner has seen that it starts by itself after a power cut; for a machine
    whose controller does not say so, or that has none. ``ssh: none``: it has no login; with
    ``role: nas`` it is then judged by what its clients mount. ``stop_budget``: how long it takes
    to shut down with its guests; it counts only while no shutdown has been measured.
    """

    address: Address
    role: Literal["hypervisor", "nas", "host"] = "hypervisor"
    api: Api | None = None
    libvirt_uri: LibvirtUri | None = None
    fingerprint: Fingerprint | None = None
    ssh: Ssh | None = None
    out_of_band: Redfish | None = None
    ipmi: Ipmi | None = None
    power_returns: Attestation | None = None
    may_break: Consents = {}
    boot_budget: Budget = 300.0
    stop_budget: Budget | None = None
    stand_ins: tuple[str, ...] = ()

    @property
    def controllers(self) -> dict[str, Redfish | Ipmi]:
        """Its management controllers, by their key here; the preferred one first."""
        declared = {"out_of_band": self.out_of_band, "ipmi": self.ipmi}
        return {key: access for key, access in declared.items() if access is not None}


class Guest(Part):
    """A virtual machine or container, and its recovery time objective (RTO).

    On Proxmox VE it needs ``vmid`` and ``kind``. On a node with ``api: libvirt`` it is the domain
    of its own name, unless ``domain`` has another name or a UUID. With ``api: incus`` it is the
    instance of its own name, unless ``instance`` has another one, or ``PROJECT_NAME``.
    ``ssh: true``: the harness may log in there with the site's ssh access. ``running: false``: the
    guest is meant to be off. ``rpo``: its recovery point objective, how old its newest backup may
    be; without it ``backups.guests_max_age`` counts. ``restore_budget``: how long a restore of it
    may take until it serves; without it ``backups.restore_budget`` counts.
    ``agent: false``: no guest agent runs in it although its hypervisor is set up for one; like
    every guest without an agent it is then seen from its host.
    """

    vmid: Vmid | None = None
    domain: DomainId | None = None
    kind: Kind | None = None
    node: str
    address: Address
    mac: Mac
    names: tuple[Fqdn, ...] = ()
    budget: Budget = 300.0
    rpo: Duration | None = None
    restore_budget: Budget | None = None
    ssh: bool = False
    running: bool = True
    agent: bool = True
    instance: InstanceId | None = None
    may_break: Consents = {}
    stand_ins: tuple[str, ...] = ()


class NameServer(Part):
    """A DNS server that must answer every declared name."""

    address: Address
    guest: str | None = None
    budget: Budget = 120.0


class Name(Part):
    """One name every server must resolve to exactly these addresses.

    Servers are asked for the families that are declared: for A, for AAAA, or for both.
    """

    addresses: Annotated[tuple[AnyAddress, ...], Field(min_length=1)]


class Dns(Part):
    """The site's resolvers and the names that they must know."""

    servers: dict[Label, NameServer]
    names: dict[Fqdn, Name]


class ComposeProject(Part):
    """A Docker Compose project: its guest (or node), its services and its data.

    ``sentinel`` is a file inside a bind-mounted volume; its content must survive.
    """

    guest: str
    directory: str
    services: Annotated[tuple[str, ...], Field(min_length=1)]
    sentinel: str


class Service(Part):
    """Something whose failure a user would notice; probed, with a budget (RTO)."""

    http: str | None = None
    tcp: Endpoint | None = None
    expect_status: Annotated[int, Field(ge=100, le=599)] = 200
    ca: FileReference | None = None
    guest: str | None = None
    budget: Budget = 300.0


class NfsMount(Part):
    """An NFS or SMB mount and its budget (RTO).

    ``server`` is the node that exports ``export``, named as the client mounts it
    (``SERVER:EXPORT``); ``host`` the node or guest that mounts it. The SMB share ``//SERVER/media``
    is ``export: /media`` with ``protocol: smb``.
    """

    host: str
    path: Path
    server: str
    export: Path
    protocol: Literal["nfs", "smb"] = "nfs"
    budget: Budget = 120.0


class NeverDown(Part):
    """What must never go down in any drill: at least one of these always answers.

    Names as in reports (``dns/maas``, ``service/web``). After ``grace`` without any of them
    a drill ends at once and rolls back.
    """

    any_of: Annotated[tuple[str, ...], Field(min_length=1)]
    grace: Annotated[float, within("0s", "1h")] = 5.0


class Backup(Part):
    """Backups below ``path`` on ``host``; the newest is at most ``max_age`` old (RPO)."""

    host: str
    path: Path
    max_age: Duration = 8 * 86400.0


class Backups(Part):
    """Backups that every drill requires. ``etc_pve``: the cluster's own configuration.

    ``guests_max_age``: the recovery point objective (RPO) of every guest that declares
    none of its own (``rpo``). ``restore_budget``: the same for the time that a restore may take;
    it is measured, and not judged, where none is declared.
    """

    etc_pve: Backup | None = None
    guests_max_age: Duration = 8 * 86400.0
    restore_budget: Budget | None = None


class Rehearse(Part):
    """What copies of guests may take of the hosts that they are restored on.

    ``share``: how much of a host's memory and of a store may be in use at most while copies run,
    the running guests included. ``stores``: where their disks may lie; any store with room, if none
    is named. The copies get the first free ids from ``ids_from`` on. After ``boot_budget`` a copy
    that does not serve yet has failed; those of a turn start at once. With ``--upgrade``, a
    copy's packages may take ``upgrade_budget`` to install, and so may its images.
    """

    share: Annotated[float, Field(ge=0.1, le=0.95)] = 0.8
    stores: tuple[str, ...] = ()
    ids_from: Vmid = 9000
    boot_budget: Budget = 600.0
    upgrade_budget: Budget = 1800.0


class Ups(Part):
    """An uninterruptible power supply, by its name on the host of NUT (upsc(8)) or apcupsd."""

    host: str
    name: Label


class PowerSupply(Part):
    """A UPS, and what hangs on it.

    ``host`` is its primary, with the cable, the driver and the server: a node, a guest, a device of
    ``network``, or the address of another machine. ``name`` is its name in NUT (any name for
    apcupsd). ``feeds`` are the nodes and devices on its outlets, ``secondaries`` the machines that
    its server tells to shut down. ``cycles_on_mains``: the owner has seen whether it still switches
    its outlets off and on when the mains are back before it gets the order. ``low_battery_lasts``:
    the measured time from "battery low" until the outlets go dark; it replaces the UPS's estimate.
    """

    host: Annotated[str, Field(pattern=r"^[A-Za-z0-9:][A-Za-z0-9.:-]*$")]
    name: Label
    feeds: Annotated[tuple[Hostname, ...], Field(min_length=1)]
    secondaries: tuple[Hostname, ...] = ()
    cycles_on_mains: bool | None = None
    low_battery_lasts: Budget | None = None


class Power(Part):
    """Who hangs on which power.

    ``network`` names the switches and routers between the machines. A node or device that no supply
    feeds hangs on the mains.
    """

    supplies: Annotated[dict[Label, PowerSupply], Field(min_length=1)]
    network: tuple[Hostname, ...] = ()


class Certificate(Part):
    """A TLS endpoint whose certificate must contain the address it is reached by."""

    guest: str
    port: Port
    ca: FileReference


class Tolerance(Part):
    """A difference that the owner accepts until a date (inclusive)."""

    path: str
    reason: str
    until: date


def _in_words(text: str) -> str:
    if not text.strip():
        raise ValueError("the reason is empty; explain why you accept this finding")
    return text


class Acceptance(Part):
    """A finding of ``blackstart verify`` that the owner accepts until a date (inclusive).

    ``check`` and ``target`` as the finding names them.
    """

    check: Annotated[str, Field(pattern=r"^[a-z0-9_]+$")]
    target: str
    reason: Annotated[str, AfterValidator(_in_words)]
    until: date


class NotApplicable(Part):
    """A check of ``blackstart verify`` that does not apply to these targets, and why.

    It has no date: a problem that is accepted for a while belongs into ``accept``.
    """

    check: Annotated[str, Field(pattern=r"^[a-z0-9_]+$")]
    targets: Annotated[tuple[str, ...], Field(min_length=1)]
    reason: Annotated[str, Field(min_length=1)]


class Probing(Part):
    """How often probes ask, in Hz; at most 5 DNS queries a second go to one server.

    ``looks_at_once`` is how many of the three snapshots of ``verify`` and ``graph`` (the site, its
    hosts' boots, its APIs) run in parallel: fewer where hosts have little processor to spare.
    """

    rate_hz: Annotated[float, Field(ge=0.1, le=20)] = 1.0
    timeout: Annotated[float, within("100ms", "30s")] = 2.0
    looks_at_once: Annotated[int, Field(ge=1, le=3)] = 3


class Inventory(Part):
    """What a drill may touch, and all that must work again after it.

    ``domain`` is that of the machines' names. ``dead_man`` is how long a target waits for the
    harness before it undoes a fault by itself, ``settle`` how long after a recovery facts may still
    change, ``hold`` for how long everything must then answer without a gap. ``real`` and
    ``stand_ins`` are told in reports: which systems are genuine. ``rack`` marks the inventory of
    the embedded lab. After each drill and ``verify``, monitoring is told: ``metrics`` is a file for
    the textfile collector of Prometheus, ``mqtt`` a reference to the URL of a broker that Home
    Assistant listens to (``mqtts://USER:PASSWORD@HOST``).
    """

    site: Hostname
    rack: Literal["pve", "libvirt"] | None = None
    domain: Domain
    ssh: Ssh = SshAccess.model_construct()
    proxmox: ProxmoxAccess | None = None
    nodes: Annotated[dict[Hostname, Node], Field(min_length=1)]
    guests: dict[Hostname, Guest] = {}
    dns: Dns | None = None
    compose: dict[Label, ComposeProject] = {}
    services: dict[Label, Service] = {}
    certificates: dict[Label, Certificate] = {}
    mounts: dict[Label, NfsMount] = {}
    maas: Maas | None = None
    dhcp: dict[Label, DhcpServer] = {}
    k3s: K3s | None = None
    virtual_addresses: dict[Label, VirtualAddress] = {}
    never_down: dict[Label, NeverDown] = {}
    dead_man: Annotated[float, within("10s", "1h")] = 60.0
    backups: Backups = Backups.model_construct()
    rehearse: Rehearse = Rehearse.model_construct()
    restores: dict[Label, OwnRestore] = {}
    ups: Ups | None = None
    power: Power | None = None
    window: Window | None = None
    notify: Notify | None = None
    metrics: MetricsFile | None = None
    page: PageFile | None = None
    mqtt: Reference | None = None
    tolerate: tuple[Tolerance, ...] = ()
    accept: tuple[Acceptance, ...] = ()
    not_applicable: tuple[NotApplicable, ...] = ()
    probing: Probing = Probing.model_construct()
    hold: Annotated[float, within("1s", "1h")] = 60.0
    settle: Annotated[float, within("0s", "1h")] = 30.0
    real: tuple[str, ...] = ()
    stand_ins: tuple[str, ...] = ()

    @model_validator(mode="after")
    def _default_to_pvesh(self) -> Inventory:
        """Set ``proxmox`` for every site that has Proxmox VE, even without a token."""
        if self.proxmox is None and any(it.api == "proxmox" for it in self.nodes.values()):
            self.__dict__["proxmox"] = ProxmoxAccess()
        return self

    @property
    def supplies(self) -> dict[str, PowerSupply]:
        """Every declared UPS by its label. That of ``ups`` is its name, and its ``feeds`` are
        empty: they are not declared."""
        supplies = dict(self.power.supplies) if self.power is not None else {}
        ups = self.ups
        if ups and not any((it.host, it.name) == (ups.host, ups.name) for it in supplies.values()):
            supplies[ups.name] = PowerSupply.model_construct(host=ups.host, name=ups.name, feeds=())
        return supplies

    def may_break(self, target: str) -> Consents:
        """The faults that a node or guest has opted in to; none for an undeclared one."""
        declared = self.nodes.get(target) or self.guests.get(target)
        return declared.may_break if declared is not None else {}

    def rpo_of(self, guest: str) -> float:
        """How old the newest backup of a declared guest may be, in seconds."""
        own = self.guests[guest].rpo
        return self.backups.guests_max_age if own is None else own

    def restore_budget_of(self, guest: str) -> float | None:
        """Seconds from a restore of a declared guest until it serves; ``None``: not declared."""
        own = self.guests[guest].restore_budget
        return self.backups.restore_budget if own is None else own

    def ssh_of(self, host: str) -> SshAccess | None:
        """The ssh access for a node or guest; ``None`` without a login."""
        node, guest = self.nodes.get(host), self.guests.get(host)
        if node is None and (guest is None or not guest.ssh):
            return None
        access = (node.ssh if node is not None else None) or self.ssh
        return None if access == "none" else access

    def guests_of(self, node: str) -> dict[str, Guest]:
        """Guests declared to live on a node, by name."""
        return {name: guest for name, guest in self.guests.items() if guest.node == node}
