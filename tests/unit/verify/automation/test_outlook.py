"""The real guards decide, without running a scenario, whether a schedule would be refused."""

import json
import os
import pwd
import shlex
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from blackstart.copies.rehearsal.model import RehearsalPlan, RestoreBatch
from blackstart.drills.faults.base import PLAN, FaultPlan, FaultReversibility
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.time import SystemClock
from blackstart.errors import Unproven
from blackstart.loader.inventory import load
from blackstart.model.faults.strength import KEY
from blackstart.model.faults.undo import StartGuestStep
from blackstart.plugin.drill_options import is_ci_job
from blackstart.runtime.shipped import resolve_test_argument
from blackstart.verify.automation import systemd
from blackstart.verify.automation.outlook import read_outlook
from blackstart.verify.automation.schedule import DrillSchedule, SchedulePause, next_drill_time
from tests import preloaded
from tests.support.drills.fault_families import copies
from tests.support.guards.allow import run_printed_commands
from tests.support.servers.sshd import free_port

NOW = datetime.now(UTC)
SCENARIO = """\
import pathlib, pytest

@pytest.fixture(autouse=True)
def side_effect():
    pathlib.Path("touched").touch()

@pytest.mark.drill(fault="cpu-load", budget="3m")
def test_own(drill):
    raise SystemExit
"""
ON_THE_BOX = """\
from ipaddress import ip_address
from blackstart.observe.collect import local_machine

local_machine._local_ipv4_addresses = lambda _: [ip_address("127.0.0.9")]
"""


def closed_port(**settings):
    """Return the ssh settings of a host that refuses connections."""
    return {"port": free_port(), "known_hosts": f"file:{Path.cwd()}/known_hosts", **settings}


@pytest.fixture(autouse=True)
def _site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "executable", preloaded.executable())
    monkeypatch.setenv("BLACKSTART_STATE", str(tmp_path / "state"))
    monkeypatch.setattr(systemd, "next_elapse", lambda _, after: after + timedelta(days=1))
    consent = {"until": f"{NOW + timedelta(days=7):%F}"}
    may_break = {"reboot": consent, "cpu-load": consent | {"max_duration": "10m"}}
    may_break["memory"] = consent | {"max_share": "90%"}
    inventory = {
        "site": "lab",
        "domain": "lab.test",
        "ssh": closed_port(),
        "nodes": {"box": {"address": "127.0.0.9", "role": "host", "may_break": may_break}},
    }
    Path("lab.yaml").write_text(json.dumps(inventory))
    Path("known_hosts").touch()


def schedule(*words, **fields):
    paths = {"inventory": str(Path("lab.yaml").absolute()), "directory": str(Path.cwd())}
    return DrillSchedule(
        name="weekly",
        site="lab",
        calendar="daily",
        words=words,
        refuses_blockers=True,
        **paths,
        **fields,
    )


def begin_journal(number, scenario, fault):
    journal = DrillJournal(Path(f"reports/drills/{number}"), SystemClock())
    fields = {"site": "lab", "targets": ["box"], "budget_s": 60, "hold_s": 1}
    journal.write("drill.begin", scenario=scenario, fault=fault, **fields)
    return journal


def record_drills(scenario, fault, count, failure=None, undo=(), **strength):
    plan = FaultPlan(
        fault, "box", FaultReversibility.SELF_HEALING, (), (), parameters={KEY: strength}, undo=undo
    )
    for number in range(count):
        journal = begin_journal(number, scenario, fault)
        journal.write("fault.strength", **strength)
        journal.write("fault.planned", plan=PLAN.dump_python(plan, mode="json"))
        journal.write("fault.closed", fault=fault, target="box")
        if failure:
            journal.write("judgement", name="own", target="box", verdict="fail", reason=failure)
        journal.write("drill.end", verdict="fail" if failure else "pass")
        journal.close()


def obstacles(*words, due=NOW):
    return [obstacle.text for obstacle in read_outlook(schedule(*words), due).obstacles]


@pytest.mark.extended
def test_missing_passes_and_a_consent_that_expires_first_are_named_with_their_remedies():
    record_drills("test_node_reboot[box]", "reboot", 2)
    consent, practised = obstacles("-k", "test_node_reboot[box]", due=NOW + timedelta(days=8))
    assert f"allow box reboot --until {NOW + timedelta(days=8 + 365):%F} --inventory " in consent
    assert "2 of 3 attended passes; run it once more" in practised
    assert practised.endswith("blackstart schedule run weekly")


