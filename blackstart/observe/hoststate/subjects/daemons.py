"""What only a running daemon knows, and the programs that no unit starts."""

from collections.abc import Mapping

from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import ResourceServedByDaemon
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)
lazy from blackstart.observe.hoststate.subjects.boot_jobs import programs_of_jobs


def _compare_daemons(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, ResourceServedByDaemon],
    new: Mapping[str, ResourceServedByDaemon],
) -> None:
    for item, was in old.items():
        if item not in new:
            owner, is_backend = was.owner, was.is_backend
            text = f"{item} {'is down' if is_backend else 'is missing'}"
            text += "; a change at run time may not have been saved" * comparison.rebooted
            fix = comparison.log_command(owner)
            comparison.add_missing(
                "daemons", text, fix, item, owner=owner, before="working", external=is_backend
            )


def _compare_programs(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    """Warn of each program that is gone; it may have been a job that was meant to end."""
    of_jobs = programs_of_jobs(comparison.before)  # the loss of their ports names the job
    for name, place in old.items():
        if name not in new and comparison.rebooted and name not in of_jobs:
            text = f"{name} was started by {place}, and no longer runs"
            fix = f"if it should run after a boot, start {name} from a systemd unit"
            comparison.add_warning("programs", text, name, before="running", fix=fix)


DAEMONS = HostStateTopic(
    "daemons",
    "running configurations",
    _compare_daemons,
    lambda output: {
        name: ResourceServedByDaemon(**it) for name, it in output.agent("daemons").items()
    },
    category=HostStateTopicGroup.SERVICES,
    traits=HostStateTopicFlag.SECONDARY,
)
PROGRAMS = HostStateTopic(
    "programs",
    "programs without a unit",
    _compare_programs,
    lambda output: dict(output.agent("programs")),
    category=HostStateTopicGroup.UNITS,
    traits=HostStateTopicFlag.SECONDARY,
)
