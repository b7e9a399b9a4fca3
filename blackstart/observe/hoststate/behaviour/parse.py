"""Build the records of behaviour from the agent's report."""

from collections.abc import Mapping
from typing import Any

from blackstart.observe.hoststate.behaviour.model import (
    HostServiceBehaviour,
    LoggedError,
    LogTimeCoverage,
    ServiceBehaviour,
)
from blackstart.observe.hoststate.model import StateReadError
from blackstart.observe.hoststate.subject_base import HostScriptOutput, UnreadableHostStateError
from blackstart.runtime.echoes import without_excerpts
lazy from blackstart.observe.hoststate.agent.behaviour_logs import MOST_TIMES
lazy from blackstart.observe.hoststate.behaviour import templates

_OUTSIDE_S = 0.7


def parse_behaviour(output: HostScriptOutput) -> HostServiceBehaviour:
    """Return what the host's services do. Raises ``UnreadableHostStateError``."""
    report = output.agent("behaviour")
    if "services" not in report:
        raise UnreadableHostStateError(StateReadError.from_report(report))
    return HostServiceBehaviour(
        services={owner: _parse_service(fields) for owner, fields in report["services"].items()},
        now=report["now"],
        taken_at=report["taken_at"],
        # This computer sends its own requests as soon as the agent has reported.
        requests=((report["now"], report["now"] + _OUTSIDE_S), report["requests"]),
        unix_listeners=report.get("unix_listeners"),
        upcoming=report.get("upcoming"),
    )


def _parse_service(fields: Mapping[str, Any]) -> ServiceBehaviour:
    errors: dict[str, LoggedError] = {}
    earlier, logs = set(), {}
    for source, log in fields["logs"].items():
        logs[source] = LogTimeCoverage(since=log["since"], has_start=log["has_start"])
        for entry in log["errors"]:
            message = templates.message_of(entry["line"])
            level = templates.level_of(message, is_marked=entry["is_marked"])
            key = templates.template_digest(message)
            times = [time for time in entry["times"] if time >= fields["start"] - 1]
            if level == "info":
                continue
            if not times:
                earlier.add(key)
                continue
            first_at = min(times) if len(times) < MOST_TIMES else entry.get("first_at", 0)
            if key in errors:
                times, first_at = [*times, *errors[key].times], min(first_at, errors[key].first_at)
            details = map(templates.message_of, entry.get("details", ()))
            errors[key] = LoggedError(
                source=source,
                first_at=first_at,
                times=tuple(sorted(times)[-MOST_TIMES:]),
                category=templates.category_of(message),
                is_severe=level == "severe",
                gives_up=templates.gives_up(message),
                is_of_client=templates.is_of_client(entry["line"]),
                mentions=templates.mentions_in(message),
                line=" ".join(without_excerpts([message, *details])),
            )
    return ServiceBehaviour(
        **{**fields, "logs": logs}, errors=errors, earlier_errors=tuple(sorted(earlier))
    )
