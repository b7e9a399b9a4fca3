"""The faults on one unit, and the reading of a host's services, under a real systemd."""

from collections.abc import Iterator

import pytest

from blackstart import ServiceTarget, kill_unit, restart_unit
from blackstart.drills.faults.service_unit import UnitRestartFault
from blackstart.observe.services.choice import choose
from blackstart.observe.services.collect import read_services
from tests.machine.fault_lifecycle import Bench, bench

pytestmark = pytest.mark.integration

RUNS = ("[Service]", "ExecStart=/bin/sleep infinity")
UNITS = {
    "base.service": RUNS,
    "once.service": (
        *("[Unit]", "Requires=base.service", "After=base.service", *RUNS),
        "ExecStartPre=/bin/mkdir /run/once",
    ),
    "photos.service": ("[Unit]", "Wants=thumbnails.service", *RUNS),
    "thumbnails.service": RUNS,
    "hollow.service": ("[Service]", "ExecStart=-/bin/sleep infinity", "RemainAfterExit=yes"),
    "notes.service": ("[Service]", "ExecStart=/bin/sh -c 'exec sleep infinity 3>/run/a.sqlite'"),
}


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    with bench(tmp_path_factory.mktemp("units")) as booted:
        for name, lines in UNITS.items():
            booted.machine.unit(name, *lines)
        booted.run(f"systemctl start {' '.join(UNITS)}")
        yield booted


def test_open_database_file_keeps_a_unit_from_being_killed(host: Bench) -> None:
    choice = choose(read_services(host.site.runner, "box"), ["all"], "service-kill")
    assert "base.service" in [service.name for service in choice.chosen]
    assert {service.name: why for service, why in choice.omitted.items()}[
        "notes.service"
    ] == "database"


def test_all_omits_a_unit_whose_restart_would_start_a_stopped_one(host: Bench) -> None:
    host.run("systemctl stop thumbnails.service")
    choice = choose(read_services(host.site.runner, "box"), ["all"], "service-restart")
    reasons = {service.name: why for service, why in choice.omitted.items()}
    assert reasons["photos.service"] == "would start the stopped thumbnails.service"


def test_dependent_that_stays_down_fails_the_restart_and_is_started_by_the_undo(
    host: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(UnitRestartFault, "_start_timeout_s", lambda *_: 0.3)
    fault = restart_unit(ServiceTarget("box", "base.service", "unit"))
    plan = host.inject(fault)
    assert fault.prove_active(host.site, plan).holds
    host.run("until systemctl is-failed --quiet once.service; do sleep 0.05; done; rmdir /run/once")
    assert "once.service is failed" in fault.prove_healed(host.site, plan).detail
    host.revert(plan)
    assert host.holds("systemctl is-active once.service")


def test_unit_that_stays_active_without_its_process_gets_a_new_one_from_the_undo(
    host: Bench,
) -> None:
    fault = kill_unit(ServiceTarget("box", "hollow.service", "unit"), within_s=0.1)
    plan = host.inject(fault)
    assert fault.prove_active(host.site, plan).holds
    assert host.holds("systemctl is-active hollow.service")
    assert "has no main process and Restart=no" in fault.prove_healed(host.site, plan).detail
    host.revert(plan)
    assert host.run("systemctl show --property=SubState --value hollow.service") == "running\n"
