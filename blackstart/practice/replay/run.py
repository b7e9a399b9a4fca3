"""Replays one drift: apply it, verify, drill, fix, verify again, and reset the rack.

Before any change the drift is recorded on disk, and the rack gets a marker. The fix is run and the
rack reset in any case. A killed process leaves the record and the marker, and the next replay is
refused until the rack has been reset.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from blackstart.errors import BlackstartError, Refusal, Unproven
from blackstart.model.results.verdict import Verdict
from blackstart.practice.replay.judging import GO, label
from blackstart.practice.replay.loading import IncidentReplayCase
from blackstart.practice.replay.model import Changes, IncidentDrill, ScriptStep
from blackstart.practice.replay.records import (
    ReplayDrillResult,
    ReplayRecord,
    ReplayRecordStore,
    ReplayVerifyResult,
    replay_digest,
)
from blackstart.runtime.invocation import blackstart_command

WELL_S = 300.0
"""Seconds in which the site must become healthy: a boot of its machines, and a margin."""
TOLD = 10
"""The maximum number of an unhealthy rack's findings that an error lists."""


class ReplayEnvironmentProtocol(Protocol):
    """The operations on the rack that a replay needs. Each has a timeout and raises
    ``BlackstartError``.
    """

    def reset(self) -> None:
        """Restore the saved state, without any drift or marker."""

    def mark(self, text: str) -> None:
        """Write the file that marks a drift as applied; the next reset removes it."""

    def marked(self) -> str:
        """Return the content of the drift marker file, or an empty string if there is none."""

    def run(self, step: ScriptStep) -> None:
        """Run a step to its end."""

    def wait_until_healthy(self, bound_s: float) -> str:
        """Wait up to ``bound_s`` seconds for a healthy site, and return the problems
        that remain.
        """

    def verify(self, act: str | None, declares: Changes) -> ReplayVerifyResult:
        """Run ``blackstart verify --before ACT`` with these values changed in the inventory."""

    def drill(self, drill: IncidentDrill, declares: Changes, directory: Path) -> ReplayDrillResult:
        """Run the scenario, with its files below ``directory``."""