@pytest.mark.extended
def test_consent_that_ends_after_the_next_run_is_a_later_obstacle():
    record_drills("test_node_reboot[box]", "reboot", 3)
    weekly = schedule("-k", "test_node_reboot[box]")
    outlook = read_outlook(weekly, NOW)
    (ending,) = outlook.later_obstacles
    assert outlook.obstacles == ()
    assert ending.text.endswith(f"--inventory {weekly.inventory}")
    assert read_outlook(weekly, NOW + timedelta(days=8)).later_obstacles == ()


@pytest.mark.extended
@pytest.mark.parametrize("reference", ["env:BOX_PASSWORD", "file:/missing"])
def test_secret_that_a_timer_cannot_read_hides_no_other_obstacle(monkeypatch, reference):
    monkeypatch.delenv("BLACKSTART_SUDO")
    monkeypatch.setenv("BOX_PASSWORD", "only-in-this-shell")
    ssh = closed_port(user="ann", sudo_password=reference)
    add_node("box", address="127.0.0.9", role="host", ssh=ssh)
    secret, consent, practised = dict.fromkeys(obstacles("-k", "test_node_reboot[box]"))
    assert reference in secret
    assert "inventory allow box reboot" in consent
    assert "run it 3 more times" in practised


@pytest.mark.extended
def test_scenarios_are_loaded_without_the_agent_and_the_typed_passwords(monkeypatch):
    monkeypatch.setenv("SSH_AUTH_SOCK", "/missing")
    monkeypatch.setenv("BLACKSTART_SUDO_SESSION", "{}")
    Path("test_mine.py").write_text("import os\nopen('names', 'w').write(' '.join(os.environ))")
    obstacles("test_mine.py")
    names = {"HOME", "SSH_AUTH_SOCK", "BLACKSTART_SUDO_SESSION"}
    assert names.intersection(Path("names").read_text().split()) == {"HOME"}


@pytest.mark.extended
def test_drill_of_this_machine_is_named_with_the_command_that_allows_it():
    Path("mine").mkdir()
    Path("mine/conftest.py").write_text(ON_THE_BOX)
    selection = ["mine", resolve_test_argument("scenarios"), "-k", "test_node_reboot[box]"]
    own_path, practised = obstacles(*selection)
    assert "0 of 3 attended passes from inside" in practised
    arguments = shlex.split(own_path.partition(" -- ")[2])
    assert arguments == ["--allow-self", *selection]
    assert obstacles(*arguments) == [practised]


@pytest.mark.extended
def test_drill_without_any_consenting_target_is_named_with_a_command_that_works():
    run_printed_commands(obstacles("-k", "test_clock_goes_back")[0])
    assert "clock-step" in load(Path("lab.yaml")).may_break("box")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("scenario", "expected"),
    [("test_node_reboot[box]", True), ("test_unit_restart", False)],
)
def test_outlook_says_whether_a_drill_takes_a_host_down(scenario, expected):
    assert read_outlook(schedule("-k", scenario), NOW).takes_host_down is expected


def test_open_finding_is_named_with_the_command_that_marks_it_repaired():
    record_drills("test_node_reboot[box]", "reboot", 1, failure="the queue is stuck")
    blocker, _ = obstacles("-k", "test_node_reboot[box]")
    assert "the queue is stuck" in blocker
    assert "blackstart findings repaired " in blocker


@pytest.mark.extended
def test_rehearsal_is_checked_for_its_planned_host_and_guests():
    plan = RehearsalPlan(turns=(RestoreBatch(host="box", copies=copies("web")),))
    Path("plan.json").write_text(plan.model_dump_json())
    scenario = resolve_test_argument("scenarios/test_restore.py")
    consent, practised = obstacles(scenario, "--rehearsal=plan.json")
    assert "allow box rehearsal --until " in consent
    assert "0 of 3 attended passes with the guest web" in practised


def add_node(name, **fields):
    inventory = json.loads(Path("lab.yaml").read_text())
    inventory["nodes"][name] = fields
    Path("lab.yaml").write_text(json.dumps(inventory))


@pytest.mark.extended
def test_refusal_that_follows_from_the_inventory_comes_before_the_missing_passes():
    ssh = closed_port(jump=[closed_port(address="127.0.0.9")])
    add_node("inner", address="127.0.0.10", role="host", ssh=ssh)
    own_path, practised = obstacles("-k", "test_node_reboot[box]")
    assert own_path.startswith("own-path: box goes down, and is the jump host")
    assert practised.startswith("once the other obstacles are removed: test_node_reboot[box]")


