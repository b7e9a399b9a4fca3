"""Leave a fault open for ``recover`` to revert."""

from dataclasses import replace

from blackstart.drills.faults.base import PLAN
from blackstart.drills.safety.journal import DrillJournal
from blackstart.model.faults.deadman import DeadManTimer
from tests.support.drills.fault_families import fault_of
from tests.support.drills.harness import Harness


def broken(harness: Harness, family: str, name: str, *, site: str = "lab") -> None:
    """A fault, and the journal of a harness that died with it active."""
    fault = fault_of(family)
    plan = fault.plan(harness.site)
    if plan.undo:
        plan = replace(plan, deadman=DeadManTimer(name, plan.undo_host or plan.target, 12))
        assert plan.deadman is not None
        harness.site.deadmen.arm(plan.deadman, plan.undo)
    journal = DrillJournal(harness.drills / name, harness.world.clock)
    journal.write("drill.begin", site=site)
    journal.write("fault.planned", plan=PLAN.dump_python(plan, mode="json"))
    fault.inject(harness.site, plan)
    journal.close()
