"""The records of what services do. Times are seconds on the host's monotonic clock."""

from pydantic import Field

from blackstart.model.hosts.service_units import MAAS_CONTROLLERS
from blackstart.model.values.observed import Record

DOCUMENT_BYTES = 2048
_BULK_SEGMENT_BYTES = 500
_POLL_SEGMENTS = 20


class ServiceRuntimeResource(Record):
    """Something that a service has.

    Attributes:
        id: Its inode or process id, by which two reads recognise it.
        holder: The program that has it.
        is_fleeting: Whether a read just before did not show it.
        recurs: Whether the service also had it in an earlier run.
    """

    id: int = 0
    holder: str = ""
    is_fleeting: bool = False
    recurs: bool = False


class FileDescriptorGroup(ServiceRuntimeResource):
    """The first of ``count`` like descriptors, and the first on which its process listens."""

    count: int = 1
    descriptor: int = 0
    first_listener: int | None = None

    @property
    def precedes_clients(self) -> bool:
        """Return whether its number is too low for a client's request to have opened it."""
        return self.first_listener is None or self.descriptor <= self.first_listener + 1


class OutgoingConnection(FileDescriptorGroup):
    """An outgoing connection. That to a Unix socket has a path, no port and no traffic counts.

    Attributes:
        peer: The unit or container at the other end, if that is on this host.
        held_s: An estimate of its age.
        follows_client: Whether it may have been opened while a client was being served.
        idle_s: The time since it last carried data.
        exchanges: The ``segments`` of data in the direction that had fewer.
        is_busy: Whether it has carried data since a read just before.
    """

    peer: str = ""
    address: str
    port: int = 0
    held_s: int = 0
    follows_client: bool = False
    idle_s: int = 0
    sent: int = 0
    received: int = 0
    segments: int = 0
    exchanges: int = 0
    is_busy: bool = False

    @property
    def is_polling(self) -> bool:
        """Return whether it has had an exchange every few seconds, and the next is not overdue."""
        if self.exchanges < 3 or self.held_s - self.idle_s < 25:
            return False
        interval_s = self.held_s / self.exchanges
        return 2 <= interval_s <= 60 and self.idle_s <= 1.5 * interval_s

    @property
    def is_bulk(self) -> bool:
        """Return whether it has carried large segments, nearly all in one direction."""
        less, more = sorted((self.sent, self.received))
        if self.is_polling and self.segments < _POLL_SEGMENTS * self.exchanges:
            return False
        return more > max(DOCUMENT_BYTES, 20 * less, _BULK_SEGMENT_BYTES * self.segments)


class OpenFile(FileDescriptorGroup):
    """An open ``file`` or ``device``, or a file system with an inotify ``watch``.

    Attributes:
        mode: ``read``, ``write`` or ``append``.
        beneath: The mount point that has hidden it since it was opened.
    """

    kind: str = "file"
    mode: str = "read"
    is_locked: bool = False
    is_remote: bool = False
    beneath: str = ""


class RunningProgram(ServiceRuntimeResource):
    """A running program, which started ``delay_s`` after its service.

    ``accounts`` has the users that run it, each with the ids of its groups by name. Its ``role`` is
    ``on demand`` if it runs for clients, and ``worker`` if it serves none, and keeps a connection
    in use to write data.
    """

    delay_s: int = 0
    role: str = ""
    accounts: dict[str, dict[str, int]] = {}


class ServiceListener(ServiceRuntimeResource):
    """A listening port or Unix socket. A setting names a port that ``is_configured``."""

    held_s: int = 0
    is_local: bool = False
    is_configured: bool = False


class LoggedError(Record):
    """A kind of error.

    Attributes:
        source: The log file, or ``output`` for the journal and a container's log.
        times: When it was last logged; ``first_at`` is the first time in this run.
        category: ``access``, ``missing``, ``network``, or nothing if it names no such reason.
        is_severe: Whether it was logged as more than a warning.
        gives_up: Whether it says that the service goes on without something for good.
        is_of_client: Whether it is about a client's request.
        mentions: The digests of the paths, addresses and ports that it names.
        line: Its latest line, for a finding to quote. It is never stored.
    """

    source: str = "output"
    first_at: float = 0
    times: tuple[float, ...]
    category: str = ""
    is_severe: bool = False
    gives_up: bool = False
    is_of_client: bool = False
    mentions: tuple[str, ...] = ()
    line: str = Field(default="", exclude=True, repr=False)


class LogTimeCoverage(Record):
    """A log that was read completely ``since`` a time, and perhaps at the service's start."""

    since: float
    has_start: bool


