"""The records of a host's state. They hold names, counts and digests, never content or secrets."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Literal, cast

from pydantic import ConfigDict, Field, model_validator

from blackstart.model.hosts.boot_commands import BootJob
from blackstart.model.network.routes import RoutingEntry
from blackstart.model.results.fix_record import RecordWithFix
from blackstart.model.snapshots.cluster import HostClusters, MachineClusterReport
from blackstart.model.values.observed import Observed, Record
from blackstart.model.values.observed import StateReadErrorKind as StateReadErrorKind  # noqa: PLC0414
from blackstart.observe.hoststate.agent import json_types
from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour
from blackstart.observe.hoststate.clients.model import HostConnectivityState
from blackstart.observe.hoststate.guests.model import HypervisorState
from blackstart.observe.hoststate.kubernetes.model import KubernetesState
from blackstart.observe.hoststate.migration import add_error_kinds

YOUNG_S = 30
"""A unit or container that restarted less than this long ago may be about to crash again."""
LOOP = 5
"""The number of restarts that counts as a loop; a service waiting for another often needs a few."""
LONGEST_BOOT_S = 900
RANDOM_PORTS = 32768
DIGEST_DIGITS = 12


@dataclass(frozen=True, slots=True)
class StateReadError:
    """Why a part of a host's state, or the report of a program on the host, is missing."""

    reason: str
    kind: StateReadErrorKind = StateReadErrorKind.FAILED

    @classmethod
    def unavailable(cls, reason: str) -> StateReadError:
        """Return the error for a part that the host cannot provide in any read."""
        return cls(reason, StateReadErrorKind.UNAVAILABLE)

    @classmethod
    def from_report(cls, report: Mapping[str, Any]) -> StateReadError:
        """Return the error that a program has reported as ``failed`` or as ``unavailable``."""
        failure = report.get("failed")
        return cls(failure) if failure else cls.unavailable(report["unavailable"])

    def as_part(self, source: str) -> Observed[Any]:
        """Return a part that has this error instead of a value."""
        return Observed[Any](source=source, error=self.reason, error_kind=self.kind)


NOT_READ = StateReadError("not read", StateReadErrorKind.NOT_READ)


def error_kind(part: Observed[Any]) -> StateReadErrorKind | None:
    """Return the kind of a part's error, or ``None`` if it has none."""
    return (part.error_kind or StateReadErrorKind.FAILED) if part.error else None


def error_reason(part: Observed[Any]) -> str:
    """Return a part's error, or an empty string if it has none."""
    return part.error or ""


class OsVersion(Record):
    """The kernel and OS release of a system.

    ``kernel`` is running and ``kernels`` are installed. A ``container`` uses its host's kernel.
    """

    kernel: str
    boot_id: str
    release: str = ""
    hostname: str = ""
    container: bool = False
    kernels: tuple[str, ...] = ()
    wants_reboot: bool = False


class InstalledPackageState(Record):
    """Installed package versions by name; ``unfinished`` ones are unpacked or half configured."""

    versions: dict[str, str]
    unfinished: tuple[str, ...] = ()


class KernelModule(Record):
    """A loaded kernel module.

    A ``foreign`` module was built out of tree (DKMS). A ``helper`` is a dependency of other
    modules; new kernels often rename or merge those.
    """

    foreign: bool = False
    helper: bool = False


class KernelModules(Record):
    """The modules of the running kernel.

    ``wanted`` are listed in modules-load.d(5), and ``available`` could be loaded (``None`` if
    unknown). ``devices`` maps each device's modalias to its driver.
    """

    loaded: dict[str, KernelModule] = Field(default_factory=dict)
    wanted: tuple[str, ...] = ()
    built_in: tuple[str, ...] = ()
    available: tuple[str, ...] | None = None
    devices: dict[str, str] = Field(default_factory=dict)


