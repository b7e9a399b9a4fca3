"""Decide which differences from a stored state belong to a reboot, and report them as findings.

Only units, Docker containers and guests must stay up until ``CONFIRM_AFTER``. Ports, responses and
programs outside units are not confirmed in this way.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from blackstart.model.hosts.units import mount_unit
from blackstart.model.results.finding import CAME_BACK, Finding, GoNoGoDecision, Severity
from blackstart.model.results.fixes import Fix, is_repair
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.comparing.tolerances import path_of
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.model import HostState
from blackstart.verify.verification.observation import came_back_finding
from blackstart.verify.verification.stored_states import PreRebootBaseline
lazy from blackstart.observe.hoststate.guests.stopped import FAILED_START
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

CONFIRM_AFTER = timedelta(minutes=30)
"""A service that gives up within this time after a boot is a loss of that boot."""
CONFIRMING_RUN = timedelta(minutes=5)
"""How long the watch may take to read a host once that time is over."""
UNREAD_FOR = timedelta(days=7)
"""How long a baseline is kept only because a part of the host cannot be read."""


def path_of_key(host: str, key: str) -> str:
    """Return the path that names a stored loss in ``--accept`` and in ``tolerate:``."""
    part, _, subject = key.partition("/")
    return path_of(host, StateRegression(part=part, text="", subject=subject))


def without_later_changes(
    result: RecoveryAssessment, baseline: PreRebootBaseline, now: datetime
) -> RecoveryAssessment:
    """Remove the losses of items that came back from a judged reboot, and were changed later."""
    if not baseline.is_judged:
        if baseline.suspects is None:
            return result
        baseline = baseline.without_confirmation().model_copy(update={"missing": baseline.suspects})
    missing = baseline.missing or ()
    new = new_losses(result, baseline)
    losses = (
        loss for loss in result.losses if loss not in new or _has_given_up(loss, baseline, now)
    )
    parts = {key.partition("/")[0] for key in missing}
    unread = (
        problem for problem in result.unread if problem.key in parts or _is_open(problem, missing)
    )
    return replace(result, losses=tuple(losses), unread=tuple(unread))


def without_repairs(
    result: RecoveryAssessment, older: Iterable[PreRebootBaseline]
) -> RecoveryAssessment:
    """Remove the differences that only undo the losses of an earlier reboot.

    The state after that reboot is not the specification for what it had lost: a port that it had
    blocked should be open again. The ``older`` states still judge those items.
    """
    missing = {key for baseline in older for key in baseline.missing or () if "/" in key}
    losses = (loss for loss in result.losses if not missing.issuperset(loss.keys))
    return replace(result, losses=tuple(losses))


def _has_given_up(loss: CauseWithRegressions, baseline: PreRebootBaseline, now: datetime) -> bool:
    """Return whether a service ended before its recovery was confirmed, or a cut-off job failed."""
    problem = loss.problem
    if problem.part == "units" and problem.subject in baseline.interrupted_jobs:
        return True
    if baseline.confirm_at is None or problem.key not in baseline.returned:
        return False
    if problem.ended_s is not None:
        return now - timedelta(seconds=problem.ended_s) <= baseline.confirm_at
    if baseline.is_of_drill:  # the drill saw it stay up, so only a crash counts, and no removal
        has_crashed = problem.looping or problem.after == "failed"
        return has_crashed and now <= baseline.confirm_at + CONFIRMING_RUN
    return problem.looping or now <= baseline.confirm_at + CONFIRMING_RUN


def new_losses(
    result: RecoveryAssessment, baseline: PreRebootBaseline
) -> list[CauseWithRegressions]:
    """Return the losses that no earlier run has reported."""
    missing = baseline.missing or ()
    return [
        loss
        for loss in result.losses
        if not (_is_open(loss.problem, missing) or {*loss.keys} & {*missing})
    ]


def _is_open(problem: StateRegression, missing: Collection[str]) -> bool:
    """Return whether a problem concerns something that has not been seen back since the reboot.

    While a guest is down or cannot be read, that is true of everything in it.
    """
    if problem.part in missing or problem.key in missing:
        return True
    if not problem.guest_names:
        return False
    guest = f"{problem.part}/{problem.subject.partition('/')[0]}"
    guest_keys = {guest, f"{guest}/boot", f"{guest}/inside"}
    if problem.key in guest_keys:
        return any(f"{key}/".startswith(f"{guest}/") for key in missing)
    return not guest_keys.isdisjoint(missing)


def split_accepted(
    result: RecoveryAssessment, paths: Collection[str]
) -> tuple[RecoveryAssessment, list[StateRegression]]:
    """Return an assessment without the accepted items, and those items."""
    accepted = [item.problem for item in result.results() if item.path in paths]
    losses = tuple(loss for loss in result.losses if loss.problem not in accepted)
    unread = tuple(problem for problem in result.unread if problem not in accepted)
    return replace(result, losses=losses, unread=unread), accepted


def state_to_keep(
    baseline: PreRebootBaseline, result: RecoveryAssessment, now: datetime
) -> PreRebootBaseline | None:
    """Return a baseline with what is still open, or ``None`` if it can be discarded."""
    judged_at = baseline.judged_at or now
    unread = {problem.key for problem in result.unread if problem.subject or not problem.final}
    missing = {key for loss in result.losses for key in loss.keys}
    missing |= {
        key for key in baseline.missing or () if "/" in key and key.partition("/")[0] in unread
    }
    if now - judged_at < UNREAD_FOR:
        was_missing = unread if baseline.missing is None else baseline.missing
        missing |= {key for key in unread if "/" in key or key in was_missing}
    returned = baseline.returned if baseline.is_judged else result.changes.ages
    update = {
        "judged_at": judged_at,
        "missing": tuple(sorted(missing)),
        "returned": tuple(sorted({*returned} - missing)),
        "interrupted_jobs": tuple(
            job
            for job in baseline.interrupted_jobs
            if f"units/{job}" in missing or _awaits_next_run(job, result.after)
        ),
    }
    baseline = baseline.model_copy(update=update)
    if baseline.confirm_at is None or now >= baseline.confirm_at:
        baseline = baseline.without_confirmation()
    return baseline if missing or baseline.confirm_at or baseline.interrupted_jobs else None


def _awaits_next_run(job: str, state: HostState) -> bool:
    """Return whether a job still exists, and no run of it is known to have ended in this boot."""
    if (systemd := state.units.value) is None:
        return True
    unit = systemd.units.get(job)
    if unit is None or unit.active == "failed":
        return False
    return unit.ended_s is None or unit.active != "inactive"


def loss_findings(
    result: RecoveryAssessment, baseline: PreRebootBaseline, now: datetime, *, is_awaited: bool
) -> Iterator[Finding]:
    """Yield a finding for each loss and each unproven item.

    A neighbour's loss blocks only between the two gates: at other times, the earlier state is too
    old to rule out other causes.
    """
    source = f"compared with the state of {baseline.snapshot.at:%Y-%m-%d %H:%M} UTC"
    beside = baseline.beside
    taken_at = result.after.taken_at
    read_at = datetime.fromtimestamp(taken_at, UTC) if taken_at else now
    for item in result.brief_results():
        problem = item.reason
        blocks = is_awaited
        if item.verdict is Verdict.FAIL or item.problem.is_doubt:
            blocks = beside is None or beside.is_planned
            problem = _describe_loss(item.reason, item.problem, baseline, read_at)
        nodes = filter(None, (beside and beside.host, item.problem.node))
        is_stored = item.verdict is Verdict.FAIL or item.problem.subject or not item.problem.final
        yield came_back_finding(
            result.host,
            item.verdict,
            problem,
            severity=Severity.CRITICAL if blocks else Severity.WARNING,
            fix=_fix_of(item.problem, baseline),
            evidence=(source, *item.evidence),
            items=(item.item,),
            services=item.services,
            predicted_by=item.predicted_by,
            path=item.path if is_stored else None,
            touches=(*nodes, *_guests_stopped_by(item.problem, result)),
        )


def _guests_stopped_by(cause: StateRegression, result: RecoveryAssessment) -> Iterator[str]:
    """Yield the guests whose start has failed as a consequence of a loss."""
    for loss in result.losses:
        if loss.problem is cause:
            yield from (other.subject for other in loss.consequences if other.kind == FAILED_START)


def _fix_of(problem: StateRegression, baseline: PreRebootBaseline) -> str:
    """Return a loss's fix. For a database that an unclean stop may have damaged, advise a copy."""
    has_crashed = problem.after == "failed" or problem.looping
    if not (baseline.is_unclean and has_crashed) or is_repair(problem.fix):
        return problem.fix
    databases = (baseline.snapshot.state.databases.value or {}).values()
    for database in databases:
        if database.owner == owner_of(problem) and not database.cache:
            note = f"copy {database.path or 'its data'} before any repair, which can discard data"
            return Fix.parse(problem.fix).with_note(note)
    return problem.fix


