"""Replays one drift: apply it, verify, drill, fix, verify again, and reset the rack.

Before any change the drift is recorded on disk, and the rack gets a marker. The fix is run and the
rack reset in any case. A killed process leaves the record and the marker, and the next replay is
refused until the rack has been reset.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from blackstart.errors import BlackstartError, Refusal, Unproven
from blackstart.invocation import command_line
from blackstart.model.verdict import Verdict
from blackstart.replay.judging import GO, label
from blackstart.replay.loading import Case
from blackstart.replay.model import Changes, DrillOf, Step
from blackstart.replay.records import Drilled, Records, Replayed, Verified, done_by

WELL_S = 300.0
"""Seconds in which the site must become healthy: a boot of its machines, and a margin."""
TOLD = 10
"""The most findings of an unhealthy rack to show; ``blackstart verify`` shows all."""


class Bench(Protocol):
    """The rack for a replay. Every call is bounded, and raises ``BlackstartError`` on failure."""

    def reset(self) -> None:
        """Restore the saved state, without any drift or marker."""

    def mark(self, text: str) -> None:
        """Write the marker, which disappears with the next reset."""

    def marked(self) -> str:
        """The marker's content; empty when there is none."""

    def run(self, step: Step) -> None:
        """Run a step to its end."""

    def ill(self, bound_s: float) -> str:
        """Problems that remain after ``bound_s`` seconds; empty as soon as the site is healthy."""

    def verify(self, act: str | None, declares: Changes) -> Verified:
        """``blackstart verify --before ACT``, with these values changed in the inventory."""

    def drill(self, drill: DrillOf, declares: Changes, directory: Path) -> Drilled:
        """Run the scenario, with its files below ``directory``."""


@dataclass
class _Taken:
    """The results of a replay so far."""

    before: Verified | None = None
    drill: Drilled | None = None
    after: Verified | None = None
    trouble: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Replay:
    """Replays drifts on a rack, one after the other; ``say`` reports progress."""

    bench: Bench
    records: Records
    say: Callable[[str], None]

    def begin(self) -> None:
        """Reset the rack and record its findings. Raises ``Refusal``.

        Refuses while an earlier process may have left a drift applied; raises ``Unproven`` when the
        rack is unhealthy by itself or has findings, because the effects of a drift could not be
        told apart.
        """
        self._must_be_free()
        self.bench.reset()
        if self.records.healthy() is None:
            self.say("healthy: verify")
            ill = self.bench.ill(WELL_S)
            if ill:
                raise Unproven(f"the rack is not well, and nothing is changed: {ill}")
            seen = self._verified(None, {})
            _refuse_findings(seen)
            self.records.keep_healthy(seen)

    def one(self, case: Case) -> Replayed:
        """Replay a drift on a reset rack, and keep its record.

        Raises ``Refusal`` while another one may be applied, ``BlackstartError`` when the rack could
        not be reset: then this one may still be applied.
        """
        self._must_be_free()
        began = time.monotonic()
        taken = _Taken()
        self.records.begin(case)
        try:
            self._through(case, taken)
        finally:
            took_s = round(time.monotonic() - began, 1)
            try:
                record = self._kept(case, taken, took_s)
                self.say(f"{case.id}: reset")
            finally:  # a full disk or a closed terminal must not leave a drift
                self.bench.reset()
                self.records.forget()
        return record

    def _kept(self, case: Case, taken: _Taken, took_s: float) -> Replayed:
        record = Replayed(
            incident=case.incident,
            drift=case.name,
            done=done_by(self.records.code, case),
            took_s=took_s,
            before=taken.before,
            drill=taken.drill,
            after=taken.after,
            trouble=tuple(taken.trouble),
        )
        self.records.keep(record)
        return record

    def _through(self, case: Case, taken: _Taken) -> None:
        drift = case.drift
        try:
            self._prove(case, taken)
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
                    self._mend(case, taken)
        if drift.fix:
            try:
                self._noted(taken, "after the fix")
                self.say(f"{case.id}: verify again")
                taken.after = self._verified(drift.before, drift.declares)
            except BlackstartError as error:
                taken.trouble.append(str(error))

    def _verified(self, act: str | None, declares: Changes) -> Verified:
        """Once more if not all was seen: the first look after a boot finds nothing in memory."""
        seen = self.bench.verify(act, declares)
        if any(item.verdict is Verdict.UNPROVEN for item in seen.wrong):
            seen = self.bench.verify(act, declares)
        return seen

    def _prove(self, case: Case, taken: _Taken) -> None:
        """Apply, verify, drill. Raises ``BlackstartError``."""
        drift = case.drift
        self.say(f"{case.id}: {drift.changes}")
        self.bench.mark(case.id)
        for step in drift.apply:
            self.bench.run(step)
        if not drift.shows:
            self._noted(taken, "with the drift, which was to be silent")
        self.say(f"{case.id}: verify --before {drift.before}")
        verify = self.bench.verify if drift.unseen else self._verified
        taken.before = verify(drift.before, drift.declares)
        if drift.drill is not None:
            self.say(f"{case.id}: drill {drift.drill.scenario}")
            directory = self.records.directory / "drills" / case.id
            taken.drill = self.bench.drill(drift.drill, drift.declares, directory)

    def _mend(self, case: Case, taken: _Taken) -> None:
        """Run every step of the fix; a failure does not stop the next one."""
        for step in case.drift.fix:
            try:
                self.bench.run(step)
            except BlackstartError as error:
                taken.trouble.append(f"fix: {error}")

    def _noted(self, taken: _Taken, when: str) -> None:
        ill = self.bench.ill(WELL_S)
        if ill:
            taken.trouble.append(f"not well {when}: {ill}")

    def _must_be_free(self) -> None:
        left = self.records.applied()
        if left is None:
            return
        try:
            mark = self.bench.marked()
        except BlackstartError as error:
            mark = f"the rack cannot be asked: {error}"
        if mark:
            raise Refusal(
                [
                    f"the drift {left} may still be applied ({mark}); "
                    f"run: {command_line('rack reset')}"
                ]
            )
        self.records.forget()


def _refuse_findings(seen: Verified) -> None:
    """Raises ``Unproven`` with every red or unread finding of the unchanged rack.

    Warnings count too: an existing one would hide that a drift causes it.
    """
    if seen.wrong:
        count = f"{len(seen.wrong)} finding{'s' if len(seen.wrong) > 1 else ''}"
        told = [f"{label(item.key)}: {item.problem}" for item in seen.wrong[:TOLD]]
        more = len(seen.wrong) - len(told)
        told += [f"and {more} more"] if more else []
        raise Unproven(
            f"the healthy rack has {count}, so no drift could be judged and nothing is changed: "
            f"{'; '.join(told)}"
        )
    if seen.decision != GO:
        raise Unproven(f"the healthy rack is {seen.decision}, not {GO}; nothing is changed")
