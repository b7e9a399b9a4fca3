"""Revert a fault by running the undo actions in its plan, from any process with the journal."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.restore.status import describe_unrestored, read_statuses
from blackstart.drills.faults.restore.steps import RestoreServiceStep, restore_steps, unwrap
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected, Unreachable
from blackstart.model.faults.undo import START_BOUND_S, UndoStep
from blackstart.model.results.fixes import Fix
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.pace import paced
lazy from blackstart.drills.faults.restore.roles import find_role_conflict

ACTION_TIMEOUT_S = paced(60.0)
PROOF_TIMEOUT_S = paced(15.0)
SETTLE_S = paced(60.0)
"""Seconds to wait for an undo to be confirmed; a unit or a guest takes time to start."""


@dataclass(frozen=True, slots=True)
class UndoStepReverter:
    """The ``FaultReverterProtocol`` for every fault whose plan lists its undo actions."""

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Run every undo action; a failure does not stop the next one.

        Raises ``Rejected`` or ``Unreachable`` at the end if any failed.
        """
        run_undo_actions(site, plan, plan.undo)

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm each undo action, waiting 60 s, or longer while one is still in progress."""
        waiting = plan.undo
        end = site.clock.monotonic() + START_BOUND_S

        def check_undone() -> FaultConfirmation:
            nonlocal waiting
            waiting = tuple(
                a for a in plan.undo if not self._test_succeeds(site, plan, a.proof(), a)
            )
            # What a service requires may be running by now. These steps limit their own attempts.
            with suppress(DriverError):
                run_undo_actions(site, plan, restore_steps(waiting))
            kinds = ", ".join(unwrap(action).kind for action in waiting or plan.undo)
            state = "" if waiting else f"{undo_host(plan)}: undo confirmed: "
            return FaultConfirmation(not waiting, state + kinds)

        late = f"{undo_host(plan)}: undo not confirmed after {SETTLE_S:.0f} s"
        poll = partial(poll_until_proven, site, check_undone, bound_s=SETTLE_S, otherwise=late)
        while not (proof := poll()).holds:
            if site.clock.monotonic() >= end or not self._is_undo_in_progress(site, plan, waiting):
                break
        host, services = undo_host(plan), restore_steps(waiting)
        with suppress(DriverError):
            if reason := describe_unrestored(site, host, services):
                start = f"{host}:" if len(services) == len(waiting) else f"{proof.detail};"
                return FaultConfirmation(False, f"{start} {reason}")
        return proof

    def _is_undo_in_progress(
        self, site: SiteDrivers, plan: FaultPlan, actions: Iterable[UndoStep]
    ) -> bool:
        questions = ((action.under_way(), action) for action in actions)
        return any(
            asked and self._test_succeeds(site, plan, asked, action) for asked, action in questions
        )

    def _test_succeeds(
        self, site: SiteDrivers, plan: FaultPlan, line: str, action: UndoStep
    ) -> bool:
        """Return whether a test command exits with 0 on the host of the undo action."""
        host = action.on(undo_host(plan))
        try:
            return site.runner.run(host, line, timeout_s=PROOF_TIMEOUT_S).ok
        except DriverError:
            site.runner.forget(host)
            return False


def run_undo_actions(site: SiteDrivers, plan: FaultPlan, actions: Iterable[UndoStep]) -> None:
    """Run undo actions in order, skipping the rest of those for a host that is unreachable.

    At the end, raises ``Unreachable`` if only unreachable hosts caused failures, or else
    ``Rejected`` with all failures.
    """
    wrong: list[str] = []
    away: set[str] = set()
    failed_there = False
    for action in actions:
        host = action.on(undo_host(plan))
        if host in away:
            continue  # nothing can run on that host; a retry starts from the beginning
        try:
            result = site.runner.run(host, _command(site, host, action), timeout_s=ACTION_TIMEOUT_S)
        except DriverError as error:
            wrong.append(f"{action.kind}: {error}")
            if isinstance(error, Unreachable) or not _accepts_commands(site, host):
                site.runner.forget(host)
                away.add(host)
            else:
                failed_there = True
            continue
        if not result.ok:
            failed_there = True
            wrong.append(f"{action.kind}: {result.describe_failure()}")
    if wrong:
        kind = Rejected if failed_there else Unreachable
        raise kind(f"{undo_host(plan)}: " + "; ".join(wrong))


def find_leftovers(site: SiteDrivers, plan: FaultPlan) -> Iterator[Judgement]:
    """Yield a failure for what outlasts the undo, and changes the next boot. Does not raise."""
    for action in plan.undo:
        if (check := action.leftover_check()) is None:
            continue
        host, items = action.on(undo_host(plan)), []
        with suppress(DriverError):
            items = site.runner.run(host, check.command, timeout_s=ACTION_TIMEOUT_S).stdout.split()
        if items:
            yield Judgement(
                name=EngineVerdictReason.LEFT_BEHIND,
                target=host,
                verdict=Verdict.FAIL,
                reason=check.problem.format(", ".join(items)),
            ).with_fix(Fix.advice(check.advice.format_map(plan.parameters)))


def _command(site: SiteDrivers, host: str, action: UndoStep) -> str:
    """Return the command of an action; it starts a former primary only if that is safe now."""
    if isinstance(action, RestoreServiceStep) and action.roles:
        (status,) = read_statuses(site, host, [action])
        if status.state == "down" and find_role_conflict(site, action.roles) is None:
            return action.start_command()
    return action.command()


def _accepts_commands(site: SiteDrivers, host: str) -> bool:
    """Return whether a host still runs commands after one timed out."""
    try:
        return site.runner.run(host, "true", timeout_s=PROOF_TIMEOUT_S).ok
    except DriverError:
        return False


def undo_host(plan: FaultPlan) -> str:
    """Return the host on which the plan's undo runs."""
    return plan.undo_host or plan.target
