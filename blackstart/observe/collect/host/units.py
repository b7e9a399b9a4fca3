"""Read what systemd starts, and whether its emergency shell accepts a login (systemctl(1))."""

import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from blackstart.drivers.sections import (
    ShellScriptFile,
    builtin_section,
    parse_yes_no,
    program_section,
    shell_section,
)
from blackstart.linux.mounts import NFS_TYPES
from blackstart.linux.systemd import (
    SIDE_EFFECT_PROPERTIES,
    UNIT_STATES,
    has_restart_side_effects,
    listed_units,
    parse_blocks,
    relative_timer_interval,
    require_understood,
)
from blackstart.model.hosts.boot import EmergencyShellFacts
from blackstart.model.hosts.units import (
    ALWAYS_THERE,
    CUSTOM_UNIT_DIRECTORIES,
    UNIT_FILES,
    LoadedSystemdUnit,
)
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.model.values.vocabulary import require_known
from blackstart.observe.collect.host.state import FAILED, parse_failed_units
from blackstart.observe.collect.host.subject import FactParser, Files, HostFactTopic

_UNIT_PROPERTIES = (
    "Id,LoadState,ActiveState,SubState,UnitFileState,FragmentPath,SourcePath,Where,NeedDaemonReload,"
    "WantedBy,UpheldBy,TriggeredBy,BusName,After,Before,ActiveEnterTimestampMonotonic,"
    "Restart,RestartUSec,StartLimitIntervalUSec,Type,Options,TimersMonotonic,TimersCalendar,"
    f"OnClockChange,OnTimezoneChange,Triggers,OnSuccessOf,{','.join(SIDE_EFFECT_PROPERTIES)}"
)
_UNITS = (
    *("*.service", "*.mount", "*.automount", "*.swap", "*.target"),
    *("*.socket", "*.timer", "*.path"),
)
_SH = ShellScriptFile(__file__)
_UNIT_FILES = (
    "systemctl",
    "list-unit-files",
    "--plain",
    "--no-legend",
    "--no-pager",
    "--full",
    *UNIT_FILES,
)
_STARTED_BY = ("WantedBy", "RequiredBy", "UpheldBy", "BoundBy")
_REQUIRED_BY = ("RequiredBy", "BoundBy")
_OVERRIDES = "/etc/systemd/system/emergency.service.d"


def read_autostarted(files: Files) -> tuple[str, ...]:
    """Return the names of the guests that libvirt has marked for autostart."""
    links = (path for path in files if path.startswith("/etc/libvirt/") and "/autostart/" in path)
    return tuple(path.rpartition("/")[2].removesuffix(".xml") for path in links)


def read_units(lines: Sequence[str]) -> tuple[LoadedSystemdUnit, ...]:
    """Parse the units in the output of ``systemctl show``.

    Raises ``ValueError`` or ``KeyError`` for invalid input, including empty output, since every
    systemd has units.
    """
    blocks = parse_blocks(lines)
    require_understood(blocks, "Id", "WantedBy", "RequiredBy", "After")
    return tuple({unit.name: unit for unit in map(_parse_unit, blocks)}.values())


def read_unit_files(lines: Sequence[str]) -> dict[str, str]:
    """Map each listed unit file to its state, such as ``enabled``. Raises ``ValueError``."""
    found = {}
    for line in lines:
        name, state, *_ = line.split()
        found[name] = require_known(state, UNIT_STATES["UnitFileState"], "unit file state")
    if ALWAYS_THERE not in found:
        raise ValueError(f"systemctl does not list {ALWAYS_THERE}, which every systemd host has")
    return found


def parse_unit_links(lines: Sequence[str]) -> dict[str, str]:
    """Map each unit to the absolute target of its link. Raises ``ValueError``."""
    rows = (line.split(" -> ", 1) for line in lines)
    return {
        unit: posixpath.normpath(posixpath.join(CUSTOM_UNIT_DIRECTORIES[0], target))
        for unit, target in rows
    }


def is_emergency_login_forced(files: Files) -> bool:
    """Return whether the emergency shell is configured to open without a password."""
    return any(
        text == "forced"
        for path, rows in files.items()
        if "/emergency.service.d/" in path
        for _, text in rows
    )


