"""The closed list of changes and undo actions that a journal may contain.

The list is closed so that a journal cannot make blackstart run anything else. It consists of the
shared steps below and those named in the fault table. Only custom faults bring their own commands.
"""

from collections.abc import Iterable, Iterator, Mapping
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


def _step_classes() -> Iterator[type[HostCommandStep]]:
    """Yield the allowed steps. Each fault's modules are imported only when its turn comes."""
    yield from SHARED
    for row in SHIPPED.values():
        yield from map(resolve_name, row.steps)
        for change in import_module(row.module).CHANGES if row.module else ():
            yield from map(type, (change, *change.undo()))


def _kind_of(step_class: type[HostCommandStep]) -> str:
    return str(step_class.model_fields["kind"].default)


@cache
def step_classes_by_kind(base: type[HostCommandStep]) -> Mapping[str, type[HostCommandStep]]:
    """Return every allowed subclass of ``FaultStep`` or ``UndoStep``, by its name in journals."""
    return {_kind_of(step): step for step in _step_classes() if issubclass(step, base)}


@cache
def find_step_class(kind: str) -> type[HostCommandStep] | None:
    """Return the allowed step with this name in journals, if there is one."""
    return next((step for step in _step_classes() if _kind_of(step) == kind), None)


@cache
def _step_parser(base: type[HostCommandStep]) -> TypeAdapter[Any]:
    union: Any = reduce(or_, step_classes_by_kind(base).values())
    return TypeAdapter(Annotated[union, Field(discriminator="kind")])


def _read_step(base: type[HostCommandStep], data: object) -> Any:
    kind = data.get("kind") if isinstance(data, dict) else getattr(data, "kind", None)
    step_class = find_step_class(str(kind))
    if step_class is not None and issubclass(step_class, base):
        return step_class.model_validate(data)
    return _step_parser(base).validate_python(data)  # its error lists the allowed kinds


def read_undo(data: object) -> UndoStep:
    """Parse an undo action from a journal. Raises ``pydantic.ValidationError``."""
    action: UndoStep = _read_step(UndoStep, data)
    return action


def read_change(data: object) -> FaultStep:
    """Parse a change from a journal. Raises ``pydantic.ValidationError``."""
    change: FaultStep = _read_step(FaultStep, data)
    return change
