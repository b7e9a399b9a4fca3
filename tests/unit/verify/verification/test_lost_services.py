"""``verify --after`` does not wait for the consequences of a certain loss."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from blackstart.cli import verify_reboot
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.verify.verification.current_boot import CurrentBoot
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of
from tests.support.verify.scripted_host import PHOTOS, Home, scripted_home

PORT = 8101


class PhotoServer(Home):
    def state(self):
        listener = ListeningPort(program="photos", unit=PHOTOS, addresses=("0.0.0.0",))
        ports = ListeningPorts(
            listeners={f"{PORT}/tcp": listener} if PHOTOS in self.running else {}
        )
        return super().state().model_copy(update={"ports": Observed(source="ssh", value=ports)})


def test_only_the_service_that_may_return_is_requested_again(tmp_path, monkeypatch):
    requests = []

    def respond_the_second_time(_, names):
        requests.append(sorted(names))
        return dict.fromkeys(names, ProbeResult(len(requests) > 1, "refused"))

    monkeypatch.setattr(ProbeRunner, "ask_once", respond_the_second_time)
    with scripted_home(tmp_path, PhotoServer) as home:
        home.run("verify --before reboot:nas")
        ports = {"photos": PORT, "other": PORT + 1}
        home.declare(
            services={
                name: {"host": "nas", "tcp": f"127.0.0.8:{port}"} for name, port in ports.items()
            }
        )
        home.disabled.add(PHOTOS)
        home.reboot()
        assert home.run("verify --after reboot:nas").exit_code == 1
    assert requests == [["service/other", "service/photos"], ["service/other"]]


@pytest.mark.parametrize(
    ("uptime_s", "status", "is_awaited"),
    [(600, "stopped", False), (600, "running", True), (0, "stopped", True)],
)
def test_login_is_not_awaited_for_a_guest_that_the_boot_left_stopped(
    monkeypatch, uptime_s, status, is_awaited
):
    boot = CurrentBoot("1", datetime.now(UTC) - timedelta(seconds=uptime_s))
    monkeypatch.setattr(verify_reboot, "read_boot", lambda *_: boot)
    guests = SimpleNamespace(has_finished_autostart=lambda *_: True, status=lambda _: status)
    site = replace(site_of(SimulatedSiteState(small_site())), guests=guests)
    assert (
        verify_reboot._may_return(site, site.inventory.guests["box"].node, "box", print)
        is is_awaited
    )
