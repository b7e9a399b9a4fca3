"""The life of a confirmed boot race in the site's record."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from blackstart.cli.graph import with_recorded_races
from blackstart.loader.inventory import load
from blackstart.model.hosts.races import RACES, ConfirmedStartupRace, RaceTestResult, StartupRace
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import Severity
from blackstart.model.results.verdict import Verdict
from blackstart.predict.graph.observed import ObservedServices
from blackstart.reports.findings.store import findings_file, read
from blackstart.runtime.directories import DRILLS
from blackstart.verify.automation.watch.state import TwinResult
from blackstart.verify.automation.watch.twins import hosts_due_for_twin
from blackstart.verify.verification.status import read_site_status
from tests.support.verify.scripted_host import NGINX, PHOTOS, finding

REDIS = "redis.service"
REBOOT, COLD_START = "verify --before reboot:nas", "verify --before cold-start"


def run_races(home, *lost, survived=(), command=REBOOT, named=False, **fields):
    races = (StartupRace(consumer=name, provider=REDIS, delay_s=45, margin_s=4) for name in lost)
    confirmed = tuple(ConfirmedStartupRace(race=race, fix="on nas: order them") for race in races)
    test = RaceTestResult(host="nas", confirmed=confirmed, survived={REDIS: survived}, **fields)
    twins = replace(home.boot_twins(options=True), races=(test,))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("blackstart.cli.verify.boot_twins", lambda *_: twins)
        return home.run(f"{command} --twin", named=named)


def book():
    return read(findings_file(DRILLS, "rack"))


def open_races():
    return sorted(race.consumer for item in book().open_findings for race in item.details.races)


def test_boot_race_fails_verify_when_found_then_blocks_a_cold_start_but_only_warns_for_a_reboot(
    home,
):
    result = run_races(home, PHOTOS)
    assert result.exit_code == 1
    assert (
        "photos.service does not recover if redis.service starts 45 s late; "
        "in the last real boot, redis.service was ready 4 s before it"
    ) in " ".join(result.output.split())
    status = read_site_status(load(home.file), DRILLS)
    assert status.decide(parse_act("reboot:nas", status.inventory)).word == "go"
    assert len(status.decide().blockers) == 1
    reboot = home.run(REBOOT)
    assert reboot.exit_code == 0
    assert "1 warning" in reboot.output
    assert "--twin --races" in reboot.output
    assert home.run(COLD_START).exit_code == 1


@pytest.mark.extended
def test_boot_race_finding_stays_open_after_a_passing_reboot_twin_run_or_drill(home):
    run_races(home, PHOTOS)
    home.reboot(clean=False)
    assert home.run("verify --after reboot:nas").exit_code == 0
    assert home.run(f"{REBOOT} --twin").exit_code == 0
    assert home.drill() == []
    assert home.run(COLD_START).exit_code == 1
    assert open_races() == [PHOTOS]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("lost", "fields", "remaining"),
    [
        ((), {"survived": (NGINX, PHOTOS)}, []),
        ((), {"survived": (NGINX, PHOTOS), "unproven": ("DNS was not late",)}, []),
        ((), {"survived": (NGINX,)}, [PHOTOS]),
        ((), {"survived": (NGINX, PHOTOS), "suspected": (PHOTOS,)}, [PHOTOS]),
        ((), {}, [NGINX, PHOTOS]),
        ((NGINX,), {}, [NGINX, PHOTOS]),
        ((NGINX,), {"survived": (NGINX, PHOTOS)}, [NGINX]),
        ((), {"survived": (NGINX, PHOTOS), "is_of_change": True}, [NGINX, PHOTOS]),
    ],
)
def test_rerun_of_the_boot_race_test_closes_findings_only_for_services_that_now_pass(
    home, lost, fields, remaining
):
    run_races(home, NGINX, PHOTOS)
    run_races(home, *lost, **fields)
    assert open_races() == remaining
    assert home.run(COLD_START).output.count("does not recover") == len(remaining)


def test_boot_race_found_while_testing_a_proposed_change_fails_the_run_but_is_not_saved(home):
    assert run_races(home, PHOTOS, survived=(NGINX,), is_of_change=True).exit_code == 1
    assert (open_races(), book().survived) == ([], {})


def test_incomplete_boot_race_test_exits_as_unproven(home):
    assert run_races(home, unproven=("Redis was not late",)).exit_code == 3


def test_accepting_one_boot_race_does_not_accept_the_race_of_another_service(home):
    entry = {"check": RACES, "target": "nas", "reason": "known", "until": "2999-01-01"}
    home.declare(accept=[entry | {"item": f"{PHOTOS} before {REDIS}"}])
    assert run_races(home, PHOTOS).exit_code == 0
    assert home.run(COLD_START).exit_code == 0
    assert run_races(home, PHOTOS, NGINX).exit_code == 1
    graph = with_recorded_races(ObservedServices({}), book(), load(home.file))
    assert [race.consumer for _, race in graph.accepted] == [PHOTOS]
    assert len(graph.races) == 2


@pytest.mark.extended
def test_printed_close_command_closes_a_boot_race_finding(home):
    run_races(home, PHOTOS)
    home.close_as_printed(home.run(COLD_START).output)
    assert set(home.views().values()) == {"go"}
    assert home.run(COLD_START).exit_code == 0


@pytest.mark.extended
def test_watch_and_status_page_report_a_boot_race_until_it_is_fixed(home):
    home.watch()
    run_races(home, PHOTOS)
    assert "photos.service does not recover" in home.watch()
    assert home.watch() == ""
    assert set(home.views().values()) == {"no-go"}
    run_races(home, survived=(PHOTOS,))
    assert "Fixed" in home.watch()
    assert set(home.views().values()) == {"go"}


@pytest.mark.extended
def test_boot_race_found_without_an_inventory_also_blocks_runs_with_the_inventory(home):
    named = {"command": "verify root@nas", "named": True}
    assert run_races(home, PHOTOS, **named).exit_code == 1
    assert "verify root@nas --twin --races" in home.run("verify root@nas", named=True).output
    assert home.run(COLD_START).exit_code == 1
    assert run_races(home, survived=(PHOTOS,), **named).exit_code == 0
    assert home.run(COLD_START).exit_code == 0


def test_findings_file_in_format_3_is_migrated_to_store_race_results(home):
    file = findings_file(DRILLS, "rack")
    file.parent.mkdir(parents=True)
    file.write_text(json.dumps({"format": 3, "site": "rack"}))
    run_races(home, PHOTOS, survived=(NGINX, PHOTOS))
    assert (book().format, book().survived["nas"].services) == (7, {REDIS: (NGINX,)})


@pytest.mark.parametrize("races", [False, True])
def test_unfixed_boot_race_schedules_another_twin_run_only_if_race_testing_is_enabled(home, races):
    run_races(home, PHOTOS)
    now = datetime.now(UTC)
    twins = {"nas": TwinResult(booted=now - timedelta(days=8), digest="same")}
    unchanged = {"nas": SimpleNamespace(is_complete=True, digest="same")}
    site = load(home.file)
    due = hosts_due_for_twin("changed", site, twins, unchanged, now, book=book(), races=races)
    assert ("nas" in due) is races


def test_warning_that_harms_only_a_cold_start_is_unrelated_to_a_reboot(home):
    about = {"severity": Severity.WARNING, "harms": ("cold-start",)}
    home.more.append(finding("ups", Verdict.FAIL, "no reserve", **about))
    assert "no reserve" not in home.run(REBOOT).output
    assert "no reserve" in home.run(COLD_START).output
