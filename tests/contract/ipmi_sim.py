"""OpenIPMI's emulator of a management controller, on loopback, with a machine made of files."""

import os
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

PROGRAM = shutil.which("ipmi_sim")
USER, PASSWORD = "ops", "correct-horse"
START_S = 30.0
LAN = """\
name "bmc"
set_working_mc 0x20
  startlan 1
    addr 127.0.0.1 {port}
    priv_limit admin
    allowed_auths_operator md5
    allowed_auths_admin md5
    guid a123456789abcdefa123456789abcdef
  endlan
  sol "tcp:127.0.0.1:{serial}" 115200
  chassis_control "{directory}/chassis"
  user 2 true "{user}" "{password}" operator 10 md5
"""
COMMANDS = """\
mc_setbmc 0x20
mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02
mc_enable 0x20
"""
# Called by the emulator as "get power", "set power 0" and so on.
CHASSIS = """\
#!/bin/sh
cd "$(dirname "$0")" || exit 1
case "$*" in
*"get power"*) echo "power:$(cat power)" ;;
*"set power"*)
    echo "$*" >>commands
    [ -e hangs ] && exec sleep 60
    [ -e lies ] || echo "${*##* }" >power
    ;;
esac
"""


@dataclass
class Emulator:
    """A running one. Its machine is the file ``power``."""

    directory: Path
    port: int
    program: subprocess.Popen[bytes]

    @property
    def on(self) -> bool:
        """Whether its machine has power."""
        return (self.directory / "power").read_text().strip() == "1"

    def commands(self) -> list[str]:
        """What was done to the machine's power."""
        file = self.directory / "commands"
        return file.read_text().splitlines() if file.exists() else []

    def lie(self) -> None:
        """From now on commands are accepted and have no effect."""
        (self.directory / "lies").touch()

    @property
    def lies(self) -> bool:
        """Whether its commands have no effect."""
        return (self.directory / "lies").exists()

    def hang(self) -> None:
        """From now on no command is answered."""
        (self.directory / "hangs").touch()

    def end(self) -> None:
        """Stop it, and what it has started."""
        with suppress(ProcessLookupError):
            os.killpg(self.program.pid, signal.SIGKILL)
        self.program.wait(timeout=30)


@contextmanager
def emulator(directory: Path, serial: int = 9) -> Iterator[Emulator]:
    """One whose machine is on; its serial port is the TCP port ``serial``."""
    assert PROGRAM is not None
    port = _free_port()
    filled = LAN.format(port=port, directory=directory, serial=serial, user=USER, password=PASSWORD)
    (directory / "lan.conf").write_text(filled)
    (directory / "commands.emu").write_text(COMMANDS)
    (directory / "chassis").write_text(CHASSIS)
    (directory / "chassis").chmod(0o755)
    (directory / "power").write_text("1\n")
    (directory / "state").mkdir()
    with (directory / "log").open("wb") as log:
        program = subprocess.Popen(
            [PROGRAM, "-n", "-c", "lan.conf", "-f", "commands.emu", "-s", "state"],
            cwd=directory,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    running = Emulator(directory, port, program)
    try:
        _wait(running)
        yield running
    finally:
        running.end()


def _free_port() -> int:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


def _wait(running: Emulator) -> None:
    """Until it has taken its port. To try the port here could take it from the program."""
    until, taken = time.monotonic() + START_S, f":{running.port:04X} "
    while time.monotonic() < until and running.program.poll() is None:
        if taken in Path("/proc/net/udp").read_text():
            return
        time.sleep(0.05)
    raise AssertionError(f"ipmi_sim did not start: {(running.directory / 'log').read_text()}")
