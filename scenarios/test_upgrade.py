"""Pending upgrades are tried on restored copies of guests: do the copies work afterwards?"""

import pytest

from blackstart import (
    Drill,
    RestoreBatch,
    RestoredGuestUpgrader,
    default_invariants,
    restored_guests_healthy,
    restored_guests_isolated,
    restored_guests_survive_upgrade,
)


@pytest.mark.drill(fault="rehearsal", budget="15m", optional=True)
def test_upgrade(drill: Drill, restore_batch: RestoreBatch) -> None:
    """Upgraded and rebooted copies of guests are healthy; the running site is unaffected."""
    copies = RestoredGuestUpgrader(drill, restore_batch)
    with copies, drill.fault(copies.rehearsal):
        drill.recovers(
            restored_guests_survive_upgrade(restore_batch, copies.trials),
            restored_guests_healthy(restore_batch, copies.before.facts),
            restored_guests_isolated(restore_batch, copies.before.network),
            *default_invariants(drill.inventory),
        )
        drill.hold_until(copies.settled, copies.timeout_s)
