"""A host is lost for good: can its guests be restored from backups on the others in time?

The host keeps running. The drill only pretends that it is gone, and uses no backup that the other
hosts cannot read.
"""

from __future__ import annotations

import pytest

from blackstart import (
    CopiesAsked,
    Drill,
    Turn,
    copies_cut_off,
    copies_well,
    everything_well,
    rehearse,
)


@pytest.mark.drill(fault="rehearsal", budget="15m")
def test_node_lost(drill: Drill, rehearsal_turn: Turn) -> None:
    """A lost host's guests run on another host within the time budget; data loss is reported."""
    rehearsal = rehearse(rehearsal_turn)
    with drill.fault(rehearsal):
        asked = CopiesAsked(drill.site, rehearsal, runner=drill.runner)
        drill.recovers(
            copies_well(rehearsal_turn, asked.facts),
            copies_cut_off(rehearsal_turn, asked.network),
            *everything_well(drill.inventory),
        )
        drill.hold_until(asked.settled, drill.inventory.rehearse.boot_budget)
