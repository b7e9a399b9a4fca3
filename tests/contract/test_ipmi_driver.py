"""Our IPMI driver against OpenIPMI's emulator of a management controller."""

import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from blackstart.drills.engine import DrillUnproven
from blackstart.drills.faults.reboot import power_cut
from blackstart.drivers.base import PowerState
from blackstart.drivers.ipmi import driver as module
from blackstart.drivers.ipmi.driver import IpmiEndpoint, IpmiPowerDriver
from blackstart.errors import Rejected, TimedOut, Unreachable
from blackstart.practice.simulation.drivers import SimulatedPowerDriver
from tests import programs
from tests.contract.ipmi_sim import PASSWORD, USER, Emulator, emulator
from tests.support.sites.power_outage_site import Bench

pytestmark = [pytest.mark.integration, programs.needs("ipmi_sim")]


@pytest.fixture
def bmc(tmp_path: Path) -> Iterator[Emulator]:
    """A management controller; its machine is on."""
    with emulator(tmp_path) as running:
        yield running


def driver(bmc: Emulator, user: str = USER, password: str = PASSWORD) -> IpmiPowerDriver:
    """Our driver, for a host of this name."""
    return IpmiPowerDriver({"one": IpmiEndpoint("127.0.0.1", bmc.port, user, password)})


def test_off_and_on_are_two_commands(bmc: Emulator) -> None:
    power = driver(bmc)
    assert (power.state("one"), power.back_on_by("one")) == ("on", "command")
    power.off("one")
    assert (power.state("one"), bmc.on) == ("off", False)
    power.power_on("one")
    power.power_on("one")
    assert (power.state("one"), bmc.on) == ("on", True)


def test_a_cycle_cuts_and_restores_by_one_command(bmc: Emulator) -> None:
    driver(bmc).power_cycle("one")
    until = time.monotonic() + 30
    while len(bmc.commands()) < 2 and time.monotonic() < until:
        time.sleep(0.1)
    assert bmc.commands() == ["set power 0", "set power 1"]


def test_the_restore_policy_is_told(bmc: Emulator) -> None:
    assert driver(bmc).restore_policy("one") == "AlwaysOff"


@pytest.mark.parametrize(
    ("user", "password", "said"),
    [(USER, "wrong", "Incorrect password"), ("nobody", PASSWORD, "Unauthorized name")],
)
def test_a_wrong_login_is_refused(user: str, password: str, said: str, bmc: Emulator) -> None:
    with pytest.raises(
        Rejected, match=rf"refuses the login of user {user} \({said}.*nodes\.one\.ipmi"
    ):
        driver(bmc, user, password).power_cycle("one")
    assert bmc.commands() == []


def test_one_that_is_gone_is_silent(bmc: Emulator) -> None:
    bmc.end()
    with pytest.raises(TimedOut, match=f"one: BMC 127.0.0.1 port {bmc.port}: no response"):
        driver(bmc).state("one")


def test_a_command_without_an_answer_is_sent_once(
    bmc: Emulator, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "ANSWER_S", 3.0)
    bmc.hang()
    with pytest.raises(Unreachable, match="the command may have been carried out"):
        driver(bmc).off("one")
    assert bmc.commands() == ["set power 0"]


@dataclass
class Emulated(SimulatedPowerDriver):
    """The controllers of a simulated site, whose machines follow that of the emulator."""

    bmc: Emulator

    def state(self, host: str) -> PowerState:
        return driver(self.bmc).state("one")

    def power_cycle(self, host: str) -> None:
        driver(self.bmc).power_cycle("one")
        if not self.bmc.lies:
            super().power_cycle(host)


def test_a_power_cut_by_ipmi_is_a_drill_like_any_other(bmc: Emulator, tmp_path: Path) -> None:
    bench = Bench(tmp_path / "drill", power=lambda world: Emulated(world, bmc))
    bench.run(power_cut("a1"))
    assert "boot ID boot-1 became boot-2" in bench.proof("fault.active")


def test_a_controller_that_says_done_and_did_nothing(bmc: Emulator, tmp_path: Path) -> None:
    bmc.lie()
    bench = Bench(tmp_path / "drill", power=lambda world: Emulated(world, bmc))
    with pytest.raises(
        DrillUnproven, match="the fault had no effect: a1 is still running with boot ID"
    ):
        bench.run(power_cut("a1"))
    assert bmc.commands()[0] == "set power 0"
