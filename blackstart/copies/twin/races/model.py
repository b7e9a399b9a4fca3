"""The providers and consumers of a host, and the plan and result of one delayed boot."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from blackstart.model.outages.boot_graph import reachable_parts
from blackstart.model.results import fixes as fix_records

DELAY_S = 45
"""How long providers stay held after everything that does not wait for them has started."""
Pair = tuple[str, str]
"""A consumer and a provider."""


class DependencyProviderKind(Enum):
    """What a provider offers, which determines who may use it without leaving a trace."""

    NETWORK = auto()
    DNS = auto()
    ADDRESS = auto()
    """A service that creates an interface, such as a VPN."""
    MOUNT = auto()
    DATABASE = auto()
    """A database, cache or message broker."""
    SETUP = auto()
    """One of the owner's one-shot units, which may add a mount, an address or a name."""
    SERVICE = auto()
    """Any other service. It is tested only against its known consumers."""


@dataclass(frozen=True, slots=True)
class DelayableDependency:
    """Something that can be held back.

    Attributes:
        is_silent: Whether it counts as started before it is usable, so that ``After=`` is too weak.
    """

    kind: DependencyProviderKind
    is_silent: bool = False


@dataclass(frozen=True, slots=True)
class ServiceDependencyGraph:
    """The services of a host, and what they use and wait for.

    Attributes:
        uses: The dependencies that were observed or are configured.
        after: What each unit, container or provider directly waits for.
        managers: The system unit that starts each container, and each unit of a user.
        containers: Docker's name for each container.
        setup_units: The units that set up the network, a firewall, sysctls or mounts.
        unsafe_to_retry: The units whose failure or repeated start affects something else.
        oneshots: The units that run to completion.
        gaps: What cannot be tested in a twin.
        helpers: The one-shot units of packages, such as Debian's empty postgresql.service.
        bystanders: The other active services, such as those that start on demand. They are judged
            in every boot, but none is planned for them.
    """

    providers: Mapping[str, DelayableDependency]
    consumers: tuple[str, ...]
    uses: frozenset[Pair] = frozenset()
    after: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    managers: Mapping[str, str] = field(default_factory=dict)
    containers: Mapping[str, str] = field(default_factory=dict)
    setup_units: frozenset[str] = frozenset()
    unsafe_to_retry: frozenset[str] = frozenset()
    oneshots: frozenset[str] = frozenset()
    gaps: tuple[str, ...] = ()
    helpers: frozenset[str] = frozenset()
    bystanders: frozenset[str] = frozenset()
    _predecessors: dict[str, frozenset[str]] = field(
        default_factory=dict, init=False, compare=False, repr=False
    )

    def predecessors(self, name: str) -> frozenset[str]:
        """Return ``name`` and everything that it waits for, directly or not."""
        if name not in self._predecessors:
            self._predecessors[name] = reachable_parts(name, self.after) | {name}
        return self._predecessors[name]

    def blockers(self, name: str) -> frozenset[str]:
        """Return the providers whose hold may keep ``name`` from starting."""
        return self.predecessors(name).intersection(self.providers)

    def delayed_by(self, held: Iterable[str]) -> frozenset[str]:
        """Return the held providers, and those that wait for them."""
        names = frozenset(held)
        return frozenset(name for name in self.providers if self.predecessors(name) & names)

    def used_by(self, consumer: str) -> frozenset[str]:
        """Return the providers that a consumer is known to use."""
        return frozenset(name for name in self.providers if (consumer, name) in self.uses)

    def with_orderings(self, orderings: Iterable[Pair]) -> ServiceDependencyGraph:
        """Return the topology in which the first of each pair also waits for the second."""
        after = dict(self.after)
        for later, earlier in orderings:
            after[later] = (*after.get(later, ()), earlier)
        return replace(self, after=after)


@dataclass(frozen=True, slots=True)
class StartupRaceFix:
    """A shell command that should end a race. It creates ``files`` and adds ``orderings``."""

    command: fix_records.Fix
    files: tuple[str, ...]
    orderings: tuple[Pair, ...] = ()


@dataclass(frozen=True, slots=True)
class DelayedBootPlan:
    """The plan of one boot.

    Attributes:
        awaited: The consumers that should start during the hold.
        timed: The consumers that start last, so that the providers are only ``DELAY_S`` later.
        fixes: All that the twin must have in this boot.
    """

    held: frozenset[str]
    awaited: frozenset[str] = frozenset()
    timed: frozenset[str] = frozenset()
    fixes: tuple[StartupRaceFix, ...] = ()


@dataclass(frozen=True, slots=True)
class DependentServiceFailure:
    """A consumer that did not recover.

    Attributes:
        gave_up_s: How long after its first start it ended for the last time, if it did.
        is_inconclusive: Whether the twin itself may be the cause, as by its slowness.
        lead_s: How long before the release it started.
        mentions: The providers that its errors point to.
    """

    text: str
    evidence: tuple[str, ...] = ()
    gave_up_s: float | None = None
    is_inconclusive: bool = False
    lead_s: float = 0.0
    mentions: frozenset[str] = frozenset()

    @property
    def is_prompt(self) -> bool:
        """Whether the consumer had ended before a delay of ``DELAY_S`` would have been over."""
        return self.gave_up_s is not None and not self.may_be_timeout

    @property
    def may_be_timeout(self) -> bool:
        """Whether it may have taken more than ``DELAY_S``, as a slow boot prolongs a hold."""
        return self.is_inconclusive or (self.gave_up_s or 0) > DELAY_S


@dataclass(frozen=True, slots=True)
class DelayedBootResult:
    """The result of one boot. The order comes from the twin's journal.

    Attributes:
        late: The providers that started only after the release.
        early: The consumers that started ``DELAY_S`` or more before the release.
        waiting: The consumers behind a start job that still ran at the release.
        affected: The consumers that were lost as a consequence of a failure.
        other_losses: What was lost and belongs to no service.
    """

    late: frozenset[str]
    early: frozenset[str]
    waiting: frozenset[str] = frozenset()
    failures: Mapping[str, DependentServiceFailure] = field(default_factory=dict)
    affected: frozenset[str] = frozenset()
    other_losses: tuple[str, ...] = ()
