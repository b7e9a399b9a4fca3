"""The precondition that machines without a login answer their probes."""

from collections.abc import Iterator, Mapping

lazy from blackstart.drills.preconditions.problem import PreconditionProblem, PreconditionSeverity
lazy from blackstart.observe.probes.base import ProbeResult


def probe_problems(results: Mapping[str, ProbeResult | Exception]) -> Iterator[PreconditionProblem]:
    """Yield a problem for each subject that failed. A probe that could not be sent is a gap."""
    for subject, result in results.items():
        kind, _, name = subject.partition("/")
        if not isinstance(result, ProbeResult):
            text = f"{subject} could not be probed: {result}"
            yield PreconditionProblem(effect=PreconditionSeverity.GAP, key=name, text=text)
        elif not result.ok:
            failure = f"{name} does not answer a ping" if kind == "node" else f"{subject} is down"
            yield PreconditionProblem(
                effect=PreconditionSeverity.BLOCKS,
                key=name,
                text=f"{failure} ({result.detail})",
                fix=f"check that {name} is running, and that its address in the inventory is right",
            )
