"""The block that a plan prints can be pasted into the inventory, and then the plan is ready."""

import re
from datetime import date

import pytest

from blackstart.loader.inventory import parse
from blackstart.model.site.consent_hint import consent_block
from tests.support.drills.plugin_runner import run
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


def plan_and_paste(pytester, consents, *tests):
    """Paste the block in place of ``consents``, and return its heading and the new consents."""
    pytester.makepyfile(test_mine=SCENARIOS)
    first = run(pytester, *tests, "--plan", inventory=HOST + consents)
    output = first.stdout.str()
    assert first.ret == 3
    assert output.count("may_break: {") == 1
    ((heading, line),) = re.findall(r"^consent +(.*)\n(.*)", output, re.MULTILINE)
    second = run(pytester, *tests, "--plan", inventory=f"{HOST}{line}\n")
    assert second.ret == 0
    assert "may_break: {" not in second.stdout.str()
    return heading, parse(f"{HOST}{line}\n", "home.yaml").may_break("box")


def test_new_consents_cover_shipped_scenarios_and_only_the_units_of_custom_ones(pytester):
    shipped = f"{ROOT}/scenarios/test_wrong_clock.py"
    heading, consents = plan_and_paste(pytester, "    may_break: {}\n", shipped, "test_mine.py")
    assert heading == "replace may_break of nodes.box with:"
    assert {fault: consent.units for fault, consent in consents.items()} == {
        "clock-step": (),
        "service-kill": ("redis-server",),
        "service-stop": ("cups", "smbd"),
        "service-restart": ("nginx", "wiki"),
    }


def test_present_consents_are_kept_and_each_change_is_named(pytester):
    before = parse(HOST + PRESENT, "home.yaml").may_break("box")
    heading, after = plan_and_paste(pytester, PRESENT, "test_mine.py")
    assert heading == (
        "replace may_break of nodes.box with this line, which changes `until:` of service-kill; "
        "changes `units:` of service-restart; changes `max_duration:` and `units:` of service-stop:"
    )
    assert after["reboot"] == before["reboot"]
    assert after["service-restart"].units == ("nginx", "wiki")
    assert after["service-stop"].max_duration == 45
    assert after["service-stop"].exclude_units == ("db",)


def test_block_warns_of_a_service_consent_that_names_no_unit():
    inventory = parse(HOST, "home.yaml")
    wanted = {"service-kill": {}, "memory": {}, "service-stop": {"units": ("smbd",)}}
    block = consent_block(inventory, "box", wanted, date(2027, 1, 1))
    _, _, pasted = block.partition("\n")
    assert "# without `units:` under service-kill, your" in pasted
    assert parse(HOST + pasted, "home.yaml").may_break("box").keys() == wanted.keys()


@pytest.mark.parametrize("other_consents", ["{}", "{reboot: {until: 2099-01-01}}"])
def test_plan_prints_the_consent_of_a_target_that_is_selected_by_name(pytester, other_consents):
    other = f"  other: {{address: 192.0.2.9, role: host, may_break: {other_consents}}}\n"
    inventory = HOST.replace("nodes:\n", f"nodes:\n{other}")
    pytester.makepyfile(test_mine=(ROOT / "scenarios/test_node_reboot.py").read_text())
    selection = ("test_mine.py", "-k", "test_node_reboot[box]")

    plan = run(pytester, *selection, "--plan", inventory=inventory)
    ((heading, line),) = re.findall(r"^consent +(.*)\n(.*)", plan.stdout.str(), re.MULTILINE)
    assert (plan.ret, "nodes.box" in heading) == (3, True)
    assert run(pytester, *selection, "--plan", inventory=f"{inventory}{line}\n").ret == 0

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
