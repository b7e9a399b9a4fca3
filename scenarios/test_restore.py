"""Guests are restored next to the running site: do the copies boot and provide their services?"""

import pytest

import blackstart  # only a rehearsal should import the names for restores
from blackstart import Drill, default_invariants

type Batch = blackstart.RestoreBatch


@pytest.mark.drill(fault="rehearsal", budget="15m")
def test_restore(drill: Drill, restore_batch: Batch) -> None:
    """Restored copies of guests match the inventory, and the running site is unaffected."""
    rehearsal = blackstart.restore_and_start_guests(restore_batch)
    with drill.fault(rehearsal):
        monitor = blackstart.RestoredGuestMonitor(drill.site, rehearsal, runner=drill.runner)
        drill.recovers(
            blackstart.restored_guests_healthy(restore_batch, monitor.facts),
            blackstart.restored_guests_isolated(restore_batch, monitor.network),
            *default_invariants(drill.inventory),
        )
        drill.hold_until(monitor.settled, drill.inventory.rehearse.boot_budget)
