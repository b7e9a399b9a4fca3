"""Our driver against the rack's UPS, over real HTTPS."""

import pytest

from blackstart.drivers.practice_ups import EmulatedUpsDriver
from blackstart.drivers.time import SystemClock, wait_for
from blackstart.errors import Rejected
from blackstart.model.outages.power_history import mains_failure_event, mains_return_event
from blackstart.practice.rack.redfish import make_bmc_app
from blackstart.practice.rack.ups import EmulatedUps
from blackstart.practice.rack.ups_ports import routes
from tests.support.rack.fake_machine import RecordedMachine
from tests.support.rack.ups_commands import order
from tests.support.servers.app_server import Served
from tests.support.vendors.redfish_client import PASSWORD, driver

HISTORY = (mains_failure_event(), mains_return_event(after_s=3000))


async def no_rearm(name):
    pass


@pytest.fixture
def served(tmp_path, pve_secrets):
    machine = RecordedMachine()
    device = EmulatedUps({"one": machine}, {"one": tmp_path / "console"}, no_rearm)

    def app(_):
        made = make_bmc_app(machine, PASSWORD, routes(device))
        made.on_cleanup.append(lambda _: device.discard_outage())
        return made

    certificate = (pve_secrets / "pve1.crt", pve_secrets / "pve1.key")
    with Served(app, "127.0.0.1", certificate) as server:
        yield server.base_url


def test_one_history_at_a_time(served, pve_secrets):
    ups = EmulatedUpsDriver(driver(served, pve_secrets), "one")
    ups.end_outage()
    assert ups.outage_progress().phase == "idle"
    ups.start_outage(order(HISTORY))
    assert [(it.who, it.state) for it in ups.outage_progress().changes] == [("mains", "off")]
    with pytest.raises(Rejected, match="409: the UPS is still playing"):
        ups.start_outage(order(HISTORY))
    ups.end_outage()
    unplayed = wait_for(
        SystemClock(), lambda: ups.outage_progress().unplayed or None, bound_s=60, poll_s=0.1
    )
    assert unplayed == HISTORY[1:]


def test_a_history_that_ends_in_the_dark_is_refused(served, pve_secrets):
    with pytest.raises(Rejected, match=r"400: .*end with mains_return"):
        EmulatedUpsDriver(driver(served, pve_secrets), "one").start_outage(
            order((*HISTORY, mains_failure_event()))
        )


def test_it_needs_the_password(served, pve_secrets):
    with pytest.raises(Rejected, match="refuses the login of user"):
        EmulatedUpsDriver(driver(served, pve_secrets, "wrong"), "one").start_outage(order(HISTORY))
