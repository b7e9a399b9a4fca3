"""Read what active services need, whether systemd accepts their units, and what has changed.

Formats: systemd.exec(5), ldd(1), and the messages of ``systemd-analyze verify``.

The reads of all services' programs share one timeout, so a few that hang can leave the rest
unproven.
"""

import re
import shlex
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal

from blackstart.drivers.sections import (
    HIDDEN,
    ShellScriptFile,
    UnexpectedOutputError,
    shell_section,
)
from blackstart.model.hosts.services import (
    InvalidSystemdUnit,
    MissingServiceDependency,
    ServiceWithChangedFiles,
)
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.read_only_namespace import with_read_only_mounts
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines
from blackstart.observe.collect.host.unit_settings import for_each_service

STARTUP_S = 1.0
"""A file that changes within this time of a service's start was written by the start itself."""

_SH = ShellScriptFile(__file__)
_PROBE = "import sys; del sys.path[0]\n" + Path(__file__).with_name("python_probe.py").read_text()
"""The source of ``python_probe``, which first drops the service's directory from sys.path."""
_DEFAULT = "default target: "
_RUNTIME_MASK = "masked until the next boot: "
_NOT_PLANNED = re.compile(r"(\S+): Failed to create \S+/start: (.*)")
_OF_A_UNIT = re.compile(r"Unit (\S+) (is masked|not found|has a bad unit|failed to load).*")
_REFUSED = re.compile(r"(\S+): (.*Refusing\.|Unit configuration has fatal error.*)")
_DELETED = re.compile(r"\S+: Job (\S+)/start deleted to break ordering cycle.*")
_REASONS: Mapping[str, Literal["masked", "missing"]] = {
    "is masked": "masked",
    "not found": "missing",
}
_REPLACED = re.compile(r"/proc/(\d+)/maps: (/.*) \(deleted\)")


def parse_unmet_needs(lines: Lines) -> tuple[MissingServiceDependency, ...]:
    """Parse services' unmet needs from tab-separated lines of unit, kind, name and detail.

    Raises ``ValueError``.
    """
    keys = ("unit", "kind", "name", "detail")
    return tuple(
        MissingServiceDependency.model_validate(dict(zip(keys, line.split("\t", 3), strict=True)))
        for line in dict.fromkeys(lines)
    )


def parse_rejected_units(lines: Lines) -> tuple[InvalidSystemdUnit, ...]:
    """Parse the fatal messages of ``systemd-analyze verify``. Raises ``ValueError``."""
    details = {match[1]: match[2] for match in map(_REFUSED.fullmatch, reversed(lines)) if match}
    found: dict[str, InvalidSystemdUnit] = {}
    for line in lines:
        unit, message = "", line
        if planned := _NOT_PLANNED.fullmatch(line):
            unit, message = planned[1], planned[2]
        if match := _OF_A_UNIT.fullmatch(message):
            item = InvalidSystemdUnit(
                unit=unit or match[1],
                reason=_REASONS.get(match[2], "invalid"),
                culprit=match[1],
                detail=details.get(match[1], ""),
            )
        elif match := _DELETED.fullmatch(line):
            item = InvalidSystemdUnit(unit=match[1], reason="cycle", culprit=match[1])
        elif line.startswith(_DEFAULT):
            culprit = line.removeprefix(_DEFAULT)
            item = InvalidSystemdUnit(unit="multi-user.target", reason="target", culprit=culprit)
        elif planned and "cyclic" in message:
            item = InvalidSystemdUnit(unit=unit, reason="cycle", culprit=unit)
        elif planned or _REFUSED.fullmatch(line) or line.startswith(_RUNTIME_MASK):
            continue
        else:
            raise UnexpectedOutputError.quoting(line)
        found.setdefault(item.unit, item)
    return tuple(it for it in found.values() if f"{_RUNTIME_MASK}{it.culprit}" not in lines)


def parse_changed_services(lines: Lines) -> tuple[ServiceWithChangedFiles, ...]:
    """Find the services whose files changed after they started. Raises ``ValueError``.

    A file that the service's own program has written is not a change.
    """
    uses: dict[str, list[str]] = {}
    pids: dict[str, str] = {}
    programs: dict[str, str] = {}
    authors: dict[str, str] = {}
    started: dict[str, float] = {}
    changed: dict[str, float] = {}
    replaced: dict[str, list[str]] = defaultdict(list)
    unit = ""
    for line in lines:
        kind, _, rest = line.partition(" ")
        time, _, path = rest.partition(" ")
        if kind == "unit":
            unit, uses[rest] = rest, []
        elif kind == "uses" and unit:
            uses[unit].append(rest)
        elif kind in ("pid", "program") and unit:
            (pids if kind == "pid" else programs)[unit] = rest
        elif kind == "author":
            author, _, path = rest.partition(" ")
            authors[path] = author
        elif kind == "started":
            started[path.partition("invocation:")[2]] = float(time)
        elif kind == "changed":
            if not path.startswith("/run/"):  # a service's own output, which no boot keeps
                changed[path] = float(time)
        elif match := _REPLACED.fullmatch(line):
            replaced[match[1]].append(match[2])
        else:
            raise UnexpectedOutputError.quoting(line)
    found = []
    for unit, places in sorted(uses.items()):
        newer = [
            path
            for path, time in sorted(changed.items())
            if time > started.get(unit, time) + STARTUP_S
            and authors.get(path, "") != programs.get(unit)
            and any(f"{path}/".startswith(f"{place}/") for place in places)
        ]
        if paths := tuple(dict.fromkeys((*newer, *replaced[pids.get(unit, "")]))):
            found.append(ServiceWithChangedFiles(unit=unit, files=paths))
    return tuple(found)


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "missing_service_dependencies": reader.fact("unit_needs", parse_unmet_needs),
        "rejected_units": reader.fact("unit_loading", parse_rejected_units),
        "services_changed_since_start": reader.fact("changed_services", parse_changed_services),
    }


_EXAMINE_NEEDS = _SH("needs", PROBE=shlex.quote(_PROBE), LDD=shlex.quote(_SH("ldd")))
_NEEDS = HIDDEN + for_each_service(_SH("settings_files") + _EXAMINE_NEEDS)
_LISTING = for_each_service(_SH("settings_files") + _SH("changed"))
_CHANGED = _SH("service_files", LISTING=shlex.quote(_LISTING))

SERVICES = HostFactTopic(
    _parse_facts,
    (
        shell_section("unit_needs", 30, _NEEDS, source="unit files on disk, getent, ldd"),
        shell_section(
            "unit_loading",
            20,
            with_read_only_mounts(HIDDEN + _SH("loading")),
            source="systemd-analyze verify",
        ),
        shell_section(
            "changed_services", 15, _CHANGED, source="change times of the files that services use"
        ),
    ),
)
