"""Judge a host's updates against the last state in which each service worked.

The newest baseline serves all services, and each run replaces it. An older one is kept for the
services that an update has broken, and for a week for those that were not running.
"""

import time
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from blackstart.model.results.finding import SURVIVE_UPDATES, Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.changes_builder import rules_for
from blackstart.observe.hoststate.diagnosing import update_causes
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
    assess,
)
from blackstart.observe.hoststate.diagnosing.boot_causes import read_causes
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.service_fixes import system_units
from blackstart.observe.hoststate.updates.changes import (
    SoftwareUpdate,
    StateWithSoftware,
    find_updates,
)
from blackstart.observe.hoststate.updates.software import read_software
from blackstart.observe.hoststate.waiting.wait_policy import RecoveryWaitPolicy
from blackstart.observe.hoststate.waiting.waiter import HostRecoveryWaiter, boot_budget_s
from blackstart.verify.verification.losses import UNREAD_FOR
from blackstart.verify.verification.previous_boot import PreviousBoot, read_previous_boot
from blackstart.verify.verification.removals import with_side_effects
from blackstart.verify.verification.stored_states import UpdateBaseline
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

MAX_IDLE_BASELINES = 3
"""How many older baselines are kept only for services that were not running."""


@dataclass
class UpdateJudge:
    """Judges the updates of one host in one run. Its methods raise ``DriverError``.

    Attributes:
        accepted: The paths of the losses that the owner has accepted.
        reported: The paths of the losses that a reboot or a drill has caused.
        has_waited: Whether time has passed, so that the state must be read again.
    """

    inventory: Inventory
    reader: HostStateReader
    report: Callable[[str], None]
    accepted: Collection[str] = ()
    reported: Collection[str] = ()
    findings: list[Finding] = field(default_factory=list)
    has_waited: bool = False

    def judge(
        self,
        baselines: Sequence[UpdateBaseline],
        state: HostState,
        read_again: Callable[[], HostState],
    ) -> tuple[UpdateBaseline, ...]:
        """Add the findings, and return the baselines for the next run."""
        software, now = read_software(self.reader.runner, self.reader.host), datetime.now(UTC)
        present = StateWithSoftware(state, software)
        kept: list[UpdateBaseline] = []
        taken: set[str] = set()
        for baseline in baselines:
            remaining = self._judge_one(baseline, present, taken)
            taken.update(baseline.services)
            if remaining.failed or (remaining.services and now - baseline.at < UNREAD_FOR):
                kept.append(remaining)
        if baselines and not self.findings:
            self.findings.append(self._finding(Verdict.PASS))
        if baselines and not software.packages:  # an upgrade must not vanish in a failed read
            software = software.model_copy(update={"packages": baselines[-1].software.packages})
        surplus = [baseline for baseline in kept if not baseline.failed][:-MAX_IDLE_BASELINES]
        state = read_again() if self.has_waited else state
        latest = UpdateBaseline(at=now, state=state, software=software)
        return (*(baseline for baseline in kept if baseline not in surplus), latest)

    def _judge_one(
        self, baseline: UpdateBaseline, present: StateWithSoftware, taken: Collection[str]
    ) -> UpdateBaseline:
        """Compare the host with a baseline. Return that with the services that still need it."""
        before = StateWithSoftware(baseline.state, baseline.software)
        updates = find_updates(self.reader.runner, self.reader.host, before, present)
        comparer = _UpdateComparer(self, baseline, updates, taken)
        idle = _lasting_services(baseline.state) - _running_services(present.state)
        idle = {service for service in idle if comparer.covers(service)}
        if not (updates or baseline.failed):
            return baseline.model_copy(update={"services": tuple(sorted(idle))})
        result = self._wait(comparer, present.state)
        losses = [
            update_causes.with_way_back(loss, comparer.causes(loss, result))
            for loss in result.losses
        ]
        evidence = [f"updated: {update.text}" for update in updates]
        for item in replace(result, losses=tuple(losses)).brief_results():
            finding = self._finding(item.verdict, item.reason).model_copy(
                update={
                    "fix": item.problem.fix,
                    "evidence": (*item.evidence, *evidence),
                    "items": (item.item,),
                    "services": item.services,
                    "path": item.path,
                }
            )
            self.findings.append(finding)
        problems = (problem for loss in losses for problem in (loss.problem, *loss.consequences))
        failed = {*map(owner_of, problems)} - {""}
        if result.unread:
            failed.update(baseline.failed)
            idle.update(filter(comparer.covers, _running_services(baseline.state)))
        return baseline.model_copy(
            update={
                "services": tuple(sorted(failed | idle)),
                "failed": tuple(sorted(failed)),
                "judged": tuple(update.text for update in updates),
            }
        )

    def _wait(self, comparer: _UpdateComparer, state: HostState) -> RecoveryAssessment:
        """Give a service that has just started its budget, but only once for each update."""
        inventory, baseline, now = self.inventory, comparer.baseline, time.monotonic()
        policy = RecoveryWaitPolicy(now, 0.0, 0.0)
        if tuple(update.text for update in comparer.updates) != baseline.judged:
            budget_s = boot_budget_s(inventory, self.reader.host)
            ages = _ages_s(state)
            updated = [service for update in comparer.updates for service in update.services]
            updated += baseline.failed
            age_s = min((ages.get(service, 0) for service in updated), default=budget_s)
            policy = RecoveryWaitPolicy(
                now + budget_s, inventory.hold, inventory.settle, warm_up_s=budget_s - age_s
            )
        waiter = HostRecoveryWaiter(self.reader, baseline.state, comparer, policy, time.monotonic)
        result = waiter.run(time.sleep, self.report)
        self.has_waited |= len(waiter.samples) > 1
        return read_causes(self.reader.runner, result)

    def _finding(self, verdict: Verdict, problem: str = "") -> Finding:
        return Finding(
            check=SURVIVE_UPDATES,
            target=self.reader.host,
            verdict=verdict,
            severity=Severity.CRITICAL,
            breaks=FindingImpact.BOOT,
            claim="Every service works as it did before the update of its image or package.",
            problem=problem,
        )