@pytest.mark.extended
def test_latest_refusal_is_quoted_if_its_guard_cannot_be_checked_ahead():
    scenario = "test_node_reboot[box]"
    record_drills(scenario, "reboot", 3)
    journal = begin_journal(3, scenario, "reboot")
    for guard, refusal in {"consent": "it has expired", "storage": "md0 is degraded"}.items():
        journal.write("guard.answer", guard=guard, refusal=refusal, waived=None)
    journal.write("drill.end", verdict="unproven", refused=["storage: md0 is degraded"])
    journal.close()
    outlook = read_outlook(schedule("-k", scenario), NOW)
    assert outlook.obstacles == ()
    note, _ = outlook.notes
    assert note.endswith("again: storage: md0 is degraded")


@pytest.mark.extended
def test_own_scenario_is_judged_at_the_scheduled_strength_without_running_its_code():
    Path("test_mine.py").write_text(SCENARIO)
    record_drills("test_own", "cpu-load", 3, values={"duration": 90}, defaults={"duration": 60})
    assert obstacles("test_mine.py") == []
    (stronger,) = obstacles("test_mine.py", "--set", "duration=5m")
    assert "0 of 3 attended passes with at least duration=5m" in stronger
    assert not Path("touched").exists()


@pytest.mark.extended
def test_limit_of_the_consent_is_checked_against_the_recorded_plan():
    Path("test_mine.py").write_text(SCENARIO.replace("cpu-load", "memory"))
    record_drills("test_own", "memory", 3, undo=(StartGuestStep(vmid=101, tool="qm"),))
    (refusal,) = obstacles("test_mine.py")
    assert "--set max_share=100%" in refusal


@pytest.mark.extended
def test_no_other_test_loop_runs_a_scenario():
    Path("mine/deep").mkdir(parents=True)
    Path("mine/deep/test_mine.py").write_text(SCENARIO)
    Path("mine/deep/conftest.py").write_text(
        "import pytest\n"
        "@pytest.hookimpl(tryfirst=True)\n"
        "def pytest_runtestloop(session):\n"
        "    return session.ihook.pytest_runtest_protocol(item=session.items[0], nextitem=None)\n"
    )
    (practised,) = obstacles("mine", "-n2")
    assert "0 of 3 attended passes" in practised
    assert not Path("touched").exists()


@pytest.mark.extended
def test_drill_that_is_selected_by_its_file_name_is_named():
    Path("test_mine.py").write_text(SCENARIO + SCENARIO.replace("test_own", "test_mine"))
    outlook = read_outlook(schedule("test_mine.py", "-k", "test_mine"), NOW)
    assert outlook.notes[0] == (
        "-k selects test_own only because it matches the file name test_mine.py; "
        "to leave that out: -k 'test_mine and not test_own'"
    )
    assert len(outlook.obstacles) == 2, "both stay selected"


@pytest.mark.extended
def test_schedule_that_cannot_start_any_drill_is_an_obstacle():
    assert obstacles("-k", "renamed") == ["its arguments select no drill that can run here"]
    Path("lab.yaml").unlink()
    assert "lab.yaml" in obstacles()[0]


@pytest.mark.extended
def test_outlook_is_unproven_during_a_drill():
    with hold_site_lock("lab", "test", SystemClock(), machine_directory()), pytest.raises(Unproven):
        obstacles()


@pytest.mark.extended
def test_next_drill_is_the_first_after_a_pause(monkeypatch):
    monkeypatch.setattr(systemd, "next_elapse", lambda _, after: after + timedelta(hours=3))
    due = next_drill_time(schedule(pauses=[SchedulePause.parse("2000-01-01..2099-01-06")]))
    assert f"{due:%F}" == "2099-01-07"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("ci", "terminal", "expected"),
    [("true", "missing", True), ("true", os.devnull, False), ("", "missing", False)],
)
@pytest.mark.parametrize("variable", ["CI", "__TOX_ENVIRONMENT_VARIABLE_ORIGINAL_CI"])
def test_only_a_run_with_ci_set_and_no_terminal_is_a_ci_job(
    monkeypatch, variable, ci, terminal, expected
):
    monkeypatch.delenv("CI", raising=False)
    monkeypatch.setenv(variable, ci)
    monkeypatch.setattr(os, "ctermid", lambda: terminal)
    assert is_ci_job() is expected


@pytest.mark.extended
def test_logout_warning_is_only_for_a_user_without_lingering(monkeypatch, tmp_path):
    monkeypatch.setattr(os, "geteuid", lambda: pwd.getpwnam("nobody").pw_uid)
    monkeypatch.setattr(systemd, "LINGER_DIRECTORY", tmp_path)
    assert systemd.logout_warning().endswith("sudo loginctl enable-linger nobody")
    (tmp_path / "nobody").touch()
    assert systemd.logout_warning() == ""
