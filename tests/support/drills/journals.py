"""Write the journals of real, twin and simulated drills."""

from contextlib import closing
from types import SimpleNamespace

from blackstart.drills.safety.journal import DrillJournal

CLOCK = SimpleNamespace(wall=lambda: 100.12345, monotonic=lambda: 1.12345)


def planned(fault="reboot", target="a1", **more):
    plan = {"fault": fault, "target": target, "blast_radius": [], "rescue": [], **more}
    return "fault.planned", {"plan": plan | {"reversibility": "reversible"}}


def write(directory, *steps):
    with closing(DrillJournal(directory, CLOCK)) as journal:
        for step, data in steps:
            journal.write(step, **data)
    return journal.path
