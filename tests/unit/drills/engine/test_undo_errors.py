"""Retries, pauses and errors of an undo and of its dead-man timer, with a scripted host."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.rollback import REVERT_PAUSE_S, FaultRollbackRunner
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.planned_undo import (
    SETTLE_S,
    UndoStepReverter,
    run_undo_actions,
    undo_host,
)
from blackstart.drills.safety.deadman import DeadManTimerDriver, DeadManTimerRenewer
from blackstart.drivers.base import CommandResult
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.faults.deadman import FIRED, DeadManTimer
from blackstart.model.faults.undo import (
    START_BOUND_S,
    DeleteNftTableStep,
    RedeployComposeProjectStep,
    StartGuestStep,
    StartUnitStep,
)
from tests.support.common.matchers import Ending

OK, FAILS = CommandResult(0, "", ""), CommandResult(1, "", "")
UNIT, TABLE = StartUnitStep(unit="a.service"), DeleteNftTableStep(table="blackstart_a")
IN_GUEST = RedeployComposeProjectStep(guest="box", directory="/opt/web", services=("web",))
DEADMAN = DeadManTimer("one", "a1", 12)


def plan_of(*undo, **more):
    return FaultPlan("service-stop", "a1", "reversible", (), (), undo=undo, **more)


class Site:
    """A site, its runner and its clock. ``answer`` returns a command's result or its error."""

    def __init__(self, answer=lambda *_: OK):
        self.runner = self.clock = self
        self.report_wait = lambda _: None
        self.answer, self.now, self.sent, self.forgotten = answer, 0.0, [], []

    def run(self, host, command, **_):
        self.sent.append((host, command))
        if isinstance(result := self.answer(host, command), Exception):
            raise result
        return result

    def forget(self, host):
        self.forgotten.append(host)

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


@pytest.mark.parametrize(
    ("first", "others", "error", "is_skipped"),
    [
        (FAILS, OK, Rejected, False),
        (Unreachable("away"), OK, Unreachable, True),
        (TimedOut("slow"), OK, Rejected, False),
        (TimedOut("slow"), TimedOut("slow"), Unreachable, True),
    ],
)
def test_undo_failure_skips_the_remaining_actions_on_a_host_only_if_the_host_is_unreachable(
    first, others, error, is_skipped
):
    site = Site(lambda host, it: OK if host == "box" else first if it == UNIT.command() else others)
    with pytest.raises(error, match=r"^a1: start-unit: "):
        run_undo_actions(site, plan_of(), (UNIT, TABLE, IN_GUEST))
    assert (("a1", TABLE.command()) not in site.sent) is is_skipped
    assert site.sent[-1] == ("box", IN_GUEST.command())


@pytest.mark.parametrize(("declared", "host"), [(None, "a1"), ("a2", "a2")])
def test_undo_runs_on_the_target_unless_the_plan_names_another_host(declared, host):
    assert undo_host(plan_of(undo_host=declared)) == host


@pytest.mark.parametrize(
    ("proof", "under_way", "waited_s", "detail"),
    [
        (OK, FAILS, 0, "undo confirmed: drop-nft-table, start-unit"),
        (FAILS, FAILS, SETTLE_S, "not confirmed after ... s: start-unit"),
        (Unreachable("away"), Unreachable("away"), SETTLE_S, "not confirmed..."),
        (FAILS, OK, START_BOUND_S, "not confirmed..."),
    ],
)
def test_fault_revert_gets_a_longer_timeout_only_while_the_systemd_unit_is_still_starting(
    proof, under_way, waited_s, detail
):
    site = Site(lambda _, it: {UNIT.proof(): proof, UNIT.under_way(): under_way}.get(it, OK))
    found = UndoStepReverter().prove_reverted(site, plan_of(TABLE, UNIT))
    assert (found.holds, found.detail) == (proof is OK, Ending(detail))
    assert waited_s <= site.now < waited_s + SETTLE_S


def roll_back(failures, proofs):
    """Return the result, the journal, the notes and the number of pauses of one rollback."""
    site, steps, notes, failures, proofs = Site(), [], [], iter(failures), iter(proofs)

    def revert(*_):
        if error := next(failures, None):
            raise error

    def prove_reverted(*_):
        if isinstance(holds := next(proofs), Exception):
            raise holds
        return FaultConfirmation(holds, "seen")

    journal = SimpleNamespace(
        write=lambda step, **it: steps.append(f"{step}{it.get('attempt', '')}")
    )
    reverter = SimpleNamespace(revert=revert, prove_reverted=prove_reverted)
    result = FaultRollbackRunner(site, journal, notes.append).revert(plan_of(), reverter)
    names = " ".join(it.removeprefix("fault.").removeprefix("revert-") for it in steps)
    return result, names, len(notes), site.now / REVERT_PAUSE_S


