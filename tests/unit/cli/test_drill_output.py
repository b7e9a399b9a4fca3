"""What ``blackstart drill`` prints in a pipe and on a terminal, for a simulated site."""

import fcntl
import os
import pty
import re
import struct
import subprocess
import termios
import textwrap
from contextlib import suppress
from pathlib import Path

import pytest

from tests import preloaded
from tests.support.drills.command_line import run
from tests.support.paths import ROOT

PAGE = (ROOT / "docs/how-to/simulated.md").read_text()
SCENARIOS = """
import pytest
from blackstart.errors import Unproven

@pytest.mark.drill(fault="reboot", budget="5m")
def test_unproven(drill, node):
    raise Unproven("one shared cause")

@pytest.mark.drill(fault="reboot", budget="5m")
def test_skipped(drill):
    pytest.skip("not on Sundays")

@pytest.mark.drill(fault="reboot", budget="5m")
def test_crashes(drill):
    {}["missing"]
"""


@pytest.fixture
def home(tmp_path: Path) -> Path:
    """A folder with the inventory that the manual shows."""
    example = re.search(r"(?m)^    site: home\n(?:    .+\n)+", PAGE)
    (tmp_path / "home.yaml").write_text(textwrap.dedent(example[0]))
    return tmp_path


def drill(home, *words):
    return run(home, "blackstart", "drill", "--simulated", "--inventory=home.yaml", *words)


def labelled(said, label):
    return [line[10:] for line in said.splitlines() if line.startswith(f"{label} ")]


def test_skipped_drill_prints_its_reason_exits_3_and_mentions_no_report(home):
    ran = drill(home, "-k", "test_cold_start")
    assert ran.code == 3
    assert labelled(ran.said, "skipped")[0].startswith("test_cold_start: cold-start needs a BMC")
    assert "report" not in ran.said


@pytest.mark.extended
def test_drill_run_ends_with_each_failure_reason_once_and_the_counts_per_verdict(home):
    (home / "test_mine.py").write_text(SCENARIOS)
    ran = drill(home, "test_mine.py", "scenarios/test_node_reboot.py::test_node_reboot")
    assert ran.code == 1, ran.said
    assert ran.said.startswith("site      home (home.yaml)\n")
    not_run = labelled(ran.said, "UNPROVEN")
    assert len(not_run) == ran.said.count("one shared cause") + ran.said.count("KeyError") == 3
    assert not_run[2].endswith("test_mine.py:15: KeyError: 'missing'")
    assert labelled(ran.said, "skipped") == ["test_skipped: not on Sundays"]
    assert labelled(ran.said, "result") == [
        "2 passed, 3 unproven (test_unproven[nuc1], test_unproven[nuc2], test_crashes), 1 skipped"
    ]
    assert (home / labelled(ran.said, "report")[0]).is_file()
    assert not re.search(r"(?m)^[.sFE]+( |$)|===|[\x1b\r]", ran.said)


@pytest.mark.extended
def test_refused_plan_only_drill_prints_impact_and_refusal_without_pytest_output(home):
    (home / "home.yaml").write_text(
        (home / "home.yaml").read_text()
        + "guests:\n  web: {node: nuc1, kind: qemu, vmid: 100, address: 192.0.2.30, "
        + 'mac: "52:54:00:00:00:02"}\n'
    )
    ran = drill(home, "--plan", "-k", "test_node_reboot and nuc")
    assert ran.code == 3, ran.said
    assert labelled(ran.said, "impact")[0] == "will go down: nuc1, web"
    assert sum("healthy: " in it for it in labelled(ran.said, "refused")) == 1
    assert "only a plan" in labelled(ran.said, "result")[0]
    for noise in ("===", "FAILURES", "index.html", "evidence", "collected"):
        assert noise not in ran.said


@pytest.mark.extended
def test_drill_output_on_a_terminal_has_colour_a_progress_line_and_no_split_words(
    home, monkeypatch
):
    # Before version 14, rich turns colour off even if NO_COLOR is empty.
    monkeypatch.delenv("NO_COLOR", raising=False)
    (home / "world.yaml").write_text("node_moves: {nuc1: 192.0.2.99}\n")
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", 24, 60, 0, 0))
    settings = {"PYTHONPATH": str(ROOT), "TERM": "xterm"}
    monkeypatch.delenv("COLUMNS", raising=False)  # only the terminal knows its width
    words = ["drill", "--simulated", "--inventory=home.yaml", "--world=world.yaml"]
    with subprocess.Popen(
        [preloaded.executable(), "-m", "blackstart", *words],
        cwd=home,
        env=os.environ | settings,
        stdin=subprocess.DEVNULL,
        stdout=slave,
        stderr=slave,
    ) as command:
        os.close(slave)
        printed = b""
        with suppress(OSError):  # the last writer has gone
            while chunk := os.read(master, 65536):
                printed += chunk
    os.close(master)
    said = printed.decode()
    assert command.returncode == 1, said
    assert "\x1b[1;31mFAIL" in said
    assert re.search(r"\r\x1b\[K\S +\d+s  \w", said)
    kept = [line.rpartition("\r\x1b[K")[2] for line in said.split("\r\n")]
    assert kept[-1] == "", "the progress line is erased"
    plain = [re.sub(r"\x1b\[[\d;]*m", "", line) for line in kept]
    rows = [line[at : at + 61] for line in plain for at in range(0, len(line), 60)]
    assert not [row for row in rows if len(row) > 60 and " " not in row[59:] and "/" not in row]


@pytest.mark.extended
def test_drill_runs_in_a_directory_whose_name_has_a_variable(tmp_path):
    ran = run(tmp_path / "my $HOME", "blackstart", "drill", "--simulated")
    assert (ran.code, bool(ran.drills)) == (0, True), ran.said
