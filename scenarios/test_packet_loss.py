"""A node's uplink degrades for a while: is everything healthy once it is back to normal?"""

import pytest

from blackstart import Drill, default_invariants, lose_packets


@pytest.mark.drill(fault="packet-loss", budget="6m", duration="30s", optional=True)
def test_uplink_loses_packets(drill: Drill, node: str) -> None:
    """The site recovers after a node's uplink has lost 10% of its packets in one direction."""
    with drill.fault(lose_packets(node, "10%")):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="packet-loss", budget="6m", duration="30s", optional=True)
def test_uplink_is_slow(drill: Drill, node: str) -> None:
    """The site recovers after a node's outgoing packets are delayed by 100 ms with netem."""
    with drill.fault(lose_packets(node, "0%", delay_ms=100)):
        drill.recovers(*default_invariants(drill.inventory))
