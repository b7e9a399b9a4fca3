"""Format a rehearsal's plan and upgrade results, for the terminal and as JSON."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from textwrap import shorten
from typing import Any

from rich.console import Console

from blackstart.copies.rehearsal.model import MIB, PlannedGuestCopy, RehearsalPlan, RestoreBatch
from blackstart.copies.rehearsal.upgrade_model import JUDGEMENT, RestoredGuestUpgradeResult
from blackstart.drills.safety.journal_steps import (
    FaultInjected,
    FaultInjecting,
    HostsCompared,
    ScenarioNote,
)
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.host_comparison import COPY_OF
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import count, format_gib
from blackstart.predict.forecast import report as forecast
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.upgrades.model import PendingGuestUpgrade, summarise_upgrade_size
from blackstart.reports.drill.directory import RecordedDrill
from blackstart.runtime.redaction import mask
from blackstart.ui.terminal import print_line, print_lines

LONGEST_LINE = 400
"""The length at which a list of changes is truncated; the report and the JSON have all of it."""
_STYLES = {Verdict.PASS: "bold green", Verdict.FAIL: "bold red", Verdict.UNPROVEN: "bold yellow"}


def plan_as_json(
    plan: RehearsalPlan,
    inventory: Inventory,
    now: float,
    expected: Sequence[ExplainedForecast] = (),
) -> Mapping[str, Any]:
    """Return the plan as JSON-compatible data, with sizes in bytes and Unix times."""
    return {
        "site": inventory.site,
        "taken_at": now,
        "verdict": plan.verdict.value,
        "turns": [
            {
                "host": turn.host,
                "memory": turn.memory,
                "disk": turn.disk,
                "copies": [
                    copy.point.model_dump(mode="json", exclude={"readers"})
                    | {"copy": copy.vmid, "store": copy.store, "without": copy.without}
                    | {"rpo": inventory.rpo_of(copy.point.guest), "needed_by": copy.needed_by}
                    | copy.model_dump(mode="json", include={"leases"})
                    for copy in turn.copies
                ],
            }
            | ({"outage": expected[number].model_dump(mode="json")} if expected else {})
            for number, turn in enumerate(plan.turns)
        ],
        "refused": [item.model_dump(mode="json") for item in plan.refused],
    }


def print_plan(
    console: Console,
    plan: RehearsalPlan,
    inventory: Inventory,
    now: float,
    expected: Sequence[ExplainedForecast] = (),
) -> None:
    """Print the plan: each batch, then each refused guest with its remedy."""
    print_lines(console, plan_lines(plan, inventory, now, expected))


def coverage_document(drills: Iterable[RecordedDrill]) -> Mapping[str, Any]:
    """Return what came back in each guest's copy, and what was not compared, as JSON data."""
    coverage = {
        table.host.removeprefix(COPY_OF): table.model_dump(mode="json")["coverage"]
        for drill in drills
        for table in drill.journal.first_or_default(HostsCompared).hosts
        if table.host.startswith(COPY_OF)
    }
    return {"coverage": coverage}


def show_nothing_changed(console: Console) -> None:
    """Print that nothing was changed, because only a plan was requested."""
    print_line(console, "plan", "nothing was changed")


def restores_document(inventory: Inventory, names: Iterable[str]) -> Mapping[str, Any]:
    """Return the declarations of these file restores as JSON-compatible data."""
    declared = {name: inventory.restores[name].model_dump(mode="json") for name in names}
    return {"site": inventory.site, "restores": declared}


def show_restores(console: Console, inventory: Inventory, names: Iterable[str]) -> None:
    """Print the host, directory and command of each of these file restores."""
    for name in names:
        declared = inventory.restores[name]
        where = f"{name} on {declared.host}, below {declared.into}: {declared.command}"
        print_line(console, "restore", where, "bold")


