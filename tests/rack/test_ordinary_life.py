"""What a person's terminal, a full disk and a colleague do to a running drill.

A service is stopped each time: it must run again, and the next test's drill must be admitted.
``pytest tests/rack/test_ordinary_life.py -s`` prints the times.
"""

import os
import pty
import select
import shlex
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import ClassVar

import pytest
from click.testing import CliRunner

from blackstart.cli.recover import halt, resume
from blackstart.drills.safety.journal import journals, read
from blackstart.practice.rack.record import ProcessIdentity
from tests.support.common.unprivileged_user import as_stranger, shared
from tests.support.rack.command import eventually, on
from tests.support.rack.docker_guest import GUEST, app_entry, consents, install_app
from tests.support.rack.kill_sweep import HARNESS_S, Room, traces, unrecovered
from tests.support.rack.small_sites import QUICK_BUDGET, quick_inventory

SCENARIO = """\
import pytest
from blackstart import default_invariants, stop_service

@pytest.mark.drill(fault="service-stop", budget="4m", duration="45s")
def test_app_stops(drill, target_host):
    with drill.fault(stop_service(target_host, "app.service")):
        drill.recovers(*default_invariants(drill.inventory))
"""
CTRL_C, CTRL_S, CTRL_Q = b"\x03", b"\x13", b"\x11"
ENDED_S = 70.0
"""Longer than the fault's duration."""
SOON_S = 35.0
"""Shorter than the fault's duration, after which the drill would revert it anyway."""
CHANGED = "fault.active"
__all__ = ["shared"]
pytestmark = pytest.mark.topology("quick")


class Terminal:
    """A terminal window with a drill in it, as a person starts one."""

    opened: ClassVar[list[Terminal]] = []

    def __init__(self, room: Room, name: str, behind: str = "") -> None:
        self.opened.append(self)
        self.room, self.name = room, name
        self._all: list[ProcessIdentity | None] = []
        self.drills = room.drills(name)
        words = [sys.executable, "-m", "blackstart", "drill", "test_app.py"]
        site = ["--inventory", str(room.inventory_file), "--drills", str(self.drills)]
        line = shlex.join([*words, *site])
        self._ours, theirs = pty.openpty()
        self.process = subprocess.Popen(
            # Whoever runs this test may ignore SIGHUP (nohup); a terminal window does not.
            ["env", "--default-signal", "setsid", "--ctty", "sh", "-c", f"{line}{behind}"],
            cwd=room.directory,
            stdin=theirs,
            stdout=theirs,
            stderr=theirs,
        )
        os.close(theirs)
        self._shown: list[bytes] = []
        self._open = True
        self._reader = threading.Thread(target=self._show, daemon=True)
        self._reader.start()
        eventually(lambda: CHANGED in self.steps or self._ended, within=HARNESS_S)
        assert not self._ended, self.text
        self._all = [ProcessIdentity.from_pid(number) for number in self.processes()]

    def _show(self) -> None:
        with suppress(OSError):  # everything in it has ended
            while self._open:
                if select.select([self._ours], [], [], 0.2)[0]:
                    self._shown.append(os.read(self._ours, 4096))

    @property
    def text(self) -> str:
        return b"".join(self._shown).decode(errors="replace")

    @property
    def steps(self) -> list[str]:
        with suppress(Exception):
            return [entry.step for path in journals(self.drills) for entry in read(path).entries]
        return []

    @property
    def _ended(self) -> bool:
        return self.process.poll() is not None

    def type(self, keys: bytes) -> None:
        os.write(self._ours, keys)

    def close(self) -> None:
        """Close the window: what is read from stays open, so reading ends first."""
        self._open = False
        self._reader.join()
        os.close(self._ours)

    def processes(self) -> list[int]:
        """All that belong to the drill, the one that was typed first."""
        found = [self.process.pid]
        for process in found:
            children = Path(f"/proc/{process}/task/{process}/children")
            found += map(int, children.read_text().split())
        return found

    def healed(self, within_s: float = SOON_S) -> float:
        """Seconds until the fault is undone."""
        plan, began = self.room.plan(self.name), time.monotonic()
        eventually(lambda: not unrecovered(plan, broken=True), within=within_s)
        return time.monotonic() - began

    def wait(self) -> None:
        """Wait for all processes. The shell may end long before the drill."""
        self.process.wait(HARNESS_S)
        eventually(lambda: not any(it and it.is_running for it in self._all), within=HARNESS_S)

    def roll_back(self) -> None:
        """The fault is undone and proven, the drill ends, and nothing is left."""
        inventory, took_s = self.room.inventory, self.healed()
        began = time.monotonic()
        self.wait()
        ended_s = took_s + time.monotonic() - began
        recovered = self.room.recover(self.name)
        print(f"\n{self.name}: put back after {took_s:.0f} s, ended after {ended_s:.0f} s")
        assert recovered.returncode == 0, recovered.stdout + recovered.stderr
        assert "fault.closed" in self.steps
        assert not traces(inventory)


