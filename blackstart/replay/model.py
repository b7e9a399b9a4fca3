"""An incident as written: drifts, the findings that each must cause, and its fix."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.parts import Hostname, Label, Part
from blackstart.model.quantities import within

Key = tuple[str, str]
"""A check or invariant, and its target."""
Text = Annotated[str, Field(min_length=1)]
Changes = dict[str, str | bool]
"""Values to change in the inventory, by a path such as ``guests/k3s1/budget``."""
StepTime = Annotated[float, within("1s", "10m")]


class Step(Part):
    """A POSIX shell script for one machine or guest; it must exit with 0 within its time limit."""

    host: Hostname
    run: Text
    timeout: StepTime = 60.0


class Claim(Part):
    """A check and its target, as named by ``blackstart verify``."""

    check: Text
    target: Text

    @property
    def key(self) -> Key:
        """Both names."""
        return self.check, self.target


class Promise(Part):
    """An invariant and its target, as named in a drill's summary."""

    promise: Text
    target: Text

    @property
    def key(self) -> Key:
        """Both names."""
        return self.promise, self.target


class Remainder(Claim):
    """A finding that may remain after the fix, and why."""

    reason: Text


class DrillOf(Part):
    """The drill that proves a prediction.

    ``scenario`` is ``FILE::FUNCTION[TARGET]`` below ``scenarios/``. Invariants in ``red`` must fail
    in it, those in ``follows`` may, for the same cause. ``declares`` are shorter budgets, for what
    cannot come back; ``waive`` are guards with the reason for waiving each.
    """

    scenario: Text
    red: Annotated[tuple[Promise, ...], Field(min_length=1)]
    follows: tuple[Promise, ...] = ()
    declares: Changes = Field(default_factory=dict)
    waive: Mapping[str, Text] = Field(default_factory=dict)


class Drift(Part):
    """One change without a visible effect until a restart; a harmless one if ``red`` is empty.

    ``apply`` makes it. ``shows``: it has a visible effect at once, so the replay does not wait for
    a healthy site. ``before`` is the planned act, as for ``blackstart verify --before``,
    ``decision`` the expected decision. Findings in ``red`` must appear, those in ``follows`` may,
    those in ``unseen`` cannot be read because of it. Then a ``drill``, or ``predict_only`` with the
    reason why no drill could fail. ``fix`` undoes it; afterwards everything must pass except
    ``stays``.
    """

    changes: Text
    apply: Annotated[tuple[Step, ...], Field(min_length=1)]
    before: Text
    decision: Literal["go", "no-go", "unproven"]
    red: tuple[Claim, ...] = ()
    follows: tuple[Claim, ...] = ()
    unseen: tuple[Claim, ...] = ()
    shows: bool = False
    declares: Changes = Field(default_factory=dict)
    drill: DrillOf | None = None
    predict_only: Text | None = None
    fix: tuple[Step, ...] = ()
    stays: tuple[Remainder, ...] = ()

    @property
    def harmless(self) -> bool:
        """Whether nothing must turn red: it tests for false alarms."""
        return not self.red and not self.unseen


class Incident(Part):
    """What happened, in one sentence, and the drifts that caused it, by name.

    ``rack`` is the topology on which they are replayed.
    """

    title: Text
    seen: date | None = None
    rack: Literal["pve", "libvirt"] = "pve"
    drifts: Annotated[dict[Label, Drift], Field(min_length=1)]