def without_joined_checks(findings: Iterable[Finding], decision: GoNoGoDecision) -> list[Finding]:
    """Omit each failed check whose items are all lost, unless it adds a repair of its own.

    A twin's loss replaces only the checks that predicted it. A check without items is omitted if a
    loss repeats its whole problem, and so has its fix.
    """

    def is_quoted(finding: Finding) -> bool:
        return any(
            loss.predicted_by == (finding.check,) and finding.problem in loss.problem
            for loss in decision.blockers
            if loss.target == finding.target
        )

    def is_joined(finding: Finding) -> bool:
        has_repair = finding in decision.blockers and is_repair(finding.fix)
        lost = {
            name
            for loss in decision.blockers
            if loss.target == finding.target
            if finding.check in loss.predicted_by or (loss.check == CAME_BACK and not has_repair)
            for name in loss.affected
        }
        items = [
            {item, mount_unit(item)} if item.startswith("/") else {item} for item in finding.items
        ]
        is_covered = all(names & lost for names in items) if items else is_quoted(finding)
        return finding.verdict is Verdict.FAIL and is_covered

    return [finding for finding in findings if finding.path or not is_joined(finding)]


def _describe_loss(
    reason: str, problem: StateRegression, baseline: PreRebootBaseline, read_at: datetime
) -> str:
    if baseline.beside is None:
        return f"since a {'power loss or crash' if baseline.is_unclean else 'reboot'}, {reason}"
    if problem.ended_s is None:
        noticed_at = baseline.judged_at or read_at
        when = f"between {local_time(baseline.snapshot.at)} and {local_time(noticed_at)}"
    else:
        when = f"at {local_time(read_at - timedelta(seconds=problem.ended_s))}"
    return (
        f"{reason} (lost {when}; {baseline.beside.host} booted at {local_time(baseline.beside.at)})"
    )


def local_time(moment: datetime) -> str:
    """Return a time as messages about reboots show it."""
    return f"{moment.astimezone():%H:%M on %Y-%m-%d}"
