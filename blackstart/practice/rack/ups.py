"""Emulate the rack's UPS, with the machines' power switches as its outlets.

The UPS plays a whole sequence of power events by itself and restores the site afterwards, so
nothing depends on the harness. The machines' own NUT decides what they do. The UPS follows that on
their serial consoles, which also carry the command to cut the outlets, because by then a machine
has no network.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from pathlib import Path

from blackstart.model.faults.practice_ups import (
    EmulatedUpsSettings,
    PowerSequenceProgress,
    PowerSequenceRequest,
)
from blackstart.model.outages.power_history import PowerEvent, PowerStateChange
from blackstart.pace import paced
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.redfish import BmcPowerOperations
from blackstart.practice.rack.topology import UPS

SUPPLY = f"ups/{UPS}"
MARK = "blackstart-ups: "
"""The prefix of console lines for the UPS, followed by ``running``, ``stopping`` or ``cut``."""
TICK_S = 0.2
POLLS_S = paced(15.0)
"""The seconds within which every UPS monitor has certainly polled the UPS again."""
STOP_S = paced(180.0)
"""While the site is restored, a machine that hangs for this many seconds is power-cycled."""
RESTORE_S = paced(900.0)

Rearm = Callable[[str], Awaitable[None]]
"""Restarts NUT on a machine. Raises `RackMachineError`."""

log = logging.getLogger(__name__)


class _UpsConsoleReader:
    """Reads the messages for the emulated UPS that a machine prints on its serial console."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._read = file.stat().st_size if file.exists() else 0

    def read_new_words(self) -> list[str]:
        with suppress(FileNotFoundError), self._file.open("rb") as file:
            file.seek(self._read)
            whole = file.read().rpartition(b"\n")[0]
            self._read += len(whole)
            lines = whole.decode(errors="replace").splitlines()
            return [line.partition(MARK)[2].strip() for line in lines if MARK in line]
        return []


