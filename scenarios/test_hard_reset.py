"""A node stops without a shutdown, as in a kernel crash: does everything come back in time?"""

import pytest

from blackstart import Drill, default_invariants, hard_reset


@pytest.mark.drill(fault="hard-reset", budget="8m", optional=True)
def test_hard_reset(drill: Drill, node: str) -> None:
    """The node and its guests recover in time from a reset that skips the shutdown."""
    with drill.fault(hard_reset(node)):
        drill.recovers(*default_invariants(drill.inventory))
