"""Old fields, keywords and fixtures keep working, and their warnings never fail a run."""

import inspect
import warnings
from dataclasses import replace
from importlib import import_module
from pkgutil import resolve_name

import pytest
from pydantic import BaseModel

from blackstart import RestoreBatch, custom_fault, mains_return_event
from blackstart._compat.table import FIELDS, KEYWORDS, NAMES
from blackstart.checking import HostBootView
from blackstart.drills.faults.base import PLAN, FaultPlan, FaultReversibility
from blackstart.facts import HostBootFacts, Observed
from blackstart.model.values.observed import unknown_record
from tests.support.drills.plugin_runner import run

PLANNED = FaultPlan("reboot", "a1", FaultReversibility.SELF_HEALING, (), (), unreachable_s=5.0)
HEAD = "import pytest\nfrom blackstart import reboot, guests_boot\n"
MARK = '@pytest.mark.drill(fault="reboot", budget="5m")\n'


def test_star_import_has_the_old_names_even_if_warnings_are_errors() -> None:
    names: dict[str, object] = {}
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("error")
        exec(compile("from blackstart import *\ndef use(): return Turn", "mine.py", "exec"), names)
    for old, new in NAMES["blackstart.api"].items():
        assert names[old] is resolve_name(new)
    assert {(warning.filename, str(warning.message)) for warning in caught} == {
        ("mine.py", "blackstart.Turn is deprecated; use blackstart.RestoreBatch")
    }


def test_old_module_path_does_not_hide_the_old_function_of_the_same_name() -> None:
    module = import_module("blackstart.invariants.everything_well")
    with pytest.deprecated_call():
        assert import_module("blackstart.invariants").everything_well is module.default_invariants


def test_old_field_can_be_read_and_replaced() -> None:
    with pytest.warns(DeprecationWarning, match="unheard_s.* use unreachable_s") as caught:
        assert replace(PLANNED, unheard_s=PLANNED.unheard_s + 1).unreachable_s == 6.0
    assert [warning.filename for warning in caught] == [__file__] * 2


def test_old_name_of_a_fact_can_be_read_and_updated() -> None:
    unknown = unknown_record(HostBootFacts, "ssh a1", "no route")
    with pytest.warns(DeprecationWarning, match="cards.* use nics") as caught:
        facts = unknown.model_copy(update={"cards": Observed(source="ip", value=())})
    with pytest.warns(DeprecationWarning, match="cards.* use nics") as read:
        assert HostBootView({"a1": facts}, "a1").cards == facts.nics.value == ()
    assert {warning.filename for warning in (*caught, *read)} == {__file__}
    assert '"cards":' in facts.model_dump_json()
    assert HostBootFacts.model_validate_json(facts.model_dump_json()).nics.value == ()


def test_plan_is_stored_under_its_released_keys() -> None:
    stored = PLAN.dump_python(PLANNED, mode="json")
    assert (stored["unheard_s"], stored["later_s"]) == (5.0, {})
    assert PLAN.validate_python(stored) == PLANNED


def test_every_old_field_has_a_current_one_with_the_old_json_key() -> None:
    for path, classes in FIELDS.items():
        for name, renames in classes.items():
            cls = getattr(import_module(path), name)
            for old, new in renames.items():
                if issubclass(cls, BaseModel):
                    assert cls.model_fields[new].serialization_alias == old
                else:
                    assert hasattr(cls, new) or new in cls.__dataclass_fields__


def test_every_old_keyword_has_a_current_one() -> None:
    for path, functions in KEYWORDS.items():
        for name, renames in functions.items():
            parameters = inspect.signature(resolve_name(f"{path}:{name}")).parameters
            assert set(renames.values()) <= parameters.keys()


def test_old_keyword_is_passed_on(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("blackstart.model.fault_table._own", {})
    with pytest.warns(DeprecationWarning, match=r"custom_fault\(breaks=...\) .* use inject"):
        make = custom_fault("mine", breaks="on", active_if="a", undo="u", undone_if="d")
    assert make("a1").step.line == "on"
    with pytest.deprecated_call():
        assert mains_return_event(once_dark=True) == mains_return_event(after_outlets_off=True)


@pytest.mark.extended
def test_scenario_with_old_names_passes_if_warnings_are_errors(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        test_mine=f"""{HEAD}from blackstart import everything_well
{MARK}def test_old(drill, willing_host):
    with drill.fault(reboot(willing_host)):
        drill.recovers(*everything_well(drill.inventory))
        drill.hold_until(over=lambda: drill.terms.budget_s, seconds=1)
"""
    )
    result = run(pytester, "test_mine.py::test_old[a1]", "--arm=lab", "-W", "error")
    assert result.ret == 0
    result.stdout.fnmatch_lines_random(
        [
            "*test_mine.py:3: *blackstart.everything_well is * use blackstart.default_invariants",
            "*test_mine.py:4: *the fixture willing_host is deprecated; use target_host",
            "*test_mine.py:8: *Drill.terms is deprecated; use options",
        ]
    )


def test_a_projects_own_fixtures_may_have_the_new_names(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        test_mine=f"""{HEAD}
@pytest.fixture
def target_host(): return "mine"
@pytest.fixture
def raw_facts(): return "mine"
@pytest.fixture
def pending_upgrades(): return "mine"

{MARK}@pytest.mark.parametrize("target_guest, restore_batch", [("mine", "mine")], ids=["own"])
def test_drill(drill, willing_host, target_host, target_guest, restore_batch):
    assert (willing_host, target_host) == ("a1", "mine")
    with drill.fault(reboot(willing_host)):
        drill.recovers(guests_boot())

@pytest.mark.check
def test_check(facts, raw_facts, pending_upgrades):
    assert facts.hosts and raw_facts == pending_upgrades == "mine"
"""
    )
    result = run(pytester, "test_mine.py", "--plan", "-k", "a1 or test_check")
    result.assert_outcomes(passed=2)


def test_old_and_new_name_of_a_target_can_be_mixed(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        test_mine=f"""{HEAD}
{MARK}def test_both(drill, willing_host, target_host):
    assert willing_host == target_host == "a1"
    with drill.fault(reboot(target_host)):
        drill.recovers(guests_boot())
"""
    )
    run(pytester, "test_mine.py::test_both[a1]", "--plan").assert_outcomes(passed=1)


def test_old_and_new_fixtures_of_facts_have_the_same_value(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(
        test_mine=f"""{HEAD}
@pytest.mark.check
def test_check(host_boots, readiness, host_boot_facts, hypervisor_and_bmc_facts):
    assert host_boots is host_boot_facts and readiness is hypervisor_and_bmc_facts
    assert readiness.controllers is readiness.bmcs
"""
    )
    result = run(pytester, "test_mine.py", "--plan", "-W", "error")
    result.assert_outcomes(passed=1)
    result.stdout.fnmatch_lines(["*the fixture host_boots is deprecated; use host_boot_facts"])


def test_batch_keeps_the_repr_that_allure_hashes_into_the_history_id() -> None:
    assert repr(RestoreBatch(host="a1", copies=())) == "Turn(host='a1', copies=(), lost=None)"