class SystemdUnit(Record):
    """A systemd unit, as ``systemctl show`` reports it.

    ``file`` is its ``UnitFileState``, and ``age_s`` the time since it last became active. A
    ``skipped`` unit has a condition that was not met. A socket ``listens`` at an address or path.
    A ``local`` unit has its file in /etc, so no package provides it. A timer that ``never_fires``
    has no calendar, has not fired in this boot, and is not scheduled to. ``ended_s`` is the time
    since it last stopped, if it has run in this boot, and a ``queued`` unit has a pending job.
    A failed unit has a ``result``, and ``attempt_s`` is the time since its last start began.
    A waiting timer fires in ``next_s``. ``quadlet`` is the file from which Podman generates it.
    ``restart`` is a service's ``Restart=``. ``interval`` is the period of a timer that counts only
    from the last run of its service. A service ``has_side_effects`` if its failure or restart
    affects another unit or the host. One that ``starts_last`` is ordered after graphical.target.
    ``restart_gap_s`` is the usual time between its latest automatic restarts.
    """

    active: str
    sub: str
    file: str = ""
    type: str = ""
    aliases: tuple[str, ...] = ()
    triggers: tuple[str, ...] = ()
    wanted_by: tuple[str, ...] = ()
    requires: tuple[str, ...] = ()
    listens: str = ""
    restarts: int = 0
    age_s: int | None = None
    skipped: bool = False
    local: bool = False
    is_invalid: bool = False
    never_fires: bool = False
    ended_s: int | None = None
    queued: bool = False
    result: str = ""
    attempt_s: int | None = None
    next_s: int | None = None
    quadlet: str = ""
    interval: str = ""
    restart: str = ""
    has_side_effects: bool = False
    starts_last: bool = False
    restart_gap_s: int | None = None

    @property
    def is_up(self) -> bool:
        """Return whether the unit is active."""
        return self.active in ("active", "reloading", "refreshing")


class SystemdState(Record):
    """The state of systemd and its units.

    ``state`` is the output of ``systemctl is-system-running``, and ``started`` distinguishes boots.
    ``units`` are the loaded units, and ``installed`` the names of all unit files. The conditions of
    some cannot hold again: they run in the ``first_boot_only``, or are ``stamped`` by a file.
    ``packages`` has the Debian package of each unit's file. The commands or the ordering of the
    ``setup_units`` show that they set up the network, a firewall, sysctls or mounts. The
    ``pre_start_units`` run a command of the owner before or after each run.
    ``container_starters`` has the custom unit that starts a Docker container, by the latter's name.
    """

    state: str
    started: str = ""
    age_s: int = 0
    units: dict[str, SystemdUnit]
    installed: tuple[str, ...] = ()
    first_boot_only: tuple[str, ...] = ()
    stamped: tuple[str, ...] = ()
    packages: dict[str, str] = {}
    setup_units: tuple[str, ...] = ()
    pre_start_units: tuple[str, ...] = ()
    container_starters: dict[str, str] = {}

    @property
    def triggers(self) -> dict[str, str]:
        """Map each on-demand unit to the active socket, timer or path that starts it."""
        return {it: name for name, unit in self.units.items() if unit.is_up for it in unit.triggers}

    @property
    def triggered(self) -> dict[str, str]:
        """Map each active socket, timer and path unit to the service that it starts."""
        found = {}
        for name, unit in self.units.items():
            stem, _, kind = name.rpartition(".")
            services = [it for it in unit.triggers if it.endswith(".service")]
            if kind == "socket" and "@" not in stem and all("@" in it for it in services):
                services = [f"{stem}@0.service"]  # Accept=yes starts an instance per connection
            if unit.is_up and services:
                found[name] = services[0]
        return found

    def is_installed(self, name: str) -> bool:
        """Return whether a unit is loaded, or has a file or a template."""
        return name in self.units or re.sub(r"@.*\.", "@.", name) in self.installed

    @property
    def booting(self) -> bool:
        """Return whether the system is still booting."""
        return self.state in ("initializing", "starting")


