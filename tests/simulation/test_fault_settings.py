"""``--set`` and the suggested consent line, through the commands that users type."""

import pytest

from blackstart.loader.inventory import parse
from tests.support.drills.command_line import run
from tests.support.guards.allow import run_printed_commands
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

DEMO = ROOT / "inventory/rack-demo.yaml"


def test_plain_pytest_takes_a_setting(tmp_path):
    scenario = f"{ROOT}/scenarios/test_wrong_clock.py"
    options = "--simulated", f"--inventory={DEMO}", f"--rootdir={tmp_path}", "-k", "pve1"
    ran = run(tmp_path, "pytest", scenario, *options, "--set", "duration=5s", "--set", "step=1m")
    assert ran.code == 0, ran.said
    assert ran.summaries[0]["strength"]["values"] == {"duration": 5, "step": 60}


def test_value_outside_the_faults_range_stops_the_run_before_any_drill(tmp_path):
    options = "--simulated", f"--inventory={DEMO}", "-k", "full_disk or share_of_a_node"
    ran = run(tmp_path, "blackstart", "drill", *options, "--set", "share=99%")
    assert (ran.code, ran.drills) == (2, [])
    assert "out of range for memory; write a value from 1% to 95%" in ran.said


def test_schedule_rejects_an_invalid_setting(tmp_path):
    options = f"--inventory={DEMO}", "--on", "Sat 03:00", "--", "--set", "duration=5"
    ran = run(tmp_path, "blackstart", "schedule", "add", "weekly", *options)
    assert ran.code == 2
    assert "write a value from 1s to 1h" in ran.said


def test_plan_prints_a_command_for_each_missing_consent(tmp_path, monkeypatch):
    text = (
        "site: home\ndomain: home.test\n"
        'ssh: {user: root, key: "file:/key", known_hosts: "file:/known"}\n'
        "nodes:\n  box:\n    address: 127.0.0.1\n    runs: [docker]\n"
    )
    (tmp_path / "home.yaml").write_text(text)
    options = "--inventory=home.yaml", "--plan", "-k", "test_docker"
    ran = run(tmp_path, "blackstart", "drill", *options)
    monkeypatch.chdir(tmp_path)
    assert len(run_printed_commands(ran.said)) == 2
    consents = parse((tmp_path / "home.yaml").read_text(), "home.yaml").may_break("box")
    assert set(consents) == {"service-restart", "service-kill"}
