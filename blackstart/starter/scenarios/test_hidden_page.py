"""An example of a custom scenario: hide a web page for a while, then check the recovery."""

import pytest
from faults.hidden_page import hide_page

from blackstart import Drill, everything_well


@pytest.mark.drill(fault="hidden-page", budget="3m")
def test_hidden_page(drill: Drill, willing_guest: str) -> None:
    """Everything in the inventory is healthy again once the page is restored."""
    with drill.fault(hide_page(willing_guest)):
        drill.recovers(*everything_well(drill.inventory))
        drill.hold(10)  # keep the fault active for 10 seconds
