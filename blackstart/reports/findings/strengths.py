"""Keep a drill's finding open until a drill passes that is as strong as each of its failures.

That strength is the one of the finding's latest drill, raised by the ``--set`` options that repeat
the drill. The options outlast the drill's directory.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from blackstart.model.faults.parameters import BY_NAME, Value, strongest
from blackstart.model.faults.strength import FaultStrength
from blackstart.reports.drill.twin_drills import drill_directory
from blackstart.reports.findings.drill_runs import read_summary
from blackstart.reports.findings.tracked_finding import RecordedRun, TrackedFinding
lazy from blackstart.reports.findings.drill_losses import with_lost_services

SET = "--set"
STRONGER = "; in a stronger drill: "
"""Separates the problem of the latest failure from that of an earlier, stronger one."""


def required_strength(drills: Path, finding: TrackedFinding) -> FaultStrength:
    """Return the strength that a pass needs in order to close a finding."""
    summary = read_summary(drill_directory(drills, finding.details.drill))
    latest = summary.strength if summary else FaultStrength()
    return latest.model_copy(update={"values": latest.values | dict(_settings(finding))})


def is_too_weak(drills: Path, finding: TrackedFinding, run: RecordedRun) -> bool:
    """Return whether a drill was weaker than a failure of an open finding."""
    if finding.closed is not None or not finding.details.drill:
        return False
    return not run.strength.covers(required_strength(drills, finding))


def with_stronger_failure(
    drills: Path, earlier: TrackedFinding, latest: TrackedFinding, run: RecordedRun
) -> TrackedFinding:
    """Return a finding that failed again in ``run``, with what that drill was too weak to test."""
    if not is_too_weak(drills, earlier, run):
        return latest
    required, own = required_strength(drills, earlier), run.strength
    sides = (own.defaults | required.values, required.defaults | own.values)
    values = {
        name: strongest(side[name] for side in sides if name in side)
        for name in sides[0] | sides[1]
    }
    implied = {name: value for name, value in own.defaults.items() if own.values.get(name) == value}
    settings = FaultStrength(values=values, defaults=implied).options()
    services = (with_lost_services(drills, item).details.services for item in (earlier, latest))
    update = {
        "options": (*_without_settings(latest.details.options), *settings),
        "services": tuple(sorted({name for names in services for name in names})),
    }
    stronger = earlier.problem.rpartition(STRONGER)[2]
    problem = STRONGER.join(dict.fromkeys((latest.problem, stronger)))
    return latest.model_copy(
        update={"problem": problem, "details": latest.details.model_copy(update=update)}
    )


def describe_settings(finding: TrackedFinding) -> str:
    """Return the values that the finding's drill must be repeated with, or ``""``."""
    return FaultStrength(values=dict(_settings(finding))).describe()


def _settings(finding: TrackedFinding) -> Iterator[tuple[str, Value]]:
    for option, argument in pairwise(finding.details.options):
        name, _, text = argument.partition("=")
        if option == SET and name in BY_NAME:
            with suppress(ValueError):
                yield name, BY_NAME[name].parse(text)


def _without_settings(options: Sequence[str]) -> Sequence[str]:
    """Return the options of the test suites, which precede those of the strength."""
    return options[: options.index(SET)] if SET in options else options
