"""What stops with a unit, asked of a real systemd, and started again by the undo."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from blackstart.drills.faults.units import stop_steps_for_unit
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults import undo
from blackstart.model.faults.changes import undo_of
from blackstart.model.faults.undo import StartUnitStep
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.machines.machine import Machine, machine
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.integration

RUNS = ("[Service]", "ExecStart=/bin/sleep infinity")


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """An NFS server as distributions have it, with OpenZFS' shares as a part of it."""
    with machine(tmp_path_factory.mktemp("units") / "disk") as booted:
        booted.unit("nfs-server.service", *RUNS)
        booted.unit("zfs-share.service", "[Unit]", "PartOf=nfs-server.service", *RUNS)
        booted.unit("other.service", "[Unit]", "After=nfs-server.service", *RUNS)
        booted.unit("slow.service", *RUNS, "ExecStartPre=/bin/sleep 15")
        yield booted


@pytest.fixture
def site(host: Machine) -> SiteDrivers:
    return replace(site_of(SimulatedSiteState(small_site())), runner=host)


def run(host: Machine, line: str) -> int:
    return host.run("any", line, timeout_s=60).exit_code


def test_undo_restarts_the_dependent_units_that_stopped_with_a_unit(
    host: Machine, site: SiteDrivers
) -> None:
    units = ("nfs-server.service", "zfs-share.service", "other.service")
    assert run(host, f"systemctl start {' '.join(units)}") == 0
    changes = stop_steps_for_unit(site, "any", "nfs-server.service")
    assert {change.unit for change in changes} == set(units[:2])
    assert [run(host, change.command()) for change in changes] == [0, 0]
    shown = [run(host, f"systemctl is-active --quiet {unit}") == 0 for unit in units]
    assert shown == [False, False, True]
    for action in undo_of(changes):
        assert run(host, action.command()) == run(host, action.proof()) == 0
    assert all(run(host, f"systemctl is-active --quiet {unit}") == 0 for unit in units)


def test_stopping_a_transient_unit_is_rejected(host: Machine, site: SiteDrivers) -> None:
    assert run(host, "systemd-run --unit=by-hand.service sleep infinity") == 0
    with pytest.raises(Rejected, match=r"by-hand\.service is a transient unit"):
        stop_steps_for_unit(site, "any", "by-hand.service")
    assert run(host, "systemctl is-active --quiet by-hand.service") == 0


def test_slow_unit_start_is_reported_as_in_progress_until_it_finishes(
    host: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The undo waits for a while, then leaves the start to systemd, which goes on with it."""
    monkeypatch.setattr(undo, "PATIENCE_S", 1)
    start = StartUnitStep(unit="slow.service")
    assert run(host, start.under_way()) == 1
    assert run(host, start.command()) == 0
    assert run(host, start.under_way()) == 0
    assert run(host, start.proof()) != 0
    assert run(host, start.by_hand()) == run(host, start.proof()) == 0
    assert run(host, start.under_way()) == 1
