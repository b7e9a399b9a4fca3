"""Guests are restored next to the running site: do the copies boot and provide their services?"""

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
def test_restore(drill: Drill, rehearsal_turn: Turn) -> None:
    """Restored copies of guests match the inventory, and the running site is unaffected."""
    rehearsal = rehearse(rehearsal_turn)
    with drill.fault(rehearsal):
        asked = CopiesAsked(drill.site, rehearsal, runner=drill.runner)
        drill.recovers(
            copies_well(rehearsal_turn, asked.facts),
            copies_cut_off(rehearsal_turn, asked.network),
            *everything_well(drill.inventory),
        )
        drill.hold_until(asked.settled, drill.inventory.rehearse.boot_budget)
