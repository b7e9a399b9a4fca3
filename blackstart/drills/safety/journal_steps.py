"""Every step of a journal that blackstart reads back. The names of steps and fields are stored."""

from collections.abc import Mapping, Sequence
from typing import Any

from blackstart.drills.safety.journal_data import JournalData, JournalStep, inline, optional
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.values.observed import Record
lazy from blackstart.drills.faults.base import PLAN, FaultPlan
lazy from blackstart.model.faults.strength import FaultStrength
lazy from blackstart.model.hypervisors.restore_points import LatestBackupRecord
lazy from blackstart.model.outages.memory_samples import MemorySeries
lazy from blackstart.model.outages.reboot_times import RebootTimes
lazy from blackstart.model.outages.service_outages import DnsResolverOutage, HostOutages
lazy from blackstart.model.outages.subjects import ProbeTargetTreeNode
lazy from blackstart.model.results.dhcp_results import DhcpServerResult
lazy from blackstart.model.results.host_comparison import HostStateDiff
lazy from blackstart.model.results.monitor_results import MonitoringComparison
lazy from blackstart.model.results.multi_drill import MultiDrillResult
lazy from blackstart.model.results.offline import OfflineResult
lazy from blackstart.model.results.pending_reboot import PendingReboot
lazy from blackstart.model.results.still_down import StillDown
lazy from blackstart.model.results.workloads import WorkloadResult
lazy from blackstart.model.site.canaries import CanaryLocation
lazy from blackstart.model.snapshots.differences import FactDifference
lazy from blackstart.observe.suites.model import SuiteTestOutcome
lazy from blackstart.predict.forecast.model import Forecast, ScoredRecoveryForecast

# --- The drill


class DrillHashChainLink(JournalData):
    """A drill's position in its site's chain of drills.

    ``after`` names the previous drill, and ``hash`` is the hash of its last journal entry at the
    time. Both are empty for the first drill; ``hash`` is also empty if that journal was unreadable.
    """

    number: int
    after: str = ""
    hash: str = ""


NOT_CHAINED = DrillHashChainLink(number=0)


class DrillBegin(JournalStep, step="drill.begin"):
    """The first entry. Twin drills set ``simulated`` too, so that nothing counts them as real."""

    format: int = 1
    scenario: str = ""
    site: str = ""
    targets: Sequence[str] = ()
    fault: str = ""
    budget_s: float
    hold_s: float = 0.0
    test: str | None = None
    by: str = ""
    parts: Mapping[str, Sequence[str]] = frozendict()
    environment: Mapping[str, object] = frozendict()
    subjects: Sequence[ProbeTargetTreeNode] = ()
    simulated: bool = optional(False)
    twin_of: str = optional("")
    test_id: str = optional("")
    run_id: str = optional("")
    user_code: bool = optional(False)
    unattended: bool = optional(False)
    unwatched: bool = optional(False)
    inventory: str | None = optional(None)
    schedule: str | None = optional(None)
    removals: str = optional("")
    waived: Mapping[str, str] = optional(frozendict())
    pending_reboot: PendingReboot | None = optional(None)
    slowness: float = optional(1.0)
    scaled_inventory: bool = optional(False)
    chain: DrillHashChainLink = optional(NOT_CHAINED)

    @property
    def kind(self) -> SiteKind:
        """Where the drill ran."""
        if self.twin_of:
            return SiteKind.TWIN
        return SiteKind.SIMULATED if self.simulated is True else SiteKind.REAL


class DrillJudged(JournalStep, step="drill.judged"):
    verdict: Verdict
    """That of the ``drill.fault`` block. ``DrillEnd`` follows when the test has ended."""


class DrillEnd(JournalStep, step="drill.end"):
    verdict: Verdict
    refused: Sequence[str] = ()
    not_run: str = ""
    plan_only: bool = False


class DrillsCombined(JournalStep, step="test.drills"):
    result: MultiDrillResult = inline()


class PhaseBegin(JournalStep, step="phase.begin"):
    phase: str


class PhaseEnd(JournalStep, step="phase.end"):
    phase: str
    ended: str = "done"


class GuardAnswer(JournalStep, step="guard.answer"):
    guard: str
    refusal: str | None = None
    waived: str | None = None
    because: str = ""


class ScenarioNote(JournalStep, step="scenario.note"):
    text: str = ""
    guest: str = ""
    trial: Mapping[str, Any] | None = None
    """The result of an upgrade in the copy of ``guest``."""


class BlockAfterBoot(JournalStep, step="block.after-boot"):
    targets: Sequence[str] = ()


class DrillRebooting(JournalStep, step="drill.rebooting"):
    uptime_s: float
    clock_sources: Sequence[str]


class DrillResumed(JournalStep, step="drill.resumed"):
    shutdown_s: float | None
    firmware_s: float | None


# --- Faults, and what a drill must remove again


