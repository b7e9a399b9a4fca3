"""A drill's finding goes from its failure through a repair to its retest, in one record."""

import json
import re
import shutil

import pytest

from blackstart.errors import UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.findings.drill_runs import finding_ids
from blackstart.reports.findings.store import findings_file
from blackstart.reports.findings.tracked_finding import id_of
from blackstart.runtime.directories import DRILLS
from tests.support.verify.scripted_host import NGINX, PHOTOS, UNITS
from tests.unit.verify.verification.scheduled_host import LINKS, Calendar, drilled_home

FORMER_ID = id_of(("test_node_reboot[nas]", "came-back", "nas"))


@pytest.fixture
def home(tmp_path):
    with drilled_home(tmp_path) as made:
        assert made.run("verify").exit_code == 0
        yield made


@pytest.fixture
def failed(home):
    """Return the home after a drill that lost nginx, because it was disabled."""
    home.disabled.add(NGINX)
    assert home.drill() == {NGINX}
    return home


def boots(home):
    return [boot.verdict for boot in home.status().book.boots]


def test_finding_passes_through_all_states_without_a_command(failed):
    assert "nginx.service no longer runs" in failed.refusal()
    assert failed.states() == {NGINX: "failing"}
    failed.running.add(NGINX)
    assert re.search(r"nginx.service worked on \S+ at \S+ UTC, but its cause", failed.refusal())
    assert (failed.states(), failed.run("verify").exit_code) == ({NGINX: "running"}, 1)
    failed.repair(NGINX)
    assert (failed.refusal(), failed.states()) == (None, {NGINX: "repaired"})
    status = failed.status()
    assert (status.proofs[0].state, status.headline.verdict) == ("repaired", "unproven")
    failed.drill()
    assert (failed.states(), {*failed.views().values()}) == ({NGINX: "closed"}, {"go"})


def test_one_printed_command_marks_all_causes_but_only_once_they_work(home):
    home.broken.update(UNITS)
    home.drill()
    assert home.run_as_printed("findings repaired", home.refusal()).exit_code == 1
    assert home.states() == dict.fromkeys(UNITS, "failing")
    home.running.update(UNITS)
    assert home.run_as_printed("findings repaired", home.refusal()).exit_code == 0
    assert (home.refusal(), home.states()) == (None, dict.fromkeys(UNITS, "repaired"))
    home.running.discard(NGINX)
    assert NGINX in home.refusal()


def test_finding_of_a_check_cannot_be_marked(home):
    home.disabled.add(NGINX)
    home.run("verify")
    with pytest.raises(UsageError, match="run: blackstart verify"):
        home.run(f"findings repaired {home.findings()[0]['id']}")


def test_repair_is_withdrawn_if_its_cause_returns(failed):
    failed.repair(NGINX)
    assert failed.refusal() is None
    failed.disabled.add(NGINX)
    assert "UTC, but its cause" in failed.refusal()


@pytest.mark.extended
@pytest.mark.parametrize("way_out", ["owner", "attended pass"])
def test_failed_retest_needs_the_owner_or_an_attended_pass(failed, way_out):
    failed.repair(NGINX)
    failed.disabled.add(PHOTOS)
    failed.drill()
    failed.repair(PHOTOS)
    failed.run("verify --twin")
    assert "a retest has failed" in failed.refusal()
    if way_out == "owner":
        failed.run_as_printed("findings repaired", failed.refusal())
    else:
        failed.drill()
    assert failed.refusal() is None


@pytest.mark.extended
def test_reboot_that_loses_the_item_again_disproves_its_repair(failed):
    failed.repair(NGINX)
    failed.run("verify")
    failed.broken.add(NGINX)
    failed.reboot()
    failed.run("verify")
    failed.running.add(NGINX)
    assert "a retest has failed" in failed.refusal()


@pytest.mark.parametrize(("fault", "state"), [("reboot", "closed"), ("cpu-load", "repaired")])
def test_any_scenario_of_the_same_fault_is_the_retest(failed, fault, state):
    failed.repair(NGINX)
    failed.drill("test_own[nas]", fault)
    assert failed.states() == {NGINX: state}


@pytest.mark.extended
def test_same_loss_in_another_scenario_is_the_same_finding(failed):
    failed.running.add(NGINX)
    failed.drill("test_own[nas]")
    (finding,) = failed.findings()
    (printed,) = finding_ids(stored_summary(DRILLS / finding["failed_in"][1]))
    assert finding["id"] in failed.run(f"findings close {printed}").output
    assert {proof.state for proof in failed.status().proofs} == {"closed"}


@pytest.mark.extended
@pytest.mark.parametrize("obstacle", ["unreachable", "deleted drill"])
def test_item_that_cannot_be_read_is_cited_with_its_age(failed, obstacle):
    failed.repair(NGINX)
    Calendar.advance(days=3)
    failed.reachable = obstacle != "unreachable"
    if failed.reachable:
        shutil.rmtree(DRILLS)
    assert "last read 3 days ago" in failed.refusal()
    marked = failed.run_as_printed("findings repaired", failed.refusal())
    assert ("not confirmed yet" in marked.output, failed.refusal()) == (True, None)


