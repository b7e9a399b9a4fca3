"""Add what a real drill saw of a host to that host's memory: its last read, and its boot.

``verify`` keeps a drill's verdict on a boot. It changes only if an unreadable part becomes
readable, or if a service crashes within 30 minutes of the boot.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property
from pathlib import Path

from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment, assess_in_place
from blackstart.observe.hoststate.model import HostState
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.findings.drill_losses import stored_states
from blackstart.reports.findings.drill_runs import time_span
from blackstart.verify.verification.losses import CONFIRM_AFTER, local_time, state_to_keep
from blackstart.verify.verification.services import service_names
from blackstart.verify.verification.stored_states import (
    DrillVerdict,
    HostStateSnapshot,
    PreRebootBaseline,
    StoredHostRecord,
)


@dataclass(frozen=True)
class DrilledHostStates:
    """A host during one drill. ``after`` is ``None`` unless the drill compared the two states."""

    inventory: Inventory
    summary: DrillSummary
    name: str
    before: HostStateSnapshot
    after: HostStateSnapshot | None

    @cached_property
    def _verdict(self) -> DrillVerdict:
        summary = self.summary
        own = (
            item
            for item in summary.invariants
            if (item.name, item.target) == (CAME_BACK, self.name)
        )
        verdict = worst(judgement.verdict for judgement in own)
        has_failed = summary.verdict is Verdict.FAIL and not summary.has_inherited_verdict
        if self.name in summary.targets and has_failed:
            verdict = Verdict.FAIL
        began, ended = time_span(summary)
        return DrillVerdict(drill=summary.id, began=began, ended=ended, verdict=verdict)

    @cached_property
    def boot(self) -> ObservedBoot | None:
        """The boot that the drill has judged, if there was one."""
        before, after, summary = self.before, self.after, self.summary
        if after is None or after.boot_id == before.boot_id:
            return None
        units = after.state.units.value
        at = max(after.at - timedelta(seconds=units.age_s if units else 0), before.at)
        result = self._compare(before.state, after.state)
        event = f"{self.name} rebooted at {local_time(at)}, in the drill {summary.id}"
        parts = (event, result.coverage.describe(), *(loss.problem.text for loss in result.losses))
        return ObservedBoot(
            host=self.name,
            boot_id=after.boot_id,
            at=at,
            state_at=before.at,
            verdict=self._verdict.verdict,
            summary="; ".join(parts),
            brief=event,
            clean=False if summary.fault in ("power-cut", "hard-reset") else None,
            coverage=result.coverage,
            drill=summary.id,
        )

    def update(self, memory: StoredHostRecord) -> StoredHostRecord:
        """Return the host's memory after this drill, unless a later run has read the host."""
        latest, ended = self.after or self.before, self._verdict.ended
        if memory.at is not None and memory.at >= ended:
            return memory
        if memory.at is None or memory.at < self.before.at:
            memory = memory.in_boot(self.before.boot_id)
        update: dict[str, object] = {"at": ended, "good": tuple(self._baselines(memory))}
        plan = memory.valid_plan(latest.at)
        if plan is None or plan.boot_id != latest.boot_id:  # ``--after`` needs that of ``--before``
            names = service_names(latest.state)
            update["latest"] = latest
            update["services"] = {name: memory.services.get(name, latest.at) for name in names}
        if self.boot is not None:
            update |= {"boot": self.boot, "pinned": None}
        if self.boot is not None or self.after is None:
            update["drill"] = self._verdict
        return memory.model_copy(update=update)

    def _compare(self, before: HostState, after: HostState) -> RecoveryAssessment:
        return assess_in_place(self.inventory, self.name, before, after, self.before.at.date())

    def _baselines(self, memory: StoredHostRecord) -> Iterator[PreRebootBaseline]:
        """Yield what remains to be judged: of earlier reboots, and then of the drill's own."""
        for baseline in memory.good:
            if not baseline.is_judged:
                yield from self._narrowed(baseline)
            elif baseline.missing:
                yield baseline.without_confirmation()
        if self.boot is not None and self.after is not None:
            result = self._compare(self.before.state, self.after.state)
            lost = {key for loss in result.losses for key in loss.keys}  # these have findings
            confirm_at = self.boot.at + CONFIRM_AFTER
            baseline = PreRebootBaseline(
                snapshot=self.before, confirm_at=confirm_at, is_of_drill=True
            )
            if kept := state_to_keep(baseline, replace(result, losses=()), self.after.at):
                yield kept.model_copy(update={"returned": tuple(sorted({*kept.returned} - lost))})

    def _narrowed(self, baseline: PreRebootBaseline) -> Iterator[PreRebootBaseline]:
        """Limit a reboot that no run has judged to what was missing when the drill began."""
        result = self._compare(baseline.snapshot.state, self.before.state)
        suspects = {key for loss in result.losses for key in loss.keys}
        suspects |= {problem.key for problem in result.unread if not problem.final}
        if baseline.suspects is not None:
            suspects &= {*baseline.suspects}
        if suspects or self.boot is None:
            yield baseline.model_copy(update={"suspects": tuple(sorted(suspects))})


def drilled_hosts(
    inventory: Inventory, drills: Path, summary: DrillSummary
) -> Iterator[DrilledHostStates]:
    """Yield each host with a login whose state a drill has stored."""
    if summary.marks.injected_at is None:
        return
    began, ended = time_span(summary)
    compared = {host.host for host in summary.hosts}
    for name in hosts_with_login(inventory):
        before, after = _states_with_guests(drills, summary.id, name)
        if before is None or (first := _snapshot(before, began)) is None:
            continue
        last = None
        if after is not None and name in compared:
            update = {"varying": before.varying, "gaps": before.gaps | after.gaps, "restarting": ()}
            last = _snapshot(after.model_copy(update=update), ended)
        yield DrilledHostStates(inventory, summary, name, first, last)


def _snapshot(state: HostState, at: datetime) -> HostStateSnapshot | None:
    system = state.system.value
    return HostStateSnapshot(at=at, boot_id=system.boot_id, state=state) if system else None


def _states_with_guests(drills: Path, drill: str, host: str) -> Iterator[HostState | None]:
    """Yield a host's two states as ``verify`` reads them: with its guests that have no login."""
    for index, state in enumerate(stored_states(drills, drill, host)):
        if state is None or state.hypervisor.value is None:
            yield state
            continue
        guests = {
            key: inside
            for key, guest in state.hypervisor.value.guests.items()
            if guest.declared_as and not guest.has_login
            if (inside := stored_states(drills, drill, guest.declared_as)[index])
        }
        yield state.model_copy(update={"guest_states": state.guest_states | guests})
