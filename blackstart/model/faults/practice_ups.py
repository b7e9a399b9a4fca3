"""The messages that blackstart exchanges with the practice rack's emulated UPS."""

from collections.abc import Mapping
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.outages.power_history import LONGEST_WAIT_S, PowerEvent, PowerStateChange
from blackstart.model.values.observed import Record

PATH = "/redfish/v1/Oem/Blackstart/Ups"
"""The UPS's URL path on its host's BMC; the actions are ``/Play`` and ``/Restore``."""

Seconds = Annotated[float, Field(ge=0, le=LONGEST_WAIT_S)]


class EmulatedUpsSettings(Record):
    """The timing and behaviour of the emulated UPS; see ``UpsUnit`` in ``predict.power``."""

    runtime_s: Seconds = 600.0
    low_s: Seconds = 300.0
    off_delay_s: Seconds = 10.0
    on_delay_s: Seconds = 20.0
    cycles_on_mains: bool = True


class PowerSequenceRequest(Record):
    """A request to the emulated UPS to play a whole sequence of power events by itself.

    The sequence ends when nothing has changed for ``quiet_s`` seconds after its last step, or at
    the latest ``bound_s`` seconds after its first. Unless it is told to sooner, the UPS powers the
    whole site on again ``restore_after_s`` seconds after that.
    """

    history: Annotated[tuple[PowerEvent, ...], Field(min_length=2)]
    traits: EmulatedUpsSettings
    quiet_s: Seconds
    bound_s: Seconds
    restore_after_s: Seconds


class PowerSequenceProgress(Record):
    """The progress of the sequence of power events that the emulated UPS played last.

    - ``ended``: each machine's state at the end.
    - ``unplayed``: the steps whose condition never occurred.
    - ``switched_on``: the machines that had to be switched on afterwards.
    """

    phase: Literal["idle", "playing", "over", "restoring"] = "idle"
    changes: tuple[PowerStateChange, ...] = ()
    ended: Mapping[str, str] = {}
    unplayed: tuple[PowerEvent, ...] = ()
    switched_on: tuple[str, ...] = ()
    trouble: str = ""

    @property
    def lost(self) -> tuple[str, ...]:
        """The machines that were not running when the history ended."""
        return tuple(name for name, state in self.ended.items() if state != "running")

    @property
    def machines_cut_before_halt(self) -> tuple[str, ...]:
        """The machines that lost power before they had shut down."""
        states, cut = dict.fromkeys(self.ended, "running"), []
        for change in (it for it in self.changes if it.who in states):
            if change.state == "dark" and states[change.who] not in {"off", "waiting"}:
                cut.append(change.who)
            states[change.who] = change.state
        return tuple(dict.fromkeys(cut))

    @property
    def machines_cut_without_shutdown(self) -> tuple[str, ...]:
        """The machines that lost power without ever beginning to shut down."""
        stopped = {it.who for it in self.changes if it.state == "stopping"}
        return tuple(name for name in self.machines_cut_before_halt if name not in stopped)
