"""Reconstruct a fault's changes and its reverter from a plan that was read from a journal."""

from collections.abc import Callable
from pkgutil import resolve_name

from blackstart.drills.faults.base import FaultPlan, FaultReverterProtocol
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drills.faults.steps import read_change
from blackstart.model.faults.steps import FaultStep
from blackstart.model.faults.table import kind_of


def changes_of(plan: FaultPlan) -> tuple[FaultStep, ...]:
    """Parse the changes stored in a host fault's plan. Raises ``pydantic.ValidationError``."""
    return tuple(map(read_change, plan.parameters["changes"]))


def reverter_of(plan: FaultPlan) -> FaultReverterProtocol:
    """Return the object that reverts a plan: the fault itself, or a runner of its undo actions.

    Raises ``LookupError`` if the plan has neither.
    """
    function = kind_of(plan.fault).reverted_by
    if function is not None:
        known: Callable[[str], FaultReverterProtocol] = resolve_name(function)
        return known(plan.target)
    if not plan.undo:
        raise LookupError(f"the plan of {plan.fault} on {plan.target} has no undo")
    return UndoStepReverter()
