"""Custom faults: a few lines of shell with the same safety as the built-in faults.

The author writes the change, the test for its effect and the undo. The journal, the dead-man timer,
the guards and ``blackstart recover`` all use these lines.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from pydantic import ValidationError

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.changes import RunCustomCommandStep
from blackstart.model.faults.parameters import DURATION
from blackstart.model.faults.steps import FaultStep
from blackstart.model.faults.table import FaultKind, Kind, add
from blackstart.pace import paced

BITE_S = paced(60.0)
_KINDS: Mapping[str, Kind] = {"node": "nodes", "guest": "guests"}


@dataclass(frozen=True)
class CustomFault(HostFault):
    """A user-defined fault, made by ``custom_fault``, applied to one target."""

    target: str
    name: str
    step: RunCustomCommandStep

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the step that runs the user's ``inject`` command."""
        return (self.step,)

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the target, which stays up although its services may fail."""
        return (self.target,)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the user's ``active_if`` command exits with 0 within 60 s."""

        def check_active() -> FaultConfirmation:
            result = site.runner.run(self.target, self.step.active(), timeout_s=LOOK_TIMEOUT_S)
            if result.ok:
                return FaultConfirmation(
                    True, f"{self.target}: the fault's active_if test passed: {self.step.active_if}"
                )
            return FaultConfirmation(
                False, f"{self.step.active_if!r} exited with {result.exit_code}"
            )

        late = f"{self.target}: the fault did not take effect within {BITE_S:.0f} s"
        return poll_until_proven(
            site, check_active, bound_s=BITE_S, host=self.target, otherwise=late
        )


def custom_fault(  # noqa: PLR0913 - one argument per shell command
    name: str,
    *,
    inject: str,
    active_if: str,
    undo: str,
    undone_if: str,
    possible_if: str | None = None,
    on: Sequence[Literal["node", "guest"]] = ("node", "guest"),
    cuts_network: bool = False,
) -> Callable[[str], CustomFault]:
    """Define a custom fault, and return a function that applies it to a named target.

    Each command is one line of shell that terminates by itself, run as the inventory's login user.
    ``inject`` injects the fault, and ``active_if`` exits with 0 once it took effect. ``undo``
    reverts it and must be safe to repeat, and ``undone_if`` exits with 0 once it is reverted.
    ``possible_if`` (default: ``undone_if``) runs first, and the drill is refused if it fails.
    Targets consent by listing ``name`` in ``may_break:``.

    A fault that changes a node's network requires out-of-band power control. Common network
    commands are recognised; for any other, or for a script, pass ``cuts_network=True``.

    Raises ``ValueError`` if the name is invalid or taken, or a command is not a single line.
    """
    if not re.fullmatch(r"[a-z][a-z0-9]*(-[a-z0-9]+)*", name):
        raise ValueError(
            f"{name!r} is not a valid fault name; use lower-case words with hyphens, such as "
            "ntp-off"
        )
    unknown = [kind for kind in on if kind not in _KINDS]
    if unknown or not on:
        raise ValueError(
            f"{name}: on={on!r} is invalid; write on=['node'], on=['guest'] or on=['node', 'guest']"
        )
    try:
        step = RunCustomCommandStep(
            line=inject,
            possible_if=possible_if or undone_if,
            active_if=active_if,
            back=undo,
            back_proven_by=undone_if,
            network=bool(cuts_network),
        )
    except ValidationError as error:
        raise ValueError(
            f"{name}: inject, active_if, undo, undone_if and possible_if must each be one line of "
            f"shell of at most 2000 characters ({error.error_count()} invalid)"
        ) from None
    add(
        name,
        FaultKind(
            tuple(_KINDS[kind] for kind in on), runs=step.model_dump_json(), parameters=(DURATION,)
        ),
    )

    def make(target: str) -> CustomFault:
        """Return this custom fault for the given node or guest."""
        return CustomFault(target, name, step)

    make.__name__ = name.replace("-", "_")
    return make
