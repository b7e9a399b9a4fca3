"""A service that MAAS reports as unknown is judged by its unit."""

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.maas.units import with_unit_states
from blackstart.errors import Unreachable
from blackstart.model.network.maas_facts import MaasRackController, MaasRackService
from tests.support.hosts.scripted_runner import Scripted
from tests.support.sites.inventories import small_site

UNKNOWN = MaasRackService(status="unknown", info="")
SERVICES = {
    "bind9": UNKNOWN,
    "proxy": UNKNOWN,
    "rackd": UNKNOWN,
    "http": MaasRackService(status="dead", info="it has stopped"),
    "dns_rack": MaasRackService(status="unknown", info="managed by the region"),
}


def running_services(host, rules):
    rack = MaasRackController(system_id="a", hostname=host, services=SERVICES)
    (result,) = with_unit_states(small_site(), Scripted(rules), [rack])
    return [name for name, service in result.services.items() if service.status == "running"]


def test_only_unknown_services_with_an_active_unit_are_running():
    rules = {"systemctl is-active named maas-proxy": CommandResult(0, "active\nfailed\n", "")}
    assert running_services("box", rules) == ["bind9"]


@pytest.mark.parametrize(
    ("host", "rules"),
    [("box", {"systemctl": Unreachable("down")}), ("dns1", {}), ("undeclared", {})],
)
def test_services_stay_unknown_without_a_working_login(host, rules):
    assert running_services(host, rules) == []