class ListeningPort(Record):
    """A listening port. ``loopback`` means loopback only; an unknown ``program`` or ``unit`` is
    empty.
    """

    loopback: bool = False
    program: str = ""
    unit: str = ""
    addresses: tuple[str, ...] = ()


class ListeningPorts(Record):
    """The listeners by port (``53/udp``), and the start of the kernel's ephemeral port range."""

    listeners: dict[str, ListeningPort]
    random_from: int = RANDOM_PORTS


class ContainerState(Record):
    """A Docker container; a ``temporary`` one is a command that runs in the foreground.

    ``ended_s`` is the time since it stopped. ``first_check_s`` is the interval of a health check
    that has not run yet. ``has_start_error`` is whether Docker failed to start it, if known.
    """

    name: str
    image: str
    image_id: str
    status: str
    health: str = ""
    restarts: int = 0
    age_s: int | None = None
    temporary: bool = False
    restart: str = ""
    id: str = ""
    ended_s: int | None = None
    first_check_s: int = 0
    has_start_error: bool | None = None


class RunningContainer(Record):
    """A running container.

    Attributes:
        published: The host's addresses and ports for each of its own ports.
        peers: The addresses on its own networks that its environment or command names.
        one_off: Whether it looks like a job: it publishes nothing, and is not meant to be kept.
        on_demand: Whether a proxy starts it for a request, and stops it when it is idle.
        health: The status of a Podman container's health check, if it has one.
        user: The user who runs a rootless Podman container.
        restart: Its restart policy, or ``remove`` if it is removed when it stops.
        compose_edit: Unused; states of version 0.6.0 have a command here.
        id: The start of its id, as ``image_id`` is that of its image's.
        fixed_addresses: Those of its ``addresses`` that its definition sets.
        contested_addresses: Those of them that Docker may give to another container at a boot.
        ephemeral_databases: The directories of its databases that are in its writable layer or an
            anonymous volume, if that was read. Those of SQLite have the seconds from the creation
            of the container to the last write.
    """

    engine: str
    name: str
    image: str
    published: dict[str, tuple[tuple[str, int], ...]] = {}
    addresses: tuple[str, ...] = ()
    peers: tuple[str, ...] = ()
    one_off: bool = False
    on_demand: bool = False
    health: str = ""
    user: str = ""
    restart: str = ""
    compose_edit: str = ""
    fixed_addresses: tuple[str, ...] = ()
    contested_addresses: tuple[str, ...] = ()
    id: str = ""
    image_id: str = ""
    ephemeral_databases: dict[str, float | None] | None = None


class AddressInterfaceInfo(Record):
    """The interface of an address. ``kind`` is empty for a NIC; a ``dynamic`` address is leased."""

    name: str
    kind: str = ""
    dynamic: bool = False


class Ext4Errors(Record):
    """The errors that ext4 has recorded since its last check.

    Attributes:
        first_at: The Unix time of the first one.
        stop_writes: Whether the latest one, or any under this mount's options, stops all writes.
        since_mount: Whether the latest one occurred in this mount, if that is known.
    """

    count: int = 0
    first_at: int = 0
    stop_writes: bool = False
    since_mount: bool | None = None


class MountedFilesystemState(Record):
    """A mounted file system.

    Attributes:
        identity: Names its source across boots, if that is possible.
        options: The options with which it can be mounted again, if no file has them.
        server: The address of its NFS or SMB server.
        device: The kernel's name of its block device.
        backing_file: The image behind a loop device, in which it begins at ``backing_offset``.
        failure: Why the kernel refuses writes to it; ``failed_at`` is a Unix time.
        lost_lock_at: The timestamp of the kernel's latest message about a lost NFS lock.
        unchecked: Why the kernel's state of it could not be read.
    """

    source: str
    type: str
    writable: bool = True
    identity: str = ""
    options: tuple[str, ...] = ()
    server: str = ""
    device: str = ""
    backing_file: str = ""
    backing_offset: int = 0
    failure: str = ""
    failed_at: float | None = None
    errors: Ext4Errors | None = None
    lost_lock_at: float = 0
    unchecked: str = ""


