"""Decide which of a host's ``UnsavedChange`` records the next boot undoes, and describe them."""

import posixpath
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.checking.accepted_failures import omit_accepted_unless_all
from blackstart.checking.state_gaps import missing_state_error, unavailable_part_error
from blackstart.checking.volatile import runtime_directory_doubt
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.boot_commands import commands_run_at_boot
from blackstart.model.results.fixes import join_fixes
from blackstart.observe.hoststate.model import (
    HostState,
    StateReadErrorKind,
    UnsavedChange,
    error_kind,
)
from blackstart.observe.hoststate.subjects.unsaved_changes import (
    describe_unsaved_change,
    unsaved_change_advice,
)

_PROGRAMS = {"permissions": ("chmod", "chown", "chgrp", "setfacl"), "link": ("ln",)}
"""The programs with which a boot script can repeat each kind of change."""
_NETWORK_HOOKS = ("/etc/network/", "/etc/NetworkManager/")
"""The directories in which packages have scripts that change the owners of their own files."""


class _LostChange(NamedTuple):
    """A change that a boot undoes. ``item`` names the unit or container that relies on it."""

    change: UnsavedChange
    item: str


def expect_no_lost_changes(
    host: str,
    host_boot_facts: BootFactsByHost,
    host_states: Mapping[str, HostState],
    *,
    certain: bool,
) -> None:
    """Fail the check for the changes whose loss is ``certain``, or else for the doubtful ones."""
    facts = boot_facts(host_boot_facts, host)
    state = state_of(host, facts, host_states)
    changes = unsaved_changes_of(host, state)
    lost = omit_accepted_unless_all(
        (
            _LostChange(change, _item_of(change, state))
            for change in _undone_changes(changes, facts)
            if change.kind != "setting" and bool(change.doubt) is not certain
        ),
        lambda entry: entry.item,
    )
    expect(
        not lost,
        "; ".join(describe_unsaved_change(entry.change) for entry in lost),
        evidence=(state.unsaved_changes.source, facts.boot_commands.source),
        fix=join_fixes(unsaved_change_advice(entry.change) for entry in lost),
        items=(entry.item for entry in lost),
    )


def unsaved_changes_of(host: str, state: HostState) -> tuple[UnsavedChange, ...]:
    """Return a state's changes. Raises ``Unproven``, which blocks only if their reading failed."""
    part = state.unsaved_changes
    if part.value is not None:
        return part.value
    if error_kind(part) is StateReadErrorKind.FAILED:
        raise Unproven(f"the running services were not examined: {part.error}")
    raise unavailable_part_error(host, part.error)


def state_of(host: str, facts: HostBootFacts, host_states: Mapping[str, HostState]) -> HostState:
    """Return a host's state. Raises ``Unproven`` if it was not read."""
    value_of(facts.units)
    if host not in host_states:
        raise missing_state_error(host, facts, host_states)
    return host_states[host]


def _item_of(change: UnsavedChange, state: HostState) -> str:
    key = change.owner.removeprefix("container ")
    container = (state.engines.value or {}).get(key) if key != change.owner else None
    return container.name if container else key or change.path


def _undone_changes(
    changes: tuple[UnsavedChange, ...], facts: HostBootFacts
) -> Iterator[UnsavedChange]:
    """Yield the changes that nothing is known to repeat, with any further reason for doubt."""
    units = {unit.name: unit for unit in value_of(facts.units)}
    booted_s = units["multi-user.target"].since_s if "multi-user.target" in units else 0
    for change in changes:
        if change.changed_s is not None and change.changed_s <= booted_s:
            continue  # the last boot has made it
        doubt: str | None = ""
        if change.kind in _PROGRAMS:
            doubt = _script_doubt(change, facts)
        elif change.kind == "directory":
            unit = units.get(change.owner)
            doubt = runtime_directory_doubt(change.path, unit, facts) if unit else None
        if doubt is not None:
            yield change.model_copy(update={"doubt": change.doubt or doubt})


def _script_doubt(change: UnsavedChange, facts: HostBootFacts) -> str | None:
    """Return ``None`` if a boot script repeats a change, or else why one still might."""
    doubt = ""
    for command in commands_run_at_boot(value_of(facts.boot_commands), value_of(facts.units)):
        if command.program not in _PROGRAMS[change.kind]:
            continue
        paths = [word.replace("/var/run/", "/run/") for word in command.words if word[0] == "/"]
        is_recursive = any(word[0] == "-" and "R" in word for word in command.words)
        targets = (change.path, *[posixpath.dirname(change.path)] * is_recursive)
        if any(fnmatchcase(target, path) for path in paths for target in targets):
            return None
        # The script computes the path, or may name the device by a link.
        has_alias = change.path.startswith("/dev/") and any(p.startswith("/dev/") for p in paths)
        if has_alias or (not paths and _may_name(command.file, change.path, facts)):
            doubt = f"{command.file} repeats the change"
    return doubt


def _may_name(script: str, path: str, facts: HostBootFacts) -> bool:
    """Return whether a script may have a path in a variable. Only its paths in /run are known."""
    if not path.startswith("/run/"):
        return not script.startswith(_NETWORK_HOOKS)
    uses = (use for use in value_of(facts.volatile_path_uses) if use.file == script)
    return any(path.startswith(named) for use in uses for named in use.paths)
