"""The precondition that machines without a login answer their probes."""

from __future__ import annotations

from collections.abc import Collection

from blackstart.drills.preconditions.problem import PreconditionProblem, PreconditionSeverity
from blackstart.drivers.base import SiteDrivers
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.runner import ProbeRunner


def probe_problems(site: SiteDrivers, subjects: Collection[str]) -> list[PreconditionProblem]:
    """Probe these subjects, and return a problem for each that fails three requests.

    A probe that this computer cannot send is a gap. A simulation has no probes to send.
    """
    probes = site.probes() if subjects else None
    if not isinstance(probes, ProbeRunner):
        return []
    problems = []
    for subject, result in probes.ask_once(probes.subjects() & {*subjects}).items():
        kind, _, name = subject.partition("/")
        if not isinstance(result, ProbeResult):
            text = f"{subject} could not be probed: {result}"
            problems.append(
                PreconditionProblem(effect=PreconditionSeverity.GAP, key=name, text=text)
            )
        elif not result.ok:
            failure = f"{name} does not answer a ping" if kind == "node" else f"{subject} is down"
            problem = PreconditionProblem(
                effect=PreconditionSeverity.BLOCKS,
                key=name,
                text=f"{failure} ({result.detail})",
                fix=f"check that {name} is running, and that its address in the inventory is right",
            )
            problems.append(problem)
    return problems