@pytest.fixture(autouse=True)
def _nobody_waits() -> Iterator[None]:
    """A drill that a failed test leaves behind is ended."""
    yield
    while Terminal.opened:
        terminal = Terminal.opened.pop()
        if terminal.process.poll() is None:
            os.killpg(terminal.process.pid, signal.SIGTERM)
            terminal.wait()


@pytest.fixture(scope="module")
def room(up: None, tmp_path_factory: pytest.TempPathFactory) -> Room:
    install_app()
    directory = tmp_path_factory.mktemp("life")
    (directory / "test_app.py").write_text(SCENARIO)
    changes = app_entry(QUICK_BUDGET) | consents("service-stop")
    return Room(directory, quick_inventory(directory, changes))


def test_fault_is_reverted_when_the_terminal_window_is_closed(room: Room) -> None:
    terminal = Terminal(room, "window-closed")
    terminal.close()
    terminal.roll_back()


def test_fault_is_reverted_when_ctrl_c_also_kills_the_output_pipe(
    room: Room, tmp_path: Path
) -> None:
    terminal = Terminal(room, "tee", behind=f" | tee {tmp_path}/log")
    terminal.type(CTRL_C)
    terminal.roll_back()


def test_fault_is_reverted_while_terminal_output_is_paused(room: Room) -> None:
    terminal = Terminal(room, "ctrl-s")
    terminal.type(CTRL_S)
    began = time.monotonic()
    took_s = terminal.healed(within_s=ENDED_S)
    print(f"\nctrl-s: put back after {took_s:.0f} s, the terminal still stopped")
    time.sleep(max(ENDED_S - (time.monotonic() - began), 0.0))
    terminal.type(CTRL_Q)
    terminal.roll_back()


@pytest.mark.parametrize("number", [1, -1], ids=["blackstart", "pytest"])
def test_fault_is_reverted_when_either_blackstart_or_its_pytest_child_gets_sigterm(
    room: Room, number: int
) -> None:
    terminal = Terminal(room, f"sigterm{number}")
    os.kill(terminal.processes()[number], signal.SIGTERM)
    terminal.roll_back()


@pytest.fixture
def small_disk(room: Room) -> Iterator[Path]:
    """Where the drill keeps its evidence there is little room."""
    drills = room.drills("disk-full")
    drills.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4M", "none", drills], check=True)
    yield drills
    subprocess.run(["umount", "--lazy", drills], check=True)


def test_fault_is_reverted_when_the_local_disk_is_full(room: Room, small_disk: Path) -> None:
    terminal = Terminal(room, "disk-full")
    with suppress(OSError), (small_disk / "film").open("wb", buffering=0) as film:
        while True:
            film.write(b"\0" * 4096)
    took_s = terminal.healed(within_s=ENDED_S)
    assert terminal.process.wait(HARNESS_S) != 0
    print(f"\ndisk-full: put back after {took_s:.0f} s")
    (small_disk / "film").unlink()
    terminal.roll_back()


def test_fault_is_reverted_when_the_disk_of_the_target_is_full(room: Room) -> None:
    terminal = Terminal(room, "target-full")
    try:
        on(GUEST, "dd if=/dev/zero of=/var/film bs=1M; df /var | tail -1", timeout=300)
        terminal.healed(within_s=ENDED_S)
        terminal.roll_back()
    finally:
        on(GUEST, "rm -f /var/film")


def test_fault_is_reverted_when_another_user_halts_the_drill(room: Room, shared: Path) -> None:
    inventory = shutil.copy(room.inventory_file, shared.parent)

    def say(command: Callable[..., None]) -> str:
        return CliRunner().invoke(command, ["--inventory", inventory]).output  # type: ignore[arg-type]

    # Load both commands' modules now: the other user may be unable to read this Python's files.
    say(halt)
    say(resume)
    terminal = Terminal(room, "halt")
    try:
        assert "a running drill will revert its fault and end" in as_stranger(lambda: say(halt))
        terminal.roll_back()
    finally:
        assert "may run again" in say(resume)
    again = Terminal(room, "after-halt")
    again.type(CTRL_C)
    again.roll_back()
