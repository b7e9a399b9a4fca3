"""``verify``, a drill's plan and the forecast agree on the node of a guest that has moved."""

from types import SimpleNamespace

import pytest

from blackstart.connect import wiring
from blackstart.drills.engine.preflight import with_present_placement
from blackstart.drills.engine.undeclared import add_running_guests_to_plan
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.faults.guest_stop import stop_guest
from blackstart.drills.safety.guard import SafetyGuardContext, run_guards
from blackstart.model.outages.impact import impact
from blackstart.model.outages.operation import parse_act
from blackstart.predict.forecast.collect import calculate_expectation
from blackstart.predict.forecast.model import ForecastOperation
from blackstart.predict.graph.builder import boot_inputs
from tests.support.sites.editable_site import ASKED_GUARDS, Lab, inventory_of, verify

pytestmark = pytest.mark.extended


@pytest.fixture
def lab(tmp_path, monkeypatch):
    """Return two nodes; ``declared`` keeps pihole on pve2."""
    lab = Lab("two-nodes", tmp_path, monkeypatch)
    lab.declared = {**lab.document, "guests": {k: {**v} for k, v in lab.document["guests"].items()}}
    return lab


def migrate(lab, **config):
    """Move pihole to pve1."""
    for what in ("config", "status/current", "interfaces"):
        lab.changed[f"nodes/pve1/lxc/101/{what}"] = lab.api.get(f"nodes/pve2/lxc/101/{what}")
    lab.changed["cluster/resources"] = [
        {**row, "node": "pve1"} if row.get("vmid") == 101 else row
        for row in lab.api.get("cluster/resources")
    ]
    lab.document["guests"]["pihole"]["node"] = "pve1"
    lab.change("pihole", "config", **config)


def plan_reboot(site, node):
    radius = (node, *site.inventory.guests_of(node))
    plan = FaultPlan(
        "reboot", node, FaultReversibility.SELF_HEALING, radius, (), nodes_down=(node,)
    )
    return add_running_guests_to_plan(site, plan)


@pytest.mark.parametrize(("node", "guests"), [("pve1", {"web", "pihole"}), ("pve2", set())])
def test_verify_plan_and_forecast_list_the_same_guests(lab, node, guests):
    migrate(lab)
    inventory = inventory_of(lab.declared)
    with wiring.connect(inventory, purpose="checks") as site:
        act = parse_act(f"reboot:{node}", inventory)
        assert {*impact(act, site.inventory).guests} == guests
        given = boot_inputs(site.inventory, site.facts(), {}, None)
    forecast = calculate_expectation(
        given, ForecastOperation.from_operation(act), tuple, {}
    ).forecast
    assert {item.subject.partition("/")[2] for item in forecast.returns} == {node, *guests}
    with wiring.connect(inventory, purpose="drills") as site:
        assert {*plan_reboot(site, node).blast_radius} == {node, *guests}


def test_locked_guest_blocks_the_reboot_of_its_present_node(lab, pytester):
    migrate(lab, lock="migrate")
    blockers = {
        node: {finding.check for finding in verify(pytester, lab.declared, node).blockers}
        for node in ("pve1", "pve2")
    }
    assert "guest_is_not_locked" in blockers["pve1"] - blockers["pve2"]
    with wiring.connect(inventory_of(lab.declared), purpose="drills") as site:
        request = SafetyGuardContext(
            site, SimpleNamespace(waive={}), plan_reboot(site, "pve1"), site.facts()
        )
        (refusal,) = (
            answer.refusal for answer in run_guards(request, ASKED_GUARDS) if answer.refusal
        )
    assert "pct unlock 101 on pve1" in refusal


def test_guest_fault_follows_a_guest_that_moved_after_the_census(lab):
    with wiring.connect(inventory_of(lab.declared), purpose="drills") as connected:
        migrate(lab)
        plan = stop_guest("pihole").plan(with_present_placement(connected))
    assert (plan.undo_host, plan.blast_radius) == ("pve1", ("pihole",))
