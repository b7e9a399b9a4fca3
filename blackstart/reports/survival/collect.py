"""Select the stored drills that decide the table, and combine their results."""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date
from pathlib import Path

from blackstart.drills.safety import journal
from blackstart.drills.safety.drill_cache import READ_ERRORS, PerDrillResultCache
from blackstart.drills.safety.journal_steps import FaultHealed, FaultPlanned, OfflineCompared
from blackstart.errors import BlackstartError, JournalError
from blackstart.model.faults.table import faults, kind_of
from blackstart.model.outages.subjects import ProbeTargetTreeNode, subjects_of
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.values.observed import Record
from blackstart.reports.drill.directory import read_subjects
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.findings.store import FindingStore, load_current_findings
from blackstart.reports.survival.affected import FaultScope
from blackstart.reports.survival.cells import results_by_service
from blackstart.reports.survival.failures import DrillFindings
from blackstart.reports.survival.machines import (
    ObservedMachine,
    machines_of_drill,
    machines_of_verify,
)
from blackstart.reports.survival.model import (
    MEMORY,
    OOM_KILL,
    FailureState,
    ServiceDrillResult,
    ServiceId,
    ServiceOutcome,
    ServiceSurvivalRow,
    ServiceSurvivalTable,
)
from blackstart.reports.survival.outcomes import DrillOutcomes, declared_service
from blackstart.reports.survival.providers import find_provider
from blackstart.runtime.directories import VERIFIED, site_path


class _DrillFilter(Record):
    """What decides whether a drill counts for the table.

    Attributes:
        outcome: Equal for drills that show the same; empty for one that shows nothing.
    """

    site: str
    started: str
    has_real_fault: bool
    outcome: str


_Stored = tuple[Path, _DrillFilter]


def survival_of_site(inventory: Inventory, drills: Path, today: date) -> ServiceSurvivalTable:
    """Return the table of an inventory's site. An unreadable drill proves nothing in it."""
    return _build(inventory.site, drills, site_path(VERIFIED), inventory, today)


def survival_of_drills(
    site: str, drills: Path, today: date, inventory: Inventory | None = None
) -> ServiceSurvivalTable:
    """Return the table of a site whose record is beside ``drills``, even without its inventory."""
    return _build(site, drills, drills.absolute().parent / VERIFIED.name, inventory, today)


def _stored_drills(drills: Path, site: str) -> list[_Stored]:
    """Return the site's real drills that injected a fault, oldest first."""
    stored: list[_Stored] = []
    with suppress(JournalError):
        every = _SELECTIONS.readable(file.parent for file in journal.journals(drills)).items()
        stored = [(path, own) for path, own in every if own.site == site and own.has_real_fault]
    return sorted(stored, key=lambda drill: drill[1].started)


def _build(
    site: str, directory: Path, verified: Path, inventory: Inventory | None, today: date
) -> ServiceSurvivalTable:
    stored = _stored_drills(directory, site)
    store = FindingStore(site=site)
    with suppress(BlackstartError, OSError):  # the site's status reports it
        store = load_current_findings(directory, site, inventory)
    findings = DrillFindings(store, inventory, today)
    failed = findings.failed_later
    drills = [drill for path in _distinct(stored) if (drill := _read_outcomes(path, failed))]
    states = [drill.reach.machines for drill in drills]
    if stored and not (drills and drills[-1].directory == stored[-1][0]):
        states.append(machines_of_drill(stored[-1][0]))
    latest = {name: machine for machines in states for name, machine in machines.items()}
    for machine in machines_of_verify(verified / "states" / site):
        states.append({machine.name: machine})
        if machine.state.taken_at >= latest.get(machine.name, machine).state.taken_at:
            latest[machine.name] = machine

    subjects = subjects_of(inventory) if inventory else _latest_subjects(stored)
    current = dict(_current_machines(latest, subjects))
    results = results_by_service(drills, states, findings)
    services = {ServiceId(host, name) for host in current for name in current[host].services}
    services |= {service for subject in subjects if (service := declared_service(subject))}
    services |= {
        service
        for service in _notable_services(drills, results)
        if service.host in current and current[service.host].has(service.name)
    }
    services |= {service for service, cells in results.items() if _needs_attention(cells)}
    columns = {drill.reach.column for drill in drills}
    columns |= set(_consented_columns(inventory, today)) if inventory else set()
    order = list(faults())
    order.insert(order.index(MEMORY) + 1, OOM_KILL)

    def row_of(service: ServiceId) -> ServiceSurvivalRow:
        machine = latest.get(service.host)
        return ServiceSurvivalRow(
            host=service.host,
            service=service.name,
            results=results.get(service, {}),
            provider=find_provider(service, current, inventory),
            local_name=machine.local_name(service.name) if machine else service.name,
        )

    return ServiceSurvivalTable(
        site=site,
        faults=(*(name for name in order if name in columns), *sorted(columns - {*order})),
        rows=tuple(map(row_of, sorted(services))),
        unlisted=tuple(map(row_of, sorted(results.keys() - services))),
    )