class NetworkMountState(Record):
    """The ``error`` of a request to a network mount, and the number of files beneath it.

    ``hidden_names`` are the newest of those that were written since an earlier state.
    """

    error: str = ""
    hidden_files: int | None = None
    hidden_names: tuple[str, ...] = ()


class StrayFiles(Record):
    """The ``count`` of new local files below a mount point, and the ``names`` of the newest."""

    count: int
    names: tuple[str, ...]


class FirewallState(Record):
    """The packet filter, without ban lists, counters and comments.

    Attributes:
        chains: The owner's rules by chain, as text.
        nat_of: The programs, such as Docker, that have added NAT rules of their own.
        nft: The rules in the JSON of nft(8), for evaluation.
        iptables: The filter table of iptables-save(8), by IP version, for evaluation.
        ipsets: The members of each short IP set whose members do not expire.
    """

    chains: dict[str, tuple[str, ...]] = {}
    nat_of: tuple[str, ...] = ()
    nft: str = ""
    iptables: dict[int, tuple[str, ...]] = {}
    ipsets: dict[str, tuple[str, ...]] = {}


class ServiceProbeRequest(Record):
    """A read-only request to an identified listener.

    Attributes:
        endpoint: The listener: ``80/tcp``, or ``container web 80/tcp``.
        owner: Its unit, or ``container KEY``.
        listens_on: The host's addresses at which it listens.
        name: The virtual host, or the DNS name.
        path: The HTTP path, or the type of the DNS record.
        fields: The fields of an application's status page to record.
        upstreams: Where the server passes the request.
        roots: The directories from which the server answers it.
        guarded: Whether the server has access rules for it.
        rate_limited: Whether the server rejects it with 503 if it is repeated soon.
        lan: Whether the host sends it to its own LAN address, rather than to the loopback.
        lease_file: The file with the DHCP lease that provides the name until ``lease_end``.
        dynamic_zone: The zone of the name, if updates or transfers may change its records.
        manager: The program that generates a DNS server's configuration; only for the root.
        side_address: The address at which the host sends it, as a client on a further network.
        outside: Whether the harness sends it, rather than the host.
        network: The LAN on which a container has its own address, which the host cannot reach.
        is_entry_point: Whether ``endpoint`` names a way into a Kubernetes cluster, and no listener.
            ``is_published`` and ``via`` are those of its ``PodNetworkEndpoint``.
        exposed_on: The host's LAN, if it has the entry point's address.
    """

    id: str
    protocol: str
    endpoint: str
    owner: str
    port: int
    address: str = ""
    listens_on: tuple[str, ...] = ()
    container: bool = False
    tls: bool = False
    name: str = ""
    path: str = ""
    fields: tuple[str, ...] = ()
    upstreams: tuple[str, ...] = ()
    roots: tuple[str, ...] = ()
    guarded: bool = False
    rate_limited: bool = False
    lan: bool = False
    lease_file: str = ""
    lease_end: int = 0
    dynamic_zone: str = ""
    manager: str = ""
    side_address: str = ""
    outside: bool = False
    network: str = ""
    is_entry_point: bool = False
    is_published: bool = False
    via: str = ""
    exposed_on: str = ""

    @property
    def host_port(self) -> str:
        """Return the host's port with its transport, such as ``53/udp``."""
        return f"{self.port}/{'udp' if self.protocol == 'dns' else 'tcp'}"

    def as_question(self) -> json_types.Question:
        """Return the request in the form that the agent sends."""
        return cast("json_types.Question", self.model_dump())


class ServerCertificate(Record):
    """A server's certificate; ``valid`` means that it is within its period of validity."""

    names: tuple[str, ...]
    valid: bool
    self_signed: bool


