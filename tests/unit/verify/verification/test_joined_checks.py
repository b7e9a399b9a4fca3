"""A cause blocks once: together with the check that predicted it, and not after its repair."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from blackstart.model.repairs.units import enable_units
from blackstart.model.results.finding import Severity
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import RecoveryPendingReason, StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.losses.logs import best_line
from blackstart.observe.hoststate.model import DatabaseServer, FailedCheck
from blackstart.verify.verification.boot_summary import judge_boot
from blackstart.verify.verification.current_boot import CurrentBoot
from blackstart.verify.verification.losses import without_repairs
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.stored_states import HostStateSnapshot, PreRebootBaseline
from tests.support.states.host_states import rules, state
from tests.support.states.subject_cases import unit, units
from tests.support.verify.rebooting_host import A, B, Host, host_state, snapshot
from tests.support.verify.scripted_host import ENABLED, NGINX, finding


def test_after_reboot_has_one_blocker_for_a_predicted_loss(home):
    home.disabled.add(NGINX)
    home.run("verify --before reboot:nas")
    home.reboot()
    output = home.run("verify --after reboot").output
    (blocker,) = (line for line in output.splitlines() if line.startswith("blocker"))
    assert f"the check {ENABLED} had failed" in blocker
    assert f"no other unit: systemctl enable --now {NGINX}\n" in output


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("fields", "is_shown"),
    [
        ({"items": (NGINX,), "severity": Severity.WARNING}, False),
        ({"items": (NGINX,)}, False),
        ({"items": (NGINX,), "fix": enable_units(NGINX)}, True),
        ({"items": (NGINX, "other"), "severity": Severity.WARNING}, True),
    ],
    ids=["warning", "blocker", "blocker with a repair", "another item"],
)
def test_lost_unit_does_not_return_as_a_failed_check(home, fields, is_shown):
    home.run("verify --before reboot:nas")
    home.broken.add(NGINX)
    home.reboot()
    home.more = [finding("no_failure", Verdict.FAIL, "x", **fields)]
    assert ("no_failure" in home.run("verify --after reboot").output) is is_shown


@pytest.mark.parametrize("clean", [True, False])
def test_database_that_fails_after_an_unclean_stop_should_be_copied_first(monkeypatch, clean):
    databases = {"main": DatabaseServer(owner=A, engine="postgresql", path="/srv/data")}
    host = Host(monkeypatch)
    host.previous = PreviousBoot(clean=clean)
    before = snapshot(host_state(databases=databases))
    (loss,) = host.observe(host_state(a="failed"), latest=before).findings
    assert loss.problem.startswith("since a reboot" if clean else "since a power loss or crash")
    assert ("copy /srv/data before any repair" in loss.fix) is not clean


@pytest.mark.parametrize(
    "log",
    [
        ["db: LOG:  invalid magic number 0000", "db: PANIC:  no valid checkpoint record"],
        ["systemd: Failed to mount mnt-films.mount", "mount: connect to nas: No route to host"],
    ],
)
def test_log_line_with_the_cause_is_preferred_to_an_earlier_one(log):
    assert best_line(log) == log[1]


def test_warning_about_a_lost_service_is_omitted():
    result = assess("nas", host_state(), host_state(a="failed"))
    warnings = (
        StateRegression(part="answers", text=f"{owner} is slow", owner=owner, fix="look")
        for owner in (A, B)
    )
    boot = judge_boot(
        replace(result, warnings=tuple(warnings)),
        CurrentBoot("new", datetime.now(UTC)),
        PreRebootBaseline(snapshot=snapshot()),
        clean=True,
        has_older_loss=False,
        late=(),
        outages=None,
    )
    assert [text.split()[0] for text in boot.warnings] == [B]


@pytest.mark.parametrize(
    ("is_warning", "b", "is_awaited"),
    [(False, "active", False), (True, "active", True), (False, "activating", True)],
    ids=["predicted", "only a risk", "another unit is starting"],
)
def test_predicted_restart_loop_is_not_awaited(is_warning, b, is_awaited):
    check = FailedCheck(name="configuration", problem="x", items=(A,), is_warning=is_warning)
    before = host_state().model_copy(update={"failed_checks": (check,)})
    after = state(**units({A: unit("activating", sub="auto-restart", restarts=9), B: unit(b)}))
    loop = next(loss for loss in assess("nas", before, after).losses if loss.problem.looping)
    assert (loop.status is not RecoveryPendingReason.FINAL) is is_awaited


def test_port_that_a_repair_has_reopened_is_no_loss_of_the_next_boot():
    blocked, repaired = (
        state(**rules("-A INPUT -p tcp -m tcp --dport 80 -j DROP")),
        state(**rules()),
    )
    result = assess("nas", blocked, repaired)
    snapshot = HostStateSnapshot(at=datetime.now(UTC), boot_id="0", state=repaired)
    for port, losses in ((80, 0), (81, 1)):
        older = PreRebootBaseline(snapshot=snapshot, missing=(f"firewall/{port}/tcp",))
        assert len(without_repairs(result, [older]).losses) == losses


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(("problem", "blockers"), [(f"{NGINX} has no user", 1), ("no time", 2)])
def test_check_without_items_does_not_block_again_if_a_loss_quotes_it(home, problem, blockers):
    home.more = [finding("can_start", Verdict.FAIL, problem, fix="correct it")]
    home.run("verify --before reboot:nas")
    home.broken.add(NGINX)
    home.reboot()
    lines = home.run("verify --after reboot").output.splitlines()
    assert sum(line.startswith("blocker") for line in lines) == blockers
