"""After the commands that a plan prints for missing consents, the plan is ready."""

import pytest

from blackstart.loader.inventory import load, parse
from tests.support.drills.plugin_runner import run
from tests.support.guards.allow import printed_commands, run_printed_commands
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

HOST = """site: home
domain: home.test
ssh: {user: root, key: "file:/key", known_hosts: "file:/known"}
nodes:
  box:
    address: 192.0.2.10
    role: host
    runs: [docker]
"""
SCENARIOS = """
import pytest
from blackstart import default_invariants, kill_service, restart_unit, stop_service
from blackstart import ServiceTarget, restart_service

@pytest.mark.drill(fault="service-stop", budget="3m")
@pytest.mark.parametrize(("fault", "seconds"), [
    (kill_service("box", "redis-server"), 0),
    (stop_service("box", "smbd"), 45),
    (stop_service("box", "cups"), 30),
    (restart_service("box", "nginx"), 0),
    (restart_unit(ServiceTarget("box", "wiki.service", "unit")), 0),
])
def test_mine(drill, fault, seconds):
    with drill.fault(fault):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(seconds)
"""
PRESENT = """\
    may_break:
      reboot: {until: 2020-01-01, reason: 'old: keep'}
      service-kill: {until: 2020-01-01}
      service-restart:
        until: 2099-01-01
      service-stop: {until: 2099-01-01, max_duration: 10s, units: [smbd], exclude_units: [db]}
"""


def plan_and_allow(pytester, inventory, *selection):
    """Run the commands that a plan prints, check that it is then ready, and return the consents."""
    first = run(pytester, *selection, "--plan", inventory=inventory)
    assert first.ret == 3
    commands = run_printed_commands(first.stdout.str())
    assert len({tuple(command[:3]) for command in commands}) == len(commands)
    file = pytester.path / "lab.yaml"
    second = run(pytester, *selection, "--plan", inventory=file.read_text())
    assert (second.ret, printed_commands(second.stdout.str())) == (0, [])
    return load(file).may_break("box")


def test_new_consents_cover_shipped_scenarios_and_only_the_units_of_custom_ones(pytester):
    pytester.makepyfile(test_mine=SCENARIOS)
    shipped = f"{ROOT}/scenarios/test_wrong_clock.py"
    consents = plan_and_allow(pytester, HOST, shipped, "test_mine.py")
    assert {fault: consent.units for fault, consent in consents.items()} == {
        "clock-step": (),
        "service-kill": ("redis-server",),
        "service-stop": ("cups", "smbd"),
        "service-restart": ("nginx", "wiki"),
    }


def test_present_consents_are_renewed_or_extended(pytester):
    pytester.makepyfile(test_mine=SCENARIOS)
    before = parse(HOST + PRESENT, "home.yaml").may_break("box")
    after = plan_and_allow(pytester, HOST + PRESENT, "test_mine.py")
    assert after["service-stop"].until == before["service-stop"].until
    assert after["reboot"] == before["reboot"]
    assert after["service-restart"].units == ("nginx", "wiki")
    assert after["service-stop"].max_duration == 45
    assert after["service-stop"].exclude_units == ("db",)


@pytest.mark.parametrize(
    ("marker", "fixture", "expected"),
    [
        ('fault="reboot", then="clock-step"', "target_host", "box clock-step"),
        ('fault="service-stop", needs_max_duration=True', "target_host", "box service-stop"),
    ],
)
def test_skipped_drill_prints_its_command(pytester, marker, fixture, expected):
    decorator = f'@pytest.mark.drill({marker}, budget="5m")'
    pytester.makepyfile(test_mine=f"import pytest\n{decorator}\ndef test_it({fixture}): ...")
    consents = "    may_break: {reboot: &valid {until: 2099-01-01}, service-stop: *valid}\n"
    first = run(pytester, "test_mine.py", "--plan", inventory=HOST + consents)
    commands = printed_commands(first.stdout.str())
    assert [" ".join(command[1:3]) for command in commands] == [expected]
    run_printed_commands(first.stdout.str())
    inventory = (pytester.path / "lab.yaml").read_text()
    second = run(pytester, "test_mine.py", "--collect-only", "-q", inventory=inventory)
    assert "test_mine.py::test_it[box]" in second.outlines


@pytest.mark.parametrize("other_consents", ["{}", "{reboot: {until: 2099-01-01}}"])
def test_plan_prints_the_consent_of_a_target_that_is_selected_by_name(pytester, other_consents):
    other = f"  other: {{address: 192.0.2.9, role: host, may_break: {other_consents}}}\n"
    inventory = HOST.replace("nodes:\n", f"nodes:\n{other}")
    pytester.makepyfile(test_mine=(ROOT / "scenarios/test_node_reboot.py").read_text())
    selection = ("test_mine.py", "-k", "test_node_reboot[box]")

    assert "reboot" in plan_and_allow(pytester, inventory, *selection)

    armed = run(pytester, *selection, "--arm", "home", inventory=inventory)
    armed.assert_outcomes()
    assert armed.ret != 0


@pytest.mark.parametrize(("mode", "has_hint"), [(("--arm", "home"), True), (("--plan",), False)])
def test_only_a_real_run_without_a_match_suggests_a_plan(pytester, mode, has_hint):
    pytester.makepyfile(test_mine=SCENARIOS)

    options = ("-qq", "--drill-log", "drill.log", "-k", "test_missing")
    result = run(pytester, *options, *mode, inventory=HOST)

    assert result.ret != 0
    assert "no scenario matches" in result.stdout.str()
    assert ("--plan prints" in result.stdout.str()) == has_hint
