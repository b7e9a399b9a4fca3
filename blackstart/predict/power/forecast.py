"""The power forecast as presented to users: a verdict, problems with fixes, and unproven items.

The terminal output, the JSON, the chart and the checks all use this module, so they agree.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Literal

from blackstart.model.outages.power_history import PowerFailureCause, describe_power_history
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.durations import format_duration_compact
from blackstart.model.values.observed import Observed, Record
from blackstart.predict.power.model import (
    FormattedSimulationInput,
    PowerSimulationReport,
    ShutdownRace,
)
lazy from blackstart.model.hosts.boot import HostBootFacts
lazy from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
lazy from blackstart.model.values.text import join_with_and
lazy from blackstart.predict.power.outlook import calculate_outlook
lazy from blackstart.predict.power.setup import build_power_setup
lazy from blackstart.predict.power.topology import PowerSetup

NO_UPS = "the inventory declares no UPS (`ups:`)"
Kind = Literal["window", "battery", "cut", "nas", "history"]
"""The kinds of problem: a dead window; a battery that runs out, outlets that go off, or a NAS that
stops before a machine has shut down; the shortest outage sequence that leaves a machine off.
"""


@dataclass(frozen=True, slots=True)
class PowerFix:
    """A fix, with its reason unless the problem's text already gives it."""

    why: str
    fix: str


@dataclass(frozen=True, slots=True)
class PowerProblem:
    """One predicted problem: a sentence, the machines involved, and the fixes."""

    kind: Kind
    text: str
    machines: tuple[str, ...]
    remedies: tuple[PowerFix, ...]


@dataclass(frozen=True, slots=True)
class PowerForecastGap:
    """The reason why it is unknown whether a machine has a problem of this kind."""

    kind: Kind
    machine: str
    why: str


class PowerForecast(Record):
    """The power forecast of a site. ``machines`` maps each node to the UPS that feeds it."""

    site: str
    supplies: tuple[str, ...]
    machines: Mapping[str, str | None]
    outlook: PowerSimulationReport

    @property
    def verdict(self) -> Verdict:
        """Return pass only if there is no problem and no relevant input is unknown."""
        if self.problems():
            return Verdict.FAIL
        return Verdict.UNPROVEN if self.gaps() else Verdict.PASS

    def problems(self, *kinds: Kind) -> tuple[PowerProblem, ...]:
        """Return the problems of these kinds, or all problems."""
        return tuple(it for it in _find_problems(self.outlook) if not kinds or it.kind in kinds)

    def gaps(self, *kinds: Kind) -> tuple[PowerForecastGap, ...]:
        """Return the unproven items of these kinds, or all unproven items."""
        missing = [it.missing for it in self.outlook.numbers if it.missing]
        gaps = dict.fromkeys(
            PowerForecastGap(gap.kind, gap.machine, why)
            for gap in _find_unproven(self.outlook)
            for why in _split_reasons(gap.why, missing)
        )
        return tuple(it for it in gaps if not kinds or it.kind in kinds)

    @property
    def has_unread_hosts(self) -> bool:
        """Return whether the UPS configuration of any host could not be read."""
        return any(it.field == "monitor" and it.cause for it in self.outlook.numbers)

    def numbers_of(self, machines: Iterable[str]) -> tuple[FormattedSimulationInput, ...]:
        """Return the inputs that belong to these machines or to any UPS."""
        wanted = {*machines, *(f"ups/{name}" for name in self.supplies)}
        return tuple(it for it in self.outlook.numbers if it.of in wanted)


def calculate_power_forecast(site: str, setup: PowerSetup) -> PowerForecast:
    """Simulate the outages of a site and return its forecast."""
    return PowerForecast(
        site=site,
        supplies=tuple(setup.supplies),
        machines={name: machine.supply for name, machine in setup.machines.items()},
        outlook=calculate_outlook(setup),
    )


def site_forecast(
    inventory: Inventory,
    hosts: Mapping[str, HostBootFacts],
    readiness: HypervisorAndBmcFacts,
    stops: Mapping[str, Observed[float]],
) -> PowerForecast:
    """Build the forecast from host facts, BMC facts and the shutdown times of earlier drills."""
    policies = {name: it.power_restore_policy for name, it in readiness.bmcs.items()}
    return calculate_power_forecast(
        inventory.site, build_power_setup(inventory, hosts, policies, stops)
    )


