"""Why a machine or guest does not answer, and the command that shows more, as it can be typed."""

import os
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.practice.rack import enter, status
from blackstart.practice.rack.cli import rack
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.readiness import diagnose_silent_hosts
from blackstart.practice.rack.record import RunningRackRecord
from tests.rack_support.unit.programs import program
from tests.support.rack.small_topology import SMALL


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RackDirectory:
    monkeypatch.setattr(enter, "nsenter_prefix", list)
    for machine in SMALL.machines:
        (tmp_path / machine.name).mkdir()
    return RackDirectory(tmp_path)


@pytest.mark.parametrize(
    ("answer", "told", "look"),
    [
        (
            "= 100 off\\nno device\\nended",
            "inner on one is off: no device; ended",
            "rack ssh one -- journalctl -b -t guest-100 -t pve-guests",
        ),
        ("= 100 boots\\nwaits for a", "still booting: waits for a", "rack ssh inner -- journalctl"),
        (
            "= 100 runs\\n",
            "inner on one is running but does not answer",
            "rack ssh inner -- journalctl",
        ),
        ("", "one refuses the ssh login", "rack ssh one"),
    ],
)
def test_unresponsive_guest_is_reported_as_off_booting_or_running_by_querying_its_hypervisor(
    programs: Path, home: RackDirectory, answer: str, told: str, look: str
) -> None:
    program(programs, "ssh", f"printf '{answer}'")
    (reason,) = diagnose_silent_hosts(home, SMALL, ["inner"], 5.0)
    assert str(reason).endswith(told)
    assert look in reason.look


def test_unresponsive_machine_is_diagnosed_from_its_last_console_line(
    programs: Path, home: RackDirectory
) -> None:
    program(programs, "ssh", "exit 255")
    log = home.machine_files("one").serial_log
    log.write_text("booting\r\n\x1b[31mno root disk\r\n\x1b[!p\x1b]104\x07\x1b[?7h\r\n")
    (reason,) = diagnose_silent_hosts(home, SMALL, ["one", "inner"], 5.0)
    assert str(reason) == "one does not answer: no root disk"
    assert reason.look == f"tail -n 50 {log}"


def test_command_suggested_for_an_unreachable_guest_runs_journalctl_on_its_hypervisor(
    programs: Path, home: RackDirectory, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Typed again, it reaches the machine with every word, options too."""
    program(programs, "ssh", "printf '= 100 off\\nno device'")
    (reason,) = diagnose_silent_hosts(home, SMALL, ["inner"], 5.0)
    ran: list[list[str]] = []
    entry = RunningRackRecord("small", "/clone", str(home.directory), "not ready")
    monkeypatch.setattr(status, "running_host", lambda _: (entry, SMALL.machine("one"), None))
    monkeypatch.setattr("blackstart.practice.rack.host.require_root", lambda: None)
    monkeypatch.setattr(enter, "is_inside_rack", lambda: True)
    monkeypatch.setattr(os, "execvp", lambda _, words: ran.append(words))
    _, group, *typed_words = shlex.split(reason.look)
    assert group == "rack"
    done = CliRunner().invoke(rack, typed_words)
    assert done.exit_code == 0, done.output
    sent = "root@192.0.2.11 -- journalctl -b -t guest-100 -t pve-guests"
    assert " ".join(ran[0]).endswith(sent)
