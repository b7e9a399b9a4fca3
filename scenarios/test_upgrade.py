"""Pending upgrades are tried on restored copies of guests: do the copies work afterwards?"""

from __future__ import annotations

import pytest

from blackstart import (
    CopiesUpgraded,
    Drill,
    Turn,
    copies_cut_off,
    copies_upgraded,
    copies_well,
    everything_well,
)


@pytest.mark.drill(fault="rehearsal", budget="15m", optional=True)
def test_upgrade(drill: Drill, rehearsal_turn: Turn) -> None:
    """Upgraded and rebooted copies of guests are healthy; the running site is unaffected."""
    copies = CopiesUpgraded(drill, rehearsal_turn)
    with copies, drill.fault(copies.rehearsal):
        drill.recovers(
            copies_upgraded(rehearsal_turn, copies.trials),
            copies_well(rehearsal_turn, copies.before.facts),
            copies_cut_off(rehearsal_turn, copies.before.network),
            *everything_well(drill.inventory),
        )
        drill.hold_until(copies.settled, copies.bound_s)
