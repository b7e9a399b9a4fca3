"""Format drills, findings and ``verify`` results for the textfile collector of node_exporter.

Names and units follow the conventions of Prometheus: base units, timestamps instead of ages
(``time() - METRIC`` gives the age), and one series of 0 or 1 for each verdict.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta

from blackstart.model.outages.operation import PlannedOperation
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.workloads import FIGURES
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.table import overdue_findings
from blackstart.reports.history.proofs import ProofState, ScenarioProof
from blackstart.reports.history.record import ScenarioHistory
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.verify.automation.watch.state import DECISION_WORDS, WatchState
from blackstart.verify.verification.status import SiteStatus

DECISIONS = ("go", "no-go", "unproven")
"""The values of ``decision`` in the JSON output of ``verify``."""
Labels = Mapping[str, str]


@dataclass
class PrometheusGauge:
    """A Prometheus gauge with its name, help text and series."""

    name: str
    about: str
    series: list[tuple[Labels, float]] = field(default_factory=list)

    def __str__(self) -> str:
        lines = [f"# HELP {self.name} {self.about}", f"# TYPE {self.name} gauge"]
        for labels, value in self.series:
            named = ",".join(f'{key}="{_escape_label(text)}"' for key, text in labels.items())
            lines.append(f"{self.name}{{{named}}} {value!r}")
        return "\n".join(lines) + "\n"


def _escape_label(text: str) -> str:
    return text.replace("\\", "\\\\").replace("\n", "\\n").replace('"', '\\"')


@dataclass(frozen=True, slots=True)
class LatestGoNoGoDecision:
    """Today's decision for any operation, and when ``verify`` last ran.

    ``by_act`` has the decision for the operation of that run, if it was for a single one.
    """

    decision: str
    at: datetime
    by_act: Mapping[str, str] = field(default_factory=dict)


def current_decision(status: SiteStatus) -> LatestGoNoGoDecision | None:
    """Return a site's decision; ``None`` if it has neither been verified nor has a blocker."""
    decision, last = status.decide(), status.last
    if last is None:
        return (
            LatestGoNoGoDecision(decision.word, datetime.fromtimestamp(0, UTC))
            if decision.blockers
            else None
        )
    if last.act is None:
        return LatestGoNoGoDecision(decision.word, last.taken_at)
    kind, _, node = last.act.partition(":")
    verdict = status.decide(PlannedOperation(kind=kind, node=node or None)).verdict
    if decision.verdict is last.verdict:  # that run also knew the node's undeclared guests
        verdict = last.verdict
    return LatestGoNoGoDecision(decision.word, last.taken_at, {last.act: DECISION_WORDS[verdict]})


def metrics(status: StoredSiteStatus, decided: LatestGoNoGoDecision | None) -> str:
    """Return a site's metrics in the Prometheus text format, omitting those without a series."""
    inventory, book, today = status.inventory, status.book, status.today
    site, lines = {"site": inventory.site}, [proof.line for proof in status.proofs]
    late = overdue_findings(book, inventory, today)
    gauges = [
        PrometheusGauge(
            "blackstart_status",
            "1 for the verdict that the status page shows.",
            _verdict_series(site, status.headline.verdict),
        ),
        *_proof_gauges(site, status.proofs),
        *_drill_gauges(site, lines),
        *_service_gauges(site, lines),
        *_workload_gauges(site, lines),
        *_twin_drill_gauges(site, status.history.twins),
        PrometheusGauge(
            "blackstart_findings_open",
            "The number of open findings, whose check has not passed since.",
            [(site, len(book.open_findings))],
        ),
        PrometheusGauge(
            "blackstart_findings_overdue",
            "The number of findings that were overdue when this file was written.",
            [(site, len(late))],
        ),
        PrometheusGauge(
            "blackstart_findings_next_due_timestamp_seconds",
            "When the finding with the earliest due date becomes or became overdue.",
            [(site, at) for at in _next_overdue_timestamp(book, inventory, today)],
        ),
    ]
    if decided is not None:
        by_act = {"any": decided.decision, **decided.by_act}
        gauges += [
            PrometheusGauge(
                "blackstart_verify_decision",
                "1 for the present decision, from the last verify and the open findings.",
                [
                    ({**site, "act": act, "decision": it}, float(it == word))
                    for act, word in by_act.items()
                    for it in DECISIONS
                ],
            ),
            PrometheusGauge(
                "blackstart_verify_last_run_timestamp_seconds",
                "When verify last ran.",
                [({**site, "act": act}, decided.at.timestamp()) for act in by_act],
            ),
        ]
    return "".join(str(gauge) for gauge in gauges if gauge.series)


def watch_metrics(watch: WatchState | None) -> str:
    """Return the metrics of a site's nightly watch; empty if it has never run."""
    if watch is None or watch.verdict is None or watch.last_run is None:
        return ""
    site, decision = {"site": watch.site}, DECISION_WORDS[watch.verdict]
    gauges = (
        PrometheusGauge(
            "blackstart_watch_decision",
            "1 for the decision of the nightly watch, which includes the latest twins.",
            [({**site, "decision": it}, float(it == decision)) for it in DECISIONS],
        ),
        PrometheusGauge(
            "blackstart_watch_last_run_timestamp_seconds",
            "When the nightly watch last ran.",
            [(site, watch.last_run.timestamp())],
        ),
        PrometheusGauge(
            "blackstart_watch_deadline_timestamp_seconds",
            "The time after which the next run of the nightly watch counts as missed.",
            [(site, watch.deadline.timestamp())] if watch.deadline else [],
        ),
        PrometheusGauge(
            "blackstart_watch_undelivered_notifications",
            "The number of notifications that are waiting to be sent again.",
            [(site, len(watch.outbox))],
        ),
    )
    return "".join(str(gauge) for gauge in gauges if gauge.series)


