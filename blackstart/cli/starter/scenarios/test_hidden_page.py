"""An example of a custom scenario: hide a web page for a while, then check the recovery."""

import pytest
from faults.hidden_page import hide_page

from blackstart import Drill, default_invariants


@pytest.mark.drill(fault="hidden-page", budget="3m")
def test_hidden_page(drill: Drill, target_guest: str) -> None:
    """Everything in the inventory is healthy again once the page is restored."""
    with drill.fault(hide_page(target_guest)):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(10)  # keep the fault active for 10 seconds
