"""Detect ordering cycles among the systemd units that start at boot.

systemd breaks a cycle by dropping the start job of one unit, not always the same one. Starting a
unit by hand does not trigger the cycle, so it can go unnoticed until the next boot.
"""

from collections.abc import Iterable, Iterator, Mapping

from blackstart.checking import expect, value_of
from blackstart.checking.fixes import DAEMON_RELOAD_COMMAND, with_shell_comment
from blackstart.linux.systemd import quote_units
from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import FstabLine, HostBootFacts
from blackstart.model.hosts.units import CUSTOM_UNIT_DIRECTORIES, LoadedSystemdUnit, mount_unit

MOUNT_UNIT_SUFFIXES = (".mount", ".automount")
_EVERY_BOOT = (
    *("default", "multi-user", "basic", "sysinit", "local-fs", "remote-fs", "swap", "sockets"),
    *("timers", "paths"),
)
_AFTER = ("x-systemd.after", "x-systemd.requires")


def expect_no_ordering_cycle(facts: HostBootFacts, *suffixes: str) -> None:
    """Fail the check if a unit with one of these suffixes is in an ordering cycle at boot."""
    units = {unit.name: unit for unit in value_of(facts.units)}
    lines = {mount_unit(it.path): it for it in facts.fstab.value or () if _is_mounted_at_boot(it)}
    started = _units_in_boot_transaction(units.values(), lines)
    after = {name: {*units[name].after} & started if name in units else set() for name in started}
    for name, line in lines.items():
        # A custom unit overrides the one generated from fstab.
        if name not in units or not units[name].file.startswith(CUSTOM_UNIT_DIRECTORIES):
            for later, earlier in _fstab_orderings(name, line):
                if {later, earlier} <= started:
                    after[later].add(earlier)
    found = (_shortest_cycle(after, name) for name in sorted(started) if name.endswith(suffixes))
    cycle = min(filter(None, found), key=len, default=[])
    places = [
        units[it].file
        for it in cycle
        if it in units and units[it].file.startswith(CUSTOM_UNIT_DIRECTORIES)
    ]
    places += [lines[it].where for it in cycle if it in lines]
    expect(
        not cycle,
        "ordering cycle, so systemd will skip one of these units at boot: "
        f"{' after '.join(cycle + cycle[:1])}",
        evidence=(facts.units.source, *places),
        fix=with_shell_comment(
            f"systemctl cat {quote_units(*cycle)}",
            "remove one of these ordering dependencies from "
            f"{', '.join(it.where for name, it in lines.items() if name in cycle) or 'its file'}"
            + " (a mount that has to wait for a service needs the option nofail)"
            * any(it.endswith(".mount") for it in cycle)
            + f", then: {DAEMON_RELOAD_COMMAND}",
        ),
    )


def _is_mounted_at_boot(line: FstabLine) -> bool:
    by_others = (
        fstab.is_automount(line) or fstab.units_pulling_in_mount(line) or fstab.is_swap(line)
    )
    return fstab.is_mounted_automatically(line) and not by_others and line.path != "/"


def _fstab_orderings(name: str, line: FstabLine) -> Iterator[tuple[str, str]]:
    """Yield the ``(later, earlier)`` unit orderings of an fstab line, even if not yet loaded."""
    if not fstab.is_optional(line):
        yield (
            "remote-fs.target" if fstab.is_in_remote_fs_target(line) else "local-fs.target",
            name,
        )
    for key, _, value in (option.partition("=") for option in line.options):
        other = mount_unit(value) if value.startswith("/") else value
        if key in _AFTER:
            yield name, other
        elif key == "x-systemd.before":
            yield other, name


def _units_in_boot_transaction(
    units: Iterable[LoadedSystemdUnit], mounts: Iterable[str]
) -> set[str]:
    """Return the units in the boot transaction, which are the only ones whose order matters."""
    found = {*mounts, *(f"{name}.target" for name in _EVERY_BOOT)}
    left = [unit for unit in units if unit.load == "loaded"]
    found |= {it.name for it in left if it.name.endswith(".target") and it.active == "active"}
    while more := {it.name for it in left if found.intersection(it.wanted_by)} - found:
        found |= more
    return found


def _shortest_cycle(after: Mapping[str, set[str]], start: str) -> list[str]:
    """Return the shortest cycle through the unit ``start``, or an empty list if there is none."""
    ways, seen = [[start]], {start}
    for way in ways:  # breadth-first: the list grows during the loop
        if len(way) > 1 and start in after[way[-1]]:
            return way
        new = sorted(after[way[-1]] - seen)
        seen.update(new)
        ways += [[*way, name] for name in new]
    return []
