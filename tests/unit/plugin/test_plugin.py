"""What scripts rely on: exit codes, selection of targets, and that a plan touches nothing."""

import json
from pathlib import Path
from unittest.mock import patch
from xml.etree import ElementTree

import pytest

from blackstart.drills.faults.custom import custom_fault
from blackstart.drills.safety.options import unused_path
from blackstart.model.faults import table
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import SCENARIO, inventory_text, run
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site


@pytest.mark.extended
def test_good_is_0_on_every_willing_node(pytester: pytest.Pytester) -> None:
    result = run(pytester, "--arm", "lab", start=inline_pytest.run_apart)
    result.assert_outcomes(passed=4)
    assert result.ret == 0
    assert len(list(pytester.path.glob("reports/drills/*/summary.json"))) == 4


@pytest.mark.extended
def test_a_tour_is_one_drill_a_fault_on_different_nodes(pytester: pytest.Pytester) -> None:
    result = run(pytester, "--arm", "lab", "--tour", "-v")
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines(["*test_reboot?a1?*", "*test_cut?a2?*"])


CUT_THEN_REBOOT = ("test_scenarios.py::test_cut[a1]", "test_scenarios.py::test_reboot[a1]")
"""The drill that loses a guest comes last, because it ends the run."""


def test_fail_is_1_and_outranks_unproven(pytester: pytest.Pytester) -> None:
    lies = "power_swallowed=True, never_returns=frozenset({'box'})"
    result = run(pytester, "--arm", "lab", *CUT_THEN_REBOOT, lies=lies)
    assert result.ret == 1
    result.stdout.fnmatch_lines(["*guests-boot?*box*"])


@pytest.mark.extended
def test_junit_xml_has_each_verdict_and_its_drill(pytester: pytest.Pytester) -> None:
    lies = "power_swallowed=True, never_returns=frozenset({'box'})"
    run(pytester, "--arm", "lab", *CUT_THEN_REBOOT, "--junitxml=out.xml", lies=lies)
    cases = ElementTree.parse(pytester.path / "out.xml").iter("testcase")
    told = [{it.get("name"): it.get("value") for it in case.iter("property")} for case in cases]
    assert [item["verdict"] for item in told] == ["unproven", "fail"]
    made = {path.parent.name for path in pytester.path.glob("reports/drills/*/summary.json")}
    assert {item["drill"] for item in told} == made


@pytest.mark.extended
def test_a_fault_that_did_not_bite_is_3(pytester: pytest.Pytester) -> None:
    result = run(pytester, "--arm", "lab", "-k", "cut and a1", lies="power_swallowed=True")
    assert result.ret == 3


def test_a_refusal_is_3(pytester: pytest.Pytester) -> None:
    result = run(pytester)
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*add --arm lab*"])