@pytest.mark.parametrize(
    ("failures", "proofs", "detail", "steps", "counts"),
    [
        ([], [True], "was reverted...", "tried1 proven closed", (1, 0)),
        ([Rejected()] * 9, [True], "", "failed1 failed2 failed3 tried1 proven closed", (1, 2)),
        ([Unreachable()], [True], "", "failed1 tried1 proven closed", (1, 0)),
        ([], [KeyError(), True], "was reverted...", "tried1 tried2 proven closed", (2, 1)),
        ([], [False] * 3, "^seen", "tried1 tried2 tried3 unproven", (3, 2)),
    ],
)
def test_rollback_tries_three_times_with_a_pause_and_records_each_attempt(
    failures, proofs, detail, steps, counts
):
    result, *rest = roll_back(failures, proofs)
    assert (result.holds, result.detail) == (proofs[-1], Ending(detail))
    assert rest == [steps, *counts]


@pytest.mark.parametrize(
    "result", [CommandResult(1, "armed", "full"), CommandResult(0, "", "full")]
)
def test_starting_the_auto_revert_timer_raises_unless_the_script_confirms_success(result):
    with pytest.raises(Rejected, match="could not be armed: full"):
        DeadManTimerDriver(Site(lambda *_: result)).arm(DEADMAN, [UNIT])


def test_auto_revert_timer_is_rejected_without_an_undo_action_for_the_same_host():
    with pytest.raises(ValueError, match="at least one"):
        DeadManTimerDriver(Site()).arm(DEADMAN, [IN_GUEST])


@pytest.mark.parametrize(
    ("result", "error", "text"),
    [
        (CommandResult(FIRED, "", ""), Rejected, "has fired"),
        (CommandResult(74, "", ""), DriverError, "/run/blackstart-deadman is full"),
        (CommandResult(2, "", ""), DriverError, "renewed: exit code 2"),
        (CommandResult(2, "", "no shell"), DriverError, "renewed: no shell"),
    ],
)
def test_failed_auto_revert_timer_renewal_raises_a_distinct_error_if_the_timer_already_fired(
    result, error, text
):
    with pytest.raises(DriverError, match=text) as caught:
        DeadManTimerDriver(Site(lambda *_: result)).renew(DEADMAN)
    assert caught.type is error


def test_listing_auto_revert_timer_files_raises_an_error_when_the_remote_command_fails():
    with pytest.raises(Rejected, match="could not check"):
        DeadManTimerDriver(Site(lambda *_: FAILS)).traces("a1")


def test_auto_revert_timer_id_that_is_unsafe_in_a_file_path_is_rejected():
    with pytest.raises(ValueError, match="not a valid id"):
        DeadManTimer("../a", "a1", 12)


@pytest.mark.parametrize(
    ("hangs", "silent_s", "trouble"),
    [
        ([], 12, None),
        ([True], 13, Ending("for 13 s because the drill hung...")),
        ([True, False], 13, Ending("because the renewals failed...")),
    ],
)
def test_auto_revert_timer_is_assumed_to_have_fired_when_not_renewed_within_its_timeout(
    hangs, silent_s, trouble
):
    site = Site()
    site.sleep(100)
    renewal = DeadManTimerRenewer(DeadManTimerDriver(site), DEADMAN, site, iter(hangs).__next__)
    for _ in hangs:
        renewal.renew()
    site.sleep(silent_s)
    assert (renewal.trouble() or "") == (trouble or "")


@pytest.mark.parametrize(
    ("project", "command", "selector"),
    [
        (None, "docker compose --project-directory /opt/web up --detach", "working_dir=/opt/web"),
        ("p", "--project-name p --project-directory /opt/web up --detach web", ".project=p"),
    ],
)
def test_compose_redeploy_command_names_the_project_and_services_from_the_fault_plan(
    project, command, selector
):
    action = IN_GUEST.model_copy(update={"project": project})
    assert (action.command(), action.containers) == (Ending(command), Ending(selector))


def test_guest_start_counts_as_in_progress_if_the_hypervisor_itself_is_starting_it():
    assert "||" in StartGuestStep(vmid=101, tool="qm").under_way()