@dataclass
class _PartialReplayResult:
    """The results of a replay so far."""

    before: ReplayVerifyResult | None = None
    drill: ReplayDrillResult | None = None
    after: ReplayVerifyResult | None = None
    trouble: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class IncidentReplayRunner:
    """Replays drifts on a rack, one after the other; ``say`` reports progress."""

    bench: ReplayEnvironmentProtocol
    records: ReplayRecordStore
    say: Callable[[str], None]

    def reset_and_record_baseline(self) -> None:
        """Reset the rack, and record the findings of the unchanged site as the baseline.

        Raises ``Refusal`` if an earlier process may have left a misconfiguration applied. Raises
        ``Unproven`` if the rack is already unhealthy or has findings, because the effects of a
        misconfiguration could not be told apart from those.
        """
        self._refuse_if_drift_applied()
        self.bench.reset()
        if self.records.load_baseline() is None:
            self.say("healthy: verify")
            ill = self.bench.wait_until_healthy(WELL_S)
            if ill:
                raise Unproven(f"the rack is unhealthy, so no drift was applied: {ill}")
            seen = self._verify_with_retry(None, {})
            _require_clean_baseline(seen)
            self.records.save_baseline(seen)

    def replay_case(self, case: IncidentReplayCase) -> ReplayRecord:
        """Replay one misconfiguration, save the record, and reset the rack.

        Raises ``Refusal`` if an earlier misconfiguration may still be applied. Raises
        ``BlackstartError`` if the reset fails, in which case this one may still be applied.
        """
        self._refuse_if_drift_applied()
        began = time.monotonic()
        taken = _PartialReplayResult()
        self.records.mark_drift_applied(case)
        try:
            self._run_with_fix(case, taken)
        finally:
            took_s = round(time.monotonic() - began, 1)
            try:
                record = self._save_record(case, taken, took_s)
                self.say(f"{case.id}: reset")
            finally:  # a full disk or a closed terminal must not leave a drift
                self.bench.reset()
                self.records.clear_applied_drift()
        return record

    def _save_record(
        self, case: IncidentReplayCase, taken: _PartialReplayResult, took_s: float
    ) -> ReplayRecord:
        record = ReplayRecord(
            incident=case.incident,
            drift=case.name,
            done=replay_digest(self.records.code, case),
            took_s=took_s,
            before=taken.before,
            drill=taken.drill,
            after=taken.after,
            trouble=tuple(taken.trouble),
        )
        self.records.keep(record)
        return record

    def _run_with_fix(self, case: IncidentReplayCase, taken: _PartialReplayResult) -> None:
        drift = case.drift
        try:
            self._apply_and_drill(case, taken)
        except BlackstartError as error:
            taken.trouble.append(str(error))
        except BaseException as error:
            taken.trouble.append(f"interrupted: {type(error).__name__}")
            raise
        finally:
            if drift.fix:
                try:
                    self.say(f"{case.id}: fix")
                finally:  # a closed terminal must not prevent the fix
                    self._apply_fix(case, taken)
        if drift.fix:
            try:
                self._record_health(taken, "after the fix")
                self.say(f"{case.id}: verify again")
                taken.after = self._verify_with_retry(drift.before, drift.declares)
            except BlackstartError as error:
                taken.trouble.append(str(error))

    def _verify_with_retry(self, act: str | None, declares: Changes) -> ReplayVerifyResult:
        """Run ``verify``, and once more if anything is unproven: caches are cold just
        after a boot.
        """
        seen = self.bench.verify(act, declares)
        if any(item.verdict is Verdict.UNPROVEN for item in seen.wrong):
            seen = self.bench.verify(act, declares)
        return seen

    def _apply_and_drill(self, case: IncidentReplayCase, taken: _PartialReplayResult) -> None:
        """Apply the drift, run ``verify``, and run the drill. Raises ``BlackstartError``."""
        drift = case.drift
        self.say(f"{case.id}: {drift.changes}")
        self.bench.mark(case.id)
        for step in drift.apply:
            self.bench.run(step)
        if not drift.shows:
            self._record_health(
                taken,
                "with the drift, which should have no visible effect (a deliberate "
                "misconfiguration)",
            )
        self.say(f"{case.id}: verify --before {drift.before}")
        verify = self.bench.verify if drift.unseen else self._verify_with_retry
        taken.before = verify(drift.before, drift.declares)
        if drift.drill is not None:
            self.say(f"{case.id}: drill {drift.drill.scenario}")
            directory = self.records.directory / "drills" / case.id
            taken.drill = self.bench.drill(drift.drill, drift.declares, directory)

    def _apply_fix(self, case: IncidentReplayCase, taken: _PartialReplayResult) -> None:
        """Run every step of the fix; a failure does not stop the next one."""
        for step in case.drift.fix:
            try:
                self.bench.run(step)
            except BlackstartError as error:
                taken.trouble.append(f"fix: {error}")

    def _record_health(self, taken: _PartialReplayResult, when: str) -> None:
        ill = self.bench.wait_until_healthy(WELL_S)
        if ill:
            taken.trouble.append(f"the site is unhealthy {when}: {ill}")

    def _refuse_if_drift_applied(self) -> None:
        left = self.records.applied_drift()
        if left is None:
            return
        try:
            mark = self.bench.marked()
        except BlackstartError as error:
            mark = f"the practice rack could not be queried: {error}"
        if mark:
            raise Refusal(
                [
                    f"the drift {left} may still be applied ({mark}), leaving the "
                    "practice cluster misconfigured; "
                    f"run: {blackstart_command('rack reset')}"
                ]
            )
        self.records.clear_applied_drift()


def _require_clean_baseline(seen: ReplayVerifyResult) -> None:
    """Raise ``Unproven`` if the unchanged rack has any failing or unproven finding.

    Warnings count too: an existing one would hide that a drift causes it.
    """
    if seen.wrong:
        count = f"{len(seen.wrong)} finding{'s' if len(seen.wrong) > 1 else ''}"
        told = [f"{label(item.key)}: {item.problem}" for item in seen.wrong[:TOLD]]
        more = len(seen.wrong) - len(told)
        told += [f"and {more} more"] if more else []
        raise Unproven(
            f"the unchanged rack already has {count}, so no drift was applied: {'; '.join(told)}"
        )
    if seen.decision != GO:
        raise Unproven(
            f"the decision for the unchanged rack is {seen.decision}, not {GO}, so no "
            "drift was applied"
        )
