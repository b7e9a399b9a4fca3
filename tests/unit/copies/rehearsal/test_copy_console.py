"""The serial console of a copy, asked for real over a socket like QEMU's."""

import socket
import subprocess
import threading
from pathlib import Path

import pytest

from blackstart.copies.rehearsal import copy_inspection as copy_look
from blackstart.copies.rehearsal.copy_facts import NO_AGENT
from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor, console_command
from blackstart.copies.rehearsal.faults import RestoreRehearsalFault
from blackstart.copies.rehearsal.model import BackedUpGuest, RestoreBatch
from blackstart.drivers.base import CommandResult
from blackstart.model.hosts.stopped_boot import waits_for_login
from tests.support.drills.fault_families import copies
from tests.support.hosts.scripted_runner import scripted


def shown(place: Path, monkeypatch: pytest.MonkeyPatch) -> subprocess.CompletedProcess[str]:
    monkeypatch.setattr(copy_look, "LISTENED_S", 1)
    line = console_command(9000).replace("/var/run/qemu-server/9000.serial0", str(place))
    return subprocess.run(
        ["sh", "-c", line], capture_output=True, text=True, timeout=60, check=False
    )


@pytest.mark.parametrize(
    ("answer", "booted"),
    [
        (b"\r\nDebian GNU/Linux 13 web ttyS0\r\n\r\nweb login: ", True),
        (b"\r\ngrub rescue> ", False),
        (b"", False),
    ],
)
def test_console_reader_sends_enter_and_detects_a_login_prompt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answer: bytes, booted: bool
) -> None:
    place = tmp_path / "serial0"
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(place))
        listener.listen()

        def serve() -> None:
            guest, _ = listener.accept()
            with guest:
                assert guest.recv(16) == b"\r"
                guest.sendall(answer)
                guest.recv(16)  # until it is asked no more

        thread = threading.Thread(target=serve)
        thread.start()
        done = shown(place, monkeypatch)
        thread.join(10)
    assert (done.returncode, done.stdout.encode()) == (0, answer.replace(b"\r\n", b"\n"))
    assert waits_for_login(done.stdout) is booted


def test_console_reader_reports_a_missing_serial_socket(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    done = shown(tmp_path / "serial0", monkeypatch)
    assert done.returncode != 0
    assert "it has no serial console: No such file or directory" in done.stderr


def test_restored_guest_without_an_agent_is_polled_on_its_console_until_a_login_prompt() -> None:
    shown = iter(["", "Booting...", "box login: "])
    line = console_command(9000)
    site, shell = scripted(
        {
            "qm guest cmd": CommandResult(255, "", NO_AGENT),
            "tail -n 1": 1,
            "perl": lambda: next(shown),
            "ls /sys/class/net": 1,
        }
    )
    turn = RestoreBatch(host="a1", copies=copies("box"))
    copy = RestoredGuestMonitor(site, RestoreRehearsalFault("a1", turn, "x1"))
    assert [copy.settled() for _ in range(3)] == [False, False, True]
    assert copy.facts["box"].console == "box login: "
    assert shell.asked.count(("a1", line)) == 3


@pytest.mark.parametrize(
    ("agent", "by_console"),
    [("0", True), ("type=isa,enabled=0", True), ("1,type=isa", False), ("enabled=on", False)],
)
def test_restored_guest_is_checked_by_console_when_its_config_disables_the_guest_agent(
    agent: str, by_console: bool
) -> None:
    silent = CommandResult(255, "", "QEMU guest agent is not running")
    site, _ = scripted(
        {"qm guest cmd": silent, "tail -n 1": 1, "perl": "box login: ", "ls /sys/class/net": 1}
    )
    (copy,) = copies("box")
    point = copy.point.model_copy(
        update={"agent": BackedUpGuest(config={"agent": agent}).can_run_commands}
    )
    turn = RestoreBatch(host="a1", copies=(copy.model_copy(update={"point": point}),))
    asked = RestoredGuestMonitor(site, RestoreRehearsalFault("a1", turn, "x1"))
    assert asked.settled() is by_console
    assert bool(asked.facts["box"].console) is by_console
