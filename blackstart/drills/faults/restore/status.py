"""Read how far the services of an undo are restored, and why one is not."""

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from blackstart.drills.faults.restore.steps import RestoreServiceStep
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.deadman import START_RECORDS
from blackstart.pace import paced
from blackstart.runtime.redaction import quote_log
lazy from blackstart.drills.faults.restore.roles import find_role_conflict
lazy from blackstart.observe.hoststate.losses.logs import (
    best_line,
    clean_lines,
    read_failure_reason,
)

READ_TIMEOUT_S = paced(30.0)
PER_SERVICE_S = paced(5.0)


class RestoreStepStatus(NamedTuple):
    """The progress of a step.

    ``state`` is ``running``, ``starting``, ``down``, or ``waiting`` for a service that it requires.
    ``needed_attempt`` is the number of the last attempt at which no restart policy was about to
    start the service, or 0.
    """

    step: RestoreServiceStep
    state: str
    attempts: int
    needed_attempt: int


def read_statuses(
    site: SiteDrivers, host: str, steps: Sequence[RestoreServiceStep]
) -> list[RestoreStepStatus]:
    """Read the status of each step in one round trip. Raises ``DriverError``."""
    if not steps:
        return []
    script = "".join(f"{step.status_command()}\n" for step in steps)
    timeout_s = READ_TIMEOUT_S + PER_SERVICE_S * len(steps)
    result = site.runner.run(host, "sh -s", stdin=script, timeout_s=timeout_s)
    try:
        rows = zip(steps, map(str.split, result.stdout.splitlines()), strict=True)
        return [
            RestoreStepStatus(step, state, int(attempts), int(needed_attempt))
            for step, (state, attempts, needed_attempt) in rows
        ]
    except ValueError:
        reason = result.describe_failure()
        raise Rejected(f"{host}: the state of its services could not be read: {reason}") from None


def read_started(
    site: SiteDrivers, host: str, steps: Sequence[RestoreServiceStep]
) -> list[RestoreStepStatus]:
    """Return the status of each service that runs after the undo started it. Does not raise."""
    with suppress(DriverError):
        statuses = read_statuses(site, host, steps)
        return [status for status in statuses if status.attempts and status.state == "running"]
    return []


def describe_unrestored(site: SiteDrivers, host: str, steps: Sequence[RestoreServiceStep]) -> str:
    """Return why these services do not run, with their own errors. Raises ``DriverError``."""
    statuses = read_statuses(site, host, steps)
    sentences = [
        _explain(site, host, status) for status in statuses if status.state in ("down", "starting")
    ]
    if waiting := [status.step.label for status in statuses if status.state == "waiting"]:
        sentences.append(f"waiting for a service that they require: {', '.join(waiting)}")
    return "; ".join(sentences)


def _explain(site: SiteDrivers, host: str, status: RestoreStepStatus) -> str:
    step = status.step
    if conflict := find_role_conflict(site, step.roles):
        return (
            f"{step.label} was not started, because {conflict}; start it yourself once it cannot "
            "become a second primary"
        )
    text = f"{step.label} is {'still starting' if status.state == 'starting' else 'not running'}"
    if status.attempts:
        text += f" after {status.attempts} attempt{'s' if status.attempts > 1 else ''} to start it"
    result = site.runner.run(host, f"cat {step.record}.error", timeout_s=READ_TIMEOUT_S)
    error = quote_log(best_line(clean_lines(result.stdout.splitlines())))
    # systemctl only refers to the journal, whereas an engine knows why a container did not start.
    if step.service and (step.service.manager == "systemd" or not error):
        error = (
            read_failure_reason(site.runner, host, step.service.name, step.service.manager) or error
        )
    return f"{text}: {error}" if error else text


def reset_attempts(site: SiteDrivers, host: str) -> None:
    """Allow new attempts to start the services of a host. Does not raise."""
    with suppress(DriverError):
        site.runner.run(host, f"rm -rf {START_RECORDS}", timeout_s=READ_TIMEOUT_S)
