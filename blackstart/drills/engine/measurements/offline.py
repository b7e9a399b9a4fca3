"""Judge the site while a host has no internet."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime

from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.duration_limit import GRACE_S, FaultDurationLimit
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.offline_targets import declared_losses, local_subjects
from blackstart.drills.engine.reminder import wait_reporter
from blackstart.drills.invariants import came_back
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.model.faults.service_target import split_service_key
from blackstart.model.outages.subjects import host_of_subject, subjects_of
from blackstart.model.results.fixes import Fix
from blackstart.model.results.offline import (
    INVARIANT,
    PATH_PREFIX,
    STEP,
    OfflineLoss,
    OfflineResult,
)
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.differences import is_tolerated
from blackstart.observe.hoststate.assessment import RecoveryAssessment
from blackstart.observe.hoststate.causes import owner_of
from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.comparison import OfflineScope, display_name
from blackstart.observe.hoststate.logs import read_logs
from blackstart.observe.hoststate.offline import EXPECTED
from blackstart.observe.hoststate.waiting import HostRecoveryWaiter, boot_budget_s

POLL_S = 3.0
Services = tuple[tuple[str, str], ...]


@dataclass
class OfflineObserver(Measurement):
    """Compares the site with its baseline before the internet returns."""

    _waits: Mapping[str, HostRecoveryWaiter] = field(default_factory=dict)
    _results: dict[str, RecoveryAssessment] = field(default_factory=dict)
    _declared_losses: dict[str, str] = field(default_factory=dict)
    _limit_at: float = math.inf
    _is_comparing: bool = False
    _is_cut_short: bool = False

    def on_fault_active(self) -> None:
        """Start to count the consents' ``max_duration``, which covers the follow-up faults too."""
        plan = self.drill.plan
        hosts = plan.consent_required_from if plan.internet_cut else ()
        consents = (self.site.inventory.may_break(host).get(plan.fault) for host in hosts)
        limits = (consent.max_duration for consent in consents if consent and consent.max_duration)
        self._limit_at = self.site.clock.monotonic() + min(limits, default=math.inf)

    def abort_reason(self) -> DrillAborted | None:
        """End a cut that a slow follow-up fault has kept active for too long."""
        if self._is_comparing or self.site.clock.monotonic() <= self._limit_at + GRACE_S:
            return None
        return FaultDurationLimit(self.site, self.drill.plan, self.site.clock).error()

    def on_hold_end(self) -> None:
        """Wait until everything local works, or its budget or the consent's limit has ended."""
        drill, clock = self.drill, self.site.clock
        if (cut := drill.plan.internet_cut) is None:
            return
        self._is_comparing = True
        self.log.waiting(f"checking the site while {drill.plan.target} has no internet")
        report = wait_reporter(drill.clock, self.log.waiting)
        self._waits = self._begin_waits(cut)
        while True:
            now = clock.monotonic()
            due = {name: wait for name, wait in self._waits.items() if wait.is_due(now)}
            drill.hosts.read_apart(due)
            hosts = [text for wait in self._waits.values() if (text := wait.describe())]
            is_at_limit = clock.monotonic() + POLL_S >= self._limit_at
            awaited = [*hosts, *self._poll_declared(cut, read_facts=is_at_limit or not hosts)]
            if is_at_limit or not awaited:
                self._is_cut_short = bool(awaited)
                break
            report("; ".join(awaited))
            clock.sleep(POLL_S)
        for name, wait in self._waits.items():
            if isinstance(result := wait.outcome, RecoveryAssessment):
                logs = read_logs(wait.reader.runner, name, result.owners, result.before)
                self._results[name] = result.with_logs(logs)

    def _begin_waits(self, cut: InternetCut) -> Mapping[str, HostRecoveryWaiter]:
        drill, inventory = self.drill, self.site.inventory
        scope = OfflineScope(cut, (inventory.domain,))
        deadlines = {
            host: drill.began_at + min(boot_budget_s(inventory, host), drill.options.budget_s)
            for host in drill.hosts.records
        }
        restarted = {plan.target: plan.stopped_services for plan in drill.plans[1:]}
        scopes = {
            host: replace(scope, restarted=self._owners(host, restarted.get(host, ())))
            for host in deadlines
        }
        return drill.hosts.begin_offline_waits(deadlines, scopes, self._tolerances)

    def _owners(self, host: str, keys: Iterable[str]) -> frozenset[str]:
        """Return services as a comparison names them; that knows a container by its project."""
        state = self.drill.hosts.baselines.get(host)
        names = {split_service_key(key)[0] for key in keys}
        containers = (state.engines.value or {}) if state else {}
        return frozenset(
            {*names, *(f"container {key}" for key in containers if containers[key].name in names)}
        )

    def _poll_declared(self, cut: InternetCut, *, read_facts: bool) -> list[str]:
        """Check the inventory's targets, and return those that may still come back in time."""
        drill, inventory = self.drill, self.site.inventory
        budgets = {subject.name: subject.budget_s for subject in subjects_of(inventory)}
        elapsed_s = self.site.clock.monotonic() - drill.began_at
        self._declared_losses = dict(declared_losses(drill, cut, read_facts=read_facts))
        return [
            subject
            for subject in self._declared_losses
            if elapsed_s < min(budgets[subject], drill.options.budget_s)
            if not is_tolerated(subject, self._tolerances, self._today)
        ]

    @property
    def _today(self) -> date:
        return datetime.fromtimestamp(self.site.clock.wall(), UTC).date()

    @property
    def _tolerances(self) -> list[Tolerance]:
        """The inventory's entries, including those that apply only during a cut."""
        return [
            entry.model_copy(update={"path": entry.path.removeprefix(PATH_PREFIX)})
            for entry in self.site.inventory.tolerate
        ]

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Fail for each local service or name that did not work during the cut."""
        plan = self.drill.plan
        if (cut := plan.internet_cut) is None:
            return
        judged = [*self._judge_hosts(), *self._judge_declared()]
        counts = (result.changes.compared for result in self._results.values())
        compared = len(local_subjects(self.drill, cut))
        compared += sum(count.get(kind, 0) for count in counts for kind in ("unit", "container"))
        expected = [
            f"{display_name(owner_of(warning.inner or warning))} on {host}"
            for host, result in self._results.items()
            for warning in result.warnings
            if warning.kind == EXPECTED
        ]
        losses = tuple(loss for loss, _ in judged)
        record = OfflineResult(compared=compared, losses=losses, expected=tuple(expected))
        self.log.write(STEP, **record.model_dump(mode="json"))
        yield from (judgement for _, judgement in judged if judgement is not None)
        if all(loss.verdict is Verdict.PASS for loss in losses):
            reason = "local names resolved and local services answered without the internet"
            if losses:
                reason += f"; tolerated: {join_first_names(loss.label for loss in losses)}"
            if expected:
                reason += f"; expected to need it: {join_first_names(expected)}"
            yield Judgement(name=INVARIANT, target=plan.target, verdict=Verdict.PASS, reason=reason)

    def _judge_hosts(self) -> Iterator[tuple[OfflineLoss, Judgement | None]]:
        for host, wait in self._waits.items():
            if (result := self._results.get(host)) is None:
                reason = f"{host} could not be read during the cut: {wait.outcome}"
                yield self._unproven(host, host, reason)
                continue
            later = self.drill.hosts.records[host].assess(self.site.inventory, host, self._today)
            still_lost = {key for loss in (later.losses if later else ()) for key in loss.keys}
            for loss in result.losses:
                problems = (loss.problem, *loss.consequences)
                services = _services_of(host, problems)
                label = display_name(services[0][1]) if services else host
                evidence = loss.evidence[:-1]  # the last line has the path for all drills
                paths = (loss.path, *loss.other_paths)
                item, judgement = self._failure(host, paths, label, loss.reason, services)
                cause = came_back.NAME if loss.problem.key in still_lost else ""
                yield item, judgement.model_copy(update={"evidence": evidence, "caused_by": cause})
            if result.unread:
                yield self._unproven(host, host, result.unread[0].text)
            tolerated = _services_of(host, (problem for problem, _ in result.tolerated))
            for service in tolerated:
                label = display_name(service[1])
                yield OfflineLoss(label=label, verdict=Verdict.PASS, services=(service,)), None

    def _judge_declared(self) -> Iterator[tuple[OfflineLoss, Judgement | None]]:
        for subject, reason in self._declared_losses.items():
            host = host_of_subject(self.site.inventory, subject) or self.drill.plan.target
            services = ((host, subject),)
            if is_tolerated(subject, self._tolerances, self._today):
                yield OfflineLoss(label=subject, verdict=Verdict.PASS, services=services), None
                continue
            item, judgement = self._failure(host, [subject], subject, reason, services)
            if subject in self.drill.unrecovered:
                judgement = judgement.model_copy(
                    update={"cause": reason, "reason": reason, "fix": ""}
                )
            yield item, judgement

    def _failure(
        self, host: str, paths: Sequence[str], label: str, reason: str, services: Services
    ) -> tuple[OfflineLoss, Judgement]:
        if self._is_cut_short and len(self.drill.plans) > 1:
            reason += "; it may have needed more time than `max_duration:` allows"
            return self._unproven(host, label, reason)
        judgement = Judgement(
            name=INVARIANT,
            target=host,
            verdict=Verdict.FAIL,
            reason=f"{label} needs the internet: {reason}",
            path=PATH_PREFIX + paths[0],
        )
        entries = ", ".join(f"'{PATH_PREFIX}{path}'" for path in paths)
        fix = Fix.advice(f"remove that dependency, or add to `tolerate:` {entries}")
        return OfflineLoss(
            label=label, verdict=Verdict.FAIL, services=services
        ), judgement.with_fix(fix)

    def _unproven(self, host: str, label: str, reason: str) -> tuple[OfflineLoss, Judgement]:
        judgement = Judgement(name=INVARIANT, target=host, verdict=Verdict.UNPROVEN, reason=reason)
        return OfflineLoss(label=label, verdict=Verdict.UNPROVEN), judgement


def _services_of(host: str, problems: Iterable[StateRegression]) -> Services:
    """Return the machine and the name of each unit or container that has one of these problems."""
    services = (
        (problem.subject.partition("/")[0], owner_of(problem.inner))
        if problem.inner
        else (host, owner_of(problem))
        for problem in problems
    )
    return tuple(service for service in dict.fromkeys(services) if service[1])