class StoredPlan(JournalData):
    """A ``FaultPlan`` of any version, under its stored keys."""

    fault: str = ""
    target: str = ""
    reversibility: str = ""
    blast_radius: Sequence[str] = ()
    nodes_down: Sequence[str] = ()
    rescue: Sequence[str] = ()
    parameters: Mapping[str, Any] = frozendict()
    prior: Mapping[str, Any] = frozendict()
    off_s: float = 0.0
    later_s: Mapping[str, float] = frozendict()
    needs: Sequence[str] = ()

    @classmethod
    def of(cls, plan: FaultPlan) -> StoredPlan:
        """Return a plan as a journal stores it."""
        return cls.from_document(PLAN.dump_python(plan, mode="json"))

    def parse(self) -> FaultPlan:
        """Return the complete plan. Raises ``ValidationError`` if this version cannot run it."""
        return PLAN.validate_python(self.document())


class FaultPlanned(JournalStep, step="fault.planned"):
    plan: StoredPlan


class FaultReopened(JournalStep, step="fault.reopened"):
    plan: StoredPlan
    """Replaces the plan of a fault which has left DHCP down."""


class StrengthChosen(JournalStep, step="fault.strength"):
    strength: FaultStrength = inline()


class _FaultStep(JournalStep):
    fault: str
    target: str


class FaultProof(_FaultStep):
    proof: str = ""


class FaultInjecting(_FaultStep, step="fault.injecting"): ...


class FaultInjected(_FaultStep, step="fault.injected"): ...


class FaultActive(FaultProof, step="fault.active"): ...


class FaultInactive(FaultProof, step="fault.inactive"): ...


class RevertProven(FaultProof, step="fault.revert-proven"): ...


class FaultStopped(_FaultStep, step="fault.stopped"):
    stop_s: float | None = None


class FaultHeld(JournalStep, step="fault.held"):
    withheld_s: float = 0.0


class FaultHealed(JournalStep, step="fault.healed"):
    holds: bool
    proof: str


class UndoRestarted(JournalStep, step="fault.restored"):
    services: Sequence[str]


class FaultClosed(_FaultStep, step="fault.closed"):
    how: str


class CanaryPlanned(JournalStep, step="canary.planned"):
    location: CanaryLocation = inline()


class CanaryRemoved(JournalStep, step="canary.removed"):
    name: str


# --- Measurements and judgements


class BackupsKnown(JournalStep, step="backups.known"):
    backups: Sequence[LatestBackupRecord]


class ForecastMade(JournalStep, step="forecast"):
    forecast: Forecast = inline()


class ForecastScored(JournalStep, step="forecast.scored"):
    result: str
    returns: tuple[ScoredRecoveryForecast, ...]


class RecoveryAwaited(JournalStep, step="recover.end"):
    missing: Sequence[str] = ()
    lost: Mapping[str, object]


class SuiteRan(JournalStep, step="suite.ran"):
    suite: str
    when: str
    results: Sequence[tuple[str, SuiteTestOutcome, str]]
    error: str | None


class HostsCompared(JournalStep, step="hosts.compared"):
    hosts: Sequence[HostStateDiff] = ()


class FactsCompared(JournalStep, step="differences"):
    differences: Sequence[FactDifference] = ()


class MonitorsCompared(JournalStep, step="monitors.compared"):
    comparison: MonitoringComparison = inline()


class OfflineCompared(JournalStep, step="offline.compared"):
    result: OfflineResult = inline()


class ServicesTimed(JournalStep, step="services.timed"):
    hosts: Sequence[HostOutages] = ()


class ResolversTimed(JournalStep, step="resolvers.timed"):
    resolvers: Sequence[DnsResolverOutage] = ()


class RebootTimed(JournalStep, step="reboot.timed"):
    times: RebootTimes = inline()


class MemorySampled(JournalStep, step="memory.sampled"):
    series: MemorySeries = inline()


class WorkloadsMeasured(JournalStep, step="workloads.measured"):
    workloads: Sequence[WorkloadResult] = ()


class DhcpObserved(JournalStep, step="dhcp.observed"):
    omits_nested_defaults = True
    servers: Sequence[DhcpServerResult] = ()


class ItemsStillDown(JournalStep, step="drill.still-down"):
    items: Sequence[StillDown] = ()


class JudgementMade(JournalStep, step="judgement"):
    judgement: Judgement = inline()


class JudgementMeasured(JournalStep, step="judgement.measured"):
    name: str
    target: str
    seconds: float


class CustomInvariants(JournalStep, step="invariants.custom"):
    names: Sequence[str]


# --- What other processes append later, on their own clocks


class RecoverBegin(_FaultStep, step="recover.begin"): ...


class RecoverEnded(JournalStep, step="recover.ended"):
    holds: bool
    detail: str


class CanaryRecovered(JournalStep, step="canary.recovered"):
    name: str
    detail: str


class Delivery(Record):
    service: str
    arrived: bool
    why: str | None


class PeopleTold(JournalStep, step="people.told"):
    sent: str
    title: str
    to: Sequence[Delivery]
