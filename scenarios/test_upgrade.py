"""Pending upgrades are tried on restored copies of guests: do the copies work afterwards?"""

import pytest

import blackstart  # only a rehearsal should import the names for restores
from blackstart import Drill, default_invariants

type Batch = blackstart.RestoreBatch


@pytest.mark.drill(fault="rehearsal", budget="15m", optional=True)
def test_upgrade(drill: Drill, restore_batch: Batch) -> None:
    """Upgraded and rebooted copies of guests are healthy; the running site is unaffected."""
    copies = blackstart.RestoredGuestUpgrader(drill, restore_batch)
    with copies, drill.fault(copies.rehearsal):
        drill.recovers(
            blackstart.restored_guests_survive_upgrade(restore_batch, copies.trials),
            blackstart.restored_guests_healthy(restore_batch, copies.before.facts),
            blackstart.restored_guests_isolated(restore_batch, copies.before.network),
            *default_invariants(drill.inventory),
        )
        drill.hold_until(copies.settled, copies.timeout_s)
