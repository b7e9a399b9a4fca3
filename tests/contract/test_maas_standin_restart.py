"""What a restart of MAAS does to its clients, as the rack's stand-in reproduces it."""

import math
import re

import pytest

from blackstart.drivers.maas.api import MaasApiClient
from blackstart.drivers.maas.driver import MaasDriver
from blackstart.loader.inventory import load
from blackstart.model.network.maas_health import without_probed_maas_states
from blackstart.model.network.offer_changes import NAME_SERVERS, offer_changes
from blackstart.model.snapshots.differences import compare
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.practice.rack.standins.maas.monitor import MaasServiceMonitor
from blackstart.practice.rack.standins.maas.units import DHCPD, RACKD
from tests.support.invariants import dhcp_answers
from tests.support.paths import ROOT
from tests.support.sites.dhcp_offers import DEAD, SITE_DNS, Network, offer
from tests.support.vendors.maas_rack import ADMINISTRATOR, racks_state
from tests.support.vendors.maas_standin import STOPPED, standing_in

pytestmark = pytest.mark.extended

RACK = load(ROOT / "inventory/rack-demo.yaml")


@pytest.fixture
def maas(tmp_path):
    with standing_in(tmp_path, racks_state()) as standin:
        yield standin


def snapshot(maas):
    api = MaasApiClient(maas.url, key=ADMINISTRATOR, ca=maas.ca)
    try:
        return SiteFacts(taken_at=0.0, maas=MaasDriver(api).observe())
    finally:
        api.close()


def changed_paths(before, after):
    return [change.path for change in compare(before, after) if change.klass != "volatile"]


def test_restart_replaces_a_name_server_that_was_corrected_by_hand(maas):
    def offered():
        (server,) = re.findall(r"domain-name-servers (.+);", configuration.read_text())
        return Network().tested(dhcp_answers.INVENTORY, offer(name_servers=(server,)))

    configuration = maas.layout.dhcpd_conf
    maas.client().call("PUT", "subnets/1/", {"dns_servers": DEAD})
    configuration.write_text(configuration.read_text().replace(DEAD, SITE_DNS))
    before, api_before = offered(), snapshot(maas)

    MaasServiceMonitor(maas.maas).check()

    assert changed_paths(api_before, snapshot(maas)) == []
    (change,) = offer_changes(dhcp_answers.INVENTORY, "maas", before, offered(), 0.0)
    assert (change.option, change.verdict) == (NAME_SERVERS, "fail")


def test_states_of_unused_services_after_a_restart_are_no_change(maas):
    settled = snapshot(maas)
    object.__setattr__(maas.maas, "stale_until", math.inf)
    restarted = snapshot(maas)
    services = restarted.maas.racks.value[0].services
    assert (services["dhcpd6"].status, services["tftp"].status) == ("dead", "unknown")
    assert changed_paths(settled, restarted) == changed_paths(restarted, settled) == []


def test_stopped_service_is_a_change_unless_a_client_probes_it(maas):
    before = snapshot(maas)
    maas.units.states_of |= dict.fromkeys((DHCPD, RACKD), STOPPED)
    after = snapshot(maas)
    assert "maas/racks/maas/dhcpd" in changed_paths(before, after)
    unprobed = (without_probed_maas_states(RACK, facts) for facts in (before, after))
    assert changed_paths(*unprobed) == ["maas/racks/maas/agent", "maas/racks/maas/rackd"]