class ServiceProbeReply(Record):
    """The reply to a ``ServiceProbeRequest``, or its ``error``, or why it was ``skipped``.

    Attributes:
        status: The first HTTP status; ``final`` is that after redirects within the site.
        page: The kind of a page that stands in for an application, such as a set-up page.
        digest: A digest of a page's title, or of the addresses in a DNS reply.
        size: The bytes of a page, up to the limit of a read.
        shows_error: Whether a page has the text of a program's error.
        resource_hosts: The servers in the URLs of a page's scripts and style sheets; not stored.
        result: The reply in protocols other than HTTP.
        refused: Whether a ban tool may count the request, so that it must not be repeated.
    """

    status: int = 0
    final: int = 0
    redirect: str = ""
    page: str = ""
    digest: str = ""
    size: int = 0
    shows_error: bool = False
    resource_hosts: tuple[str, ...] = Field(default=(), exclude=True)
    values: dict[str, str] = {}
    result: str = ""
    certificate: ServerCertificate | None = None
    error: str = ""
    skipped: str = ""
    refused: bool = False


class ServiceProbeExchange(Record):
    """A question with its answer."""

    question: ServiceProbeRequest
    answer: ServiceProbeReply


class DatabaseContents(Record):
    """A database's tables, its ``filled`` ones and its bytes, or its keys that never expire.

    ``rows`` is MySQL's estimate, which can be off by half.
    """

    tables: int = 0
    filled: int = 0
    size: int = 0
    keys: int = 0
    rows: int | None = None


class DatabaseServer(Record):
    """A database server with its data directory. A ``cache`` saves nothing."""

    owner: str
    engine: str
    path: str = ""
    databases: dict[str, DatabaseContents] = {}
    cache: bool = False
    read_only: bool | None = None
    refused: bool = False
    skipped: str = ""
    failed: str = ""


class ServiceDirectoryState(Record):
    """What a service or container sees at a path that it uses.

    Attributes:
        role: How the owner names the path, such as ``volume /data`` or ``option --root``.
        source: The host's path of a volume.
        kind: ``directory``, ``file``, ``socket``, ``device`` or ``missing``.
        detached: Whether the host has something else at ``source`` than the container sees.
        uncounted: Why the files were not counted: ``scratch`` or ``denied``.
        unreadable: How many of the files their permissions deny to the owner, if that is known.
        complete: Whether the count ended within its limit.
        sqlite: The bytes in use of each SQLite database.
        sqlite_filled: How many of its tables have rows, if that could be read.
        unused: Whether it was read only because an earlier state has it.
    """

    owner: str
    role: str
    path: str
    source: str = ""
    kind: str = ""
    file_system: str = ""
    is_remote: bool = False
    writable: bool = True
    detached: bool = False
    uncounted: str = ""
    files: int = 0
    bytes: int = 0
    empty: int = 0
    unreadable: int | None = None
    complete: bool = True
    sqlite: dict[str, int] = {}
    sqlite_filled: dict[str, int] = {}
    unused: bool = False
    error: str = ""
    skipped: str = ""


_NOT_READ: Observed[Any] = NOT_READ.as_part("")


class ResourceServedByDaemon(Record):
    """Something that the daemon of ``owner`` has in working order, such as a DNS zone.

    A proxy's backend (``is_backend``) may run on another machine.
    """

    owner: str
    is_backend: bool = False


class ScheduledJobFiles(Record):
    """The files that a job of a timer, socket, path unit or crontab needs.

    ``unread`` ones are on a network mount or a sleeping disk. ``digest`` identifies the paths that
    its commands name. ``obstacles`` has the advice for each other reason why the job cannot start;
    early formats have ``None``. Without ``has_advice``, its values are withdrawn commands.
    """

    present: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()
    obstacles: dict[str, str] | None = None
    has_advice: bool = False
    digest: str = ""


class UnixSocket(Record):
    """A listening Unix socket, with the users and groups besides root that may connect."""

    owner: str
    clients: tuple[str, ...] = ()
    gid: int | None = None


