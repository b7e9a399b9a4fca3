"""The headline of ``verify`` names the site, unless it is named like the node."""

from datetime import date

import pytest

from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import decide
from blackstart.reports.verify import VerifyReport, lines
from tests.support.sites.inventories import small_site


@pytest.mark.parametrize(
    ("site", "start"), [("a1", "reboot of a1: "), ("lab", "reboot of a1 on lab")]
)
def test_headline_names_the_node_once(site, start):
    decision = decide([], parse_act("reboot:a1", small_site()), small_site(), date.min)
    (_, headline, _), *_ = lines(VerifyReport(decision, (), site, None, None))
    assert headline.startswith(start)
