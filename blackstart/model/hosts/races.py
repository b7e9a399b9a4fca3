"""Dependencies between the services of a host, and the races that they can lose at boot.

A consumer or provider is a unit, or ``container KEY``. ``NETWORK`` and ``NAMES`` are the providers
that no single unit stands for.
"""

from enum import StrEnum

from pydantic import AwareDatetime, Field

from blackstart.model.results.fix_record import RecordWithFix
from blackstart.model.values.observed import Record

NETWORK, NAMES = "the network", "name resolution"
RACES, CHANGE_RACES = "twin_has_no_boot_race", "twin_change_has_no_boot_race"
"""The checks of ``--races`` for a host as it is, and after a change."""


class DependencyKind(StrEnum):
    """How a consumer was seen to use its provider."""

    CONNECTION = "connection"
    MOUNT = "mount"
    ADDRESS = "address"


class ObservedDependency(Record):
    """An observed use of a provider. ``detail`` is the endpoint, mount point or address."""

    consumer: str
    provider: str
    use: DependencyKind
    detail: str


class StartupRace(Record):
    """A consumer that does not recover if its provider starts ``delay_s`` late.

    ``margin_s`` is how long before the consumer's start the provider was ready in the last real
    boot. It is negative if the provider was ready later.
    """

    consumer: str
    provider: str
    delay_s: float
    margin_s: float | None = None

    @property
    def item(self) -> str:
        """The name of the pair in ``accept:``."""
        return f"{self.consumer} before {self.provider}"

    def describe(self) -> str:
        """Return the race in one sentence."""
        late = describe_delay(self.provider, self.delay_s)
        text = f"{self.consumer} does not recover if {late}"
        if self.margin_s is None:
            return text
        margin = f"{_seconds(abs(self.margin_s))} {'before' if self.margin_s >= 0 else 'after'}"
        return f"{text}; in the last real boot, {self.provider} was ready {margin} it"


class ConfirmedStartupRace(RecordWithFix):
    """A race that a twin has lost. ``outcome`` says whether the ``fix`` helped there."""

    race: StartupRace
    fix: str = ""
    outcome: str = ""
    evidence: tuple[str, ...] = ()


class RaceTestResult(Record):
    """The result of ``--races`` for one host.

    Attributes:
        survived: For each provider that was proven late, the services that recovered.
        suspected: The services that passed a comparison with a warning that a delay caused.
        unproven: Each reason why the test is incomplete.
        is_of_change: Whether the twin was changed first, so that the result is not the host's.
    """

    host: str
    confirmed: tuple[ConfirmedStartupRace, ...] = ()
    survived: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    suspected: tuple[str, ...] = ()
    unproven: tuple[str, ...] = ()
    evidence: tuple[str, ...] = ()
    is_of_change: bool = False

    @property
    def survived_without_warning(self) -> dict[str, tuple[str, ...]]:
        """The services that recovered from every delay of each provider, without a warning."""
        return {
            provider: tuple(name for name in services if self.clears(name, provider))
            for provider, services in self.survived.items()
        }

    @property
    def only_suspected(self) -> tuple[str, ...]:
        """The suspected services that have no confirmed race."""
        confirmed = {entry.race.consumer for entry in self.confirmed}
        return tuple(name for name in self.suspected if name not in confirmed)

    def clears(self, consumer: str, provider: str) -> bool:
        """Return whether a consumer recovered from every delay of a provider, without a warning."""
        if consumer in self.suspected:
            return False
        lost = {(entry.race.consumer, entry.race.provider) for entry in self.confirmed}
        return consumer in self.survived.get(provider, ()) and (consumer, provider) not in lost


class ToleratedBootDelays(Record):
    """The ``services`` that recovered from a delay of each provider in a host's latest test."""

    at: AwareDatetime
    services: dict[str, tuple[str, ...]]


class StartupRaceDiagnosis(RecordWithFix):
    """The explanation of a loss in a real boot, and the command that repairs and prevents it."""

    text: str
    fix: str = ""


def describe_delay(provider: str, delay_s: float) -> str:
    """Return a clause such as "redis.service starts 45 s late"."""
    return f"{provider} starts {_seconds(delay_s)} late"


def _seconds(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds >= 1 else f"{max(seconds, 0.1):.1f} s"
