"""A runaway job takes every processor of a node: is everything healthy once it has ended?"""

import pytest

from blackstart import Drill, default_invariants, load_cpu


@pytest.mark.drill(fault="cpu-load", budget="5m", duration="30s", optional=True)
def test_node_is_busy(drill: Drill, node: str) -> None:
    """Workloads on the node may slow down under CPU load, but all are healthy afterwards."""
    with drill.fault(load_cpu(node)):
        drill.recovers(*default_invariants(drill.inventory))
