"""The rack's own management controllers, asked over IPMI by our driver."""

import asyncio
import socket
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from aiohttp import web

from blackstart.drivers.ipmi.driver import IpmiConsoleRecorder, IpmiEndpoint, IpmiPowerDriver
from blackstart.practice.rack import ipmi
from blackstart.practice.rack.controller import RackSupervisor, command_app
from blackstart.practice.rack.directories import RackDirectory
from tests import programs
from tests.contract.ipmi_sim import PROGRAM
from tests.support.rack.small_topology import SMALL

pytestmark = [pytest.mark.integration, programs.needs("ipmi_sim")]
ONE = replace(SMALL, machines=SMALL.machines[:1])
START_S = 30.0
PASSWORD = "sixteen-letters!"


@dataclass
class Machine:
    """It has nothing but power."""

    state: str = "On"
    pid: int = 42
    crashes: int = 0

    async def on(self) -> None:
        self.state = "On"

    async def off(self) -> None:
        self.state = "Off"


@pytest.fixture
def machine() -> Machine:
    return Machine()


@pytest.fixture
def home(tmp_path: Path) -> RackDirectory:
    made = RackDirectory(tmp_path / "home")
    made.secrets_directory.mkdir(parents=True)
    (made.secrets_directory / "bmc-password").write_text(PASSWORD)
    made.machine_files("one").directory.mkdir()
    made.machine_files("one").serial_log.write_text("an earlier boot\n")
    return made


@pytest.fixture
def bmc(
    machine: Machine, home: RackDirectory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[IpmiEndpoint]:
    """The controller process in a thread; its machine is on."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    commands = tmp_path / "controller.sock"
    monkeypatch.setattr(ipmi, "PORT", port)
    monkeypatch.setattr(ipmi, "RUNTIME", tmp_path)
    monkeypatch.setattr(ipmi, "CONTROLLER_SOCKET", commands)
    began = threading.Event()
    running: list[tuple[asyncio.AbstractEventLoop, asyncio.Event]] = []

    async def serve() -> None:
        app = command_app(RackSupervisor({"one": machine}, "b1", kvm=False), ONE)
        runner = web.AppRunner(app, access_log=None)
        await runner.setup()
        await web.UnixSite(runner, str(commands)).start()
        ends = await ipmi.start_emulators(ONE, home, Path(PROGRAM or ""))
        over = asyncio.Event()
        running.append((asyncio.get_running_loop(), over))
        began.set()
        await over.wait()
        for end in ends:
            await end()
        await runner.cleanup()

    thread = threading.Thread(target=lambda: asyncio.run(serve()), daemon=True)
    thread.start()
    assert began.wait(START_S)
    yield IpmiEndpoint("127.0.0.1", port, "blackstart", PASSWORD)
    ((loop, over),) = running
    loop.call_soon_threadsafe(over.set)
    thread.join(START_S)


def test_power_is_that_of_the_machine(bmc: IpmiEndpoint, machine: Machine) -> None:
    power = IpmiPowerDriver({"one": bmc})
    assert power.state("one") == "on"
    power.off("one")
    assert (machine.state, power.state("one")) == ("Off", "off")
    power.power_on("one")
    assert (machine.state, power.state("one")) == ("On", "on")


def test_the_console_shows_what_a_machine_writes_from_now_on(
    bmc: IpmiEndpoint, home: RackDirectory
) -> None:
    recording = IpmiConsoleRecorder(bmc)
    until = time.monotonic() + START_S
    with home.machine_files("one").serial_log.open("a") as console:
        while "emergency" not in recording.shown() and time.monotonic() < until:
            console.write("You are in emergency mode.\r\n")
            console.flush()
            time.sleep(0.2)
    shown = recording.end()
    assert "You are in emergency mode." in shown.splitlines()
    assert "earlier" not in shown
