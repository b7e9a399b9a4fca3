"""IPMI 2.0 for the rack's BMCs, served by one process of OpenIPMI's emulator for each machine. The
emulator switches the power through the rack controller's command socket
(`blackstart.practice.rack.chassis`). Its Serial over LAN is read-only, and shows the console output
from the time of the connection.
"""

import asyncio
import os
import shlex
import sys
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

from blackstart.practice.rack import chassis
from blackstart.practice.rack.directories import CONTROLLER_SOCKET, RUNTIME, RackDirectory
from blackstart.practice.rack.redfish import USER
from blackstart.practice.rack.topology import RackMachine, RackTopology

PORT = 623
LOOK_S = 0.5
LAN = """\
name "{name}"
set_working_mc 0x20
  startlan 1
    addr {address} {port}
    priv_limit admin
    allowed_auths_operator md5
    allowed_auths_admin md5
    guid {guid}
  endlan
  sol "tcp:127.0.0.1:{serial}" 115200
  chassis_control "{directory}/chassis"
  user 2 true "{user}" "{password}" operator 10 md5
"""
EMULATED = """\
mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02
mc_enable 0x20
"""
End = Callable[[], Awaitable[None]]


async def start_emulators(topology: RackTopology, home: RackDirectory, program: Path) -> list[End]:
    """Start an emulator at each BMC's address (UDP port 623). Return functions that stop them."""
    password = (home.secrets_directory / "bmc-password").read_text()
    ends: list[End] = []
    for machine in topology.machines:
        show = partial(_stream_log, home.machine_files(machine.name).serial_log)
        serial = await asyncio.start_server(show, "127.0.0.1", 0)
        port = serial.sockets[0].getsockname()[1]
        directory = write_emulator_files(RUNTIME / f"{machine.name}.ipmi", machine, password, port)
        with (directory / "log").open("wb") as log:
            emulator = await asyncio.create_subprocess_exec(
                *("setpriv", "--pdeathsig", "KILL", "--", program, "-n"),
                *("-c", "lan.conf", "-f", "commands.emu", "-s", "state"),
                cwd=directory,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        ends.append(partial(_stop_emulator, serial, emulator))
    return ends


def write_emulator_files(directory: Path, machine: RackMachine, password: str, serial: int) -> Path:
    """Write an emulator's files. ``serial`` is the TCP port that serves the machine's console."""
    (directory / "state").mkdir(mode=0o700, parents=True, exist_ok=True)
    lan = LAN.format(
        name=machine.name,
        address=machine.bmc_address,
        port=PORT,
        guid=machine.mac.replace(":", "").rjust(32, "0"),
        serial=serial,
        directory=directory,
        user=USER,
        password=password,
    )
    words = [sys.executable, "-I", "-S", chassis.__file__, str(CONTROLLER_SOCKET), machine.name]
    program = f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n'
    for name, text, mode in (
        ("lan.conf", lan, 0o600),
        ("commands.emu", EMULATED, 0o600),
        ("chassis", program, 0o700),
    ):
        (directory / name).touch(mode=mode)
        (directory / name).write_text(text)
    return directory


async def _stop_emulator(serial: asyncio.Server, emulator: asyncio.subprocess.Process) -> None:
    serial.close()
    with suppress(ProcessLookupError):
        emulator.kill()
    await emulator.wait()


async def _stream_log(log: Path, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Stream new output of a log file to a client, until the connection closes."""
    # asyncio's server may log a cancelled handler as an error.
    quiet = suppress(OSError, asyncio.CancelledError)
    with closing(writer), quiet, log.open("rb") as console:
        console.seek(0, os.SEEK_END)
        while not writer.is_closing():
            writer.write(console.read())
            await writer.drain()
            await asyncio.sleep(LOOK_S)