class EmulatedPowerOutage:
    """A simulated outage in progress; ``now`` is always the seconds since it began."""

    def __init__(
        self,
        order: PowerSequenceRequest,
        machines: Mapping[str, BmcPowerOperations],
        consoles: Mapping[str, Path],
    ) -> None:
        self.order = order
        self.steps = list(order.history)
        self.changes: list[PowerStateChange] = []
        self.states = {
            name: "running" if machine.state == "On" else "off"
            for name, machine in machines.items()
        }
        self.restarted: set[str] = set()
        self.mains = self.lit = True
        self.left_s = order.traits.runtime_s
        self._machines = machines
        self._consoles = {name: _UpsConsoleReader(file) for name, file in consoles.items()}
        self._now = self._stepped_at = self._light_at = 0.0
        self._ordered_at: float | None = None
        self._counts_from: float | None = None
        self._was_on: dict[str, bool] = {}

    @property
    def is_battery_low(self) -> bool:
        """Whether the UPS signals a low battery."""
        return not self.mains and self.left_s <= self.order.traits.low_s

    async def advance(self, now: float) -> None:
        """Advance the simulated outage to ``now``: drain the battery, play due steps, switch
        outlets.
        """
        was_low = self.is_battery_low
        if not self.mains and self.lit:
            self.left_s = max(self.left_s - (now - self._now), 0.0)
        self.update_machine_states(now)
        while self.steps and self._is_due(self.steps[0]):
            self._apply_step(self.steps.pop(0))
        if self.is_battery_low and not was_low:
            self._record_change(SUPPLY, "low")
        await self._switch_outlets()

    def update_machine_states(self, now: float) -> None:
        """Update each machine's state from its console and its power switch."""
        self._now = now
        for name, machine in self._machines.items():
            for word in self._consoles[name].read_new_words():
                if word == "cut":
                    self._receive_cut_command()
                elif word in {"running", "stopping"} and self.states[name] != "dark":
                    self.record_machine_state(name, word)
            if machine.state == "Off" and self.states[name] != "dark":
                self.record_machine_state(name, "off")

    def record_machine_state(self, name: str, state: str) -> None:
        """Record a machine's state."""
        if self.states[name] != state:
            self.states[name] = state
            self.restarted.add(name)
            self._record_change(name, state)

    def seconds_since_change(self, who: str | None = None) -> float:
        """Return the seconds since the last state change of ``who``, or of any machine or UPS."""
        times = (it.at_s for it in self.changes if who in (None, it.who))
        return self._now - max(times, default=0.0)

    def is_over(self) -> bool:
        """Return whether the outage has settled, so that nothing more will happen by itself."""
        busy = {"stopping", "booting"} & set(self.states.values())
        if self.steps or busy or not self.lit or self._ordered_at is not None:
            return False
        # Only a machine that has run all the time can have a delay or a timer pending.
        if self.restarted != set(self.states):
            return self.seconds_since_change() >= self.order.quiet_s
        return "running" not in self.states.values() or self.seconds_since_change() >= POLLS_S

    def _is_due(self, step: PowerEvent) -> bool:
        if self._counts_from is None:
            runs = self.states.get(step.while_stopping or "") in {"running", "booting"}
            if runs or (step.once_dark and self.lit):
                return False
            awaited = SUPPLY if step.once_dark else step.while_stopping
            began_at = self._now - self.seconds_since_change(awaited) if awaited else 0.0
            self._counts_from = max(self._stepped_at, began_at)
        return self._now >= self._counts_from + step.after_s

    def _apply_step(self, step: PowerEvent) -> None:
        self._stepped_at, self._counts_from = self._now, None
        if step.what == "battery-low":
            self.left_s = min(self.left_s, self.order.traits.low_s)
        else:
            self.mains = step.what == "mains-return"
            self._record_change("mains", "on" if self.mains else "off")

    def _receive_cut_command(self) -> None:
        self._record_change(SUPPLY, "ordered")
        if self._accepts_shutdown_command and self._ordered_at is None:
            self._ordered_at = self._now

    @property
    def _accepts_shutdown_command(self) -> bool:
        return self.order.traits.cycles_on_mains or not self.mains

    async def _switch_outlets(self) -> None:
        traits, ordered_at = self.order.traits, self._ordered_at
        cut = not self.mains and self.left_s == 0
        if ordered_at is not None and self._now >= ordered_at + traits.off_delay_s:
            self._ordered_at = None
            if self._accepts_shutdown_command:
                cut, self._light_at = True, ordered_at + traits.on_delay_s
        if cut and self.lit:
            self.lit = False
            self._record_change(SUPPLY, "dark")
            for name, machine in self._machines.items():
                self._was_on[name] = machine.state == "On"
                await machine.off()
                self.record_machine_state(name, "dark")
        elif not self.lit and self.mains and self._now >= self._light_at:
            self.lit = True
            self._record_change(SUPPLY, "lit")
            for name, machine in self._machines.items():
                policy = machine.restore_policy
                starts = policy == "AlwaysOn" or (policy == "LastState" and self._was_on[name])
                if starts:
                    await machine.on()
                self.record_machine_state(name, "booting" if starts else "off")

    def _record_change(self, who: str, state: str) -> None:
        self.changes.append(PowerStateChange(at_s=round(self._now, 1), who=who, state=state))
        log.info("%6.1f s: %s %s", self._now, who, state)


