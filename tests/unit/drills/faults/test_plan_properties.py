"""A plan's typed properties read the keys that released journals have."""

import pytest

from blackstart.drills.faults.base import PLAN, FaultPlan, FaultReversibility

EMPTY = FaultPlan("power-cut", "a1", FaultReversibility.SELF_HEALING, (), ("switch it on",))


@pytest.mark.parametrize(
    ("name", "key", "stored", "expected", "default"),
    [
        ("notices", "notices", ["a"], ("a",), ()),
        ("predictions", "foretold", ["a"], ("a",), ()),
        ("only_by_name_reason", "only_by_name", "slow", "slow", None),
        ("is_combined", "combined", True, True, False),
        ("lease_clients", "lease_clients", [], (), None),
        ("dhcp_client_unit", "unit", "a.service", "a.service", ""),
        ("power_switches", "switches", {"a1": "plug"}, {"a1": "plug"}, {}),
        ("back_on_by", "back_on_by", {"a1": "timer"}, {"a1": "timer"}, {}),
        ("power_on_errors", "unwitnessed", {"a1": "no BMC"}, {"a1": "no BMC"}, {}),
    ],
)
def test_property_reads_its_stored_key(name, key, stored, expected, default):
    document = PLAN.dump_python(EMPTY, mode="json") | {"parameters": {key: stored}}
    assert getattr(PLAN.validate_python(document), name) == expected
    assert getattr(EMPTY, name) == default


def test_undeclared_guests_are_stored_with_the_state_before_the_fault():
    plan = EMPTY.with_undeclared_guests(["a1/100"])
    assert PLAN.dump_python(plan, mode="json")["prior"] == {"undeclared": ["a1/100"]}
    assert plan.undeclared_guests == ("a1/100",)


def test_plan_without_user_instructions_keeps_its_other_parameters():
    plan = EMPTY.with_parameters({"off_s": 5}).with_notice("a").with_notice("b")
    assert plan.notices == ("a", "b")
    bare = plan.without_user_instructions()
    assert (bare.parameters, bare.manual_undo_commands) == ({"off_s": 5}, ())
