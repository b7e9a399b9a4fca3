"""``blackstart status``, and what a notification says about its schedule."""

import json
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest

from blackstart.cli import status as status_command
from blackstart.cli.main import GROUPS
from blackstart.drills.safety.open_drills import CHECKPOINT, second_half_unit
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.time import SystemClock
from blackstart.loader.inventory import load
from blackstart.reports.history import running
from blackstart.runtime.directories import DRILLS
from blackstart.verify.automation import notify, systemd
from blackstart.verify.automation.schedule import DrillSchedule, format_service
from tests.support.paths import ROOT
from tests.support.reports import drill_directory
from tests.support.reports.drill_directory import Story, make
from tests.support.verify.scripted_host import PHOTOS, scripted_home

NEXT_RUN = datetime.now(UTC) + timedelta(days=7)


@pytest.fixture
def home(tmp_path, monkeypatch):
    """A site with the schedule ``weekly``, which starts all of its drills."""
    begin = drill_directory._begin
    monkeypatch.setattr(
        drill_directory,
        "_begin",
        lambda story: begin(story) | {"schedule": "weekly", "run_id": story.node},
    )
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    monkeypatch.setattr(
        systemd, "next_elapse", lambda _, since: max(since + timedelta(1), NEXT_RUN)
    )
    monkeypatch.setattr(systemd, "read_properties", lambda *_: {"ActiveState": "active"})
    with scripted_home(tmp_path) as home:
        allow_until(home, "2999-01-01")
        paths = {"inventory": str(home.file), "directory": str(tmp_path)}
        schedule = DrillSchedule(name="weekly", site="rack", calendar="Sat", **paths)
        (tmp_path / "blackstart-weekly.service").write_text(format_service(schedule, "python"))
        (tmp_path / "blackstart-weekly.timer").touch()
        yield home


def allow_until(home, day):
    node = home.inventory["nodes"]["nas"] | {"may_break": {"reboot": {"until": str(day)}}}
    home.declare(nodes={"nas": node}, notify={})


def status(home, options=""):
    """Return the exit code, and the text under each label."""
    result, sections, label = home.run(f"status {options}"), {}, ""
    for line in result.stdout.splitlines():
        label = line[:10].strip() or label
        sections[label] = f"{sections.get(label, '')}{line[10:]}\n"
    return result.exit_code, sections


@contextmanager
def notification(home, monkeypatch, *arguments):
    sent = []
    monkeypatch.setattr(
        notify, "send_with_heartbeat", lambda _, message: sent.append(message) or ()
    )
    arguments = ["--unattended", "--of-schedule=weekly", *arguments]
    with notify.notifying_about_drills(load(home.file), arguments):
        yield sent


def test_healthy_site_fits_in_twelve_lines_without_a_read(home):
    home.run("verify")
    yesterday = (datetime.now(UTC) - timedelta(days=1)).timestamp()
    for number in range(20):
        make(home.path / DRILLS, Story(node=f"app{number}", wall_began=yesterday), 0)
    for _ in range(3):
        home.drill()
    home.reachable, reads = False, home.reads

    exit_code, sections = status(home)

    assert (exit_code, [*sections]) == (0, ["GO", "reboot", "drills", "open", "timers"])
    assert "".join(sections.values()).count("\n") == 12
    assert sections["reboot"].startswith("GO for nas")
    assert home.reads == reads


def test_site_that_was_never_verified_is_not_called_safe(home):
    exit_code, sections = status(home)
    assert (exit_code, sections["reboot"].split()[0]) == (3, "UNPROVEN")


def test_timer_says_what_it_needs_until_it_can_run(home):
    home.drill()
    assert "2 remain: " in status(home)[1]["timers"]
    home.drill(), home.drill()
    assert status(home)[1]["timers"].startswith("weekly: runs test_node_reboot[nas] on ")
    allow_until(home, NEXT_RUN.date() - timedelta(days=1))
    assert "inventory allow nas reboot" in status(home)[1]["timers"]


def test_command_in_the_notification_of_a_failure_resumes_the_schedule(home, monkeypatch):
    for _ in range(3):
        home.drill()
    home.broken.add(PHOTOS)
    with notification(home, monkeypatch) as sent:
        home.drill()
    exit_code, sections = status(home)
    assert (exit_code, sections["reboot"].split()[0]) == (1, "NO-GO")
    assert sections["timers"].startswith("weekly: would be refused")

    _, steps = sent[0].body.split("The schedule weekly is blocked")
    home.repair(PHOTOS)
    assert "findings repaired " in steps
    home.close_as_printed(steps)

    assert status(home)[1]["timers"].startswith("weekly: runs")


def test_notification_of_an_early_pass_counts_the_remaining_ones(home, monkeypatch):
    bodies = []
    for _ in range(3):
        with notification(home, monkeypatch) as sent:
            home.drill()
        bodies.append(sent[0].body)
    assert ["remain" in body for body in bodies] == [True, True, False]
    assert "so 1 remains" in bodies[1]


def test_refused_run_reports_itself_and_not_the_drill_that_is_running(home, monkeypatch):
    begin = drill_directory._begin
    with notification(home, monkeypatch, "--run-id=mine") as sent:
        for number, (run_id, story) in enumerate(
            {
                "other": Story(stops_after="fault.injected"),
                "mine": Story(refused=("lease",)),
            }.items()
        ):
            fields = {"run_id": run_id}
            monkeypatch.setattr(
                drill_directory, "_begin", lambda story, more=fields: begin(story) | more
            )
            make(home.path / DRILLS, story, number)
    (message,) = sent
    assert message.title.startswith("REFUSED rack: ")
    assert "more drills" not in message.title


@pytest.mark.parametrize("is_between_halves", [False, True])
def test_running_drill_is_shown_as_running_and_followed(home, monkeypatch, is_between_halves):
    directory = make(home.path / DRILLS, Story(node="nas", stops_after="fault.injected"))
    monkeypatch.setattr(running, "UNIT_DIRECTORIES", [home.path])
    (home.path / second_half_unit("rack")).touch()
    lock = hold_site_lock("rack", "test", SystemClock(), machine_directory())
    (directory / CHECKPOINT).touch() if is_between_halves else lock.__enter__()

    def finish(_seconds):
        if (directory / "journal.jsonl").read_text().count("drill.end") == 0:
            (directory / CHECKPOINT).unlink() if is_between_halves else lock.__exit__(
                None, None, None
            )
            (directory / "journal.jsonl").unlink()
            make(home.path / DRILLS, Story(node="nas"))

    exit_code, sections = status(home)
    assert (exit_code, next(iter(sections))) == (3, "RUNNING")
    assert "revert" not in str(sections)
    history = home.run("history --json history.json").stdout
    assert ("running: " in history, "never drilled" in history) == (True, False)
    assert json.loads((home.path / "history.json").read_text())["drills"] == []

    monkeypatch.setattr(status_command.time, "sleep", finish)
    assert status(home, "--wait")[0] == 0


def test_drill_whose_second_half_has_ended_is_not_running(home):
    directory = make(home.path / DRILLS, Story(node="nas", stops_after="fault.injected"))
    (directory / CHECKPOINT).touch()
    assert "RUNNING" not in status(home, "--wait")[1]


def test_help_begins_with_the_commands_of_the_readme():
    lines = (ROOT / "README.md").read_text().splitlines()
    shown = {line.split()[1] for line in lines if line.startswith("    blackstart ")}
    assert shown == {*next(iter(GROUPS.values()))}
