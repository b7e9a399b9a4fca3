"""Summarise a judged reboot for the terminal, the history and the watch's notification."""

from collections.abc import Sequence

from blackstart.model.outages.service_outages import HostOutages
from blackstart.model.repairs.display import append_fix
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.values.ages import format_age
from blackstart.observe.hoststate.changes import STOPPED, StateRegression, join_first_names
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.model import HostState
from blackstart.verify.verification.current_boot import CurrentBoot
from blackstart.verify.verification.losses import local_time
from blackstart.verify.verification.services import service_names
from blackstart.verify.verification.stops import deliberate_stops
from blackstart.verify.verification.stored_states import PreRebootBaseline
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

_SHORT = 100


def started_late(before: HostState, after: HostState, budget_s: float) -> tuple[str, ...]:
    """Return the services that last started after the boot's budget, possibly by hand."""
    if (units := after.units.value) is None:
        return ()
    ages = {name: unit.age_s for name, unit in units.units.items() if name not in units.triggers}
    ages |= {entry.name: entry.age_s for entry in (after.containers.value or {}).values()}
    services = {*service_names(before)} & {*service_names(after)}
    return tuple(
        name
        for name in sorted(services)
        if (age_s := ages.get(name)) is not None and units.age_s - age_s > budget_s
    )


def judge_boot(  # noqa: PLR0913 - a keyword each
    result: RecoveryAssessment,
    boot: CurrentBoot,
    baseline: PreRebootBaseline,
    *,
    clean: bool | None,
    has_older_loss: bool,
    late: tuple[str, ...],
    outages: HostOutages | None,
) -> ObservedBoot:
    """Return the verdict on a boot. It passes only if something was compared."""
    how = " after a power loss or crash" if clean is False else ""
    event = f"{result.host} rebooted at {local_time(boot.at)}{how}"
    lost = {owner_of(item) for loss in result.losses for item in (loss.problem, *loss.consequences)}
    warnings = _warnings_by_service(
        [warning for warning in result.warnings if owner_of(warning) not in lost - {""}]
    )
    stops = _name_briefly("stopped or removed on purpose", deliberate_stops(result, baseline))
    older = "what an earlier reboot lost is still missing" if has_older_loss else ""
    unproven = [*(loss.problem for loss in result.losses if loss.problem.is_doubt), *result.unread]
    later = "started or restarted later, so not proven: "
    parts = [
        event,
        result.coverage.describe(),
        *result.changes.moves,
        *result.named_changes,
        _name_briefly("lost", [loss.problem for loss in result.confirmed_losses]),
        _name_briefly("unproven", unproven),
        stops,
        outages.describe_boot() if outages is not None and not result.losses else "",
        f"warning: {', '.join(warnings)}" if warnings else "",
        older,
        later + ", ".join(late) if late else "",
    ]
    brief = [event, *result.changes.moves, join_first_names(result.named_changes, 2), stops, older]
    if late:
        brief.append(later + join_first_names(late, 3))
    age = format_age(min(baseline.snapshot.at, boot.at), boot.at).removesuffix(" ago")
    age = age.replace("just now", "less than a minute")
    method = f" (observed; the earlier state was {age} old)"
    verdict = Verdict.UNPROVEN if unproven or not result.changes.compared else Verdict.PASS
    return ObservedBoot(
        host=result.host,
        boot_id=boot.id,
        at=boot.at,
        state_at=baseline.snapshot.at,
        verdict=Verdict.FAIL if result.confirmed_losses or has_older_loss else verdict,
        summary="; ".join(filter(None, parts)) + method,
        brief="; ".join(filter(None, brief)) + method,
        warnings=warnings,
        clean=clean,
        started_later=late,
        coverage=result.coverage,
        outages=outages,
    )


def _warnings_by_service(problems: Sequence[StateRegression]) -> tuple[str, ...]:
    """Join a service's warnings that share a fix, except those that have findings of their own."""
    groups: dict[tuple[str, str], list[str]] = {}
    for problem in problems:
        if problem.fix and problem.kind != STOPPED:
            service = owner_of(problem) or problem.key
            groups.setdefault((service, problem.fix), []).append(problem.text)
    return tuple(append_fix("; ".join(texts), fix) for (_, fix), texts in groups.items())


def _name_briefly(label: str, problems: Sequence[StateRegression]) -> str:
    """Return the text of one short problem, or else only names; the findings have the rest."""
    if len(problems) == 1 and len(problems[0].text) <= _SHORT:
        return problems[0].text
    names = ", ".join(problem.subject or problem.part for problem in problems)
    return f"{label}: {names}" if names else ""
