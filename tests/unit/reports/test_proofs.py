"""Only a recent pass is green, on the page, in ``status``, in the metrics and in Home Assistant."""

import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.loader.inventory import load
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.findings import store
from blackstart.reports.history import record
from blackstart.reports.history.answers import answer_reboots
from blackstart.reports.history.proofs import ProofState
from blackstart.reports.history.verifications import HostVerifyResult, VerifyHistory
from blackstart.runtime.directories import DRILLS
from blackstart.verify.automation import publish, systemd
from blackstart.verify.automation.schedule import DrillSchedule, format_service
from tests.support.reports import drill_directory
from tests.support.reports.drill_directory import Story, make
from tests.support.reports.page_text import texts

PASS, FAIL, UNPROVEN = Verdict.PASS, Verdict.FAIL, Verdict.UNPROVEN
LOSS = (Judgement(name="services", target="web", verdict=FAIL, reason="no answer"),)
SITE = Path("rack.yaml")


@pytest.fixture(autouse=True)
def _in_site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    SITE.write_text("{site: rack, domain: rack.test, nodes: {pve1: {address: 192.0.2.1}}}")


def drilled(days_ago, back_s=5.0, node="pve1", **story):
    began = (datetime.now(UTC) - timedelta(days=days_ago)).timestamp()
    downs = {f"icmp {node}": (1.0, back_s)}
    directory = make(
        DRILLS,
        Story(downs, node=node, held_s=0.0, wall_began=began, **story),
        len([*DRILLS.glob("*")]),
    )
    write_summary(directory)
    return directory


def read_status():
    inventory = load(SITE)
    past = record.history(inventory, DRILLS, datetime.now(UTC).date())
    return publish.read_status(inventory, past, DRILLS)


def assert_every_view(state, verdict, *, needs_attention):
    inventory, status = load(SITE), read_status()
    page = publish.render_page([inventory], DRILLS)
    metrics = publish.render_metrics(inventory, DRILLS)
    sensors = publish.render_mqtt_messages(inventory, DRILLS)["blackstart/rack/state"]
    terminal = CliRunner().invoke(blackstart, ["status", "--inventory", str(SITE)])
    assert [proof.state for proof in status.proofs] == [state]
    assert re.findall(r'class="(?:banner|run)" data-verdict="(\w+)"', page) == [verdict] * 2
    assert re.findall(r'_(?:status|drill_verdict){.*verdict="(\w+)"} 1', metrics) == [verdict] * 2
    assert (sensors["status"], sensors["problem"] == "ON") == (verdict, needs_attention)
    assert terminal.exit_code == verdict.exit_code


@pytest.mark.parametrize(
    ("days", "state", "verdict"),
    [(89, ProofState.PASSED, PASS), (91, ProofState.EXPIRED, UNPROVEN)],
)
def test_pass_expires_after_90_days(days, state, verdict):
    drilled(days)
    assert_every_view(state, verdict, needs_attention=verdict is not PASS)
    status = read_status()
    assert (status.hosts[0].verdict, answer_reboots(status)[0].verdict) == (verdict, verdict)


@pytest.mark.parametrize(
    ("interval_days", "days", "verdict"), [(7, 89, PASS), (100, 199, PASS), (100, 201, UNPROVEN)]
)
def test_scheduled_pass_lasts_for_two_intervals(monkeypatch, interval_days, days, verdict):
    begin = drill_directory._begin
    monkeypatch.setattr(
        drill_directory, "_begin", lambda story: begin(story) | {"schedule": "rare"}
    )
    monkeypatch.setattr(systemd, "next_elapse", lambda _, since: since + timedelta(interval_days))
    schedule = DrillSchedule(name="rare", site="rack", calendar="x", inventory="y", directory=".")
    Path("blackstart-rare.service").write_text(format_service(schedule, "python"))
    Path("blackstart-rare.timer").touch()
    drilled(days)
    assert read_status().headline.verdict is verdict


def test_failure_that_was_closed_is_unproven_until_its_retest():
    drilled(3)
    drilled(2, extra=LOSS)
    book = store.load_current_findings(DRILLS, "rack")
    closed = store.closed_by_owner(book, [book.findings[0].id], datetime.now(UTC) - timedelta(1.5))
    store.update_under_lock(store.findings_file(DRILLS, "rack"), lambda _: closed)
    assert_every_view(ProofState.CLOSED, UNPROVEN, needs_attention=True)
    checks = {"pve1": HostVerifyResult(verdict=PASS, at=datetime.now(UTC))}
    assert (
        replace(read_status(), verified=VerifyHistory(checks=checks)).hosts[0].verdict is UNPROVEN
    )
    drilled(1)
    assert read_status().headline.verdict is PASS


def test_slower_pass_is_no_failure():
    for days_ago, back_s in ((4, 5.0), (3, 5.0), (2, 5.0), (1, 15.0)):
        drilled(days_ago, back_s)
    assert_every_view(ProofState.SLOWER, UNPROVEN, needs_attention=True)


def test_old_drill_of_a_removed_host_does_not_count():
    drilled(400, node="pve2")
    drilled(1)
    assert read_status().headline.verdict is PASS


def test_running_drill_hides_no_failure(monkeypatch):
    drilled(2, extra=LOSS)
    running = drilled(0, stops_after="fault.injected")
    monkeypatch.setattr(record, "find_running_drill", lambda *_: running)
    status = read_status()
    assert (status.headline.word, status.headline.verdict) == ("RUNNING", FAIL)
    (problem,) = status.other_problems
    assert problem.of_drills
    assert problem.text in texts(publish.render_page([load(SITE)], DRILLS), "open")[0]


def test_headline_of_a_refusal_has_the_reasons_of_the_guards():
    drilled(1, refused=("closed", "halted"))
    status = read_status()
    refusals = status.proofs[0].line.newest_drill.refusals
    assert (len(refusals), status.headline.detail) == (2, "; ".join(refusals))
