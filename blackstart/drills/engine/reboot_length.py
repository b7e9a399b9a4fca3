"""Require that an outage which stands for a node's reboot lasts as long as that reboot."""

from collections.abc import Iterable
from dataclasses import replace
from itertools import pairwise

from blackstart.drills.faults.nas_servers import NFS_UNITS, SMB_UNITS
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.parameters import DURATION
from blackstart.model.faults.strength import (
    FaultParameterRequirement,
    RealisticFaultCriteria,
    duration_beyond,
)
from blackstart.model.values.durations import format_duration
from blackstart.predict.forecast.model import PastDrill
from blackstart.predict.forecast.past_boots import PastBoots
lazy from blackstart.predict.forecast.read_boots import past_boots

MIN_OUTAGE_S = 120.0
"""The shortest realistic outage, in which a job that runs every minute runs at least once."""


def with_reboot_requirements(
    site: SiteDrivers, options: DrillOptions, event: RealisticFaultCriteria
) -> RealisticFaultCriteria:
    """Return the event with the durations that the reboots of its ``servers`` require."""
    if not event.servers:
        return event
    measured = _measure_reboots(site, options, event.servers)
    requirements, context = [], event.context
    if measured:
        node, seconds = max(measured.items(), key=lambda entry: entry[1])
        length = format_duration(seconds)
        text = f"an outage as long as a reboot of {node} ({length})"
        requirements.append(
            FaultParameterRequirement(DURATION.name, duration_beyond(seconds), text)
        )
        context = f"{node} takes {length} to reboot"
    if unknown := ", ".join(node for node in event.servers if node not in measured):
        text = f"an outage as long as a reboot of {unknown} (never measured; 2m assumed)"
        requirements.append(FaultParameterRequirement(DURATION.name, MIN_OUTAGE_S, text))
    elif duration_beyond(max(measured.values())) < MIN_OUTAGE_S:
        text = "an outage that a job which runs every minute is sure to meet (2m)"
        requirements.append(FaultParameterRequirement(DURATION.name, MIN_OUTAGE_S, text))
    return replace(event, requirements=(*event.requirements, *requirements), context=context)


def _measure_reboots(
    site: SiteDrivers, options: DrillOptions, nodes: tuple[str, ...]
) -> dict[str, float]:
    """Return each node's last reboot time in its journal or in a drill, whichever is longer."""
    if site.simulated:  # a simulated drill must be repeatable
        return {}
    earlier = options.past_drills(site.inventory.site)
    journals = {node: fact.value for node, fact in past_boots(site, nodes).items()}
    lengths = {
        node: max(drilled_reboot_s(earlier, node), logged_reboot_s(journals.get(node)))
        for node in nodes
    }
    return {node: seconds for node, seconds in lengths.items() if seconds}


def drilled_reboot_s(drills: Iterable[PastDrill], node: str) -> float:
    """Return how long a node and its services were down in its last reboot drill, or 0."""
    seconds = 0.0
    for drill in drills:
        measured = drill.measured.seen
        outages = [
            measured[name] for name in (f"node/{node}", f"services/{node}") if name in measured
        ]
        ends = [outage.upper_s for outage in outages if outage.upper_s is not None]
        if (drill.occasion.fault, drill.occasion.target) == ("reboot", node) and ends:
            seconds = max(ends) - min(outage.gone_s for outage in outages)
    return seconds


def logged_reboot_s(journal: PastBoots | None) -> float:
    """Return the time from the last logged reboot's start until the file servers ran, or 0."""
    seconds = 0.0
    for previous, boot in pairwise(journal.boots if journal else ()):
        if previous.shutdown is None or boot.gap_s is None or not boot.is_typical:
            continue
        started = [
            boot.units[unit].done_s for unit in (*NFS_UNITS, *SMB_UNITS) if unit in boot.units
        ]
        if (ready_s := max(started, default=boot.finished_s)) is not None:
            seconds = previous.shutdown.took_s + boot.gap_s + ready_s
    return seconds
