"""Switches one of the rack's machines on and off, by starting and killing its process."""

import asyncio
import logging
from collections.abc import Sequence
from typing import Literal

from blackstart.practice.rack.container import ContainerProcess
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.qemu import QemuProcess
from blackstart.practice.rack.qemu_command import QemuBootFiles
from blackstart.practice.rack.record import record_machine_process
from blackstart.practice.rack.topology import RackGuest, RackMachine

PowerState = Literal["On", "Off"]
RestorePolicy = Literal["AlwaysOn", "AlwaysOff", "LastState"]
POWER_CYCLE_OFF_S = 2.0
RESTARTS = 3

log = logging.getLogger(__name__)


class RackMachinePowerControl:
    """The power control of one rack machine; it runs in the rack's controller process.

    Calls are serialised. A machine is on while its process runs, so one that shuts
    itself down is off. If QEMU crashes, it is restarted up to three times, which looks like a short
    power loss. An emulated machine gets a new process at each reset, and stays on meanwhile.
    """

    def __init__(
        self, machine: RackMachine, boot: QemuBootFiles, guests: Sequence[RackGuest] = ()
    ) -> None:
        self.machine = machine
        self.name = machine.name
        self.restore_policy: RestorePolicy = "AlwaysOn"
        self.swallow_next = False
        self.crashes = 0
        self._boot = boot
        self._guests = guests
        self._process: QemuProcess | ContainerProcess | None = None
        self._lock = asyncio.Lock()
        self._timer: asyncio.Task[None] | None = None
        self._watch: asyncio.Task[None] | None = None
        self._reset_watch: asyncio.Task[None] | None = None
        self._is_resetting = False

    @property
    def state(self) -> PowerState:
        """The power state: ``On`` while the machine's process runs or is being replaced."""
        return "On" if self.pid is not None or self._is_resetting else "Off"

    @property
    def pid(self) -> int | None:
        """The machine's process ID, or ``None`` while the machine is off."""
        return self._process.pid if self._process is not None and self._process.alive else None

    async def on(self, *, load: bool = False) -> None:
        """Switch the machine on unless it is on. With ``load``, restore its saved state, paused."""
        async with self._lock:
            await self._on(load=load)

    async def off(self) -> None:
        """Cut the power, at once and without any sync."""
        async with self._lock:
            self._cancel_timer()
            await self._off()

    async def cycle(self) -> None:
        """Cut the power and switch on again after 2 s."""
        async with self._lock:
            self._cancel_timer()
            await self._off()
            await asyncio.sleep(POWER_CYCLE_OFF_S)
            await self._on()

    async def reset(self) -> None:
        """Press the reset button: the processor restarts while the power stays on."""
        async with self._lock:
            await self._require_running().execute("system_reset")
        log.info("%s: reset", self.name)

    async def press_power_button(self) -> None:
        """Press the power button briefly, which asks the machine to shut down through ACPI."""
        await self._require_running().execute("system_powerdown")
        log.info("%s: power button", self.name)

    async def off_for(self, seconds: float) -> None:
        """Cut the power, and switch the machine on again after ``seconds``."""
        async with self._lock:
            self._cancel_timer()
            await self._off()
            self._timer = asyncio.create_task(self._on_after(seconds))

    async def stop(self) -> None:
        """Pause the machine's processors, so that its state can be saved."""
        await self._require_running().execute("stop")

    async def save(self) -> None:
        """Save the paused machine's state; see `QemuProcess.save`."""
        await self._require_running().save()

    async def resume(self) -> None:
        """Resume the machine's processors."""
        await self._require_running().execute("cont")

    async def _on_after(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
        async with self._lock:
            await self._on()

    async def _on(self, *, load: bool = False) -> None:
        if self.state == "On":
            return
        if self._reset_watch is not None:
            self._reset_watch.cancel()
        await self._start_process(load=load)

    async def _start_process(self, *, load: bool = False) -> None:
        if self._process is not None:
            await self._process.kill()
        if self.machine.is_container:
            self._process = await ContainerProcess.start(self.machine, self._boot, self._guests)
            record_machine_process(self.name, self._process.pid)
            log.info("%s: on, container process %d", self.name, self._process.pid)
            return
        self._process = await QemuProcess.start(self.machine, self._boot, load=load)
        record_machine_process(self.name, self._process.pid)
        self._watch = asyncio.create_task(self._restart_after_crash(self._process))
        if not self._boot.kvm:
            self._reset_watch = asyncio.create_task(self._replace_after_reset(self._process))
        log.info("%s: on, QEMU process %d%s", self.name, self._process.pid, " (saved)" * load)

    async def _replace_after_reset(self, qemu: QemuProcess) -> None:
        """Boot in a new process, since the old one's translated code slows writes to memory."""
        await qemu.wait_for_reset()
        async with self._lock:
            if self._process is not qemu or not qemu.alive:
                return
            self._is_resetting = True
            try:
                await self._start_process()
            except RackMachineError as error:
                log.error("%s", error)
            finally:
                self._is_resetting = False

    async def _restart_after_crash(self, qemu: QemuProcess) -> None:
        said = await qemu.crash()
        async with self._lock:
            if said is None or self._process is not qemu:
                return
            self.crashes += 1
            log.error("%s: QEMU crashed: %s", self.name, said)
            if self.crashes > RESTARTS:
                return
            try:
                await self._on()
            except RackMachineError as error:
                log.error("%s", error)

    async def _off(self) -> None:
        if self._process is not None:
            await self._process.kill()
            self._process = None
            log.info("%s: power cut", self.name)

    def _require_running(self) -> QemuProcess:
        if self._process is None or not self._process.alive:
            raise RackMachineError(f"{self.name} is off")
        if isinstance(self._process, ContainerProcess):
            raise RackMachineError(f"{self.name} is a container, which has no emulator to control")
        return self._process

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
