"""How the losses of a trial become findings, and what its summary counts."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.copies.twin.findings import TwinFindingFactory, describe, evidence_of, summary
from blackstart.copies.twin.loss import (
    BOOTS,
    COMPLETE,
    GUESTS,
    NO_NAS,
    PORTS,
    RESEMBLES,
    SLOW,
    UNCHANGED,
    UNITS,
    UPGRADE_BOOTS,
    TwinLimitation,
    TwinRegression,
)
from blackstart.model.results.finding import FindingImpact, Severity
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.model import AddressInterfaceInfo, MountedFilesystemState
from tests.support.common.matchers import Ending
from tests.support.copies import twin_states
from tests.support.copies.twin_findings import BASELINE, CHECKS, COMMAND, EQUAL, results, trial

MINOR = TwinLimitation("no sensor", minor=True)
PORT = StateRegression(part="ports", text="80 is closed", subject="80/tcp")
UNIT = StateRegression(part="units", text="", subject="a")
FAILED = TwinRegression(UNITS, "a", "a has failed")
WITH_PORT = replace(FAILED, problem=UNIT, consequences=(PORT,))


@pytest.mark.parametrize(
    ("loss", "logged_in", "check", "verdict", "withheld"),
    [
        (FAILED, True, UNITS, "fail", set()),
        (WITH_PORT, True, UNITS, "fail", {PORTS}),
        (replace(WITH_PORT, lack=NO_NAS), True, COMPLETE, "unproven", {UNITS, PORTS}),
        (replace(WITH_PORT, lack=SLOW), True, UNITS, "unproven", {PORTS}),
        (replace(WITH_PORT, lack=MINOR), True, RESEMBLES, "unproven", set()),
        (replace(FAILED, lack=NO_NAS), False, UNITS, "unproven", set()),
        (TwinRegression(BOOTS, "a", "", lack=NO_NAS), True, BOOTS, "unproven", set()),
    ],
)
def test_regression_in_a_twin_fails_one_check_and_related_checks_are_not_marked_passed(
    loss, logged_in, check, verdict, withheld
):
    first, *others = results(TwinRegression(UPGRADE_BOOTS, "a", ""), loss, logged_in=logged_in)
    assert (first.check, first.verdict) == (check, verdict)
    assert first.items == ("a",) * (check == COMPLETE)
    assert {it.check: it.verdict for it in others} == dict.fromkeys(
        CHECKS - withheld - {check}, "pass"
    )


def test_each_regression_in_a_twin_becomes_a_separate_finding():
    found = results(
        FAILED,
        TwinRegression(PORTS, "b", ""),
        TwinRegression(PORTS, "", "", lack=NO_NAS),
        compared=set(),
    )
    assert [(it.check, it.items) for it in found] == [(UNITS, ()), (PORTS, ()), (COMPLETE, ())]


def test_only_differences_that_harm_no_service_are_warnings():
    kinds = {it.check: (it.severity, it.breaks) for it in results()}
    assert kinds == dict.fromkeys(CHECKS, (Severity.CRITICAL, FindingImpact.BOOT)) | dict.fromkeys(
        (RESEMBLES, UNCHANGED), (Severity.WARNING, FindingImpact.VISIBILITY)
    )


@pytest.mark.parametrize(
    ("loss", "logged_in", "fix"),
    [
        (FAILED, True, f"{COMMAND} --shell"),
        (FAILED, False, f"before it reboots, then: {COMMAND}"),
        (replace(FAILED, fix="systemctl enable a"), True, "on nas: systemctl enable a"),
    ],
)
def test_fix_suggests_a_debug_shell_only_if_login_to_the_twin_succeeded(loss, logged_in, fix):
    assert results(loss, logged_in=logged_in)[0].fix == Ending(fix)


@pytest.mark.parametrize(("server", "fix"), [("store", "--twin-of nas --twin-of store"), ("x", "")])
def test_twin_of_the_nfs_server_is_suggested_for_a_missing_mount_only_if_in_the_inventory(
    server, fix
):
    mounts = {"/mnt": MountedFilesystemState(source=f"{server}:/a", type="nfs4")}
    nodes = twin_states.SITE["nodes"] | {"store": {"address": "192.0.2.99"}}
    baseline = twin_states.baseline(twin_states.snapshot(mounts=mounts), nodes=nodes)
    (loss,) = baseline.compare(twin_states.snapshot(mounts={}))[0]
    found = results(
        loss,
        expected=SimpleNamespace(baseline=baseline),
        settings=SimpleNamespace(inventory=baseline.inventory),
    )[0].fix
    assert found.endswith(fix) if fix else not found


def test_twin_warnings_are_merged_into_one_finding_and_skipped_comparisons_are_listed_once():
    addresses = {f"192.0.2.{it}/24": AddressInterfaceInfo(name="eth0") for it in (10, 11, 12, 13)}
    _, assessment = BASELINE.compare(twin_states.snapshot(addresses=addresses, mounts=None))
    found = results(assessment=assessment)
    (warning,) = (it for it in found if it.check == UNCHANGED)
    assert (warning.problem, len(warning.evidence)) == (Ending("12/24...and 1 more"), 3)
    assert [it.check for it in found if "not compared" in it.evidence[-1]] == [BOOTS]


@pytest.mark.parametrize(
    ("loss", "text"),
    [
        (FAILED, "a has failed"),
        (replace(FAILED, power_cut_only=True), Ending("not after a clean reboot, a has failed")),
        (replace(FAILED, consequences=(PORT, PORT)), Ending("result, 80 is closed (and 1 more)")),
        (replace(FAILED, lack=MINOR), Ending("unproven, because no sensor")),
    ],
)
def test_failure_message_notes_power_cut_only_failures_secondary_failures_and_twin_limitations(
    loss, text
):
    assert describe(loss) == text


@pytest.mark.parametrize(
    ("check", "line", "screenshot", "count"),
    [
        (BOOTS, "console: panic", Path("a.png"), 2),
        (BOOTS, "console: panic", None, 1),
        (BOOTS, "log: a", Path("a.png"), 1),
        (GUESTS, "console: panic", Path("a.png"), 1),
    ],
)
def test_screenshot_is_attached_only_to_the_finding_for_a_stuck_host_boot(
    check, line, screenshot, count
):
    loss = TwinRegression(check, "a", "", evidence=(line,))
    assert len(evidence_of(loss, trial(screenshot=screenshot))) == count


def compared(*losses):
    return trial(*losses, assessment=EQUAL)


@pytest.mark.parametrize(
    ("tried", "text"),
    [
        (trial(boots=[]), "no twin of nas was booted"),
        (trial(cache=None), "no twin of nas was booted"),
        (trial(), "once (power cut): 3 MiB read in 2:05"),
        (trial(boots="ab"), "twice (a, b)..."),
        (trial(boots="abc"), "3 times (a, b, c)..."),
        (trial(boots="aabbb"), "5 times (a, a, b x3)..."),
        (trial(booted_guests=["a"], guests=SimpleNamespace(remarks=["b"])), "their own: a; b"),
        (compared(), "1 route came back"),
        (compared(replace(FAILED, lack=MINOR)), "1 route came back"),
        (compared(TwinRegression(UPGRADE_BOOTS, "a", "", problem=UNIT)), "; 2 units, 1 port, ..."),
        (
            compared(replace(FAILED, problem=StateRegression(part="units", text=""))),
            "; 2 units, ...",
        ),
        (compared(WITH_PORT), "; 1 of 2 units, 0 of 1 port, ..."),
        (
            compared(replace(FAILED, problem=UNIT), replace(WITH_PORT, lack=NO_NAS)),
            "; 1 of 2 units, 0 of 1 port, ...",
        ),
    ],
)
def test_twin_summary_counts_the_boots_and_the_recovered_units_ports_and_routes(tried, text):
    assert summary(tried) == Ending(text)


def test_evidence_of_a_passed_boot_has_the_reason_for_each_skipped_comparison():
    _, assessment = BASELINE.compare(twin_states.snapshot(mounts=None, routes=None))
    (boots,) = results(assessment=assessment, compared={BOOTS})
    assert boots.evidence[1:] == (Ending("^not compared: ...exit 1"),) * 2


def test_finding_of_a_twin_names_the_date_on_which_its_tolerance_expired():
    entry = {"path": "hosts/nas/units/cron.service", "reason": "known", "until": "2020-01-01"}
    twin = twin_states.snapshot(units=twin_states.UNITS | {"cron.service": twin_states.FAILED})
    (loss,), _ = twin_states.baseline(tolerate=[entry]).compare(twin)
    assert results(loss)[0].problem == Ending("cron.service...(tolerated until 2020-01-01)")


def test_modified_twin_passes_only_its_own_checks_that_were_compared_without_a_loss():
    claims = dict.fromkeys((UNITS, PORTS, GUESTS), "claim")
    report = TwinFindingFactory(trial(FAILED, compared={BOOTS, UNITS, PORTS}), claims)
    assert [(found.check, found.verdict) for found in report.passes()] == [(PORTS, "pass")]
