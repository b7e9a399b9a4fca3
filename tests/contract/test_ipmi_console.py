"""A machine's serial console during a drill, from OpenIPMI's emulator of its controller."""

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.faults.reboot import power_cut
from blackstart.drivers.ipmi.driver import IpmiConsoleRecorder, IpmiEndpoint, IpmiRecorderFactory
from blackstart.reports.drill.allure_steps import list_attachments
from tests import programs
from tests.contract.ipmi_sim import PASSWORD, USER, Emulator, emulator
from tests.support.sites.power_outage_site import Bench

pytestmark = [pytest.mark.integration, programs.needs("ipmi_sim")]
LINE = b"\x1b]104\x07\x1b[0;32m[    1.000000] \x1b[0mYou are in emergency mode.\r\n"


@pytest.fixture
def bmc(tmp_path: Path) -> Iterator[Emulator]:
    """A controller whose machine writes the same line for ever."""
    over = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as serial:
        serial.settimeout(60)

        def write() -> None:
            with suppress(OSError):
                port, _ = serial.accept()
                with port:
                    while not over.wait(0.1):
                        port.sendall(LINE)

        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        with emulator(tmp_path, serial.getsockname()[1]) as running:
            yield running
        over.set()
        writer.join(timeout=60)


def endpoint(bmc: Emulator, password: str = PASSWORD) -> IpmiEndpoint:
    """How it is reached."""
    return IpmiEndpoint("127.0.0.1", bmc.port, USER, password)


def recorded(recording: IpmiConsoleRecorder, seconds: float = 5.0) -> str:
    """What it has after a while."""
    time.sleep(seconds)
    return recording.end()


def test_what_a_machine_shows_is_recorded_as_plain_text(bmc: Emulator) -> None:
    lines = recorded(IpmiConsoleRecorder(endpoint(bmc))).splitlines()
    assert "[    1.000000] You are in emergency mode." in lines
    assert "lost" not in lines[-1]


def test_why_there_is_nothing_is_in_its_place(bmc: Emulator) -> None:
    said = recorded(IpmiConsoleRecorder(endpoint(bmc, "battery-staple")))
    assert said == "\n[the console was lost: Incorrect password provided]\n"


def test_a_host_without_such_a_controller() -> None:
    assert IpmiRecorderFactory({})("a1") is None


def test_a_drill_keeps_the_console_of_what_it_takes_down(bmc: Emulator, tmp_path: Path) -> None:
    bench = Bench(tmp_path / "drill")
    consoles = IpmiRecorderFactory({"a1": endpoint(bmc), "a2": endpoint(bmc)})
    bench.site = replace(bench.site, record_console=consoles)
    bench.run(power_cut("a1"))
    shown = [(it.name, it.path.name) for it in list_attachments(tmp_path / "drill/drills/one")]
    assert shown[-1] == ("Serial console of a1", "console-a1.log")
    assert sum("console" in file for _, file in shown) == 1
