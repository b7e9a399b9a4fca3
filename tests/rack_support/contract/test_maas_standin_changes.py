"""A change is on disk before it is answered, and dhcpd follows it; nothing is half done."""

import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.drivers.dhcpd.conf import read_configuration
from blackstart.practice.rack.standins.maas.client import MaasRequestRefusedError
from blackstart.practice.rack.standins.maas.dhcpd import SNIPPET
from blackstart.practice.rack.standins.maas.monitor import MaasServiceMonitor
from blackstart.practice.rack.standins.maas.oauth import OAuthVerifier
from blackstart.practice.rack.standins.maas.server import MaasApiDispatcher
from blackstart.practice.rack.standins.maas.store import FakeMaasDatabase
from blackstart.practice.rack.standins.maas.units import DHCPD, NAMED, RACKD
from blackstart.practice.rack.topology import PVE
from tests.support.vendors.maas_rack import racks_state
from tests.support.vendors.maas_standin import STOPPED, StandIn, standing_in

MAC, ADDRESS = "bc:24:11:77:00:99", "10.77.0.99"
FORM = {"ip": ADDRESS, "mac_address": MAC}


@pytest.fixture
def site(tmp_path: Path) -> Iterator[StandIn]:
    """The rack's MAAS."""
    with standing_in(tmp_path, racks_state()) as site:
        yield site


def hosts(site: StandIn) -> dict[str | None, tuple[str, ...]]:
    """What dhcpd would give, read as our own reader does."""
    found = read_configuration(site.layout.dhcpd_conf.read_text()).hosts
    return {host.mac: host.addresses for host in found}


def test_a_reservation_reaches_dhcpd_and_outlives_a_restart(site: StandIn) -> None:
    made = site.client().call("POST", "reservedips/", FORM)
    assert hosts(site)[MAC] == (ADDRESS,)
    assert (site.units.dynamic_hosts, site.units.restarted) == ({MAC: ADDRESS}, [])
    assert site.on_disk() == site.state
    site.client().call("DELETE", f"reservedips/{made['id']}/")
    assert MAC not in hosts(site)
    assert site.units.restarted == [DHCPD]
    assert site.on_disk() == site.state


def test_maas_stand_in_never_reuses_an_id(site: StandIn) -> None:
    first = site.client().call("POST", "reservedips/", FORM)
    site.client().call("DELETE", f"reservedips/{first['id']}/")
    assert site.client().call("POST", "reservedips/", FORM)["id"] > first["id"]


def test_rejected_maas_request_leaves_the_state_unchanged(site: StandIn) -> None:
    before = site.on_disk()
    with pytest.raises(MaasRequestRefusedError, match="must be outside the dynamic range"):
        site.client().call("POST", "reservedips/", {**FORM, "ip": "10.77.0.205"})
    assert (site.on_disk(), site.units.restarted) == (before, [])


def test_dhcpd_config_has_no_hosts_or_ranges_when_dhcp_is_off_for_the_vlan(site: StandIn) -> None:
    with site.maas.store.transaction() as state:
        state["vlans"][0]["dhcp_on"] = False
    site.maas.dhcp.sync_configuration(site.maas.store)
    found = read_configuration(site.layout.dhcpd_conf.read_text())
    assert (found.hosts, found.ranges) == ((), ())


def test_address_that_has_only_a_dns_record_can_be_reserved_again(site: StandIn) -> None:
    """An address that only a DNS record has is nobody else's."""
    client, k3s1 = site.client(), next(guest for guest in PVE.guests if guest.name == "k3s1")
    held = client.call("GET", "reservedips/")
    (own,) = (each for each in held if each["mac_address"] == k3s1.mac)
    client.call("DELETE", f"reservedips/{own['id']}/")
    assert k3s1.mac not in hosts(site)
    form = {"ip": str(k3s1.address), "mac_address": k3s1.mac.upper()}
    assert client.call("POST", "reservedips/", form)["mac_address"] == k3s1.mac
    assert hosts(site)[k3s1.mac] == (str(k3s1.address),)


def test_failed_dhcpd_restart_is_logged_in_the_journal(
    site: StandIn, capsys: pytest.CaptureFixture[str]
) -> None:
    site.units.refusal = "Job for maas-dhcpd.service failed."
    site.client().call("POST", "reservedips/", FORM)
    assert "not restarted: Job for maas-dhcpd.service failed." in capsys.readouterr().out


def test_maas_files_with_secrets_are_readable_only_by_root(site: StandIn) -> None:
    site.client().call("POST", "reservedips/", FORM)
    assert stat.S_IMODE(site.layout.state.stat().st_mode) == 0o600
    assert stat.S_IMODE(site.layout.dhcpd_conf.stat().st_mode) == 0o640


def test_maas_stand_in_refuses_to_start_with_a_damaged_state_file(site: StandIn) -> None:
    text = site.layout.state.read_text()
    site.layout.state.write_text(text[: len(text) // 2])
    with pytest.raises(ValueError):
        FakeMaasDatabase(site.layout.state)


def test_internal_maas_error_returns_500_and_the_next_request_succeeds(
    site: StandIn, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(site.units, "states", lambda *_: 1 / 0)
    with pytest.raises(MaasRequestRefusedError, match=r"^500 division by zero"):
        site.client().call("GET", "rackcontrollers/")
    assert "ZeroDivisionError" in capsys.readouterr().err
    assert site.client().call("GET", "subnets/")


def test_maas_service_monitor_starts_named_but_not_dhcpd(site: StandIn) -> None:
    site.units.states_of |= {NAMED: STOPPED, DHCPD: STOPPED}
    MaasServiceMonitor(site.maas).check()
    assert site.units.restarted == [NAMED]


def test_manual_dhcpd_edit_lasts_until_a_maas_controller_restarts(site: StandIn) -> None:
    monitor, conf = MaasServiceMonitor(site.maas), site.layout.dhcpd_conf
    monitor.check()
    conf.write_text(f"host x {{ hardware ethernet {MAC}; fixed-address {ADDRESS}; }}\n")
    monitor.check()
    assert MAC in hosts(site)
    conf.unlink()
    monitor.check()
    assert MAC not in hosts(site)
    assert site.units.restarted == [DHCPD]


def test_dhcpd_is_not_configured_while_rackd_is_stopped(site: StandIn) -> None:
    site.units.states_of[RACKD] = STOPPED
    site.layout.dhcpd_conf.unlink()
    MaasServiceMonitor(site.maas).check()
    assert not site.layout.dhcpd_conf.exists()


def test_dhcpd_configuration_includes_the_snippet_file(site: StandIn) -> None:
    snippet = site.layout.dhcpd_conf.with_name(SNIPPET)
    snippet.touch()
    MaasServiceMonitor(site.maas).check()
    assert f'include "{snippet}";' in site.layout.dhcpd_conf.read_text()


def test_api_answers_502_without_its_database(site: StandIn) -> None:
    api = MaasApiDispatcher(site.maas, OAuthVerifier(), has_database=False)
    assert api.answer("GET", "/MAAS/api/2.0/version/", None, "").status == 502
