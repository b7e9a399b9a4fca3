"""Compare two states of a host. This is a pure function of its arguments.

A *loss* is something that worked before and does not now. A *doubt* is an observed sign of a loss
that cannot be confirmed. A *warning* is a difference that may be intended. Much changes with every
boot and is none of these, such as random ports and sessions.
"""

from collections.abc import Iterable
from typing import Any

from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.changes import HostStateChanges, StateRegression
from blackstart.observe.hoststate.changes_builder import (
    HostStateChangesBuilder,
    StateComparisonOptions,
)
from blackstart.observe.hoststate.comparing.gaps import describe_gaps, gaps_of
from blackstart.observe.hoststate.comparing.lost_needs import add_lost_needs
from blackstart.observe.hoststate.comparing.offline import excuse_expected_losses
from blackstart.observe.hoststate.guests.compare import compare_guests
from blackstart.observe.hoststate.guests.resources import drop_guest_resources
from blackstart.observe.hoststate.kubernetes.attribution import attribute_to_workloads
from blackstart.observe.hoststate.model import (
    NOT_READ,
    HostState,
    StateReadErrorKind,
    error_kind,
    error_reason,
)
from blackstart.observe.hoststate.storage.readers import compare_share_readers
from blackstart.observe.hoststate.subject_base import HostStateTopic
from blackstart.observe.hoststate.subjects import SUBJECTS
from blackstart.observe.hoststate.subjects.clusters import compare_clusters
from blackstart.observe.hoststate.subjects.forwarders import compare_forwarders
from blackstart.observe.hoststate.subjects.previous_boot import check_interrupted_jobs
lazy from blackstart.observe.hoststate.subjects.custom import custom_subject

__all__ = [
    "HostStateChanges",
    "StateComparisonOptions",
    "StateRegression",
    "compare",
    "without_variation",
]


def compare(
    before: HostState, after: HostState, rules: StateComparisonOptions | None = None
) -> HostStateChanges:
    """Compare two states: what was lost, what changed, and what could not be determined."""
    comparison = HostStateChangesBuilder(before, after, rules or StateComparisonOptions())
    compare_guests(comparison, compare)
    parts = [(topic, getattr(before, topic.name), getattr(after, topic.name)) for topic in SUBJECTS]
    parts += [
        (custom_subject(name), old, after.custom.get(name, NOT_READ.as_part("")))
        for name, old in before.custom.items()
    ]
    comparison.gaps += gaps_of(before)
    for subject, old, new in parts:
        if subject.name in comparison.rules.omit or StateReadErrorKind.NOT_READ in map(
            error_kind, (old, new)
        ):
            continue
        if old.known and new.known:
            subject.compare(comparison, old.value, new.value)
            if subject.counts:
                comparison.counts[subject.counts[0]] += subject.counts[1](old.value)
        elif error_kind(old) is StateReadErrorKind.UNAVAILABLE:
            comparison.add_gap("", subject.title, error_reason(old))
        else:
            comparison.unread.append(_unread(subject, old, new, comparison.rules))

    compare_forwarders(comparison)
    _add_restart_loops(comparison)
    check_interrupted_jobs(comparison)
    compare_share_readers(comparison)
    attribute_to_workloads(comparison)
    drop_guest_resources(comparison)
    compare_clusters(comparison)
    add_lost_needs(comparison)
    for what, why in (after.failures | before.failures).items():
        is_final = what in before.failures
        when = comparison.rules.labels[0 if is_final else 1]
        text = f"{what} could not be read {when}: {why}"
        comparison.unread.append(
            StateRegression(part="unread", text=text, subject=what.split()[-1], final=is_final)
        )
    excuse_expected_losses(comparison)

    def steady(problems: Iterable[StateRegression]) -> tuple[StateRegression, ...]:
        return tuple(problem for problem in problems if problem.key not in before.varying)

    return HostStateChanges(
        **comparison.fields,
        rebooted=comparison.rebooted,
        notes=tuple(comparison.notes),
        moves=tuple(comparison.moves),
        lost=steady(comparison.lost),
        pending=steady(comparison.pending),
        warnings=steady(comparison.warnings),
        unread=tuple(comparison.unread),
        compared=dict(sorted((+comparison.counts).items(), key=lambda pair: pair[0] != "guest")),
        ages={key: age_s for key, age_s in comparison.ages.items() if key not in before.varying},
        uncompared=(*comparison.uncompared, *describe_gaps(comparison.gaps)),
    )


def _add_restart_loops(comparison: HostStateChangesBuilder) -> None:
    """Record the loops that only a series of reads has shown."""
    for key in comparison.after.restarting:
        if all(problem.key != key for problem in comparison.lost):
            part, _, name = key.partition("/")
            owner = f"container {name}" if part == "containers" else name or part
            fix = comparison.log_command(owner) if part in ("units", "containers") else ""
            comparison.pending = [problem for problem in comparison.pending if problem.key != key]
            comparison.add_restart_loop(part, f"{owner} restarts in a loop", fix, name)


def _unread(
    subject: HostStateTopic, old: Observed[Any], new: Observed[Any], rules: StateComparisonOptions
) -> StateRegression:
    when, part = (rules.labels[1], new) if old.known else (rules.labels[0], old)
    text = f"the {subject.title} could not be read {when}: {error_reason(part)}"
    return StateRegression(part=subject.name, text=text, final=not old.known)


def without_variation(first: HostState, second: HostState) -> HostState:
    """Return the second of two reads, with the items marked that changed by themselves.

    Something that only improved between the reads, such as a service that has finished starting,
    is still compared.
    """
    changes = compare(first, second)
    varying = {problem.key for problem in (*changes.lost, *changes.doubts, *changes.warnings)}
    varying |= {
        problem.key for problem in compare(second, first).lost if problem.part in _FLUCTUATING
    }
    return second.model_copy(update={"varying": tuple(sorted(varying))})


_FLUCTUATING = ("answers", "databases", "directories", "firewall", "ports")
