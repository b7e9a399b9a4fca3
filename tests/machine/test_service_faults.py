"""Tests of the hold on a stopped unit, and of a snap's restart, under a real systemd."""

from collections.abc import Iterator

import pytest

from blackstart.drills.faults import service
from blackstart.drills.faults.service import restart_service
from blackstart.drills.faults.service_stop import stop_service
from blackstart.model.hosts.service_units import MAAS_UNITS
from tests.machine.fault_lifecycle import Bench, bench
from tests.programs import needs

pytestmark = pytest.mark.integration

RUNS = ("[Service]", "ExecStart=/bin/sleep infinity")


@pytest.fixture
def host(tmp_path) -> Iterator[Bench]:
    with bench(tmp_path) as booted:
        booted.machine.unit("watched.service", *RUNS)
        booted.run("systemctl start watched.service")
        yield booted


def lose_power(host: Bench, plan) -> None:
    host.machine.power_cut()
    host.machine.boot()
    host.run("until systemctl is-active --quiet watched.service; do sleep 0.1; done")


@pytest.mark.parametrize("end", [Bench.revert, Bench.abandon, lose_power])
def test_stopped_unit_cannot_be_restarted_until_the_fault_is_reverted(host: Bench, end) -> None:
    fault = stop_service("box", "watched")
    plan = host.inject(fault)
    host.run("systemctl start watched.service; systemctl restart watched.service")
    assert fault.prove_lasting(host.site, plan).holds
    end(host, plan)
    assert host.holds("systemctl is-active watched.service")
    assert not host.holds("test -e /run/systemd/system/watched.service.d")


def test_service_stop_fault_does_not_reload_pending_unit_file_edits(host: Bench) -> None:
    host.machine.unit("edited.service", *RUNS)
    host.run("systemctl start edited && echo Nice=7 >>/etc/systemd/system/edited.service")
    fault = stop_service("box", "watched")
    plan = host.inject(fault)
    assert host.run("systemctl show -p NeedDaemonReload --value edited") == "yes\n"
    host.run("systemctl start watched.service")
    proof = fault.prove_lasting(host.site, plan)
    assert not proof.holds
    assert "changed unit files of edited.service" in proof.detail


@needs("ps")
def test_maas_restart_fault_finds_dhcpd_inside_the_snap_unit(
    host: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAAS_STEADY_S", 0)
    host.run("ln -s /bin/sleep /run/dhcpd")
    host.machine.unit(MAAS_UNITS[0], "[Service]", "Type=exec", "ExecStart=/run/dhcpd infinity")
    host.run(f"systemctl start {MAAS_UNITS[0]}")
    fault = restart_service("box", *MAAS_UNITS)
    plan = host.inject(fault)
    assert fault.prove_active(host.site, plan).holds
    assert fault.prove_healed(host.site, plan).detail.endswith(f"runs for {MAAS_UNITS[0]}, dhcpd")
