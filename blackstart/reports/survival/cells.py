"""Combine the outcomes of all drills into the results that still count for each service."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from blackstart.reports.survival.changes import describe_change
from blackstart.reports.survival.failures import DrillFindings
from blackstart.reports.survival.machines import ObservedMachine
from blackstart.reports.survival.model import (
    ServiceDrillResult,
    ServiceId,
    ServiceOutcome,
    importance,
)
from blackstart.reports.survival.outcomes import DrillOutcomes


def results_by_service(
    drills: Sequence[DrillOutcomes],
    states: Sequence[Mapping[str, ObservedMachine]],
    findings: DrillFindings,
) -> dict[ServiceId, dict[str, tuple[ServiceDrillResult, ...]]]:
    """Return each service's results by column. ``states`` begins with those of the ``drills``."""
    cells: dict[ServiceId, dict[str, list[ServiceDrillResult]]] = defaultdict(
        lambda: defaultdict(list)
    )
    for service, index in _valid_results(drills, findings):
        drill = drills[index]
        result = drill.result_for(service)
        update: dict[str, object] = {"changed": _first_change(service, states[index:])}
        if result.outcome is ServiceOutcome.FAILED:
            if findings.is_disproved(drill):
                continue
            update["finding"] = findings.state_of(drill, service)
        cells[service][drill.reach.column].append(result.model_copy(update=update))
    return {
        service: {column: tuple(sorted(cell, key=importance)) for column, cell in row.items()}
        for service, row in cells.items()
    }


def _valid_results(
    drills: Sequence[DrillOutcomes], findings: DrillFindings
) -> Iterator[tuple[ServiceId, int]]:
    """Yield each service with the index of each drill whose result no later one has replaced.

    Once a scenario has concerned a service, its later runs do too: a client that failed in one run
    may have had no open connection before the next. An unproven result counts only until its drill
    is repeated.
    """
    newest = {
        (drill.summary.scenario, drill.reach.column, drill.targets): drill for drill in drills
    }
    series: dict[tuple[ServiceId, str, str, str], list[int]] = defaultdict(list)
    for index, drill in enumerate(drills):
        scenario = drill.summary.scenario
        is_repeated = newest[scenario, drill.reach.column, drill.targets] is not drill
        for service, (outcome, _) in drill.outcomes.items():
            if is_repeated and outcome is ServiceOutcome.UNPROVEN:
                continue
            key = service, scenario, drill.reach.column, drill.reach.target_for(service)
            if key in series or drill.concerns(service):
                series[key] = [
                    old for old in series[key] if _outlasts(drills[old], drill, service, findings)
                ]
                series[key].append(index)
    for (service, *_), indexes in series.items():
        yield from ((service, index) for index in indexes)


def _outlasts(
    earlier: DrillOutcomes, later: DrillOutcomes, service: ServiceId, findings: DrillFindings
) -> bool:
    """Return whether a service's result still counts after a later drill of the same scenario."""
    earlier_outcome, _ = earlier.outcomes[service]
    later_outcome, _ = later.outcomes[service]
    if later_outcome is ServiceOutcome.UNPROVEN:
        return True
    if later_outcome is ServiceOutcome.FAILED and earlier_outcome is not ServiceOutcome.FAILED:
        return False
    if findings.open_ids(earlier, service) - findings.open_ids(later, service):
        return True
    return not later.summary.strength.covers(earlier.summary.strength)


def _first_change(service: ServiceId, states: Sequence[Mapping[str, ObservedMachine]]) -> str:
    """Return how a service has changed since the first of these states."""
    if service.host not in states[0]:
        return ""
    earlier = states[0][service.host]
    later = (machines[service.host] for machines in states[1:] if service.host in machines)
    return next(
        filter(None, (describe_change(service.name, earlier, machine) for machine in later)), ""
    )
