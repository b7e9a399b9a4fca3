"""The rack's UPS: its battery and outlets on a clock of the test, then its ports."""

import asyncio
from dataclasses import dataclass
from pathlib import Path

import pytest

from blackstart.model.faults.practice_ups import PowerSequenceProgress
from blackstart.model.outages.power_history import (
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.practice.rack import ups
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.ups import EmulatedPowerOutage, EmulatedUps
from blackstart.practice.rack.ups_ports import MinimalNutServer
from tests.support.rack.fake_machine import RecordedMachine
from tests.support.rack.ups_commands import order

LONG = (
    mains_failure_event(),
    battery_low_event(after_s=5),
    mains_return_event(after_outlets_off=True, after_s=5),
)
EARLY = (
    mains_failure_event(),
    battery_low_event(after_s=5),
    mains_return_event(while_stopping="pve"),
)


@dataclass
class Bench:
    machines: dict[str, RecordedMachine]
    consoles: dict[str, Path]
    now: int = 0

    def says(self, name, word, end="\r\n"):
        with self.consoles[name].open("a") as console:
            console.write(f"[  1.0] noise {ups.MARK}{word}{end}")

    def outage(self, history, **traits):
        return EmulatedPowerOutage(order(history, **traits), self.machines, self.consoles)

    async def until(self, outage, second):
        for self.now in range(self.now, second + 1):  # noqa: B020
            await outage.advance(self.now)

    async def shuts_down(self, outage, *, orders=True):
        """The secondary stops from 10 s to 20 s, the primary from 30 s to 40 s."""
        for name, begin in (("pve", 10), ("nas", 30)):
            await self.until(outage, begin)
            self.says(name, "stopping")
            await self.until(outage, begin + 10)
            if name == "nas" and orders:
                self.says(name, "cut")
            self.machines[name].state = "Off"


@pytest.fixture
def bench(tmp_path):
    names = ("nas", "pve")
    return Bench({it: RecordedMachine(it) for it in names}, {it: tmp_path / it for it in names})


def of(outage, who):
    return [(it.at_s, it.state) for it in outage.changes if it.who == who]


async def test_simulated_ups_cuts_and_restores_power_after_a_clean_shutdown(bench):
    outage = bench.outage(LONG)
    await bench.shuts_down(outage)
    await bench.until(outage, 100)
    assert of(outage, ups.SUPPLY) == [(5, "low"), (40, "ordered"), (50, "dark"), (60, "lit")]
    assert of(outage, "mains") == [(0, "off"), (55, "on")]
    assert of(outage, "pve") == [(10, "stopping"), (20, "off"), (50, "dark"), (60, "booting")]
    assert not outage.is_over()
    for name in bench.machines:
        bench.says(name, "running")
    await bench.until(outage, 100 + 60)
    assert outage.is_over()


@pytest.mark.parametrize(("cycles", "state"), [(True, "booting"), (False, "off")])
async def test_simulated_ups_cycles_its_output_on_mains_only_if_configured_to(bench, cycles, state):
    outage = bench.outage(EARLY, cycles_on_mains=cycles)
    await bench.shuts_down(outage)
    await bench.until(outage, 70)
    assert of(outage, "mains") == [(0, "off"), (10, "on")]
    assert set(outage.states.values()) == {state}


async def test_non_cycling_ups_cancels_its_shutdown_if_mains_returns_within_the_off_delay(bench):
    history = (mains_failure_event(), mains_return_event(after_s=45))
    outage = bench.outage(history, cycles_on_mains=False)
    await bench.shuts_down(outage)
    await bench.until(outage, 49)
    assert not outage.is_over()
    await bench.until(outage, 51)
    assert (outage.is_over(), outage.lit) == (True, True)


async def test_ups_battery_runs_flat_without_a_shutdown_command(bench):
    outage = bench.outage(LONG)
    await bench.shuts_down(outage, orders=False)
    await bench.until(outage, 320)
    assert of(outage, ups.SUPPLY) == [(5, "low"), (305, "dark"), (310, "lit")]


@pytest.mark.parametrize(
    ("policy", "stops", "state"),
    [("LastState", True, "off"), ("LastState", False, "booting"), ("AlwaysOff", False, "off")],
)
async def test_power_restore_policy_decides_whether_a_machine_boots_after_the_outage(
    bench, policy, stops, state
):
    bench.machines["pve"].restore_policy = policy
    outage = bench.outage(LONG)
    if stops:
        await bench.shuts_down(outage)
    await bench.until(outage, 320)
    assert outage.states == {"nas": "booting", "pve": state}
    course = PowerSequenceProgress(changes=tuple(outage.changes), ended=outage.states)
    assert course.machines_cut_before_halt == (() if stops else ("nas", "pve"))


async def test_ups_simulator_waits_for_a_new_host_shutdown_before_ending_a_second_power_outage(
    bench,
):
    again = (mains_failure_event(after_s=30), mains_return_event(while_stopping="pve", after_s=3))
    outage = bench.outage((*LONG, *again))
    await bench.shuts_down(outage)
    await bench.until(outage, 100)
    bench.says("pve", "stopping")
    await bench.until(outage, 110)
    assert of(outage, "mains") == [(0, "off"), (55, "on"), (85, "off"), (103, "on")]


async def test_simulated_ups_ignores_old_and_incomplete_shutdown_commands_on_the_console(bench):
    bench.says("nas", "cut")
    outage = bench.outage(LONG)
    bench.says("nas", "cut", end="")
    await bench.until(outage, 3)
    assert of(outage, ups.SUPPLY) == []


@pytest.fixture
def hurried(monkeypatch):
    monkeypatch.setattr(ups, "TICK_S", 0.001)
    monkeypatch.setattr(ups, "POLLS_S", 0.0)


async def reaches(condition):
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.001)