def _distinct(stored: Sequence[_Stored]) -> list[Path]:
    """Return the drills that show something, without those that a later one has repeated.

    Reading a drill's host states takes far longer than reading its summary.
    """
    latest: dict[str, Path] = {}
    for directory, drill in stored:
        if drill.outcome:
            latest.pop(drill.outcome, None)
            latest[drill.outcome] = directory
    return list(latest.values())


def _read_selection(directory: Path) -> _DrillFilter:
    summary = stored_summary(directory)
    judgements = (item for item in summary.invariants if item.verdict is not Verdict.PASS)
    rows = (row for host in summary.hosts for row in host.rows)
    plans = (step.plan for step in journal.read(directory / journal.FILE_NAME).all(FaultPlanned))
    scopes = (FaultScope(plan, summary.strength, {}) for plan in plans)
    outcome = (
        summary.scenario,
        summary.verdict,
        [(scope.column, scope.broken) for scope in scopes],
        summary.targets,
        summary.strength.describe(),
        sorted({(item.name, item.target, item.verdict, item.path) for item in judgements}),
        sorted({row.path for row in rows if row.result != "warning"}),
        {
            host.host: [host.coverage.compared.get(kind) for kind in ("unit", "container", "guest")]
            for host in summary.hosts
            if host.coverage
        },
    )
    return _DrillFilter(
        site=summary.site,
        started=summary.started,
        has_real_fault=summary.kind is SiteKind.REAL and summary.marks.injected_at is not None,
        outcome="" if kind_of(summary.fault).beside else json.dumps(outcome, sort_keys=True),
    )


_SELECTIONS = PerDrillResultCache("survival", _DrillFilter, _read_selection)


def _read_outcomes(directory: Path, failed_boots: Collection[str]) -> DrillOutcomes | None:
    with suppress(*READ_ERRORS):
        summary = stored_summary(directory)
        entries = journal.read(directory / journal.FILE_NAME)
        plan, *later = (step.plan for step in entries.all(FaultPlanned))
        then = tuple(dict.fromkeys(f"{item.fault} of {item.target}" for item in later))
        reach = FaultScope(plan, summary.strength, machines_of_drill(directory))
        healed_at = entries.first_or_default(FaultHealed).at
        has_failed_later = summary.verdict is not Verdict.FAIL and summary.id in failed_boots
        subjects = read_subjects(directory)
        losses = tuple(loss for step in entries.all(OfflineCompared) for loss in step.result.losses)
        return DrillOutcomes(
            directory, summary, reach, subjects, then, healed_at, has_failed_later, losses
        )
    return None


def _latest_subjects(stored: Sequence[_Stored]) -> tuple[ProbeTargetTreeNode, ...]:
    return next(filter(None, (read_subjects(directory) for directory, _ in reversed(stored))), ())


def _current_machines(
    machines: Mapping[str, ObservedMachine], subjects: Sequence[ProbeTargetTreeNode]
) -> Iterator[tuple[str, ObservedMachine]]:
    """Yield the machines that still belong to the site."""
    declared = {subject.name for subject in subjects}
    for name, machine in machines.items():
        host = machine.parent or name
        if {f"node/{host}", f"guest/{host}"} & declared:
            guest = f"guest {name}"
            if not machine.parent or f"guest/{name}" in declared or machines[host].has(guest):
                yield name, machine


def _notable_services(
    drills: Sequence[DrillOutcomes],
    results: Mapping[ServiceId, Mapping[str, Sequence[ServiceDrillResult]]],
) -> Iterator[ServiceId]:
    """Yield the services that have failed or were a target, which may not run or be plumbing."""
    for drill in drills:
        yield from (ServiceId(drill.reach.target, name) for name in drill.reach.broken)
    for service, cells in results.items():
        if any(cell[0].outcome is ServiceOutcome.FAILED for cell in cells.values()):
            yield service


def _needs_attention(cells: Mapping[str, Sequence[ServiceDrillResult]]) -> bool:
    """Return whether a finding keeps a row in the table, even if its service is unknown or gone."""
    states = {result.finding for cell in cells.values() for result in cell}
    return not states <= {None, FailureState.CLOSED}


def _consented_columns(inventory: Inventory, today: date) -> Iterator[str]:
    for target in (*inventory.nodes, *inventory.guests):
        for fault, consent in inventory.may_break(target).items():
            if consent.until >= today and kind_of(fault).has_drill and not kind_of(fault).beside:
                yield fault
                if fault == MEMORY and consent.units:
                    yield OOM_KILL