def plan_lines(
    plan: RehearsalPlan,
    inventory: Inventory,
    now: float,
    expected: Sequence[ExplainedForecast] = (),
) -> Iterator[tuple[str, str, str]]:
    """Yield the plan as (label, text, style). ``expected`` has the forecast of each batch."""
    guests = {copy.point.guest for turn in plan.turns for copy in turn.copies}
    batches = f"{len(plan.turns)} batch{'es' * (len(plan.turns) != 1)}"
    counted = f"{count(len(guests), 'guest')} in {batches}"
    refused = f", {len(plan.refused)} refused" if plan.refused else ""
    headline = f"rehearsal of {inventory.site}: {counted}{refused}"
    if plan.verdict is Verdict.PASS:  # only a restore shows that a backup works
        yield "PLAN", f"{headline}; nothing has been restored or tested yet", "bold"
    else:
        yield plan.verdict.upper(), headline, _STYLES[plan.verdict]
    for number, turn in enumerate(plan.turns, 1):
        yield f"batch {number}", _format_resources(turn), "bold"
        for copy in turn.copies:
            yield "", f"  {_format_copy(copy)}", ""
            yield "", f"    {_format_backup(copy, inventory, now)}", ""
            for remark in _copy_remarks(copy, inventory):
                yield "", f"    {remark}", ""
        if expected:
            yield from _forecast_lines(expected[number - 1])
    for item in plan.refused:
        style = "bold red" if item.known else "bold yellow"
        yield "refused" if item.known else "unproven", f"{item.guest}: {item.why}", style
        yield from (("", line, "") for line in fix_lines(item.remedy))


def _forecast_lines(expectation: ExplainedForecast) -> Iterator[tuple[str, str, str]]:
    """Yield the forecast of when a batch's copies will serve, counted from the restore's start."""
    yield "forecast", forecast.headline(expectation), ""
    if forecast.has_interval(expectation):
        yield from ((label, text, "") for label, text in forecast.recovery_lines(expectation, None))


def _format_resources(turn: RestoreBatch) -> str:
    disks = [f"{format_gib(size)} on {store}" for store, size in sorted(turn.disk.items())]
    return f"on {turn.host}, uses {', '.join([f'{format_gib(turn.memory)} of memory', *disks])}"


def _format_copy(copy: PlannedGuestCopy) -> str:
    point = copy.point
    taken = f"{format_gib(point.memory)} of memory, {format_gib(point.disk)} on {copy.store}"
    return f"{point.guest} ({point.vmid}) is restored as {copy.vmid}: {taken}"


def _format_backup(copy: PlannedGuestCopy, inventory: Inventory, now: float) -> str:
    age_s, allowed_s = now - copy.point.made_at, inventory.rpo_of(copy.point.guest)
    old = f"{_format_age(age_s)} old"
    late = f" (the limit is {_format_age(allowed_s)})" if age_s > allowed_s else ""
    return f"from {copy.point.archive}, {old}{late}"


def _copy_remarks(copy: PlannedGuestCopy, inventory: Inventory) -> Iterator[str]:
    if copy.needed_by:
        yield f"included as a dependency of {', '.join(copy.needed_by)}"
    if copy.point.left_out:
        yield f"removed from the copy's configuration: {', '.join(copy.point.left_out)}"
    for key, lease in copy.leases.items():
        router = f"the router {lease.router}" if lease.router else "no router"
        yield f"if {key} uses DHCP, the rehearsal gives it {lease.address} and {router}"
    if inventory.guests[copy.point.guest].address.version == 6:
        yield "gets no address from the site's DHCPv6 server or router; only a static one can pass"
    if copy.without:
        yield (
            f"depends on {', '.join(copy.without)}, which this batch does not include among "
            "its restored guests"
        )
    if copy.upgrade is not None:
        yield from _pending_upgrade_lines(copy.upgrade)


