"""The ``came-back`` invariant: each host runs, answers, keeps and filters what it did before."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from typing import NamedTuple

from blackstart.model.hosts.races import StartupRaceDiagnosis
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.monitor_results import MonitoringComparison
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.k3s_facts import KUBERNETES
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions, rules_for
from blackstart.observe.hoststate.diagnosing.assessment import (
    RecoveryAssessment,
    RecoveryItemResult,
    assess,
)
from blackstart.observe.hoststate.diagnosing.resolver_losses import (
    DnsRegression,
    describe_symptoms,
    dns_losses,
    group_symptoms,
)
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.storage.failures import DAMAGED
lazy from blackstart.model.results.sudo import for_login_of
lazy from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
lazy from blackstart.observe.hoststate.diagnosing.lockout import explain_lockout
lazy from blackstart.observe.hoststate.diagnosing.lost_races import with_lost_races
lazy from blackstart.observe.hoststate.diagnosing.onsets import with_onsets
lazy from blackstart.observe.hoststate.kubernetes.views import cluster_wide_item
lazy from blackstart.observe.hoststate.losses.logs import edited_access_files

NAME = CAME_BACK


class LossCause(NamedTuple):
    """A cause that a measurement has found, and the name of its own judgement if it has one."""

    text: str
    reported_by: str


@dataclass(frozen=True, slots=True)
class HostStatesAroundFault:
    """One host's states around a fault.

    Attributes:
        error: Why the state that is ``None`` could not be read.
        logs: The log of each unit or container that has lost something.
        lockout_risks: The saved settings that could explain a lost login.
        refused_user: The user whose login the host has refused, if that is the ``error``.
        is_optional: Whether it is a guest or a cluster without a login, which need not be readable.
        peers: The names of the site's services by ``ADDRESS:PORT``.
        races: The boot race behind each loss that has one, by key.
        fault: The drill's fault, on this host's clock.
        causes: The causes that measurements have found, by the path of the loss.
    """

    before: HostState | None
    after: HostState | None = None
    error: str = ""
    logs: Mapping[str, Sequence[str]] = field(default_factory=dict)
    lockout_risks: Sequence[str] = ()
    is_optional: bool = False
    peers: Mapping[str, str] = field(default_factory=dict)
    races: Mapping[str, StartupRaceDiagnosis] = field(default_factory=dict)
    fault: FaultWindow | None = None
    monitors: MonitoringComparison = field(default_factory=MonitoringComparison)
    refused_user: str = ""
    causes: Mapping[str, LossCause] = field(default_factory=dict)

    def rules(self, inventory: Inventory, host: str) -> StateComparisonOptions:
        """Return the rules by which this host's states are compared."""
        return replace(rules_for(inventory, host, self.peers), fault=self.fault)

    def assess(self, inventory: Inventory, host: str, today: date) -> RecoveryAssessment | None:
        """Compare the two states; return ``None`` if one of them could not be read."""
        if self.before is None or self.after is None:
            return None
        rules, tolerate = self.rules(inventory, host), inventory.tolerate
        result = assess(host, self.before, self.after, rules, tolerate=tolerate, today=today)
        result = with_diagnoses(with_lost_races(result.with_logs(self.logs), self.races))
        result = with_onsets(result, self.fault)
        losses = (
            replace(loss, explanation=loss.explanation + self.monitors.describe_effects(loss.path))
            for loss in result.losses
        )
        return replace(result, losses=tuple(losses))


def judge_hosts(
    inventory: Inventory,
    records: Mapping[str, HostStatesAroundFault],
    today: date,
    *,
    twin: bool = False,
) -> list[tuple[list[Judgement], HostStateDiff]]:
    """Judge each host, and report a lost resolver or Kubernetes workload only once."""
    results = {host: record.assess(inventory, host, today) for host, record in records.items()}
    symptoms = group_symptoms(
        loss for result in results.values() if result for loss in dns_losses(result)
    )
    reported = {symptom.path for group in symptoms.values() for symptom in group}
    return [
        _judge_result(inventory, result, reported, symptoms, records[host].causes, twin=twin)
        if result
        else judge_unreadable(host, records[host], twin=twin)
        for host, result in results.items()
    ]


