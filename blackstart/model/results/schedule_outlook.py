"""What is known now about the next run of a scheduled drill."""

from __future__ import annotations

from blackstart.model.values.observed import Record


class RunRefusalReason(Record):
    """A reason why the run would be refused. ``key`` stays the same while its ``text`` changes."""

    key: str
    text: str


class DrillPrecheckResult(Record):
    """The obstacles to a run, and notes about the drills that it selects."""

    obstacles: tuple[RunRefusalReason, ...] = ()
    notes: tuple[str, ...] = ()
