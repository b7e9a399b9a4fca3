"""Unattended runs keep their distance from a host's last outage, whatever the clock does."""

from dataclasses import replace
from itertools import count

import pytest

from blackstart import guests_boot
from blackstart.drills.engine import Drill
from blackstart.drills.faults.guest_reboot import reboot_guest
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.safety import guard
from blackstart.drills.safety.guards import practised, rest
from blackstart.errors import Refusal, UsageError
from blackstart.practice.simulation.snapshot import observed
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.guard_inputs import answer, planned, request_for
from tests.support.drills.harness import Harness
from tests.support.guards.refusal_cases import after_unattended_outage
from tests.support.sites.inventories import small_site

HOUR_S = 3600
YEAR_H = 365 * 24
BOOT_IDS = map(str, count())


@pytest.fixture(autouse=True)
def _computer(monkeypatch):
    monkeypatch.setattr(rest, "read_boot_start_s", lambda: 0.0)
    monkeypatch.setattr(rest, "has_time_server", lambda: False)


def is_refused(request):
    return answer("rested", request).blocks_drill


def boot(request, monkeypatch, *, uptime_h, wall_h):
    """Let this computer be in a new boot, with its time of day ``wall_h`` further on."""
    clock, boot_id = request.site.clock, next(BOOT_IDS)
    clock.epoch = clock.wall() + (wall_h - uptime_h) * HOUR_S
    clock.now = uptime_h * HOUR_S
    monkeypatch.setattr(rest, "read_boot_id", lambda: boot_id)


@pytest.mark.parametrize("jump_h", [0, YEAR_H, -YEAR_H])
@pytest.mark.parametrize(("elapsed_h", "expected"), [(11.9, True), (12, False)])
def test_jump_of_the_clock_changes_nothing(tmp_path, monkeypatch, jump_h, elapsed_h, expected):
    monkeypatch.setattr(rest, "has_time_server", lambda: True)
    request = after_unattended_outage(tmp_path)
    request.site.clock.now += elapsed_h * HOUR_S
    request.site.clock.epoch += jump_h * HOUR_S
    assert is_refused(request) is expected


@pytest.mark.parametrize("wall_h", [0, YEAR_H, -YEAR_H])
@pytest.mark.parametrize(("uptime_h", "expected"), [(0.5, True), (12, False)])
def test_after_a_boot_only_the_uptime_counts(tmp_path, monkeypatch, wall_h, uptime_h, expected):
    request = after_unattended_outage(tmp_path)
    boot(request, monkeypatch, uptime_h=uptime_h, wall_h=wall_h)
    assert is_refused(request) is expected


@pytest.mark.parametrize(
    ("before", "after", "expected"), [(True, True, False), (False, True, True), (True, False, True)]
)
def test_time_while_off_needs_a_time_server_on_both_sides(
    tmp_path, monkeypatch, before, after, expected
):
    monkeypatch.setattr(rest, "has_time_server", lambda: before)
    request = after_unattended_outage(tmp_path)
    monkeypatch.setattr(rest, "has_time_server", lambda: after)
    boot(request, monkeypatch, uptime_h=1, wall_h=24)
    assert is_refused(request) is expected


@pytest.mark.parametrize("record", [None, "{"])
def test_short_boots_add_up_even_after_a_damaged_record(tmp_path, monkeypatch, record):
    request = after_unattended_outage(tmp_path, record)
    for expected in (True, True, False):
        boot(request, monkeypatch, uptime_h=5, wall_h=0)
        assert [is_refused(request), is_refused(request)] == [expected, expected]


def test_only_an_unattended_outage_of_the_same_host_is_refused(tmp_path):
    request = after_unattended_outage(tmp_path)
    guest = next(iter(request.site.inventory.guests_of("a1")))
    assert is_refused(replace(request, plan=reboot_guest(guest).plan(request.site)))
    assert not is_refused(replace(request, plan=reboot("a2").plan(request.site)))
    assert not is_refused(planned(request, fault="service-restart", nodes_down=()))
    assert not is_refused(replace(request, terms=replace(request.terms, unattended=False)))


@pytest.mark.parametrize(("uptime_s", "expected"), [(11.0, True), (300.0, False)])
def test_node_that_has_just_booted_gets_no_unattended_drill(tmp_path, uptime_s, expected):
    request = planned(request_for(tmp_path), fault="service-restart", nodes_down=())
    host = request.facts.hosts["a1"].model_copy(update={"uptime_s": observed(uptime_s)})
    facts = request.facts.model_copy(update={"hosts": {"a1": host}})
    options = replace(request.terms, unattended=True)
    assert is_refused(replace(request, facts=facts, terms=options)) is expected


def test_limit_cannot_be_waived():
    with pytest.raises(UsageError):
        guard.check_waivers({"rested": "in a hurry"})


@pytest.fixture
def run_reboot(tmp_path, monkeypatch):
    """Return a function that reboots a1 in a drill with its own directory of records."""
    monkeypatch.setattr(practised, "NEEDED", 0)
    harness = Harness(tmp_path, SimulatedSiteState(small_site()))
    directories = (tmp_path / f"drills-{number}" for number in count())

    def run(run_id, *, unattended=True, during=lambda: None):
        drills = next(directories)
        options = replace(harness.drill().options, drills=drills, directory=drills / "one")
        options = replace(options, run_id=run_id, unattended=unattended)
        drill = Drill(harness.site, options, harness.watcher)
        with drill.fault(reboot("a1")):
            drill.recovers(guests_boot("a1"))
            during()

    run.clock = harness.world.clock
    return run


def test_drills_of_one_run_and_attended_drills_do_not_count(run_reboot):
    run_reboot("attended", unattended=False)
    run_reboot.clock.sleep(rest.MIN_UPTIME_S)
    run_reboot("first")
    run_reboot("first")
    run_reboot.clock.sleep(rest.MIN_UPTIME_S)
    with pytest.raises(Refusal, match="rested: another unattended run"):
        run_reboot("second")


def test_outage_is_on_record_before_its_drill_ends(run_reboot, tmp_path):
    def read_record():
        text = (tmp_path / "leases/lab.a1.outage").read_text()
        assert rest.UnattendedOutage.model_validate_json(text).run_id == "first"

    run_reboot("first", during=read_record)
