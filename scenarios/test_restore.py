"""Guests are restored next to the running site: do the copies boot and provide their services?"""

import pytest

from blackstart import (
    Drill,
    RestoreBatch,
    RestoredGuestMonitor,
    default_invariants,
    restore_and_start_guests,
    restored_guests_healthy,
    restored_guests_isolated,
)


@pytest.mark.drill(fault="rehearsal", budget="15m")
def test_restore(drill: Drill, restore_batch: RestoreBatch) -> None:
    """Restored copies of guests match the inventory, and the running site is unaffected."""
    rehearsal = restore_and_start_guests(restore_batch)
    with drill.fault(rehearsal):
        monitor = RestoredGuestMonitor(drill.site, rehearsal, runner=drill.runner)
        drill.recovers(
            restored_guests_healthy(restore_batch, monitor.facts),
            restored_guests_isolated(restore_batch, monitor.network),
            *default_invariants(drill.inventory),
        )
        drill.hold_until(monitor.settled, drill.inventory.rehearse.boot_budget)
