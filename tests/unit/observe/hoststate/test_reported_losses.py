"""Every method reports a loss alike, under a check of its category, whatever its wording."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from blackstart.copies.rehearsal.backup_losses import RestoredStateEvaluator
from blackstart.copies.twin import comparison as twin_comparison
from blackstart.copies.twin.change import model as change
from blackstart.copies.twin.findings import TwinFindingFactory
from blackstart.copies.twin.loss import CLAIMS, UPGRADE_CLAIMS, UPGRADE_KEEPS
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.model.results.finding import FindingOrigin
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.diagnosing import assessment
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.subject_base import HostStateTopicGroup
from blackstart.observe.hoststate.subjects import SUBJECTS, categories
from blackstart.predict.upgrades import comparison as upgrade_comparison
from blackstart.verify.verification.losses import loss_findings
from blackstart.verify.verification.stored_states import HostStateSnapshot, PreRebootBaseline
from tests.support.copies import backup_cases as backups
from tests.support.copies import twin_states
from tests.support.copies.twin_findings import results, trial
from tests.support.states.came_back import judge_host
from tests.support.verify.scripted_host import finding

NOW = datetime(2030, 1, 1, tzinfo=UTC)
BASELINE = twin_states.baseline()
BEFORE, INVENTORY = BASELINE.state, BASELINE.inventory


def with_nginx(unit, **update):
    units = twin_states.UNITS | {"nginx.service": unit.model_copy(update=update)}
    return twin_states.snapshot(units=units, listeners={}, boot_id="new")


LOSSES = {
    "failed unit": with_nginx(twin_states.FAILED),
    "disabled unit": with_nginx(twin_states.DEAD, file="disabled"),
    "closed port": with_nginx(twin_states.RUNNING),
}


def findings_of_verify(after):
    """Return the first finding of --after reboot, --after upgrade, and each kind of twin."""
    result, (loss,) = assess("nas", BEFORE, after), BASELINE.compare(after)[0]
    good = PreRebootBaseline(snapshot=HostStateSnapshot(at=NOW, boot_id="host", state=BEFORE))
    return [
        next(loss_findings(result, good, NOW, is_awaited=True)),
        next(upgrade_comparison.comparison_findings(result, (), "")),
        results(loss)[0],
        TwinFindingFactory(trial(), UPGRADE_CLAIMS).of_loss(replace(loss, check=UPGRADE_KEEPS)),
        TwinFindingFactory(trial(), change.CLAIMS).of_loss(replace(loss, check=change.KEEPS)),
    ]


@pytest.mark.parametrize("after", LOSSES.values(), ids=LOSSES)
def test_verify_drill_and_restore_test_report_a_regression_with_the_same_reason(after):
    result = assess("nas", BEFORE, after)
    (loss,) = result.results()
    for reported in findings_of_verify(after):
        assert (reported.verdict, reported.items, reported.path) == (
            "fail",
            (loss.item,),
            loss.path,
        )
        assert reported.problem.endswith(loss.reason)
        assert reported.services == ("nginx.service",)
        assert reported.origin is FindingOrigin.from_check_name(reported.check)
    (drill,), table = judge_host(INVENTORY, "nas", HostStatesAroundFault(BEFORE, after), NOW.date())
    copy = RestoredStateEvaluator(BEFORE, after, age_s=1).judge(result, INVENTORY.compare)
    assert drill.reason.startswith(loss.reason)
    assert copy.failed == (f"in the copy, {loss.reason}",)
    assert table.rows[0].path == copy.table.rows[0].path == loss.path


def reword(monkeypatch):
    """Give every loss a text and a fix with words that could mislead a search."""
    text = "cron.service: SQLite timed out, network is unreachable; systemctl enable it"

    def reworded(*arguments):
        changes = compare(*arguments)
        lost = (problem.model_copy(update={"text": text, "fix": text}) for problem in changes.lost)
        return changes.model_copy(update={"lost": tuple(lost)})

    monkeypatch.setattr(assessment, "compare", reworded)


@pytest.mark.parametrize("after", LOSSES.values(), ids=LOSSES)
def test_non_text_fields_of_a_finding_do_not_depend_on_the_wording_of_problem_messages(
    monkeypatch, after
):
    def fields():
        texts = {"problem", "fix", "evidence"}
        found = [
            (each.model_dump(exclude=texts), each.affected) for each in findings_of_verify(after)
        ]
        return found, [bool(loss.fix) for loss in BASELINE.compare(after)[0]]

    expected = fields()
    reword(monkeypatch)
    assert fields() == expected


compared = backups.compared


def test_restore_test_verdicts_do_not_depend_on_the_wording_of_problem_messages(
    monkeypatch, compared
):
    reword(monkeypatch)
    for name, (expected, original, copy, options) in backups.CASES.items():
        assert backups.verdict(compared(original, copy, **options)) == expected, name


def test_twin_gives_only_advice_for_a_stopped_static_unit():
    before = with_nginx(twin_states.RUNNING, file="static", local=True)
    (loss,) = twin_states.baseline(before).compare(
        with_nginx(twin_states.DEAD, file="static", local=True)
    )[0]
    assert loss.fix.startswith("systemctl cat nginx.service  # ")


@pytest.mark.parametrize(
    ("problem", "more", "affected"),
    [
        ("cannot open backup directory", {}, set()),
        (
            "backup.service lacks /srv/a.service, as does container db.",
            {},
            {"backup.service", "/srv/a.service", "db"},
        ),
        ("it starts before backup.service", {"items": ("a.service",)}, {"a.service"}),
    ],
)
def test_affected_units_paths_and_containers_are_parsed_from_a_findings_message_by_default(
    problem, more, affected
):
    assert finding("check", Verdict.FAIL, problem, **more).affected == affected


def test_finding_is_attributed_to_a_twin_by_its_origin_field_and_not_by_its_check_name():
    assert finding("boots", origin=FindingOrigin.TWIN).is_of_twin
    assert not finding("twin_boots", own="checks/test_twin.py").is_of_twin


@pytest.mark.parametrize(
    ("parts", "of_twin", "of_upgrade"),
    [
        ("units user_units jobs programs", "runs_units", "units"),
        ("system", "runs_units", "modules"),
        ("containers podman engines workloads", "runs_containers", "containers"),
        ("guests", "runs_guests", "containers"),
        ("answers shares daemons sockets admins behaviour", "serves", "answers"),
        ("directories killed", "has_data", "directories"),
        ("addresses routes", "has_addresses", "network_settings"),
        ("firewall jails sysctls wireguard", "has_network_settings", "network_settings"),
        ("custom", "matches_custom_subjects", "other_subjects"),
    ],
)
def test_twin_and_upgrade_check_names_are_unchanged_from_earlier_releases(
    parts, of_twin, of_upgrade
):
    for category in map(categories.category_of, parts.split()):
        assert twin_comparison.CHECKS[category] == f"twin_{of_twin}"
        assert upgrade_comparison.CHECKS[category] == f"{of_upgrade}_survive_the_upgrade"


def test_every_host_state_category_maps_to_a_check_that_has_a_description():
    assert {*upgrade_comparison.CHECKS.values()} == {*upgrade_comparison.CLAIMS}
    assert {*twin_comparison.CHECKS.values()} <= {*CLAIMS}
    assert {*HostStateTopicGroup} - {*twin_comparison.CHECKS} == {
        HostStateTopicGroup.PACKAGES,
        HostStateTopicGroup.FILES,
    }


def test_failure_from_a_state_collector_in_the_mounts_category_maps_to_the_twin_mount_check(
    monkeypatch,
):
    quotas = replace(SUBJECTS[0], name="quotas", category=HostStateTopicGroup.MOUNTS)
    monkeypatch.setattr(categories, "SUBJECTS", (*SUBJECTS, quotas))
    assert twin_comparison.check_of(StateRegression(part="quotas", text="")) == "twin_has_mounts"