@pytest.mark.parametrize("asked", [True, False])
async def test_simulated_ups_powers_machines_back_on_after_an_outage_on_request_or_on_timeout(
    bench, hurried, asked
):
    rearmed = []

    async def rearm(name):
        rearmed.append(name)

    device = EmulatedUps(bench.machines, bench.consoles, rearm)
    history = (mains_failure_event(), mains_return_event(while_stopping="pve"))
    device.start_outage(order(history, quiet_s=0, restore_after_s=3600 if asked else 0))
    await reaches(lambda: device.nut_variables()["ups.status"] == "OB")
    with pytest.raises(RackMachineError, match="still playing"):
        device.start_outage(order(history))
    bench.says("pve", "stopping")
    bench.machines["pve"].state = "Off"
    await reaches(lambda: device.outage_progress.ended)
    if asked:
        assert (device.outage_progress.phase, bench.machines["pve"].state) == ("over", "Off")
        device.end_outage()
    await reaches(lambda: device.outage_progress.switched_on)
    assert device.outage_progress.phase == "restoring"
    bench.says("pve", "running")
    await reaches(lambda: device.outage_progress.phase == "idle")
    assert (device.outage_progress.lost, device.outage_progress.switched_on, rearmed) == (
        ("pve",),
        ("pve",),
        ["nas"],
    )


async def test_ups_simulator_restores_mains_power_when_the_outage_script_times_out(bench, hurried):
    async def rearm(name):
        raise RackMachineError(f"{name}: no answer")

    device = EmulatedUps(bench.machines, bench.consoles, rearm)
    device.start_outage(order(EARLY[::2], bound_s=0.01, restore_after_s=0))
    await reaches(lambda: device.outage_progress.phase == "idle")
    assert device.outage_progress.unplayed[-1] == EARLY[-1]
    assert "had not ended" in device.outage_progress.trouble
    assert device.nut_variables()["ups.status"] == "OL"


async def test_simulated_ups_serves_its_status_over_the_nut_protocol(bench):
    cable = MinimalNutServer(EmulatedUps(bench.machines, bench.consoles, None))
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", await cable.start_listening("127.0.0.1", 0)
    )
    writer.write(b"STARTTLS\nINSTCMD rackups load.off\nLIST VAR rackups\n")
    lines = (await reader.readuntil(b"END LIST VAR rackups\n")).decode().splitlines()
    cable.stop_listening()
    writer.close()
    assert lines[:3] == [
        "ERR FEATURE-NOT-CONFIGURED",
        "ERR UNKNOWN-COMMAND",
        "BEGIN LIST VAR rackups",
    ]
    assert 'VAR rackups ups.status "OL"' in lines