@pytest.mark.extended
@pytest.mark.parametrize("ending", ["recorded", "unrecorded"])
def test_later_removal_is_not_blamed_on_the_boot_of_a_drill(home, ending):
    home.drill(ending=ending)
    home.running.discard(NGINX)
    assert (home.run("verify --before reboot:nas").exit_code, boots(home)) == (0, [])


@pytest.mark.extended
def test_failed_boot_is_not_listed_as_a_pass_after_its_repair(failed):
    failed.repair(NGINX)
    assert (failed.run("verify --after reboot").exit_code, boots(failed)) == (0, [])


@pytest.mark.extended
def test_boot_after_which_the_drill_was_locked_out_stays_failed(home):
    home.drill(ending="locked out")
    assert (home.run("verify").exit_code, boots(home), home.states()) == (1, [], {"nas": "running"})


@pytest.mark.extended
def test_accepting_the_loss_of_a_drill_gives_go(failed):
    assert failed.run(f"verify --after reboot --accept hosts/nas/units/{NGINX}").exit_code == 0
    assert failed.states() == {NGINX: "closed"}


@pytest.mark.extended
def test_crash_soon_after_a_drill_fails_its_boot_everywhere(home):
    home.drill()
    home.crashed.add(NGINX)
    assert (home.run("verify").exit_code, boots(home)) == (1, [Verdict.FAIL])
    assert home.status().history.verdict is Verdict.FAIL
    home.crashed.clear()
    assert (home.run("verify").exit_code, home.status().proofs[0].state) == (0, "closed")


@pytest.mark.extended
def test_later_read_settles_an_unproven_boot(home, monkeypatch):
    readable = home.state

    def state():
        failures = {"the database db": "timed out"} if home.boot.id == "1" else {}
        return readable().model_copy(update={"failures": failures})

    with monkeypatch.context() as patch:
        patch.setattr(home, "state", state)
        home.drill()
    assert home.status().history.verdict is Verdict.UNPROVEN
    assert (home.run("verify --after reboot").exit_code, boots(home)) == (0, [Verdict.PASS])


@pytest.mark.extended
def test_drill_does_not_hide_the_loss_of_an_unobserved_reboot(home):
    home.broken.add(NGINX)
    home.reboot()
    assert home.drill() == set()
    home.running.discard(PHOTOS)
    assert (home.run("verify").exit_code, boots(home)) == (1, [])
    assert [finding["item"] for finding in home.findings()] == [f"hosts/nas/units/{NGINX}"]


@pytest.mark.extended
def test_lost_item_stays_expected_in_the_next_boot(failed):
    failed.reboot()
    assert (failed.run("verify").exit_code, boots(failed)) == (1, [Verdict.FAIL])


@pytest.mark.extended
def test_each_loss_of_an_observed_reboot_is_closed_by_its_own_id(home):
    home.broken.update(UNITS)
    home.reboot()
    home.run("verify")
    home.run(f"findings close {home.findings()[0]['id']}")
    assert home.run("verify").exit_code == 1
    assert [finding["state"] for finding in home.findings()] == ["closed", "failing"]


@pytest.mark.extended
def test_removing_a_declared_service_closes_its_findings(home):
    home.declare(services=LINKS)
    home.links_answers = False
    home.drill()
    home.run("verify")
    assert "the declared service links is down" in home.refusal()
    home.declare(services={})
    assert (home.refusal(), {*home.views().values()}) == (None, {"go"})
    assert [finding["state"] for finding in home.findings()] == ["closed", "closed"]


@pytest.mark.extended
@pytest.mark.parametrize(("cause", "is_flaky"), [("disabled", False), ("broken", True)])
def test_only_a_recurring_failure_without_an_identified_cause_is_flaky(home, cause, is_flaky):
    for _ in range(2):
        getattr(home, cause).add(NGINX)
        home.drill()
        home.repair(NGINX)
        if refusal := home.refusal():
            home.run_as_printed("findings repaired", refusal)
        assert (home.views()["page"], home.needs_attention()) == ("go", False)
        home.drill()
    status = home.status()
    (line,) = status.history.lines
    (first,) = status.book.findings_of(line.attempts[0].drill)
    assert first.since < first.repaired < first.closed < line.attempts[2].started
    assert line.flaky is is_flaky


@pytest.mark.extended
def test_finding_of_format_5_is_split_and_keeps_its_id_and_owner(home):
    home.disabled.update(UNITS)
    home.drill()
    file = findings_file(DRILLS, "rack")
    book = json.loads(file.read_text())
    new = book["findings"][0]
    keys = ("source", "claim", "target", "problem", "severity", "since", "seen", "found_by")
    details = {key: new["details"][key] for key in ("drill", "fault", "targets")}
    old = {key: new[key] for key in keys} | {"owner": "anna", "details": details}
    file.write_text(
        json.dumps({"format": 5, "site": "rack", "drills": book["drills"], "findings": [old]})
    )
    home.repair(NGINX)
    assert PHOTOS in home.refusal()
    assert json.loads(file.read_text())["format"] == 7
    assert [(own["id"] == FORMER_ID, own["owner"], own["state"]) for own in home.findings()] == [
        (True, "anna", "repaired"),
        (False, "anna", "failing"),
    ]


def test_former_id_of_a_hosts_losses_names_all_of_them(home):
    home.broken.update(UNITS)
    home.drill()
    home.run(f"findings close {FORMER_ID}")
    assert home.states() == dict.fromkeys(UNITS, "closed")
