"""Power over IPMI 2.0, at a controller that gives recorded answers, good and bad."""

import socket
import subprocess
from collections.abc import Callable
from typing import Any

import pytest

from blackstart.drivers.ipmi import driver as module
from blackstart.drivers.ipmi.driver import IpmiEndpoint, IpmiPowerDriver
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable, UsageError

from .bmc import CONTROL, PASSWORD, PRIVILEGE, STATUS, USER, Answers, answering

pytestmark = pytest.mark.integration

ON, OFF = (0, 0x01, 0, 0), (0, 0x00, 0, 0)
DONE = (0,)


def power(port: int, user: str = USER, password: str = PASSWORD) -> IpmiPowerDriver:
    """The driver for a controller on loopback."""
    return IpmiPowerDriver({"nas": IpmiEndpoint("127.0.0.1", port, user, password)})


def refusal(
    answers: Answers, ask: Callable[[IpmiPowerDriver], object], **login: str
) -> DriverError:
    """What the driver raises; it names the host and the place, and never the password."""
    with answering(answers) as bmc, pytest.raises(DriverError) as caught:
        ask(power(bmc.port, **login))
    assert f"127.0.0.1 port {bmc.port}" in str(caught.value)
    assert str(caught.value).startswith("nas: ")
    assert PASSWORD not in f"{caught.value}{caught.value.because}"
    assert caught.value.because is not None
    assert caught.value.because.fix
    return caught.value


@pytest.mark.parametrize(
    ("said", "state", "policy"),
    [(0x01, "on", "AlwaysOff"), (0x20, "off", "LastState"), (0x49, "on", "AlwaysOn")],
)
def test_state_and_restore_policy(said: int, state: str, policy: str) -> None:
    """The last has a power fault too, as a machine with one of two power supplies."""
    with answering({STATUS: (0, said, 0, 0)}) as bmc:
        driver = power(bmc.port)
        assert (driver.state("nas"), driver.restore_policy("nas")) == (state, policy)
        assert driver.back_on_by("nas") == "command"


def test_each_action_is_one_command() -> None:
    with answering({CONTROL: DONE}) as bmc:
        driver = power(bmc.port)
        for act in (driver.power_cycle, driver.off, driver.power_on):
            act("nas")
        bmc.end()
    assert bmc.asked == [(CONTROL, [2]), (CONTROL, [0]), (CONTROL, [1])]


def test_a_timer_is_not_assumed() -> None:
    with pytest.raises(Rejected, match="IPMI has no timer"):
        power(9).off_for("nas", 30.0)


def test_power_on_is_fine_when_it_is_on() -> None:
    present_state = (0xD5,)
    with answering({CONTROL: present_state, STATUS: ON}) as bmc:
        power(bmc.port).power_on("nas")
    error = refusal({CONTROL: present_state, STATUS: OFF}, lambda it: it.power_on("nas"))
    assert "refuses the request: Command not supported in present state" in str(error)


@pytest.mark.parametrize(
    ("status", "why"),
    [(0x03, "overload"), (0x05, "open chassis"), (0x11, "last power command failed")],
)
def test_on_that_contradicts_itself_is_no_state(status: int, why: str) -> None:
    error = refusal({STATUS: (0, status, 0, 0)}, lambda it: it.state("nas"))
    assert isinstance(error, Rejected)
    assert "the power is on, but also that" in str(error)
    assert why in str(error)


def test_a_wrong_password() -> None:
    error = refusal({}, lambda it: it.state("nas"), password="battery-staple")
    assert isinstance(error, Rejected)
    assert "refuses the login of user ops (Incorrect password provided)" in str(error)
    assert "correct `user:` and `password:` of nodes.nas.ipmi" in str(error)
    assert "battery-staple" not in str(error)


@pytest.mark.parametrize("code", [0x80, 0x81])
def test_a_user_who_may_not_switch_power_is_found_by_a_question(code: int) -> None:
    error = refusal({PRIVILEGE: (code,), STATUS: ON}, lambda it: it.state("nas"))
    assert isinstance(error, Rejected)
    assert "does not give user ops the privilege level Operator" in str(error)
    assert "on the BMC to Operator" in str(error)


def test_a_session_that_is_cut_after_the_command(monkeypatch: pytest.MonkeyPatch) -> None:
    """The command is not repeated: it would cut the power of a machine that boots."""
    monkeypatch.setattr(module, "ANSWER_S", 3.0)
    with answering({CONTROL: None}) as bmc:
        with pytest.raises(Unreachable, match="may have been carried out") as caught:
            power(bmc.port).power_cycle("nas")
        bmc.end()
    assert bmc.asked == [(CONTROL, [2])]
    assert "nodes.nas.ipmi" in str(caught.value.because)


def test_a_session_that_is_cut_before_the_answer_is_bounded(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "OPERATION_S", 4.0)
    error = refusal({STATUS: None}, lambda it: it.state("nas"))
    assert isinstance(error, Unreachable)
    assert "the session ended without a response" in str(error)
    assert "carried out" not in str(error)


def test_a_silent_controller() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        port = silent.getsockname()[1]
        with pytest.raises(TimedOut, match=f"nas: BMC 127.0.0.1 port {port}") as caught:
            power(port).state("nas")
    assert "IPMI over LAN is on, or correct nodes.nas.ipmi" in str(caught.value.because)


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        ((0,), "responded without the power state"),
        ((0xC1,), "refuses the request: Invalid command"),
    ],
)
def test_a_controller_without_a_power_state(answer: tuple[int, ...], said: str) -> None:
    assert said in str(refusal({STATUS: answer}, lambda it: it.state("nas")))


def test_a_program_that_fails_is_no_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object, **__: object) -> Any:
        said = f"Traceback\nTypeError: {PASSWORD[:4]}"
        return subprocess.CompletedProcess([], 1, stdout="", stderr=said)

    monkeypatch.setattr(subprocess, "run", fail)
    with pytest.raises(Rejected, match=r"gave no valid IPMI 2\.0 response: TypeError"):
        power(9).state("nas")


def test_a_password_that_no_controller_can_have() -> None:
    with pytest.raises(UsageError, match=r"nodes.nas.ipmi has more than 20 bytes") as caught:
        power(9, password="correct-horse-battery")
    assert "horse" not in str(caught.value)


def test_hosts_without_a_controller() -> None:
    driver = power(9)
    assert (driver.supports("nas"), driver.supports("pve1")) == (True, False)
    assert (list(driver.by_protocol("nas")), list(driver.by_protocol("pve1"))) == (["ipmi"], [])
    with pytest.raises(Rejected, match="declares no IPMI BMC"):
        driver.power_cycle("pve1")
    assert PASSWORD not in repr(IpmiEndpoint("127.0.0.1", 623, USER, PASSWORD))
