"""Which drills ``blackstart drill`` runs, and that it lets them put things back."""

import os
import signal
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from blackstart.cli import drill
from blackstart.cli.drill import BOTH, MAIN_JOB, Extent, select_scenarios, wants_pytest_output
from blackstart.cli.main import blackstart
from blackstart.pace import VARIABLE
from blackstart.practice.rack import enter, host, lifecycle
from blackstart.practice.rack import location as rack_location
from blackstart.practice.rack.errors import RackError
from blackstart.practice.rack.location import RackAccessLocation
from blackstart.runtime.location import HERE, SiteAccessLocation
from blackstart.runtime.signals import ENDS
from tests.support.paths import ROOT

REVERTING = """
import pathlib, signal, sys, time
heard = []
for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
    signal.signal(number, lambda number, _: heard.append(signal.Signals(number).name))
pathlib.Path("ready").touch()
until = time.monotonic() + 60
while not heard and time.monotonic() < until:
    time.sleep(0.05)
time.sleep(1.0)  # a revert takes its time
pathlib.Path("reverted").write_text(" ".join(heard))
"""


@pytest.mark.parametrize(
    ("extent", "words", "chosen"),
    [
        (None, (), [MAIN_JOB, "--tour"]),
        (None, ("--plan",), [MAIN_JOB, "--tour"]),
        ("each", (), ["scenarios", BOTH, "--tour"]),
        ("all", (), ["scenarios", BOTH]),
        (None, ("-k", "docker"), ["scenarios", BOTH]),
        (None, ("-kdocker",), ["scenarios", BOTH]),
        (None, (f"{MAIN_JOB}::test_power_cut",), []),
        ("each", ("scenarios/test_nas_outage.py",), ["--tour"]),
    ],
)
def test_drill_command_runs_a_short_default_set_of_scenarios_unless_others_are_selected(
    extent: Extent,
    words: tuple[str, ...],
    chosen: list[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.chdir(ROOT)
    assert select_scenarios(extent, words) == chosen


def test_scenario_file_that_the_drill_command_runs_by_default_exists() -> None:
    assert (ROOT / MAIN_JOB).is_file()


@pytest.mark.extended
@pytest.mark.usefixtures("hangup")
@pytest.mark.parametrize("number", ENDS, ids=lambda number: number.name)
def test_drill_command_forwards_a_signal_to_its_child_and_waits_for_the_fault_revert(
    number: signal.Signals, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)

    def end_us() -> None:
        deadline = time.monotonic() + 60
        while not Path("ready").exists() and time.monotonic() < deadline:
            time.sleep(0.05)
        os.kill(os.getpid(), number)

    threading.Thread(target=end_us, daemon=True).start()
    with pytest.raises(KeyboardInterrupt, match=f"received {number.name}"):
        HERE.run([sys.executable, "-c", REVERTING])
    assert Path("reverted").read_text() == number.name


def test_drill_command_returns_the_exit_code_of_its_child_process() -> None:
    assert HERE.run([sys.executable, "-c", "raise SystemExit(3)"]) == 3


@pytest.mark.parametrize(
    ("words", "more"),
    [
        ((), False),
        (("-k", "dns"), False),
        (("-vv",), True),
        (("--tb=long",), True),
        (("--plan",), False),
        (("--plan", "-v"), True),
        (("--collect-only",), True),
    ],
)
def test_drill_command_shows_raw_pytest_output_only_with_options_like_vv_or_tb(
    words: tuple[str, ...], more: bool
) -> None:
    assert wants_pytest_output(words) is more


class Rack:
    """Stands for the host's rack; ``up`` is what bringing it up gives, or raises."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.up: str | BaseException = "the rack is up"
        self.downs = 0
        monkeypatch.setattr(host, "require_root", lambda: None)
        monkeypatch.setattr(enter, "rack_home", lambda: None)
        monkeypatch.setattr(enter, "nsenter_prefix", list)
        monkeypatch.setattr(enter, "environment", lambda: {**os.environ, VARIABLE: "3.00"})
        monkeypatch.setattr(lifecycle, "up", self._up)
        monkeypatch.setattr(lifecycle, "down", self._down)

    def _up(self, *_: object, **__: object) -> str:
        if isinstance(self.up, BaseException):
            raise self.up
        return self.up

    def _down(self) -> bool:
        self.downs += 1
        return True


SLOWNESS = [sys.executable, "-c", f"import os, sys; sys.exit(int('{VARIABLE}' in os.environ))"]


def test_lab_started_for_a_drill_is_shut_down_afterwards_unless_keep_is_given(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    rack = Rack(monkeypatch)
    assert RackAccessLocation("pve").run(SLOWNESS) == 1
    assert rack.downs == 1
    RackAccessLocation("pve").run(SLOWNESS, keep=True)
    assert rack.downs == 1, "kept"


def test_drill_leaves_the_test_lab_running_when_another_command_started_it(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    rack = Rack(monkeypatch)
    rack.up = lifecycle.ALREADY
    RackAccessLocation("pve").run(SLOWNESS)
    for rack.up in (RackError("another 'rack up' is at work"), KeyboardInterrupt()):
        with pytest.raises(type(rack.up)):
            RackAccessLocation("pve").run(SLOWNESS)
    assert rack.downs == 0


def test_interrupted_drill_shuts_down_the_test_lab_that_it_started(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    rack = Rack(monkeypatch)

    def broken_off(*_: object) -> int:
        raise KeyboardInterrupt

    monkeypatch.setattr(rack_location, "run_forwarding_signals", broken_off)
    with pytest.raises(KeyboardInterrupt):
        RackAccessLocation("pve").run(SLOWNESS)
    assert rack.downs == 1


@pytest.mark.parametrize(("given", "used"), [("", "2.00"), ("1", "2.00"), ("16", "16.00")])
def test_caller_can_raise_the_slowness_of_a_running_rack(monkeypatch, given, used):
    monkeypatch.setattr(enter.record, "read", lambda: SimpleNamespace(slowness=2.0))
    monkeypatch.setenv(VARIABLE, given)
    assert enter.environment()[VARIABLE] == used


def test_timeout_multiplier_of_a_slow_test_lab_is_not_applied_to_a_real_site(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    Rack(monkeypatch)
    monkeypatch.delenv(VARIABLE, raising=False)
    assert HERE.run(SLOWNESS) == 0


@pytest.mark.parametrize("words", [(MAIN_JOB,), ("-k", "reboot"), ()])
def test_drill_writes_reports_to_the_working_directory(
    words: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ran: list[list[str]] = []
    monkeypatch.setattr(SiteAccessLocation, "run", lambda _, given, **__: ran.append([*given]) or 2)
    monkeypatch.chdir(tmp_path)
    Path("site.yaml").write_text(
        "site: home\ndomain: home.arpa\n"
        "nodes: {a1: {address: 192.0.2.11, may_break: {reboot: {until: 2099-12-31}}}}\n"
    )
    CliRunner().invoke(blackstart, ["drill", "--inventory", "site.yaml", "--plan", *words])
    assert "--rootdir=." in ran[0]


def test_local_copy_of_the_default_scenario_replaces_the_shipped_one_with_a_notice(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("site.yaml").write_text(
        "site: home\ndomain: home.arpa\n"
        "nodes: {a1: {address: 192.0.2.11, may_break: {reboot: {until: 2099-12-31}}}}\n"
    )
    words = ["drill", "--inventory", "site.yaml", "--plan"]
    monkeypatch.setattr(SiteAccessLocation, "run", lambda *_, **__: 2)
    said = f"your {MAIN_JOB} runs instead of the shipped file"
    assert said not in CliRunner().invoke(blackstart, words).stderr
    Path("scenarios").mkdir()
    Path(MAIN_JOB).write_text((ROOT / MAIN_JOB).read_text())
    assert said in CliRunner().invoke(blackstart, words).stderr


class Tour:
    """``blackstart drill`` on the rack, whose machines nothing starts."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *, obstacle: str | None, new: bool) -> None:
        self.ran: list[str] = []
        monkeypatch.setattr(RackAccessLocation, "why_cannot_run", obstacle)
        monkeypatch.setattr(RackAccessLocation, "prepare", lambda _: new)
        monkeypatch.setattr(
            RackAccessLocation, "run", lambda *_, **__: self.ran.append("real") or 2
        )
        monkeypatch.setattr(drill, "simulate", lambda *_: self.ran.append("simulated") or 0)

    def __call__(self, *words: str) -> tuple[int, str]:
        done = CliRunner().invoke(blackstart, ["drill", *words])
        return done.exit_code, done.output


@pytest.mark.parametrize(
    ("new", "words", "ran"),
    [
        (True, (), ["simulated", "real"]),
        (False, (), ["real"]),
        (True, ("-k", "dns"), ["real"]),
    ],
)
def test_default_drill_runs_a_simulation_first_when_the_test_lab_is_not_built_yet(
    new: bool,
    words: tuple[str, ...],
    ran: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.chdir(tmp_path)
    tour = Tour(monkeypatch, obstacle=None, new=new)
    tour(*words)
    assert tour.ran == ran


def test_drill_falls_back_to_simulation_and_exits_3_when_the_test_lab_cannot_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    tour = Tour(monkeypatch, obstacle="no rights; take some", new=True)
    code, said = tour()
    assert tour.ran == ["simulated"]
    assert code == 3
    assert "\nthe practice cluster cannot run on this computer: no rights; take some\n" in said