def format_input_with_source(number: FormattedSimulationInput) -> str:
    """Format an input with its source: ``pve1: shutdown time: 4m10s (ssh pve1: journalctl)``."""
    return f"{number.of}: {number.what}: {number.value or 'unknown'} ({number.source})"


def describe_gaps_by_reason(gaps: Iterable[PowerForecastGap]) -> list[str]:
    """Return one line for each reason, prefixed with the machines that it leaves unproven."""
    machines: dict[str, dict[str, None]] = {}
    for gap in gaps:
        machines.setdefault(gap.why, {})[gap.machine] = None
    return [f"{', '.join(names)}: {why}" for why, names in machines.items()]


def _split_reasons(text: str, missing: Iterable[str]) -> Iterator[str]:
    """Split the joined reasons in ``text`` into those listed in ``missing``, and the remainder.

    Both come from the same forecast, so the match does not depend on any fixed wording.
    """
    for reason in missing:
        if reason in text:
            text = text.replace(reason, "")
            yield reason
    if rest := text.strip("; "):
        yield rest


def _group_remedies(*harms: Mapping[str, PowerFailureCause]) -> tuple[PowerFix, ...]:
    """Return one remedy for each group of machines with the same cause and fix."""
    alike: dict[tuple[str, str], dict[str, PowerFailureCause]] = {}
    for name, loss in (item for losses in harms for item in losses.items()):
        alike.setdefault((loss.cause, loss.fix), {})[name] = loss
    remedies = []
    for (_, first), *others in (losses.items() for losses in alike.values()):
        names = ", ".join(name for name, loss in others if loss.why != first.why)
        remedies.append(PowerFix(first.why + f" (the same for {names})" * bool(names), first.fix))
    return tuple(remedies)


def _find_problems(result: PowerSimulationReport) -> Iterator[PowerProblem]:
    for window in result.windows:
        if window.has_unexpected_loss:
            cut = {name: loss for name, loss in window.hard_cut.items() if not loss.expected}
            machines = tuple(sorted({*window.lost, *cut}))
            yield PowerProblem("window", str(window), machines, _group_remedies(window.lost, cut))
    for need in result.needs:
        if need.battery_runs_out:
            fix = need.fix or f"make {need.machine} start its shutdown earlier, or shut down faster"
            yield PowerProblem("battery", str(need), (need.machine,), (PowerFix("", fix),))
    for kind, race in _races_by_kind(result):
        if not race.unproven:
            margin = f" ({format_duration_compact(race.late_s)} too early)" if race.late_s else ""
            text = re.sub(r"^the ", "The ", f"{race.why}{margin}.")
            fix = race.fix or f"make {race.machine} start its shutdown earlier, or shut down faster"
            machines = (race.machine, race.other) if kind == "nas" else (race.machine,)
            yield PowerProblem(kind, text, machines, (PowerFix("", fix),))
    if result.shortest is not None:
        lost = result.shortest.outcome.lost
        steps = describe_power_history(result.shortest.history)
        text = f"The shortest outage sequence that leaves {join_with_and([*lost])} off: {steps}."
        yield PowerProblem("history", text, tuple(lost), _group_remedies(lost))


def _find_unproven(result: PowerSimulationReport) -> Iterator[PowerForecastGap]:
    for window in result.windows:
        yield from (PowerForecastGap("window", name, why) for name, why in window.unproven.items())
        for name in () if window.has_unexpected_loss else window.close_calls:
            why = (
                f"if mains power returns {window.describe_time_range}, the outcome depends on "
                "polling times of the UPS monitors"
            )
            yield PowerForecastGap(
                "window", name, f"{why}; leave more time between the steps of the shutdown"
            )
    yield from (
        PowerForecastGap("battery", it.machine, it.unproven) for it in result.needs if it.unproven
    )
    yield from (
        PowerForecastGap(kind, it.machine, it.unproven)
        for kind, it in _races_by_kind(result)
        if it.unproven
    )


def _races_by_kind(result: PowerSimulationReport) -> Iterator[tuple[Kind, ShutdownRace]]:
    for race in result.early_cuts:
        yield "cut", race
    for race in result.nas_first:
        yield "nas", race