class EmulatedUps:
    """The UPS of all machines. ``consoles`` names the primary first."""

    def __init__(
        self, machines: Mapping[str, BmcPowerOperations], consoles: Mapping[str, Path], rearm: Rearm
    ) -> None:
        self._machines = {name: machines[name] for name in consoles}
        self._consoles = consoles
        self._rearm = rearm
        self._course = PowerSequenceProgress()
        self._outage: EmulatedPowerOutage | None = None
        self._asked = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    @property
    def outage_progress(self) -> PowerSequenceProgress:
        """The progress of the latest simulated outage."""
        if self._course.phase == "playing" and self._outage is not None:
            return self._course.model_copy(update={"changes": tuple(self._outage.changes)})
        return self._course

    def nut_variables(self) -> Mapping[str, object]:
        """Return the variables that NUT's driver reads from the UPS (nut-names.txt)."""
        outage = self._outage if self._course.phase == "playing" else None
        traits = outage.order.traits if outage else EmulatedUpsSettings()
        left_s = outage.left_s if outage else traits.runtime_s
        status = (
            "OL" if outage is None or outage.mains else "OB LB" if outage.is_battery_low else "OB"
        )
        return {
            "battery.charge": round(100 * left_s / max(traits.runtime_s, 1.0)),
            "battery.charge.low": round(100 * traits.low_s / max(traits.runtime_s, 1.0)),
            "battery.runtime": round(left_s),
            "battery.runtime.low": round(traits.low_s),
            "ups.delay.shutdown": round(traits.off_delay_s),
            "ups.delay.start": round(traits.on_delay_s),
            "ups.mfr": "blackstart",
            "ups.model": "rack",
            "ups.status": status,
        }

    def start_outage(self, order: PowerSequenceRequest) -> None:
        """Start a simulated outage. Raises `RackMachineError` until the previous one is over and
        restored.
        """
        if self._course.phase != "idle":
            raise RackMachineError(f"the UPS is still {self._course.phase}")
        self._outage = EmulatedPowerOutage(order, self._machines, self._consoles)
        self._course, self._asked = PowerSequenceProgress(phase="playing"), asyncio.Event()
        self._task = asyncio.create_task(self._run(self._outage))

    def end_outage(self) -> None:
        """End the simulated outage, if there is one, and bring every machine back."""
        self._asked.set()

    async def discard_outage(self) -> None:
        """Cancel the simulated outage without restoring, because the machines are reset
        or stopped.
        """
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        self._course, self._task = PowerSequenceProgress(), None

    async def _run(self, outage: EmulatedPowerOutage) -> None:
        time = asyncio.get_running_loop().time
        began, trouble = time(), ""
        try:
            while not (outage.is_over() or self._asked.is_set()):
                if time() - began > outage.order.bound_s:
                    trouble = f"the outage had not ended after {outage.order.bound_s:.0f} s"
                    break
                await outage.advance(time() - began)
                await asyncio.sleep(TICK_S)
        except RackMachineError as error:
            trouble = error.problem
        self._course = PowerSequenceProgress(
            phase="over",
            changes=tuple(outage.changes),
            ended=dict(outage.states),
            unplayed=tuple(outage.steps),
            trouble=trouble,
        )
        with suppress(TimeoutError):
            await asyncio.wait_for(self._asked.wait(), outage.order.restore_after_s)
        self._update_progress(phase="restoring")
        try:
            with suppress(TimeoutError):
                await asyncio.wait_for(
                    self._restore_site(outage, lambda: time() - began), RESTORE_S
                )
        finally:
            self._update_progress(phase="idle")

    async def _restore_site(self, outage: EmulatedPowerOutage, now: Callable[[], float]) -> None:
        """Restore the site as a person would: cancel a pending shutdown, and switch machines on."""
        outage.update_machine_states(now())
        untouched = [name for name in self._machines if name not in outage.restarted]
        if untouched and not outage.mains:
            # A monitor that loses its server while it believes in the battery stops its machine.
            await asyncio.sleep(POLLS_S)
        for name in untouched:
            try:
                await self._rearm(name)
            except RackMachineError as error:  # it has begun to stop meanwhile
                log.warning("%s", error.problem)
        needs_s = POLLS_S if untouched else 0.0
        while set(outage.states.values()) != {"running"} or outage.seconds_since_change() < needs_s:
            for name in self._machines:
                await self._power_cycle_if_down(outage, name)
            await asyncio.sleep(TICK_S)
            outage.update_machine_states(now())

    async def _power_cycle_if_down(self, outage: EmulatedPowerOutage, name: str) -> None:
        """Power-cycle a machine that is off or hangs."""
        machine = self._machines[name]
        hangs = outage.states[name] != "running" and outage.seconds_since_change(name) > STOP_S
        if machine.state == "On" and not hangs:
            return
        with suppress(RackMachineError):  # it is tried again
            await machine.off()
            outage.record_machine_state(name, "off")
            await machine.on()
            outage.record_machine_state(name, "booting")
            self._update_progress(
                switched_on=tuple(dict.fromkeys((*self._course.switched_on, name)))
            )

    def _update_progress(self, **fields: object) -> None:
        self._course = self._course.model_copy(update=fields)