def _pending_upgrade_lines(upgrade: PendingGuestUpgrade) -> Iterator[str]:
    yield f"pending upgrade: {summarise_upgrade_size(upgrade)} ({upgrade.size / MIB:.1f} MiB)"
    for package in upgrade.packages:
        yield f"  {package.name} {package.replaces or '(new)'} -> {package.version}"
    yield from (f"  {name} will be removed" for name in upgrade.removed)
    for image in upgrade.images:
        yield f"  {image.reference} for {', '.join(image.services)} of compose/{image.project}"
    yield from upgrade.notes


def _format_age(seconds: float) -> str:
    whole = max(seconds, 0.0)
    return format_duration(whole) if whole < 2 * 86400 else f"{whole / 86400:.1f} days"


# --- Upgrades that were tested on copies.


@dataclass(frozen=True, slots=True)
class GuestUpgradeOutcome:
    """The result of testing one guest's upgrade on a copy."""

    verdict: Verdict
    reason: str
    trial: RestoredGuestUpgradeResult


def upgrade_outcomes(
    upgrades: Mapping[str, PendingGuestUpgrade], drills: Iterable[RecordedDrill]
) -> dict[str, GuestUpgradeOutcome]:
    """Return the result for each guest with a pending upgrade, from the drills' journals."""
    untried = GuestUpgradeOutcome(
        Verdict.UNPROVEN,
        "the rehearsal ended before the upgrade finished",
        RestoredGuestUpgradeResult(),
    )
    found = {guest: untried for guest, it in upgrades.items() if not it.is_empty}
    for drill in drills:
        began, ended = drill.time_of_step(FaultInjecting), drill.time_of_step(FaultInjected)
        restore = {} if began is None or ended is None else {"restore": round(ended - began, 1)}
        trials = {
            note.guest: RestoredGuestUpgradeResult.model_validate(note.trial)
            for note in drill.journal.all(ScenarioNote)
            if note.trial is not None
        }
        for judged in drill.judgements:
            if judged.name == JUDGEMENT and judged.target in found:
                trial = trials.get(judged.target, RestoredGuestUpgradeResult())
                trial = trial.model_copy(update={"took": trial.took | restore})
                found[judged.target] = GuestUpgradeOutcome(judged.verdict, judged.reason, trial)
    return found


def show_up_to_date_guests(console: Console, upgrades: Mapping[str, PendingGuestUpgrade]) -> None:
    """Print the guests that have no pending upgrade, with the notes on how that is known."""
    current = (it for it in upgrades.values() if it.is_empty)
    texts = ("; ".join([f"{it.guest}: no pending upgrades", *it.notes]) for it in current)
    print_lines(console, (("current", text, "bold") for text in texts))


def show_outcomes(console: Console, ended: Mapping[str, GuestUpgradeOutcome]) -> None:
    """Print each upgrade's verdict, followed by further reasons, timings, changes and prompts."""
    for guest, outcome in ended.items():
        headline = f"upgrade of {guest}: {outcome.reason}"
        print_lines(console, [(outcome.verdict.upper(), headline, _STYLES[outcome.verdict])])
        reasons = {"fail": outcome.trial.failed, "unproven": outcome.trial.unproven}
        rest = [(label, it) for label in reasons for it in reasons[label] if it not in headline]
        details = (*rest, *outcome.trial.lines())
        print_lines(
            console, ((label, shorten(mask(text), LONGEST_LINE), "bold") for label, text in details)
        )


def upgrades_document(
    upgrades: Mapping[str, PendingGuestUpgrade], ended: Mapping[str, GuestUpgradeOutcome]
) -> Mapping[str, Any]:
    """Return each guest's pending upgrade, and its result if tested, as JSON-compatible data."""
    guests = {}
    for guest, upgrade in upgrades.items():
        entry = upgrade.model_dump(mode="json", exclude={"guest", "installed"})
        if (outcome := ended.get(guest)) is not None:
            entry |= outcome.trial.model_dump(mode="json")
            entry |= {"verdict": outcome.verdict.value, "reason": outcome.reason}
            entry["notes"] = [*upgrade.notes, *outcome.trial.notes]
        guests[guest] = entry
    return {"upgrades": guests}
