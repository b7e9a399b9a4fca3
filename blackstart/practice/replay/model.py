"""The schema of an incident file: its misconfigurations (drifts), expected findings and fixes."""

from collections.abc import Mapping
from datetime import date
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.site.sections import Hostname, InventorySection, Label
from blackstart.model.values.durations import duration_range_validator

Key = tuple[str, str]
"""A check or invariant, and its target."""
Text = Annotated[str, Field(min_length=1)]
Changes = dict[str, str | bool]
"""Values to change in the inventory, by a path such as ``guests/k3s1/budget``."""
StepTime = Annotated[float, duration_range_validator("1s", "10m")]


class ScriptStep(InventorySection):
    """A POSIX shell script for one machine or guest; it must exit with 0 within its time limit."""

    host: Hostname
    run: Text
    timeout: StepTime = 60.0


class ExpectedCheckFinding(InventorySection):
    """A check and its target, as named by ``blackstart verify``."""

    check: Text
    target: Text

    @property
    def key(self) -> Key:
        """The check and its target as a pair."""
        return self.check, self.target


class InvariantReference(InventorySection):
    """An invariant and its target, as named in a drill's summary."""

    promise: Text
    target: Text

    @property
    def key(self) -> Key:
        """The invariant and its target as a pair."""
        return self.promise, self.target


class AllowedRemainingFinding(ExpectedCheckFinding):
    """A finding that may remain after the fix, and why."""

    reason: Text


class IncidentDrill(InventorySection):
    """The drill that shows whether a misconfiguration causes the predicted failure.

    - ``scenario``: ``FILE::FUNCTION[TARGET]``, below ``scenarios/``.
    - ``red``: the invariants that must fail.
    - ``follows``: the invariants that may fail for the same reason.
    - ``declares``: shorter recovery budgets for things that cannot recover anyway.
    - ``waive``: the guards to waive, each with the reason.
    """

    scenario: Text
    red: Annotated[tuple[InvariantReference, ...], Field(min_length=1)]
    follows: tuple[InvariantReference, ...] = ()
    declares: Changes = Field(default_factory=dict)
    waive: Mapping[str, Text] = Field(default_factory=dict)


class ConfigDrift(InventorySection):
    """A drift: a misconfiguration that has no visible effect until a restart.

    - ``apply``: the steps that make the change.
    - ``shows``: it is visible at once, so the replay does not wait for a healthy site.
    - ``before``, ``decision``: the operation for ``verify --before``, and the expected decision.
    - ``red``: the checks that must fail; the drift is harmless if there are none.
    - ``follows``: the checks that may fail too.
    - ``unseen``: the checks that must be unproven.
    - ``drill``: demonstrates the failure. Without one, ``predict_only`` says why no drill can.
    - ``fix``: reverts the change. All checks except those in ``stays`` must then pass.
    """

    changes: Text
    apply: Annotated[tuple[ScriptStep, ...], Field(min_length=1)]
    before: Text
    decision: Literal["go", "no-go", "unproven"]
    red: tuple[ExpectedCheckFinding, ...] = ()
    follows: tuple[ExpectedCheckFinding, ...] = ()
    unseen: tuple[ExpectedCheckFinding, ...] = ()
    shows: bool = False
    declares: Changes = Field(default_factory=dict)
    drill: IncidentDrill | None = None
    predict_only: Text | None = None
    fix: tuple[ScriptStep, ...] = ()
    stays: tuple[AllowedRemainingFinding, ...] = ()

    @property
    def harmless(self) -> bool:
        """Whether no check may fail for this drift, which therefore tests for false alarms."""
        return not self.red and not self.unseen


class Incident(InventorySection):
    """What happened, in one sentence, and the drifts that caused it, by name.

    ``rack`` is the topology on which they are replayed.
    """

    title: Text
    seen: date | None = None
    rack: Literal["pve", "libvirt"] = "pve"
    drifts: Annotated[dict[Label, ConfigDrift], Field(min_length=1)]