class UnsavedChange(Record):
    """Something that a running service relies on, and that a boot may not provide again.

    Attributes:
        kind: The ``permissions`` of a socket or device, a ``directory`` in /run, a ``group`` that
            its user has left, the missing ``source`` of a container's mount, a ``link`` in /dev,
            or an open ``file`` that its user may no longer write.
            A ``setting`` is ``now`` in effect, while the file ``path`` has the value ``at_boot``.
        owner: The unit, or ``container KEY``; empty if no user of the change is known. For a
            setting, the subject of the loss that a comparison would report.
        now: The mode and owner of ``path``; ``at_boot`` has those that a boot sets, if known.
        group: The group that gives access after a boot, or that was left; ``gid`` is its id.
        changed_s: When the change was made, on the host's monotonic clock.
        doubt: What would prevent a loss, to follow "unless"; empty if the loss is certain.
    """

    kind: Literal["permissions", "directory", "group", "source", "link", "file", "setting"]
    owner: str
    setting: str = ""
    path: str = ""
    now: str = ""
    at_boot: str = ""
    group: str = ""
    gid: int | None = None
    changed_s: float | None = None
    doubt: str = ""


class FailedCheck(RecordWithFix):
    """A check that predicted the loss of its ``items`` when a state was read.

    One that ``is_of_host`` lists no items itself, so it has the names in its problem. One that
    ``is_warning`` saw only a risk.
    """

    name: str
    problem: str
    fix: str = ""
    items: tuple[str, ...] = ()
    is_of_host: bool = False
    is_warning: bool = False


