"""Read from the journal when each unit and container started, was ready and ended in this boot."""

import json
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.model.hosts.races import NAMES, NETWORK
from blackstart.observe.hoststate.model import HostState

_EVENTS = {
    "7d4958e842da4a758f6c1cdc7b36dcc5": "starting",
    "39f53479d3a045ac8e11786248231fbf": "started",
    "d9b373ed55a64feb8242e02dbe79a49c": "failed",
    "7ad2d189f7e94e70a38c781354912448": "ended",
    "9d1aaa27d60140bd96365438aad20286": "stopped",
}
"""The ids of systemd's messages, which are stable where their texts are not."""
MOST_EVENTS = 4000
TIMELINE = sections.shell_section(
    "timeline",
    60,
    "journalctl -b -q --no-pager -o json --output-fields=UNIT,MESSAGE_ID _PID=1 "
    + " ".join(f"MESSAGE_ID={message}" for message in _EVENTS)
    + f" | head -n {MOST_EVENTS}",
)
_TARGETS = {"network-online.target": NETWORK, "nss-lookup.target": NAMES}


@dataclass(slots=True)
class ServiceStartAttempt:
    """One run of a unit or container. Times are seconds on the host's monotonic clock."""

    start: float
    ready: float | None = None
    end: float | None = None


@dataclass(frozen=True, slots=True)
class BootTimeline:
    """The attempts of each unit, container and provider in one boot, the earliest first."""

    attempts: Mapping[str, list[ServiceStartAttempt]] = field(default_factory=dict)

    def started_at(self, name: str) -> float | None:
        """Return when something was first started."""
        return next((attempt.start for attempt in self.attempts.get(name, ())), None)

    def ready_at(self, name: str) -> float | None:
        """Return when systemd first considered something started."""
        return next(filter(None, (attempt.ready for attempt in self.attempts.get(name, ()))), None)

    def margin_s(self, consumer: str, provider: str) -> float | None:
        """Return how long before a consumer's first start its provider was ready."""
        start, ready = self.started_at(consumer), self.ready_at(provider)
        return None if start is None or ready is None else start - ready


def read_timeline(runner: CommandRunner, host: str, state: HostState) -> BootTimeline:
    """Read the timeline of the boot in which ``state`` was read. Raises ``DriverError``."""
    timeout_s = sections.max_duration_s([TIMELINE]) + sections.LOGIN_S
    answers = sections.run(runner, host, [TIMELINE], timeout_s=timeout_s)
    return parse_timeline(answers[TIMELINE.name].lines, state)


def parse_timeline(lines: Iterable[str], state: HostState) -> BootTimeline:
    """Parse the output of ``TIMELINE``. A container without a scope has only its present run."""
    containers = (state.containers.value or {}).items()
    owners = {container.id[:12]: f"container {key}" for key, container in containers}
    attempts: dict[str, list[ServiceStartAttempt]] = {}
    for line in lines:
        with suppress(ValueError, KeyError, TypeError):
            entry = json.loads(line)
            unit, at = entry["UNIT"], int(entry["__MONOTONIC_TIMESTAMP"]) / 1e6
            scope = re.fullmatch(r"docker-(\w{12})\w*\.scope", unit)
            name = owners[scope[1]] if scope else _TARGETS.get(unit, unit)
            _add_event(attempts.setdefault(name, []), _EVENTS[entry["MESSAGE_ID"]], at)
    services = state.behaviour.value.services if state.behaviour.value else {}
    for owner, service in services.items() if attempts else ():
        if owner.startswith("container "):
            attempts.setdefault(owner, [ServiceStartAttempt(service.start, service.start)])
    return BootTimeline(attempts)


def _add_event(attempts: list[ServiceStartAttempt], event: str, at: float) -> None:
    last = attempts[-1] if attempts else None
    if event == "starting":
        attempts.append(ServiceStartAttempt(at))
    elif event != "started":
        if last is not None and last.end is None:
            last.end = at
    elif last is not None and last.ready is None:
        last.ready = at
    else:  # a simple service is started at once
        attempts.append(ServiceStartAttempt(at, at))
