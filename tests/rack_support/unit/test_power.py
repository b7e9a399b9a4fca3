"""The power button of one machine, over a QEMU that is made up."""

import asyncio
from pathlib import Path
from typing import ClassVar

import pytest

from blackstart.practice.rack import power
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.image import RackImage
from blackstart.practice.rack.power import RackMachinePowerControl
from blackstart.practice.rack.qemu_command import QemuBootFiles
from tests.support.rack.small_topology import SMALL


class MadeUpQemu:
    """Remembers every process that was started, and lives until killed."""

    started: ClassVar[list[MadeUpQemu]] = []

    def __init__(self, load: bool) -> None:
        self.load = load
        self.alive = True
        self.pid = 4242
        self.commands: list[str] = []
        self.said: str | None = None
        self.ended = asyncio.Event()
        self.has_reset = asyncio.Event()
        self.started.append(self)

    @classmethod
    async def start(cls, machine: object, boot: object, *, load: bool = False) -> MadeUpQemu:
        await asyncio.sleep(0)
        return cls(load)

    async def kill(self) -> None:
        self.alive = False
        self.ended.set()

    async def crash(self) -> str | None:
        await self.ended.wait()
        return self.said

    async def wait_for_reset(self) -> None:
        await self.has_reset.wait()

    def end(self, said: str | None) -> None:
        """End by itself: with last words when it crashed."""
        self.alive, self.said = False, said
        self.ended.set()

    async def execute(self, command: str) -> None:
        self.commands.append(command)


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch) -> list[MadeUpQemu]:
    MadeUpQemu.started = []
    monkeypatch.setattr(power, "QemuProcess", MadeUpQemu)
    monkeypatch.setattr(power, "record_machine_process", lambda *_: None)
    monkeypatch.setattr(power, "POWER_CYCLE_OFF_S", 0.01)
    return MadeUpQemu.started


@pytest.fixture
def machine(started: list[MadeUpQemu]) -> RackMachinePowerControl:
    nowhere = Path("/nonexistent")
    return RackMachinePowerControl(
        SMALL.machines[0],
        QemuBootFiles(RackImage(nowhere), RackDirectory(nowhere), "hash", kvm=False),
    )


async def test_concurrent_power_on_calls_start_only_one_qemu_process(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await asyncio.gather(machine.on(), machine.on())
    assert len(started) == 1
    assert (machine.state, machine.pid) == ("On", 4242)


async def test_power_off_ends_the_qemu_process(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on()
    await machine.off()
    assert not started[0].alive
    assert (machine.state, machine.pid) == ("Off", None)


async def test_a_machine_that_powered_itself_off_is_off_and_can_be_switched_on(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on()
    started[0].alive = False
    assert machine.state == "Off"
    await machine.on()
    assert machine.state == "On"
    assert len(started) == 2


async def test_power_cycle_replaces_the_qemu_process(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on()
    await machine.cycle()
    assert [qemu.alive for qemu in started] == [False, True]


async def test_reset_and_power_button_are_sent_to_the_running_qemu_process(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on()
    await machine.reset()
    await machine.press_power_button()
    assert started[0].commands == ["system_reset", "system_powerdown"]
    assert machine.state == "On"


async def test_emulated_machine_reboots_in_a_new_process_and_stays_on(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on(load=True)
    for _reboot in range(2):
        started[-1].has_reset.set()
        for _step in range(10):
            await asyncio.sleep(0)
            assert machine.state == "On"
    assert [qemu.alive for qemu in started] == [False, False, True]
    assert (started[-1].load, machine.crashes) == (False, 0)


async def test_reset_just_before_a_power_cut_leaves_the_machine_off(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on()
    started[0].has_reset.set()
    await machine.off()
    await asyncio.sleep(0.01)
    assert (machine.state, len(started)) == ("Off", 1)


async def test_timed_power_off_ends_with_an_automatic_cold_boot(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on(load=True)
    await machine.off_for(0.05)
    assert machine.state == "Off"
    async with asyncio.timeout(5):
        while machine.state == "Off":
            await asyncio.sleep(0.01)
    assert [qemu.load for qemu in started] == [True, False]


async def test_power_off_cancels_a_scheduled_power_on(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on()
    await machine.off_for(0.05)
    await machine.off()
    await asyncio.sleep(0.2)
    assert machine.state == "Off"


async def test_reset_power_button_and_save_raise_when_the_machine_is_off(
    machine: RackMachinePowerControl,
) -> None:
    for act in (machine.reset, machine.press_power_button, machine.save):
        with pytest.raises(RackMachineError, match="one is off"):
            await act()


async def test_machine_is_cold_booted_after_a_qemu_crash_at_most_three_times(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on(load=True)
    for crashes in range(1, 5):
        started[-1].end("Assertion failed")
        await asyncio.sleep(0.01)
        assert machine.crashes == crashes
    assert [qemu.load for qemu in started] == [True, False, False, False]
    assert machine.state == "Off"


async def test_machine_is_not_restarted_after_a_clean_exit_or_a_power_cut(
    machine: RackMachinePowerControl, started: list[MadeUpQemu]
) -> None:
    await machine.on()
    started[-1].end(None)
    await asyncio.sleep(0.01)
    assert machine.state == "Off"
    await machine.on()
    started[-1].said = "an assertion as the power went"
    await machine.off()
    await asyncio.sleep(0.01)
    assert (machine.state, machine.crashes, len(started)) == ("Off", 0, 2)
