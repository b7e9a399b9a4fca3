"""A host is lost for good: can its guests be restored from backups on the others in time?

The host keeps running. The drill only pretends that it is gone, and uses no backup that the other
hosts cannot read.
"""

import pytest

import blackstart  # only a rehearsal should import the names for restores
from blackstart import Drill, default_invariants

type Batch = blackstart.RestoreBatch


@pytest.mark.drill(fault="rehearsal", budget="15m")
def test_node_lost(drill: Drill, restore_batch: Batch) -> None:
    """A lost host's guests run on another host within the time budget; data loss is reported."""
    rehearsal = blackstart.restore_and_start_guests(restore_batch)
    with drill.fault(rehearsal):
        monitor = blackstart.RestoredGuestMonitor(drill.site, rehearsal, runner=drill.runner)
        drill.recovers(
            blackstart.restored_guests_healthy(restore_batch, monitor.facts),
            blackstart.restored_guests_isolated(restore_batch, monitor.network),
            *default_invariants(drill.inventory),
        )
        drill.hold_until(monitor.settled, drill.inventory.rehearse.boot_budget)
