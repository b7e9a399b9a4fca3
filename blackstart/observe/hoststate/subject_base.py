"""What a subject consists of, and helpers for its parser."""

import re
import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum, Flag, auto
from typing import Any

from blackstart.drivers.sections import ScriptSection, ScriptSectionOutput
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import NOT_READ, StateReadError

Lines = tuple[str, ...]
_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d")


class UnreadableHostStateError(Exception):
    """A part of the state cannot be read, for the reason in the message."""

    def __init__(self, error: StateReadError | str) -> None:
        self.error = StateReadError(error) if isinstance(error, str) else error
        super().__init__(self.error.reason)


@dataclass(frozen=True, slots=True)
class HostScriptOutput:
    """What a host printed: the script's sections, and the agent's ``report`` or its error."""

    sections: Mapping[str, ScriptSectionOutput]
    report: Mapping[str, Any] | StateReadError = NOT_READ

    def lines(self, section: str) -> Lines:
        """Return a section's lines. Raises ``UnreadableHostStateError``.

        A script prints ``unknown REASON`` if it failed, and ``unavailable REASON`` if this host
        cannot provide the part at all.
        """
        answer = self.sections[section]
        if answer.error is not None:
            raise UnreadableHostStateError(answer.error)
        for line in (*answer.lines[:1], *answer.lines[-1:]):
            word, _, reason = line.partition(" ")
            if word in ("unknown", "unavailable"):
                raise UnreadableHostStateError(
                    StateReadError.unavailable(reason) if word == "unavailable" else reason
                )
        return answer.lines

    def agent(self, key: str) -> Mapping[str, Any]:
        """Return a part of the agent's report. Raises ``UnreadableHostStateError``."""
        if isinstance(self.report, StateReadError):
            raise UnreadableHostStateError(self.report)
        if error := self.report.get("errors", {}).get(key):
            raise UnreadableHostStateError(error)
        part: Mapping[str, Any] = self.report[key]
        return part


class HostStateTopicGroup(Enum):
    """A group of subjects that twins and upgrades report under one check."""

    SYSTEM = auto()
    UNITS = auto()
    PORTS = auto()
    CONTAINERS = auto()
    GUESTS = auto()
    MOUNTS = auto()
    ADDRESSES = auto()
    SERVICES = auto()
    DATABASES = auto()
    DIRECTORIES = auto()
    NETWORK_SETTINGS = auto()
    PACKAGES = auto()
    MODULES = auto()
    FILES = auto()
    CLUSTERS = auto()
    OTHER = auto()


class HostStateTopicFlag(Flag):
    """How the methods treat a subject.

    Attributes:
        SECONDARY: It can be read on any host, so it does not show that its category was compared.
        NEEDS_REQUESTS: It is empty with ``compare.requests: false``.
        PREVENTIVE_FIXES: All its fixes also apply to a host that has lost nothing yet.
    """

    NONE = 0
    SECONDARY = auto()
    NEEDS_REQUESTS = auto()
    PREVENTIVE_FIXES = auto()


@dataclass(frozen=True, slots=True)
class HostStateTopic:
    """One part of a host's state.

    Attributes:
        name: Its field in ``HostState``, and its name in ``tolerate:`` paths.
        title: Its name in messages.
        compare: Adds the differences between two of its values to a comparison.
        parse: Builds its value from a host's output.
        sections: Its part of the script; none if the agent reads it.
        counts: The noun for its items, and a function that counts those which are compared.
    """

    name: str
    title: str
    compare: Callable[[HostStateChangesBuilder, Any, Any], None]
    parse: Callable[[HostScriptOutput], Any]
    sections: tuple[ScriptSection, ...] = ()
    counts: tuple[str, Callable[[Any], int]] | None = None
    category: HostStateTopicGroup = HostStateTopicGroup.OTHER
    traits: HostStateTopicFlag = HostStateTopicFlag.NONE


def lines_with_tag(lines: Lines, tag: str) -> list[str]:
    """Return the rest of each line that begins with a word."""
    return [line.removeprefix(f"{tag} ") for line in lines if line.startswith(f"{tag} ")]


def seconds_since(now: int, timestamp: str) -> int | None:
    """Return the seconds from a UTC timestamp to ``now``, or ``None`` if it has no valid time."""
    match = _TIME.search(timestamp)
    if match is None:
        return None
    return now - int(datetime.fromisoformat(match[0]).replace(tzinfo=UTC).timestamp())


def journal_command(unit: str) -> Fix:
    """Return the command that shows what a system unit has logged in this boot."""
    return Fix.advice("", f"journalctl -b -n 50 -u {shlex.quote(unit)}")


def status_command(unit: str) -> Fix:
    """Return the command that shows a unit's state and its latest log lines."""
    return Fix.advice("", f"systemctl status -- {shlex.quote(unit)}")