def _judge_result(  # noqa: PLR0913
    inventory: Inventory,
    result: RecoveryAssessment,
    reported: set[str],
    symptoms: Mapping[str, Sequence[DnsRegression]],
    causes: Mapping[str, LossCause],
    *,
    twin: bool,
) -> tuple[list[Judgement], HostStateDiff]:
    """Judge one host, without the losses that are ``reported`` with another."""
    host = result.host
    result = result.with_warnings_for_login(inventory)
    results = result.brief_results(Verdict.UNPROVEN if twin else Verdict.FAIL)
    if results:
        judgements = [
            replace(item, reason=item.reason + describe_symptoms(symptoms.get(item.path, ())))
            for item in results
            if (cluster_wide_item(item.path) or item.path) not in reported
        ]
        failed = (item.path for item in judgements if item.verdict is Verdict.FAIL)
        reported.update(filter(None, map(cluster_wide_item, failed)))
        changes = tuple(f"changed: {text}" for text in result.named_changes)
        judgements[:1] = [
            replace(item, evidence=(*item.evidence, *changes)) for item in judgements[:1]
        ]
        return [
            _judge_item(inventory, host, item, causes.get(item.path)) for item in judgements
        ], result.table
    passed = _judgement(
        host,
        Verdict.PASS,
        "; ".join(
            (result.describe_pass(inventory.compare), *result.changes.moves, *result.named_changes)
        ),
        *(f"warning: {warning.text_with_fix}" for warning in result.warnings if warning.fix),
        *(f"not compared: {gap}" for gap in result.uncompared),
    )
    return [passed], result.table


def judge_damage(
    inventory: Inventory, host: str, record: HostStatesAroundFault, today: date
) -> list[Judgement]:
    """Return a failure for each damaged file system, which needs no wait for the recovery."""
    result = record.assess(inventory, host, today)
    results = result.results() if result is not None else ()
    return [_judge_item(inventory, host, item) for item in results if item.problem.kind == DAMAGED]


def _judge_item(
    inventory: Inventory, host: str, item: RecoveryItemResult, cause: LossCause | None = None
) -> Judgement:
    reason, caused_by = (
        (f"{cause.text}: {item.reason}", cause.reported_by) if cause else (item.reason, "")
    )
    judgement = _judgement(host, item.verdict, reason, *item.evidence)
    fix = for_login_of(host, inventory, item.problem.fix_on(host))
    return judgement.model_copy(update={"path": item.path, "caused_by": caused_by}).with_fix(fix)


def _judgement(host: str, verdict: Verdict, reason: str, *evidence: str) -> Judgement:
    return Judgement(name=NAME, target=host, verdict=verdict, reason=reason, evidence=evidence)


def judge_unreadable(
    host: str, record: HostStatesAroundFault, *, twin: bool
) -> tuple[list[Judgement], HostStateDiff]:
    """Judge a host that could not be read before the fault, or after it."""
    error = record.error.removeprefix(f"{host}: ") or "the drill ended first"
    if record.before is None and record.is_optional:
        contents = (
            "its pods, Ingresses and DNS" if host == KUBERNETES else "the inside of the guest"
        )
        return [], HostStateDiff(host=host, uncompared=(f"{contents}: {error}",))
    fix = ""
    if record.before is None:
        reason, verdict = f"its state could not be read before the fault: {error}", Verdict.UNPROVEN
    else:
        reason = f"the login worked before the fault, and now fails: {error}"
        if record.refused_user:
            cause = explain_lockout(host, record.refused_user, record.before)
            reason = cause.problem
            fix = cause.fix
        reason += "".join(f"; {risk}" for risk in record.lockout_risks[:3])
        if files := edited_access_files(record.before):
            reason += f"; edited since the previous boot: {join_first_names(files, 4)}"
        is_lost = bool(record.error) and not twin
        verdict = Verdict.FAIL if is_lost else Verdict.UNPROVEN
    judgement = Judgement(name=NAME, target=host, verdict=verdict, reason=reason).with_fix(fix)
    return [judgement], HostStateDiff(host=host, uncompared=(reason,))