def _verdict_series(labels: Labels, actual: Verdict) -> list[tuple[Labels, float]]:
    return [({**labels, "verdict": verdict.value}, float(verdict is actual)) for verdict in Verdict]


def _proof_gauges(site: Labels, proofs: Iterable[ScenarioProof]) -> tuple[PrometheusGauge, ...]:
    verdict = PrometheusGauge(
        "blackstart_drill_verdict", "1 for the scenario's verdict, as the status page shows it."
    )
    expiry = PrometheusGauge(
        "blackstart_drill_pass_expiry_timestamp_seconds",
        "When the last pass becomes too old to count; 0 if none has passed.",
    )
    for proof in proofs:
        labels = _drill_labels(site, proof.line)
        verdict.series += _verdict_series(labels, proof.verdict)
        if proof.state is not ProofState.RETESTED:
            expiry.series.append((labels, proof.expires.timestamp() if proof.expires else 0.0))
    return verdict, expiry


def _drill_gauges(site: Labels, lines: Iterable[ScenarioHistory]) -> tuple[PrometheusGauge, ...]:
    recovery = PrometheusGauge(
        "blackstart_drill_recovery_seconds",
        "The time until everything had recovered in the last drill.",
    )
    budget = PrometheusGauge("blackstart_drill_budget_seconds", "The time allowed for recovery.")
    last = PrometheusGauge(
        "blackstart_drill_last_run_timestamp_seconds", "When the last drill started."
    )
    proven = PrometheusGauge(
        "blackstart_drill_last_pass_timestamp_seconds",
        "When the last drill that passed started; 0 if none has passed.",
    )
    strength = PrometheusGauge(
        "blackstart_drill_strength",
        "1 for the strength of the drill that has the verdict. A weaker pass replaces no failure.",
    )
    for line in lines:
        labels, drill = _drill_labels(site, line), line.reported_drill
        if drill.strength.qualifies_result:
            strength.series.append(({**labels, "strength": drill.strength.describe()}, 1.0))
        if drill.recovery_s is not None:
            recovery.series.append((labels, drill.recovery_s))
        budget.series.append((labels, drill.budget_s))
        last.series.append((labels, line.newest_drill.started.timestamp()))
        proven.series.append(
            (labels, line.last_passed_at.timestamp() if line.last_passed_at else 0.0)
        )
    return recovery, budget, last, proven, strength


def _drill_labels(site: Labels, line: ScenarioHistory) -> Labels:
    target = ",".join(line.targets)
    return {**site, "scenario": line.scenario, "fault": line.fault, "target": target}


def _service_gauges(site: Labels, lines: Iterable[ScenarioHistory]) -> tuple[PrometheusGauge, ...]:
    measure = PrometheusGauge(
        "blackstart_drill_recovery_measure",
        "1 for what the last drill's recovery time covers: probes, or services too.",
    )
    recovery = PrometheusGauge(
        "blackstart_drill_service_recovery_seconds",
        "The time until a compared service had recovered in the last drill.",
    )
    for line in lines:
        labels, drill = _drill_labels(site, line), line.reported_drill
        if drill.recovery_s is not None:
            measure.series.append(({**labels, "measure": drill.measure}, 1.0))
        recovery.series += [
            ({**labels, "host": host.host, "service": outage.service}, seconds)
            for host in drill.services
            for outage in host.services
            if (seconds := host.recovery_of(outage)) is not None
        ]
    return measure, recovery


def _workload_gauges(site: Labels, lines: Iterable[ScenarioHistory]) -> Iterable[PrometheusGauge]:
    gauges = {
        name: PrometheusGauge(
            f"blackstart_drill_{name}", f"A workload's {meaning} in the last drill."
        )
        for name, meaning in FIGURES.items()
    }
    for line in lines:
        for workload in line.reported_drill.workloads:
            labels = {**_drill_labels(site, line), "workload": workload.name}
            for name, value in workload.figures():
                gauges[name].series.append((labels, value))
    return gauges.values()


def _twin_drill_gauges(site: Labels, lines: Sequence[ScenarioHistory]) -> Iterator[PrometheusGauge]:
    """Yield the gauges of twin drills: they have their own names, and no recovery times."""
    verdict = PrometheusGauge("blackstart_drill_verdict", "1 for the verdict of the last drill.")
    for line in lines:
        verdict.series += _verdict_series(_drill_labels(site, line), line.reported_drill.verdict)
    _, _, last, proven, _ = _drill_gauges(site, lines)
    for gauge in (verdict, last, proven):
        name = gauge.name.replace("_drill_", "_twin_drill_")
        yield PrometheusGauge(name, gauge.about.replace("drill", "twin drill"), gauge.series)


def _next_overdue_timestamp(
    book: FindingStore, inventory: Inventory, today: date
) -> tuple[float, ...]:
    """Return when the next open, unaccepted finding becomes overdue; empty if none has a date."""
    days = [
        item.due
        for item in book.open_findings
        if item.due is not None and not item.acceptance_reason(inventory, today)
    ]
    ends = (datetime.combine(day, time(), UTC) + timedelta(days=1) for day in sorted(days)[:1])
    return tuple(end.timestamp() for end in ends)
