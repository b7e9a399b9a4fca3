"""The UPS orders a node to shut down: how long does that take, and does everything return?"""

import pytest

from blackstart import Drill, default_invariants, ups_shutdown

OFF_S = 10
"""Seconds to stay off: enough for disks to stop and for the BMC to accept another command."""


@pytest.mark.drill(fault="ups-shutdown", budget="8m", serving="ups", optional=True)
def test_ups_shutdown(drill: Drill, node: str) -> None:
    """The UPS shutdown command powers the node off, and all guests return at its next boot."""
    with drill.fault(ups_shutdown(node)):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(OFF_S)
