"""Leave a fault open as a released version would."""

from contextlib import closing

from blackstart.drills.safety.journal import DrillJournal


def leave_open(harness, plan):
    with closing(DrillJournal(harness.drills / "killed", harness.site.clock)) as journal:
        journal.write("drill.begin", site=harness.world.inventory.site)
        journal.write("fault.planned", plan=plan)