class SteadyWriteRate(Record):
    """The write calls ``per_second`` of a steady writer, and its longest pause between them."""

    per_second: float
    interval_s: float


class WriteCountPeriod(Record):
    """A count of write calls, with the first and the last read that showed it."""

    count: int
    first_at: float
    last_at: float


class WriteCallCount(Record):
    """The ``count`` of write calls that a service's processes have made.

    Attributes:
        seen_at: The first read that showed this count.
        last_after: The read before that, if there was one in this run.
        confirmed_at: The latest read that showed it again, if any.
        earlier: The latest of the other counts that reads have shown in this run.
        steady: Its rate, if the latest watch of the host found it to write steadily.
    """

    count: int
    seen_at: float
    last_after: float | None = None
    confirmed_at: float | None = None
    earlier: tuple[WriteCountPeriod, ...] = ()
    steady: SteadyWriteRate | None = None

    @property
    def period(self) -> WriteCountPeriod:
        """Return the period in which reads have shown this count."""
        last_at = self.confirmed_at or self.seen_at
        return WriteCountPeriod(count=self.count, first_at=self.seen_at, last_at=last_at)


class ServiceBehaviour(Record):
    """What a unit or container does.

    Attributes:
        version: A digest that changes with its program.
        clients: The number of connections that it has accepted.
        earlier_connections: The keys of the connections in earlier reads of this run; not stored.
        named_sockets: The Unix sockets in its arguments and environment, each with the owner that
            listens there.
        has_name_server: Whether a container's resolv.conf names one.
        configured_devices: Whether it may use each device that its settings name.
        reserved: For each group that it has lost, a path to which that group gave access.
        sockets: The inodes of its sockets, if it has only a few.
        blocked: The programs with a thread that is stuck in uninterruptible sleep.
        errors: The errors of this run, by the digest of their template.
        earlier_errors: The digests of the errors of earlier runs.
        gaps: Why one of these fields is incomplete, by its name.
    """

    start: float
    version: str = ""
    clients: int = 0
    processes: dict[str, RunningProgram] = {}
    connections: dict[str, OutgoingConnection] = {}
    earlier_connections: frozenset[str] = Field(default=frozenset(), exclude=True)
    files: dict[str, OpenFile] = {}
    listeners: dict[str, ServiceListener] = {}
    named_sockets: dict[str, str] = {}
    has_name_server: bool | None = None
    configured_devices: dict[str, bool] = {}
    reserved: dict[str, str] = {}
    sockets: tuple[int, ...] | None = None
    blocked: tuple[str, ...] = ()
    writes: WriteCallCount | None = None
    logs: dict[str, LogTimeCoverage] = {}
    errors: dict[str, LoggedError] = {}
    earlier_errors: tuple[str, ...] = ()
    gaps: dict[str, str] = {}

    @property
    def groups(self) -> dict[str, int]:
        """Return the groups of all its processes that do not run as root."""
        accounts = (own for program in self.processes.values() for own in program.accounts.values())
        return {name: number for groups in accounts for name, number in groups.items()}

    def is_same_run(self, other: ServiceBehaviour) -> bool:
        """Return whether two reads in one boot saw the same start of the service."""
        return abs(self.start - other.start) < 1


class UpcomingCronJobs(Record):
    """The owners that run ``scripts``, and the time until cron or at starts its next job."""

    scripts: tuple[str, ...] = ()
    next_job_s: int


class HostServiceBehaviour(Record):
    """The services by owner, read ``now``, and the periods in which blackstart sent requests.

    ``taken_at`` is ``now`` as a Unix time. ``unix_listeners`` has the program behind each path.
    """

    services: dict[str, ServiceBehaviour]
    now: float
    taken_at: float = 0
    requests: tuple[tuple[float, float], ...] = ()
    unix_listeners: dict[str, str] | None = None
    upcoming: UpcomingCronJobs | None = None

    def sharing_work_with(self, owner: str) -> list[ServiceBehaviour]:
        """Return a service, and those that may take over some of its work at a restart."""
        owners = MAAS_CONTROLLERS if owner in MAAS_CONTROLLERS else (owner,)
        return [self.services[name] for name in owners if name in self.services]

    def unix_time(self, time: float) -> float:
        """Convert a time on the host's monotonic clock to a Unix time."""
        return self.taken_at - self.now + time

    def is_during_requests(self, time: float) -> bool:
        """Return whether a request of blackstart may have caused what was logged at a time."""
        return any(start - 0.1 <= time <= end + 0.3 for start, end in self.requests)