class HostState(Record):
    """One host at one moment, with one part for each subject in ``observe.hoststate.subjects``.

    ``gaps`` has the reason for each item that is never read, and ``failures`` the error of each
    that could not be read this time. ``varying`` lists the items that changed by themselves between
    two reads, as ``PART/SUBJECT``; they are not compared. ``restarting`` lists the services that
    kept restarting during the reads before this one. ``clusters`` is added from the views of all
    members, and only to the state of a host that belongs to one. ``taken_at`` is the Unix time at
    which the read began, and the ages of containers count back from ``containers_read_at``.
    ``killed`` has the seconds for which the shutdown waited for each unit, or 0 if they are
    unknown; earlier formats have only the names. ``runs_systemd`` is false only if the system is
    known not to run it.
    ``routing_entries`` has the attributes of ``routes``, which are not compared but serve fixes.
    ``maas_records`` has the name, type and address of the records that MAAS's named serves.
    ``unsaved_changes`` are not compared either: checks predict losses from them.
    ``lost_volumes`` says what is wrong with each volume of an earlier state's stopped containers.
    ``stray_files`` were written since an earlier state, below its mount points that are now bare.
    ``pool_branches`` has the directories that each mergerfs mount combines.
    ``boot_jobs`` is ``None`` if the crontabs were not read.
    """

    # Otherwise each record that contains a state would build this large schema again.
    model_config = ConfigDict(defer_build=False)

    system: Observed[OsVersion] = _NOT_READ
    packages: Observed[InstalledPackageState] = _NOT_READ
    snaps: Observed[dict[str, str]] = _NOT_READ
    modules: Observed[KernelModules] = _NOT_READ
    units: Observed[SystemdState] = _NOT_READ
    ports: Observed[ListeningPorts] = _NOT_READ
    containers: Observed[dict[str, ContainerState]] = _NOT_READ
    files: Observed[dict[str, str]] = _NOT_READ
    user_units: Observed[dict[str, SystemdState]] = _NOT_READ
    podman: Observed[dict[str, str]] = _NOT_READ
    engines: Observed[dict[str, RunningContainer]] = _NOT_READ
    workloads: Observed[dict[str, tuple[int, int]]] = _NOT_READ
    kubernetes: Observed[KubernetesState] = _NOT_READ
    guests: Observed[tuple[str, ...]] = _NOT_READ
    hypervisor: Observed[HypervisorState] = _NOT_READ
    guest_states: dict[str, HostState] = {}
    mounts: Observed[dict[str, MountedFilesystemState]] = _NOT_READ
    network_mounts: Observed[dict[str, NetworkMountState]] = _NOT_READ
    addresses: Observed[dict[str, AddressInterfaceInfo]] = _NOT_READ
    routes: Observed[dict[str, str]] = _NOT_READ
    answers: Observed[dict[str, ServiceProbeExchange]] = _NOT_READ
    shares: Observed[dict[str, str]] = _NOT_READ
    daemons: Observed[dict[str, ResourceServedByDaemon]] = _NOT_READ
    programs: Observed[dict[str, str]] = _NOT_READ
    jobs: Observed[dict[str, ScheduledJobFiles]] = _NOT_READ
    sockets: Observed[dict[str, UnixSocket]] = _NOT_READ
    admins: Observed[dict[str, str]] = _NOT_READ
    behaviour: Observed[HostServiceBehaviour] = _NOT_READ
    databases: Observed[dict[str, DatabaseServer]] = _NOT_READ
    directories: Observed[dict[str, ServiceDirectoryState]] = _NOT_READ
    killed: Observed[dict[str, int] | tuple[str, ...]] = _NOT_READ
    firewall: Observed[FirewallState] = _NOT_READ
    jails: Observed[tuple[str, ...]] = _NOT_READ
    sysctls: Observed[dict[str, str]] = _NOT_READ
    wireguard: Observed[dict[str, str]] = _NOT_READ
    clients: Observed[HostConnectivityState] = _NOT_READ
    name_servers: Observed[tuple[str, ...]] = _NOT_READ
    edited: Observed[tuple[str, ...]] = _NOT_READ
    edit_times: Observed[dict[str, float]] = _NOT_READ
    cluster_view: Observed[MachineClusterReport] = _NOT_READ
    clusters: Observed[HostClusters] = _NOT_READ
    unsaved_changes: Observed[tuple[UnsavedChange, ...]] = _NOT_READ
    custom: dict[str, Observed[dict[str, str]]] = {}
    routing_entries: dict[str, tuple[RoutingEntry, ...]] = {}
    maas_records: tuple[tuple[str, str, str], ...] = ()
    lost_volumes: dict[str, str] = {}
    stray_files: dict[str, StrayFiles] = {}
    pool_branches: dict[str, tuple[str, ...]] = {}
    boot_jobs: tuple[BootJob, ...] | None = None
    taken_at: int = 0
    containers_read_at: int = 0
    gaps: dict[str, str] = {}
    failures: dict[str, str] = {}
    varying: tuple[str, ...] = ()
    restarting: tuple[str, ...] = ()
    failed_checks: tuple[FailedCheck, ...] = ()
    runs_systemd: bool = True

    _migrate = model_validator(mode="before")(add_error_kinds)

    def __reduce__(self) -> tuple[object, ...]:
        """Pickle the state as JSON, because pickle cannot name pydantic's generic classes."""
        return _unpickle, (self.model_dump_json(),)

    def with_restarting(self, keys: tuple[str, ...]) -> HostState:
        """Return this state with the services marked that kept restarting before it was read."""
        return self.model_copy(update={"restarting": keys})

    @property
    def unread(self) -> dict[str, str]:
        """Return the parts whose reading failed, each with the reason."""
        return {
            name: error_reason(part)
            for name, part in self
            if isinstance(part, Observed) and error_kind(part) is StateReadErrorKind.FAILED
            if name != "unsaved_changes"
        }

    @property
    def uplink_addresses(self) -> tuple[str, ...]:
        """Return the addresses of the interfaces with a default route, without prefix lengths."""
        routes, addresses = self.routes.value or {}, self.addresses.value or {}
        uplinks = {name for route, name in routes.items() if route.startswith("default")}
        return tuple(it.partition("/")[0] for it, at in addresses.items() if at.name in uplinks)


def _unpickle(text: str) -> HostState:
    return HostState.model_validate_json(text)


def module_name(file: str) -> str:
    """Return the name under which the kernel lists the module in this file."""
    return file.rpartition("/")[2].partition(".ko")[0].replace("-", "_")
