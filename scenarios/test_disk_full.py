"""A disk fills up: do a host's services recover once there is space again?

The drill runs on guests, and on nodes without guests. A full disk of a hypervisor would pause or
damage its guests.
"""

import pytest

from blackstart import Drill, default_invariants, fill_disk


@pytest.mark.drill(fault="disk-fill", serving="workloads", budget="5m", duration="30s")
def test_full_disk_of_a_guest(drill: Drill, target_host: str) -> None:
    """A guest or plain host provides its services again after its root file system was full.

    The blocks that ext4 reserves for root stay free, so processes of root can still write.
    """
    with drill.fault(fill_disk(target_host, "100%")):
        drill.recovers(*default_invariants(drill.inventory))
