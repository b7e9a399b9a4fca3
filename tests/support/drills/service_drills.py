"""Run simulated service drills on a node without guests."""

from dataclasses import replace

from blackstart import default_invariants
from blackstart.drills.faults.base import PLAN, adapt_to_target
from blackstart.loader.inventory import load
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.drills.released_faults import leave_open
from tests.support.paths import ROOT

FILE = ROOT / "tests/simulation/plain-host.yaml"


def drill(tmp_path, fault, lies=None, *, inventory=None, **terms):
    harness = Harness(tmp_path, SimulatedSiteState(inventory or load(FILE), lies))
    made = harness.drill()
    made.options = replace(made.options, **terms)
    return harness, made, made.fault(fault)


def run_to_end(made, block):
    with block as plan:
        made.recovers(*default_invariants(made.inventory))
    return plan


def run_to_open_fault(harness, fault):
    """Plan, journal, arm and inject as a drill does, and then stop without reverting."""
    site = harness.site
    fault = adapt_to_target(fault, site)
    plan = replace(fault.plan(site), deadman=DeadManTimer("one", fault.target, 60))
    leave_open(harness, PLAN.dump_python(plan, mode="json"))
    site.deadmen.arm(plan.deadman, plan.undo)
    fault.inject(site, plan)
    return plan
