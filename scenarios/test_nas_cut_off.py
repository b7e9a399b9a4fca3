"""One client loses its NFS or SMB shares: does it recover by itself?

Only the client is changed, so this works for a NAS without a login, too.
"""

import pytest

from blackstart import Drill, cut_off_from_nas, default_invariants


@pytest.mark.drill(
    fault="nas-cut-off", serving="shares", budget="8m", duration="auto", optional=True
)
def test_node_loses_its_shares(drill: Drill, node: str) -> None:
    """After a node was cut off from the NAS, its mounts, containers and pods recover."""
    with drill.fault(cut_off_from_nas(node)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(
    fault="nas-cut-off", serving="shares", budget="8m", duration="auto", optional=True
)
def test_guest_loses_its_shares(drill: Drill, target_guest: str) -> None:
    """After a guest was cut off from the NAS, its mounts and the services on them recover."""
    with drill.fault(cut_off_from_nas(target_guest)):
        drill.recovers(*default_invariants(drill.inventory))
