"""The other hosts of a site are compared when one reboots."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from blackstart.observe.hoststate.model import HostState, SystemdUnit
from blackstart.verify.verification.losses import local_time
from blackstart.verify.verification.neighbours import NeighbourHosts
from blackstart.verify.verification.observation import HostObservation, HostObservationRequest
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.stored_states import (
    PLAN_LASTS,
    HostStateSnapshot,
    NeighbourReboot,
    PlannedReboot,
    PreRebootBaseline,
    StoredHostRecord,
)
from tests.support.common.matchers import Ending
from tests.support.verify.scripted_host import PHOTOS
from tests.support.verify.stored_findings import boot, day


@pytest.fixture
def app(home):
    return home.add_neighbour("app")


def after(home):
    done = home.run("verify --after reboot --json out.json")
    return done.exit_code, done.output


def test_reboot_report_gives_the_recovered_unit_count_of_a_peer_host_in_text_and_json(home, app):
    home.run("verify --before reboot:nas")
    home.reboot()
    code, text = after(home)
    assert (code, "neighbour app: 3 units came back" in text) == (0, True)
    (boot,) = json.loads((home.path / "out.json").read_text())["reboots"]
    assert boot["neighbours"]["app"]["came_back"] == boot["coverage"]["came_back"] == {"unit": 3}


@pytest.mark.extended
@pytest.mark.parametrize("watch_runs", ["never", "before the reboot", "after the reboot"])
def test_verify_fails_until_a_service_that_stopped_on_a_peer_of_the_rebooted_host_is_fixed(
    home, app, watch_runs
):
    home.run("verify --before reboot:nas")
    app.running.remove(PHOTOS)
    if watch_runs == "before the reboot":
        home.watch()
    home.reboot()
    if watch_runs == "after the reboot":
        home.watch()
    for _ in range(2):
        code, text = after(home)
        assert (code, f"host_came_back [app]: {PHOTOS} no longer runs" in text) == (1, True)
    app.repair(PHOTOS)
    assert after(home)[0] == 0


def test_watch_warns_after_a_reboot_of_a_service_that_stopped_on_another_host_in_the_downtime(
    home, app
):
    home.watch()
    home.reachable = False
    app.running.remove(PHOTOS)
    home.watch()
    home.reachable = True
    home.reboot()
    message = home.watch()
    assert message.startswith("GO")
    assert f"{PHOTOS} no longer runs (lost between" in message


def test_host_state_is_not_compared_when_no_host_has_rebooted(home, app):
    home.watch()
    app.running.remove(PHOTOS)
    assert home.watch() == ""


def test_service_stopped_on_purpose_on_another_host_is_a_warning_with_a_start_command(home, app):
    home.run("verify --before reboot:nas")
    app.running.remove(PHOTOS)
    app.previous = PreviousBoot(units=frozenset({PHOTOS}))
    home.reboot()
    code, text = after(home)
    assert (code, f"systemctl start {PHOTOS}" in text) == (0, True)


@pytest.mark.extended
@pytest.mark.parametrize("returns", [True, False])
def test_verify_passes_and_lists_a_peer_unreachable_before_the_reboot_as_not_compared(
    home, app, returns
):
    home.run("verify")
    app.reachable, app.running = False, set()
    home.run("verify --before reboot:nas")
    app.reachable = returns
    home.reboot()
    code, text = after(home)
    assert (code, "not compared: app: it was not read before the reboot" in text) == (0, True)


@pytest.mark.extended
def test_verify_after_reboot_fails_while_a_peer_host_is_unreachable_and_passes_once_reachable(
    home, app
):
    home.run("verify --before reboot:nas")
    home.reboot()
    app.reachable = False
    code, text = after(home)
    assert (code, "the login worked before the reboot of nas" in text) == (1, True)
    app.reachable = True
    code, text = after(home)
    assert (code, "neighbour app: 3 units came back" in text) == (0, True)


@pytest.mark.extended
def test_verify_after_reboot_fails_when_a_service_is_down_on_another_host_that_also_rebooted(
    home, app
):
    home.run("verify --before reboot:nas")
    app.broken.add(PHOTOS)
    home.reboot()
    app.reboot()
    assert [after(home)[0], after(home)[0]] == [1, 1]


@pytest.mark.extended
def test_loss_from_an_earlier_reboot_of_another_host_does_not_fail_this_reboot(home, app):
    home.run("verify")
    app.broken.add(PHOTOS)
    app.reboot()
    assert home.run("verify").exit_code == 1
    home.run("verify --before reboot:nas")
    home.reboot()
    assert after(home)[0] == 0


@pytest.mark.extended
def test_loss_on_another_host_is_reported_with_the_time_at_which_the_service_ended(home, app):
    def state_with_failed_service():
        failed = SystemdUnit(active="failed", sub="failed", file="enabled", ended_s=600)
        healthy.units.value.units[PHOTOS] = failed
        return healthy

    home.run("verify --before reboot:nas")
    healthy, app.state = app.state(), state_with_failed_service
    home.reboot()
    began = datetime.now(UTC)
    _, text = after(home)
    times = (moment - timedelta(seconds=600) for moment in (began, datetime.now(UTC)))
    assert any(f"lost at {local_time(moment)}" in text for moment in times)


@pytest.mark.extended
def test_deliberate_stops_on_another_host_are_searched_from_the_time_of_its_baseline(
    home, app, monkeypatch
):
    def read_previous_boot(_runner, host, before, _problems, since):
        offsets[host] = since - before.taken_at
        return PreviousBoot()

    offsets = {}
    home.run("verify --before reboot:nas")
    app.running.remove(PHOTOS)
    home.reboot()
    monkeypatch.setattr(
        "blackstart.verify.verification.reboots.read_previous_boot", read_previous_boot
    )
    after(home)
    assert offsets["app"] == 0


MINUTE = timedelta(minutes=1)


def read_at(at):
    return HostStateSnapshot(at=at, boot_id="old", state=HostState())


def neighbourhood(unreachable=(), **memories):
    return NeighbourHosts(HostObservationRequest(memories=memories, began=day(2)), {}, unreachable)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("file_format", "at", "is_baseline"),
    [
        (2, boot().state_at, True),
        (2, boot().state_at - MINUTE, False),
        (1, boot().state_at - MINUTE, True),  # format 1 gave each host of a run its own time
        (1, boot().state_at - 10 * MINUTE, False),
        (2, boot().at - MINUTE, True),
        (2, boot().at, False),
    ],
)
def test_state_of_a_peer_is_its_baseline_only_if_read_between_the_last_run_and_the_reboot(
    file_format, at, is_baseline
):
    hosts = neighbourhood(
        app=StoredHostRecord(latest=read_at(at)),
        nas=StoredHostRecord(format=file_format, boot=boot()),
    )
    assert (hosts.baseline("app") is not None) is is_baseline


@pytest.mark.extended
def test_peer_is_compared_for_the_announced_reboot_when_two_hosts_have_rebooted():
    hosts = neighbourhood(
        app=StoredHostRecord(latest=read_at(day(1))),
        other=StoredHostRecord(boot=boot()),
        nas=StoredHostRecord(boot=boot(), planned=PlannedReboot(at=day(1.4), boot_id="old")),
    )
    assert hosts.baseline("app").beside.host == "nas"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("nas", "unreachable", "is_pinned"),
    [
        ({"at": day(2)}, [], False),
        ({"at": day(2) - 2 * PLAN_LASTS + MINUTE}, ["nas"], True),
        ({"at": day(2) - 2 * PLAN_LASTS}, ["nas"], False),
        ({}, ["nas"], False),
        ({"planned": PlannedReboot(at=day(2), boot_id="old")}, [], True),
        ({"planned": PlannedReboot(at=day(2), boot_id="older")}, [], False),
        ({"planned": PlannedReboot(at=day(2) - PLAN_LASTS, boot_id="old")}, [], False),
        ({"good": [PreRebootBaseline(snapshot=read_at(day(0)))]}, [], True),
    ],
)
def test_earlier_state_of_a_peer_is_kept_while_a_host_is_about_to_reboot_recently_down_or_booting(
    nas, unreachable, is_pinned
):
    app = StoredHostRecord(pinned=read_at(day(0)), latest=read_at(day(1)))
    hosts = neighbourhood(unreachable, app=app, nas=StoredHostRecord(latest=read_at(day(0)), **nas))
    assert hosts.prepare("app").pinned == (app.pinned if is_pinned else None)


@pytest.mark.extended
@pytest.mark.parametrize(("stored", "expected"), [("nas", ["nas"]), ("other", ["other", "nas"])])
def test_peer_gets_exactly_one_baseline_for_each_reboot_of_another_host(stored, expected):
    good = PreRebootBaseline(
        snapshot=read_at(day(1)), beside=NeighbourReboot(host=stored, at=boot().at)
    )
    hosts = neighbourhood(
        app=StoredHostRecord(latest=read_at(day(1)), good=[good]), nas=StoredHostRecord(boot=boot())
    )
    assert [kept.beside.host for kept in hosts.prepare("app").good] == expected


@pytest.mark.extended
def test_reboot_lists_peers_without_a_login_or_a_current_state_as_not_compared():
    seen = {"nas": HostObservation(state=HostState(), memory=StoredHostRecord(boot=boot()))}
    hosts = neighbourhood(app=StoredHostRecord(latest=read_at(day(1))))
    hosts = replace(hosts, rebooted=seen, without_login=["router"])
    peers = hosts.complete("nas", seen).memory.boot.neighbours
    assert {name: coverage.not_compared for name, coverage in peers.items()} == {
        "router": (Ending("no ssh login (name it...in the inventory)"),),
        "app": (Ending("could not be read now"),),
    }