@pytest.mark.extended
def test_a_tour_takes_the_first_scenario_of_a_fault_only(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(test_twice=SERVING.format(serving="corosync"))
    both = ("test_scenarios.py", "test_twice.py")
    result = run(pytester, *both, "--arm", "lab", "--tour", "-v")
    result.assert_outcomes(passed=2, deselected=4)
    result.stdout.no_fnmatch_line("*test_served*")


def test_no_two_drills_share_a_directory(tmp_path: Path) -> None:
    for expected in ("drill", "drill-2", "drill-3"):
        found = unused_path(tmp_path / "drill")
        assert found.name == expected
        found.mkdir()


SERVING = """
import pytest
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot

@pytest.mark.drill(fault="reboot", budget="5m", serving="{serving}")
def test_served(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot(node))
"""


def serving(pytester: pytest.Pytester, kind: str, inventory: str | None = None) -> pytest.RunResult:
    pytester.makepyfile(test_serving=SERVING.format(serving=kind))
    return run(pytester, "test_serving.py", "--arm", "lab", "-rs", inventory=inventory)


@pytest.mark.extended
def test_only_what_serves_the_kind_is_drilled(pytester: pytest.Pytester) -> None:
    serving(pytester, "corosync").assert_outcomes(passed=2)


def test_what_is_not_declared_at_all_is_skipped_with_the_reason(pytester: pytest.Pytester) -> None:
    document = small_site().model_dump(mode="json", include={"site", "domain"})
    document["nodes"] = {"a1": {"address": "10.0.0.11"}}
    result = serving(pytester, "compose", json.dumps(document))
    result.assert_outcomes(skipped=1)
    result.stdout.fnmatch_lines(["*declares no Docker Compose project*"])
    assert result.ret == 3, "a run that drilled nothing proves nothing"


def test_a_scenario_that_finds_no_target_is_3(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        test_loop="""
import pytest
from blackstart.drills.faults.reboot import reboot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_every_rack(drill):
    for name in drill.inventory.nodes:
        if name.startswith("rack"):
            with drill.fault(reboot(name)):
                pass
"""
    )
    result = run(pytester, "test_loop.py", "--arm", "lab")
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*injected no fault, so it proves nothing*"])


def test_an_unknown_kind_of_service_is_2(pytester: pytest.Pytester) -> None:
    result = serving(pytester, "tea")
    assert result.ret == 2
    result.stdout.fnmatch_lines(["*serving='tea'*"])


@pytest.mark.extended
def test_a_guard_is_waived_by_name_with_a_reason_in_the_journal(pytester: pytest.Pytester) -> None:
    lies = "votes=2"
    assert run(pytester, "--arm", "lab", "-k", "reboot and a1", lies=lies).ret == 3
    waived = run(
        pytester, "--arm", "lab", "-k", "reboot and a1", "--waive", "quorum=ticket 12", lies=lies
    )
    assert waived.ret == 0
    journals = sorted(pytester.path.glob("reports/drills/*/journal.jsonl"))
    assert '"waived": "ticket 12"' in journals[-1].read_text()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("given", ["quorum", "quorum=", "nonsense=because", "armed=because"])
def test_a_waiver_that_cannot_be_is_2(pytester: pytest.Pytester, given: str) -> None:
    result = run(pytester, "--arm", "lab", "--waive", given, start=inline_pytest.run_forked)
    assert result.ret == 2
    result.stderr.fnmatch_lines([f"*guard '{given.partition('=')[0]}'*"])


@pytest.mark.extended
@pytest.mark.usefixtures("hangup")
@pytest.mark.parametrize("sign", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_a_signal_puts_everything_back_first(pytester: pytest.Pytester, sign: str) -> None:
    pytester.makepyfile(
        test_signal=f"""
import os, signal
import pytest
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_reboot(drill, node):
    with drill.fault(reboot(node)):
        os.kill(os.getpid(), signal.{sign})
        drill.recovers(guests_boot(node))
"""
    )
    result = run(
        pytester, "--arm", "lab", "test_signal.py", "-k", "a1", start=inline_pytest.run_forked
    )
    assert result.ret == 2  # pytest's own for an interrupted run
    (journal,) = pytester.path.glob("reports/drills/*/journal.jsonl")
    steps = journal.read_text()
    assert "fault.revert-proven" in steps
    assert "fault.closed" in steps
    assert '"verdict": "unproven"' in steps


@pytest.mark.extended
def test_a_drill_bounds_itself(pytester: pytest.Pytester) -> None:
    """Whoever bounds all tests must not leave a fault half way: budgets are minutes long."""
    words = ("--arm", "lab", "-k", "reboot and a1", "--timeout", "0.1")
    result = run(pytester, *words, start=inline_pytest.run_forked)
    assert result.ret == 0


def test_a_site_that_cannot_be_reached_is_3(pytester: pytest.Pytester) -> None:
    """Nothing is known of it then: the drill was refused, and nothing has failed."""
    result = run(
        pytester, "--arm", "lab", "-k", "reboot and a1", lies="partitions={'a1': (0.0, 9e9)}"
    )
    assert result.ret == 3
    result.stdout.fnmatch_lines(["UNPROVEN*no fault was injected"])


def test_a_reference_to_nothing_is_2(pytester: pytest.Pytester) -> None:
    """Nothing has failed and nothing was looked at: the caller has to set it first."""
    pytester.makeconftest("")
    pytester.makepyfile(test_scenarios=SCENARIO)
    pytester.makefile(
        ".yaml",
        lab=json.dumps(
            json.loads(inventory_text()) | {"ssh": {"key": f"file:{pytester.path}/key"}}
        ),
    )
    result = inline_pytest.run(pytester, "--inventory", "lab.yaml", "-k", "a1")
    assert result.ret == 2
    result.stdout.fnmatch_lines(["*key; create the file, or correct the path"])


@pytest.mark.extended
def test_a_node_of_the_sites_own_name_consents_for_itself(pytester: pytest.Pytester) -> None:
    text = inventory_text().replace('"site": "lab"', '"site": "a1"')
    document = json.loads(text)
    document["nodes"]["a2"]["may_break"] = {}
    result = run(pytester, "--arm", "a1", "--plan", "-k", "reboot", inventory=json.dumps(document))
    result.stdout.fnmatch_lines(["fault*reboot a1"])
    result.stdout.no_fnmatch_line("*has opted in*")


REPORTED = """
import ast, os, sys, warnings
import pytest
from blackstart.errors import Rejected, Unproven
from blackstart.runtime.redaction import register_secret

pytestmark = pytest.mark.check

def broken(*_, **__):
    raise SystemError("AST constructor recursion depth mismatch")

@pytest.fixture
def facts(monkeypatch):
    {body}

def test_looks(facts): ...
"""


def reported(pytester: pytest.Pytester, body: str) -> pytest.RunResult:
    pytester.makepyfile(test_reported=REPORTED.format(body=body))
    return run(pytester, "test_reported.py", start=inline_pytest.run_forked)


@pytest.mark.extended
def test_our_own_errors_need_no_source_to_be_told(pytester: pytest.Pytester) -> None:
    body = """ast.parse = broken
    raise Unproven("not read") from ValueError("why")"""
    result = reported(pytester, body)
    assert result.ret == 3
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["not read"])
    result.stdout.no_fnmatch_line("*Traceback*")


def test_a_report_shows_no_secret(pytester: pytest.Pytester) -> None:
    """Whatever broke: its source line, its arguments, what was printed and logged."""
    body = """register_secret("hunter2222")
    print("out hunter2222")
    monkeypatch.setenv("X", "hunter2222" + 1)"""
    result = reported(pytester, body)
    assert result.ret == 1
    result.stdout.fnmatch_lines(["*TypeError*", "*out <secret>*"])
    result.stdout.no_fnmatch_line("*hunter2222*")


@pytest.mark.extended
def test_what_a_library_warns_of_is_no_verdict(pytester: pytest.Pytester) -> None:
    """A socket that ssl loses when its peer resets it is not the site's fault."""
    pytester.makeini("[pytest]\nfilterwarnings = error::ResourceWarning")
    result = reported(pytester, 'warnings.warn(ResourceWarning("unclosed socket"))')
    result.assert_outcomes(passed=1, warnings=1)


def test_no_tests_prove_nothing(pytester: pytest.Pytester) -> None:
    assert run(pytester, "--arm", "lab", "-k", "nothing_like_it").ret == 3


def test_no_willing_target_is_unproven(pytester: pytest.Pytester) -> None:
    document = small_site().model_dump(mode="json", include={"site", "domain"})
    document["nodes"] = {"a1": {"address": "10.0.0.11"}}
    result = run(pytester, "--arm", "lab", inventory=json.dumps(document))
    assert result.ret == 3
    result.stdout.fnmatch_lines(["consent * inventory allow a1 reboot --until 20??-??-?? *"])


CPU_LOAD = ROOT / "scenarios/test_cpu_load.py"


@pytest.mark.extended
@pytest.mark.parametrize(("chosen", "code"), [("busy or test_reboot[a1]", 0), ("busy", 3)])
def test_an_optional_drill_without_consent_is_left_out(
    chosen: str, code: int, pytester: pytest.Pytester
) -> None:
    """A site that consents to every fault of an earlier version passes as it did."""
    document = json.loads(inventory_text())
    for node in document["nodes"].values():
        node["may_break"] = {"reboot": node["may_break"]["reboot"]}
    pytester.makepyfile(test_load=CPU_LOAD.read_text())
    result = run(pytester, "-k", chosen, "--arm", "lab", inventory=json.dumps(document))
    assert result.ret == code
    result.stdout.fnmatch_lines(
        ["skipped * consents to cpu-load *", "consent * inventory allow a1 cpu-load *"]
    )


def test_consent_to_an_own_fault_does_not_cover_ours_of_that_name(
    pytester: pytest.Pytester,
) -> None:
    document = json.loads(inventory_text())
    document["nodes"]["a1"]["may_break"]["cpu-load"] = {"until": "2099-12-31"}
    words = (str(CPU_LOAD), f"--rootdir={pytester.path}", "--simulated", "-rs")
    with patch.dict(table._own):
        custom_fault("cpu-load", inject="on", active_if="is", undo="off", undone_if="was")
        result = run(pytester, *words, inventory=json.dumps(document))
    result.assert_outcomes(skipped=1)
    result.stdout.fnmatch_lines(["*cpu-load is your custom fault*"])


def test_a_drill_that_takes_a_controller_is_left_out_where_there_is_none(
    pytester: pytest.Pytester,
) -> None:
    """To ask for its consent would lead to an inventory that is refused."""
    document = small_site().model_dump(mode="json", include={"site", "domain"})
    document["nodes"] = {"a1": {"address": "10.0.0.11"}}
    result = run(pytester, "--arm", "lab", "-rs", inventory=json.dumps(document))
    result.assert_outcomes(skipped=1, errors=1)
    result.stdout.fnmatch_lines(
        ["*power-cut needs a BMC or a power switch, and no node declares one (`out_of_band:`*"]
    )


def test_a_bad_inventory_is_2_with_file_and_line(pytester: pytest.Pytester) -> None:
    result = run(pytester, inventory="site: lab\nnonsense: 1\n", start=inline_pytest.run_forked)
    assert result.ret == 2
    result.stderr.fnmatch_lines(["*lab.yaml:2: *"])


def test_scenarios_without_an_inventory_are_2(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(test_scenarios=SCENARIO)
    result = inline_pytest.run(pytester)
    assert result.ret == 2
    assert "--inventory" in result.stdout.str() + result.stderr.str()


def test_a_plan_shows_guards_and_leaves_no_drill(pytester: pytest.Pytester) -> None:
    result = run(pytester, "--arm", "lab", "--plan", "-v", "-k", "cut and a1")
    assert result.ret == 0
    result.stdout.no_fnmatch_line("UNPROVEN*")
    result.stdout.fnmatch_lines(["*armed: passed*"])
    assert not list(pytester.path.glob("reports/drills/*"))


SLOW_SITE = """
from contextlib import nullcontext
from types import SimpleNamespace
from blackstart.plugin.census import connect_site

@pytest.fixture(autouse=True)
def connect_to_a_slow_site(pytestconfig, inventory, monkeypatch):
    slow = nullcontext(SimpleNamespace(slowness_notice="a1 is slow or busy"))
    monkeypatch.setattr("blackstart.connect.wiring.connect", lambda *_, **__: slow)
    with connect_site(pytestconfig, inventory, "drills"):
        yield
"""


@pytest.mark.extended
def test_slow_host_is_reported_once_for_all_drills(pytester):
    pytester.makepyfile(test_slow=SERVING.format(serving="corosync") + SLOW_SITE)
    result = run(pytester, "test_slow.py", "--arm", "lab")
    result.assert_outcomes(passed=2)
    assert result.stdout.str().count("a1 is slow or busy") == 1
