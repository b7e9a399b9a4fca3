"""A node's clock is wrong, as after a flat battery: does the site recover once it is right?"""

import pytest

from blackstart import Drill, default_invariants, step_clock

BACK_S = -600
"""The step in seconds. It is backwards, because a step forwards would trigger timers."""


@pytest.mark.drill(fault="clock-step", budget="5m", duration="30s")
def test_clock_goes_back(drill: Drill, node: str) -> None:
    """The site is healthy after a node's clock was ten minutes behind, and was set right again."""
    with drill.fault(step_clock(node, BACK_S)):
        drill.recovers(*default_invariants(drill.inventory))
