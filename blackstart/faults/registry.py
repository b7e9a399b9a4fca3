"""Find the changes and the reverter of a plan, in a process that did not inject its fault."""

from __future__ import annotations

from collections.abc import Callable
from pkgutil import resolve_name

from blackstart.faults.base import Plan, Reverter
from blackstart.faults.planned_undo import PlannedUndo
from blackstart.faults.steps import read_change
from blackstart.model.fault_table import kind_of
from blackstart.model.steps import Change


def changes_of(plan: Plan) -> tuple[Change, ...]:
    """The changes of a fault on a host. Raises ``pydantic.ValidationError``."""
    return tuple(map(read_change, plan.parameters["changes"]))


def reverter_of(plan: Plan) -> Reverter:
    """The fault itself, or the actions in its plan.

    Raises ``LookupError`` for a plan that has neither.
    """
    function = kind_of(plan.fault).reverted_by
    if function is not None:
        known: Callable[[str], Reverter] = resolve_name(function)
        return known(plan.target)
    if not plan.undo:
        raise LookupError(f"the plan of {plan.fault} on {plan.target} has no undo")
    return PlannedUndo()
