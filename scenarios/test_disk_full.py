"""A disk fills up: do the guest's services survive, and recover once there is space again?"""

from __future__ import annotations

import pytest

from blackstart import Drill, everything_well, fill_disk

FULL_S = 30
"""Long enough for logs and databases to write."""


@pytest.mark.drill(fault="disk-fill", budget="5m")
def test_full_disk_of_a_guest(drill: Drill, willing_guest: str) -> None:
    """A guest whose root file system was full provides its services again."""
    with drill.fault(fill_disk(willing_guest, "100%")):
        drill.recovers(*everything_well(drill.inventory))
        drill.hold(FULL_S)
