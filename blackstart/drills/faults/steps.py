"""The closed list of changes and undo actions that a journal may contain.

The list is closed so that a journal cannot make blackstart run anything else. It consists of the
shared steps below and those named in the fault table. Only custom faults bring their own commands.
"""

from collections.abc import Iterable, Mapping
from functools import cache, reduce
from importlib import import_module
from operator import or_
from pkgutil import resolve_name
from types import ModuleType
from typing import Annotated, Any

from pydantic import Field, TypeAdapter

from blackstart.model.faults.changes import (
    RestartUnitStep,
    RunCustomCommandStep,
    StopGuestStep,
    StopUnitStep,
)
from blackstart.model.faults.steps import Answers, FaultStep, HostCommandStep, UndoStep
from blackstart.model.faults.table import SHIPPED
from blackstart.model.faults.undo import (
    RedeployComposeProjectStep,
    RunCustomUndoStep,
    StartGuestStep,
    StartUnitStep,
)

SHARED: tuple[type[HostCommandStep], ...] = (
    *(StopUnitStep, RestartUnitStep, StartUnitStep),
    *(StopGuestStep, StartGuestStep, RedeployComposeProjectStep),
    *(RunCustomCommandStep, RunCustomUndoStep),
)
"""The steps defined in ``blackstart.model``, which several faults, drivers or invariants share."""


def _fault_modules() -> Iterable[ModuleType]:
    return map(import_module, dict.fromkeys(row.module for row in SHIPPED.values() if row.module))


def example_steps() -> tuple[FaultStep | UndoStep, ...]:
    """Return an example instance of each change that a fault module defines, and of its undo."""
    changes: list[FaultStep] = [change for module in _fault_modules() for change in module.CHANGES]
    undo = (action for change in changes for action in change.undo())
    return (*changes, *(action for action in undo if type(action) not in SHARED))


def simulated_answers() -> Answers:
    """Merge the simulated command outputs (``ANSWERS``) of all fault modules."""
    every = (getattr(module, "ANSWERS", {}) for module in _fault_modules())
    return {line: answer for answers in every for line, answer in answers.items()}


@cache
def step_classes_by_kind(base: type[HostCommandStep]) -> Mapping[str, type[HostCommandStep]]:
    """Return every allowed subclass of ``FaultStep`` or ``UndoStep``, by its name in journals."""
    named: Iterable[type[HostCommandStep]] = (
        resolve_name(name) for row in SHIPPED.values() for name in row.steps
    )
    classes = (it for it in (*SHARED, *named, *map(type, example_steps())) if issubclass(it, base))
    return {str(it.model_fields["kind"].default): it for it in classes}


@cache
def _step_parser(base: type[HostCommandStep]) -> TypeAdapter[Any]:
    union: Any = reduce(or_, step_classes_by_kind(base).values())
    return TypeAdapter(Annotated[union, Field(discriminator="kind")])


def read_undo(data: object) -> UndoStep:
    """Parse an undo action from a journal. Raises ``pydantic.ValidationError``."""
    action: UndoStep = _step_parser(UndoStep).validate_python(data)
    return action


def read_change(data: object) -> FaultStep:
    """Parse a change from a journal. Raises ``pydantic.ValidationError``."""
    change: FaultStep = _step_parser(FaultStep).validate_python(data)
    return change