@dataclass
class _UpdateComparer:
    """Compares states with one baseline, and keeps the losses that belong to an update.

    ``taken`` are the services that older baselines judge.
    """

    judge: UpdateJudge
    baseline: UpdateBaseline
    updates: Sequence[SoftwareUpdate]
    taken: Collection[str]
    _journals: dict[frozenset[str], PreviousBoot] = field(default_factory=dict)

    def covers(self, service: str) -> bool:
        """Return whether this baseline has the last state in which a service worked."""
        services = self.baseline.services
        return service in services if services else service not in self.taken

    def causes(
        self, loss: CauseWithRegressions, result: RecoveryAssessment
    ) -> list[SoftwareUpdate]:
        """Return the updates that may have caused a loss.

        What has stopped before an earlier run is not blamed on the later updates of other software.
        """
        service, updates = owner_of(loss.problem), self.updates
        if self.baseline.services and service not in self.baseline.failed:
            updates = [update for update in updates if service in update.services]
        return update_causes.updates_behind(loss, result, updates)

    def __call__(self, after: HostState) -> RecoveryAssessment:
        inventory, host = self.judge.inventory, self.judge.reader.host
        rules = replace(rules_for(inventory, host), allows_stops=True)
        today = datetime.now(UTC).date()
        result = assess(
            host, self.baseline.state, after, rules, tolerate=inventory.tolerate, today=today
        )
        losses = [loss for loss in result.confirmed_losses if self._counts(loss, result)]
        journal = self._read_journal(losses)
        unread = (
            topic
            for topic in result.unread
            if topic.part in update_causes.JUDGED_PARTS and not topic.final
        )
        updated = {
            service.rpartition(" ")[2] for update in self.updates for service in update.services
        }
        ages = {
            key: age_s
            for key, age_s in result.changes.ages.items()
            if key.partition("/")[2] in updated
        }
        result = replace(
            result,
            losses=tuple(loss for loss in losses if not self._is_stopped(loss, result, journal)),
            unread=tuple(unread),
            changes=result.changes.model_copy(update={"ages": ages}),
        )
        return with_side_effects(result, journal.removals)

    def _counts(self, loss: CauseWithRegressions, result: RecoveryAssessment) -> bool:
        service, judge = owner_of(loss.problem), self.judge
        if not self.covers(service) or loss.path in judge.accepted:
            return False
        if update_causes.is_intended(loss, result, self.updates):
            return False
        if service in self.baseline.failed:
            return loss.problem.part in update_causes.JUDGED_PARTS
        return loss.path not in judge.reported and bool(self.causes(loss, result))

    def _read_journal(self, losses: Sequence[CauseWithRegressions]) -> PreviousBoot:
        """Read what the owner has stopped or removed, once for each set of losses."""
        problems, before = [loss.problem for loss in losses], self.baseline.state
        keys, reader = frozenset(problem.key for problem in problems), self.judge.reader
        if keys and keys not in self._journals:
            self._journals[keys] = read_previous_boot(
                reader.runner, reader.host, before, problems, before.taken_at
            )
        return self._journals.get(keys, PreviousBoot())

    def _is_stopped(
        self, loss: CauseWithRegressions, result: RecoveryAssessment, journal: PreviousBoot
    ) -> bool:
        """Return whether the owner has stopped or removed a service, and not a package's script."""
        problem = loss.problem
        if not journal.excuses(problem, result.before):
            return False
        scripts = (
            update_causes.was_stopped_by(problem, update, result.after) for update in self.updates
        )
        return problem.key in journal.removals or not any(scripts)


def _ages_s(state: HostState) -> dict[str, int]:
    """Return for how long each unit and container has been running, or has been stopped."""
    units = system_units(state).items()
    containers = (state.containers.value or {}).items()
    ages = {name: unit.age_s if unit.is_up else unit.ended_s for name, unit in units}
    ages |= {f"container {key}": container.age_s for key, container in containers}
    return {service: age_s for service, age_s in ages.items() if age_s is not None}


def _running_services(state: HostState) -> set[str]:
    units = (name for name, unit in system_units(state).items() if unit.sub == "running")
    return {*units, *_running_containers(state)}


def _running_containers(state: HostState, *policies: str) -> Iterator[str]:
    for key, container in (state.containers.value or {}).items():
        if container.status == "running" and (not policies or container.restart in policies):
            yield f"container {key}"


def _lasting_services(state: HostState) -> set[str]:
    """Return the running services that are meant to run all the time."""
    units = (name for name, unit in system_units(state).items() if unit.file == "enabled")
    containers = _running_containers(state, "always", "unless-stopped")
    return {*units, *containers} & _running_services(state)
