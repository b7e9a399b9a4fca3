"""What the harness and the rack's UPS say to each other."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.observed import Record
from blackstart.model.power_history import LONGEST_WAIT_S, Change, PowerStep

PATH = "/redfish/v1/Oem/Blackstart/Ups"
"""At the management controller of the UPS's host; its actions are ``/Play`` and ``/Restore``."""

Seconds = Annotated[float, Field(ge=0, le=LONGEST_WAIT_S)]


class Traits(Record):
    """What kind of UPS it is; see ``power_setup.Supply``."""

    runtime_s: Seconds = 600.0
    low_s: Seconds = 300.0
    off_delay_s: Seconds = 10.0
    on_delay_s: Seconds = 20.0
    cycles_on_mains: bool = True


class Order(Record):
    """A whole history, which the UPS plays to its end without the harness.

    It is over once nothing has changed for ``quiet_s`` after its last step, or ``bound_s`` after
    its first. ``restore_after_s`` later the UPS restores the site, unless it was asked to before.
    """

    history: Annotated[tuple[PowerStep, ...], Field(min_length=2)]
    traits: Traits
    quiet_s: Seconds
    bound_s: Seconds
    restore_after_s: Seconds


class Course(Record):
    """How the last history went, or goes.

    ``ended`` has the state of each machine when it was over, ``unplayed`` the steps that never had
    their moment, ``switched_on`` the machines that had to be switched on afterwards.
    """

    phase: Literal["idle", "playing", "over", "restoring"] = "idle"
    changes: tuple[Change, ...] = ()
    ended: Mapping[str, str] = {}
    unplayed: tuple[PowerStep, ...] = ()
    switched_on: tuple[str, ...] = ()
    trouble: str = ""

    @property
    def lost(self) -> tuple[str, ...]:
        """The machines that did not run when it was over."""
        return tuple(name for name, state in self.ended.items() if state != "running")

    @property
    def hard_cut(self) -> tuple[str, ...]:
        """The machines that lost their power before they were off."""
        states, cut = dict.fromkeys(self.ended, "running"), []
        for change in (it for it in self.changes if it.who in states):
            if change.state == "dark" and states[change.who] not in {"off", "waiting"}:
                cut.append(change.who)
            states[change.who] = change.state
        return tuple(dict.fromkeys(cut))

    @property
    def unwarned(self) -> tuple[str, ...]:
        """Those of them that never began a shutdown."""
        stopped = {it.who for it in self.changes if it.state == "stopping"}
        return tuple(name for name in self.hard_cut if name not in stopped)