def _parse_unit(block: dict[str, str]) -> LoadedSystemdUnit:
    options = block.get("Options", "") if block.get("Type") in NFS_TYPES else ""
    return LoadedSystemdUnit(
        name=block["Id"],
        load=block["LoadState"],
        active=block["ActiveState"],
        sub=block["SubState"],
        enabled=block["UnitFileState"],
        file=block["FragmentPath"],
        source=block.get("SourcePath", ""),
        where=block.get("Where", ""),
        stale=block["NeedDaemonReload"] == "yes",
        wanted_by=_sorted_units(block, *_STARTED_BY),
        triggered_by=listed_units(block, "TriggeredBy"),
        bus_name=block.get("BusName", ""),
        after=_sorted_units(block, "After"),
        before=_sorted_units(block, "Before") if block["Id"].endswith(".target") else (),
        required_by=_sorted_units(block, *_REQUIRED_BY),
        since_s=int(block.get("ActiveEnterTimestampMonotonic") or 0) / 1e6,
        retries=_restarts_indefinitely(block),
        nfs_options=tuple(filter(None, options.split(","))),
        interval=relative_timer_interval(block),
        triggers=listed_units(block, "Triggers"),
        follows=listed_units(block, "OnSuccessOf"),
        has_side_effects=has_restart_side_effects(block),
    )


def _restarts_indefinitely(block: dict[str, str]) -> bool:
    """Return whether systemd keeps restarting a failing unit indefinitely.

    By default it waits 100 ms between starts, and gives up after five starts within 10 s.
    """
    pause = block.get("RestartUSec", "100ms")
    slow = not pause.endswith(("ms", "us")) and pause not in ("0", "1s")
    again = block.get("Restart") in ("always", "on-failure")
    return again and (slow or block.get("StartLimitIntervalUSec") == "0")


def _sorted_units(block: dict[str, str], *keys: str) -> tuple[str, ...]:
    return tuple(sorted(listed_units(block, *keys)))


def _emergency_shell_fact(reader: FactParser) -> Observed[EmergencyShellFacts]:
    """Return whether a person can log in to the emergency shell, as when a required mount fails."""
    locked = reader.fact("root", lambda lines: parse_yes_no(lines, "locked", "open"))
    forced = reader.fact_from_files(_OVERRIDES, is_emergency_login_forced)
    if locked.value is None or forced.value is None:
        return propagate_unknown(locked if locked.value is None else forced)
    shell = EmergencyShellFacts(root_locked=locked.value, forced=forced.value)
    return Observed(source=f"{locked.source}; {forced.source}", value=shell)


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "units": reader.fact("units", read_units),
        "unit_file_states": reader.fact("unit_files", read_unit_files),
        "runtime_enabled_units": reader.fact("runtime", lambda lines: lines),
        "linked_unit_files": reader.fact("unit_links", parse_unit_links),
        "failed_units": reader.fact("failed", parse_failed_units),
        "emergency_shell": _emergency_shell_fact(reader),
        "libvirt_autostart_guests": reader.fact_from_files(
            "/etc/libvirt/*/autostart", read_autostarted
        ),
    }


_SHOWN = program_section(
    "units",
    20,
    *("systemctl", "show", "--no-pager", "-p", _UNIT_PROPERTIES, "--", *_UNITS),
    source="systemctl show",
)

UNITS = HostFactTopic(
    _parse_facts,
    (
        builtin_section("root", _SH("root"), source="root in /etc/shadow"),
        builtin_section("runtime", _SH("runtime"), source="/run/systemd/system/*.wants"),
        shell_section("unit_links", 10, _SH("unit_links"), source="links in /etc/systemd/system"),
        replace(_SHOWN, line=_SH("own_files", SHOW=_SHOWN.line)),
        program_section("unit_files", 10, *_UNIT_FILES, source="systemctl list-unit-files"),
        FAILED,
    ),
    {f"{_OVERRIDES}/*.conf": "forced"},
    _SH("autostarted"),
)
