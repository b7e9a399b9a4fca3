"""A backup is restored with your own command (restic, borg, a dump): is the result usable?"""

import pytest

import blackstart  # only a rehearsal should import the names for restores
from blackstart import Drill, default_invariants


@pytest.mark.drill(fault="restore", budget="5m")
def test_own_restore(drill: Drill, declared_restore: str) -> None:
    """The restored files are complete and recent, and the running site is unaffected."""
    restoring = blackstart.restore_files(drill.inventory, declared_restore)
    monitor = blackstart.FileRestoreMonitor(drill.site, restoring)
    with drill.fault(restoring):
        drill.recovers(
            blackstart.files_restored(declared_restore, monitor.results),
            *default_invariants(drill.inventory),
        )
        drill.hold_until(monitor.settled, restoring.declared.budget)
