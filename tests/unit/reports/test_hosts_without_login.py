"""The status of a site lists a node without a login only once something has judged it."""

import pytest

from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.history.hosts import hosts_of
from blackstart.reports.history.record import DrillHistory
from blackstart.reports.history.verifications import HostVerifyResult, VerifyHistory

NO_DRILLS = DrillHistory(site="home", lines=(), undrilled=(), unreadable=())


@pytest.mark.parametrize(
    ("role", "verdict", "is_listed"),
    [
        ("host", Verdict.UNPROVEN, False),
        ("host", Verdict.FAIL, True),
        ("nas", Verdict.PASS, True),
        ("hypervisor", Verdict.UNPROVEN, True),
    ],
)
def test_node_without_a_login_is_listed_once_it_is_judged(role, verdict, is_listed):
    nodes = {
        "server": {"address": "192.0.2.10"},
        "appliance": {"address": "192.0.2.1", "role": role, "ssh": "none"},
    }
    inventory = Inventory.model_validate({"site": "home", "domain": "home.arpa", "nodes": nodes})
    checks = {"appliance": HostVerifyResult(verdict=verdict, at=1.0, reason="")}
    hosts = hosts_of(inventory, NO_DRILLS, VerifyHistory(checks=checks), checks["appliance"].at)
    assert ("appliance" in {host.name for host in hosts}) is is_listed
