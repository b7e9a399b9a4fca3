"""The table of services and the status page show one result for each service and drill."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from blackstart.loader.inventory import parse
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.reports.findings import store
from blackstart.reports.history import proofs
from blackstart.verify.automation.publish import render_page
from tests.support.reports.page_text import service_states, survival_cells
from tests.support.reports.stored_site import (
    INVENTORY,
    TEXT,
    StoredSite,
    failing,
    lasting,
)

DRILLS = Path("reports/drills")
SHOP = {"service": {"name": "shop.service", "kind": "unit"}}
FAILED = ("fail", "failed a drill (Service kill)")
UNVERIFIED = ("unproven", "running; not verified yet")
CAME_BACK = ("pass", "came back in a drill")


def judged(name, verdict=Verdict.FAIL, target="app"):
    return (Judgement(name=name, target=target, verdict=verdict, reason="music.service is wrong"),)


ASSERTION, ERROR = judged("scenario"), judged("scenario", Verdict.UNPROVEN)
LOST_WRITES = judged("data-survives", target="jobs")
KEPT_WRITES = judged("data-survives", Verdict.PASS, "jobs")


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(proofs, "MAX_AGE", timedelta(days=36500))  # the drills have fixed dates
    memory = Path("reports/verify/states/home/app.json")
    memory.parent.mkdir(parents=True)
    names = ("shop.service", "music.service", "ssh.service", "blog-web-1")
    memory.write_text(json.dumps({"services": dict.fromkeys(names, "2030-01-01T00:00:00Z")}))
    return StoredSite(DRILLS)


def kill_shop(site, scenario="test_orders", **options):
    return site.drill(scenario, "service-kill", "app", parameters=SHOP, **options)


def reboot(site, **options):
    return site.drill("test_reboot", "reboot", "app", back_s={"shop": 9, "music": 9}, **options)


def views(inventory=INVENTORY):
    page = render_page([inventory], DRILLS)
    return survival_cells(page), service_states(page)


def shop(inventory=INVENTORY):
    cells, states = views(inventory)
    return cells["shop", "Service kill"], states["shop"]


def change_findings(change):
    current = store.load_current_findings(DRILLS, "home")
    changed = change(current, [finding.id for finding in current.findings], datetime.now(UTC))
    store.update_under_lock(store.findings_file(DRILLS, "home"), lambda _: changed)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "failure",
    [ASSERTION, LOST_WRITES, judged("testinfra"), judged("alert-fires")],
    ids=lambda failure: failure[0].name,
)
def test_failure_counts_against_the_killed_unit_only(site, failure):
    reboot(site)
    kill_shop(site, extra=failure)
    assert shop() == ("FAIL", FAILED)
    states = views()[1]
    assert [states[name] for name in ("music", "ssh", "blog-web-1")] == [CAME_BACK] * 3
    assert "7 services: 1 with a failure" in render_page([INVENTORY], DRILLS)


def test_failure_counts_against_a_container(site):
    site.break_service("service-kill", "blog-web-1", "container", extra=ASSERTION)
    cells, states = views()
    assert (cells["container blog/web", "Service kill"], states["blog-web-1"]) == ("FAIL", FAILED)


def test_failure_counts_against_a_guest(site):
    subjects = [{"name": "guest/wiki", "under": "node/app", "budget_s": 60}]
    extra = judged("scenario", target="wiki")
    site.drill("test_wiki", "guest-reboot", "wiki", extra=extra, begin={"subjects": subjects})
    assert [name for name, (verdict, _) in views()[1].items() if verdict == "fail"] == [
        "guest wiki"
    ]


def test_assertion_after_a_reboot_fails_the_host_but_none_of_its_services(site):
    reboot(site, extra=ASSERTION)
    cells, states = views()
    assert [key for key, text in cells.items() if text == "FAIL"] == [("host app", "Reboot")]
    assert states["host app"] == ("fail", "failed a drill (Reboot)")
    assert states["music"] == ("unproven", "came back, but the test failed")
    reboot(site)
    assert set(views()[1].values()) == {CAME_BACK}


def test_assertion_counts_against_the_target_beside_the_loss_of_another_service(site):
    kill_shop(site, extra=ASSERTION, change=failing("music"))
    cells, _ = views()
    assert cells["shop", "Service kill"] == cells["music", "Service kill"] == "FAIL"


def test_failure_that_another_drill_of_the_test_caused_is_unproven(site):
    kill_shop(site, extra=judged("same-test"))
    assert shop()[0] == "unproven"


@pytest.mark.extended
def test_unproven_drill_outranks_a_pass_but_not_a_failure(site):
    reboot(site)
    kill_shop(site)
    kill_shop(site, extra=ERROR)
    assert shop() == ("unproven", ("unproven", "unproven in a drill (Service kill)"))
    kill_shop(site)
    assert shop() == ("survived, not timed", CAME_BACK)
    kill_shop(site, extra=ASSERTION)
    kill_shop(site, extra=ERROR)
    assert shop() == ("FAIL", FAILED)


@pytest.mark.extended
def test_only_a_retest_that_closes_the_finding_clears_the_failure(site):
    kill_shop(site, extra=LOST_WRITES, values=lasting(300))
    kill_shop(site, "test_other", extra=KEPT_WRITES, values=lasting(300))
    kill_shop(site, extra=KEPT_WRITES, values=lasting(20))
    kill_shop(site, values=lasting(300))  # without its workload
    assert shop() == ("FAIL", FAILED)
    kill_shop(site, extra=KEPT_WRITES, values=lasting(300))
    assert shop() == ("survived, not timed", UNVERIFIED)


def test_loss_is_cleared_by_another_scenario_that_closes_its_finding(site):
    kill_shop(site, change=failing("shop"))
    kill_shop(site, "test_other")
    assert not store.load_current_findings(DRILLS, "home").open_findings
    assert shop()[0] == "survived, not timed"


@pytest.mark.extended
def test_table_keeps_a_failure_that_no_longer_blocks(site):
    kill_shop(site, extra=LOST_WRITES)
    entry = "accept: [{check: drill_data_survives, target: jobs, reason: cache, until: 2099-01-01}]"
    assert shop(parse(TEXT + entry, "site.yaml")) == (
        "FAIL",
        ("unproven", "has an accepted finding (Service kill)"),
    )
    change_findings(store.repaired_by_owner)
    assert shop() == ("FAIL", ("unproven", "repaired, awaits its retest (Service kill)"))
    change_findings(store.closed_by_owner)
    assert shop() == ("FAIL", UNVERIFIED)
    assert "<small>finding closed</small>" in render_page([INVENTORY], DRILLS)


def test_service_is_green_only_after_a_recent_pass(site, monkeypatch):
    reboot(site)
    reboot(site, change=failing("shop"))
    change_findings(store.closed_by_owner)
    states = views()[1]
    assert (states["shop"][0], states["music"][0]) == ("unproven", "pass")
    monkeypatch.setattr(proofs, "MAX_AGE", timedelta(days=90))
    assert views()[1]["music"][0] == "unproven"


def test_boot_that_fails_after_its_drill_counts_against_the_host(site):
    now = datetime.now(UTC)
    boot = ObservedBoot(
        host="app",
        boot_id="2",
        at=now,
        state_at=now,
        verdict="fail",
        summary="",
        drill=reboot(site),
    )
    change_findings(lambda current, *_: current.model_copy(update={"boots": (boot,)}))
    cells, _ = views()
    assert (cells["host app", "Reboot"], cells["shop", "Reboot"]) == ("FAIL", "unproven")


def test_scenario_that_kills_two_units_has_a_result_for_each(site):
    for name in ("shop", "music"):
        service = {"service": {"name": f"{name}.service", "kind": "unit"}}
        site.drill("test_both", "service-kill", "app", parameters=service)
    cells, _ = views()
    assert cells["shop", "Service kill"] == cells["music", "Service kill"] == "survived, not timed"
