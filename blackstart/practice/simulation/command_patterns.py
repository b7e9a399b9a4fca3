"""Recognise the shell commands that production code sends, and recover what they mean.

No command is duplicated here. Each pattern is generated from the real step, by building its command
with sample values and replacing those with regex groups, so patterns follow changes to the
commands.
"""

import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache

from pydantic import ValidationError

from blackstart.drills.faults.steps import example_steps, simulated_answers
from blackstart.model.faults.changes import (
    RestartUnitStep,
    RunCustomCommandStep,
    StopGuestStep,
    StopUnitStep,
)
from blackstart.model.faults.deadman import RUN, DeadManTimer
from blackstart.model.faults.steps import (
    ANY,
    FaultStep,
    HostCommandStep,
    SimulatedHostProtocol,
    UndoStep,
)
from blackstart.model.faults.table import faults
from blackstart.model.faults.undo import StartGuestStep, StartUnitStep
from blackstart.model.hosts.mount_probe import mount_probe_command
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.hypervisors.guest_tools import GuestId, Tool, find_tool
from blackstart.model.site.inventory import Inventory
lazy from blackstart.copies.rehearsal.file_restore import (
    FileRestoreFault,
    restore_files,
    verification_commands,
)
lazy from blackstart.drills.faults.units import unit_state_command as units_question

UNIT, PATH, VMID = "unit-5137.service", "/sample/7351", 735173517
Samples = Mapping[str, tuple[str, str]]
"""Maps a field name to its sample value and to a regex for all its possible values."""
SAMPLES: Samples = {
    "unit": (UNIT, r"[\w@.:\\-]+"),
    "path": (PATH, r"/[\w/.-]+"),
    "vmid": (str(VMID), r"\d+"),
    "mac": ("bc:24:11:73:51:73", r"[0-9a-f:]{17}"),
}
ROLES = {"proof": 0, "command": 1, "possible": 2, "under_way": 2, "active": 2}
"""The methods of a step that return commands, by matching priority; their commands can coincide."""

Meaning = tuple[str, Mapping[str, str]]
"""A recognised command: its step and role, such as ``start-unit proof``, and its values."""
Patterns = tuple[tuple[str, re.Pattern[str]], ...]


def command_pattern(line: str, samples: Samples = SAMPLES) -> re.Pattern[str]:
    """Turn an example command into a regex, with a named group for each sample value in it."""
    text = re.escape(line)
    for name, (sample, values) in samples.items():
        text = text.replace(re.escape(sample), f"(?P<{name}>{values})", 1)
        text = text.replace(re.escape(sample), f"(?P={name})")
    return re.compile(text)


def patterns_of(steps: Iterable[HostCommandStep], samples: Samples = SAMPLES) -> Patterns:
    """Return a labelled regex for every command that these steps can send."""
    found: list[tuple[str, re.Pattern[str]]] = []
    for step in steps:
        for role in ROLES:
            if hasattr(step, role) and (line := getattr(step, role)()) is not None:
                found.append((f"{step.kind} {role}", command_pattern(line, samples)))
    return tuple(sorted(found, key=lambda item: ROLES[item[0].split()[-1]]))


@cache
def builtin_command_patterns() -> Patterns:
    """Return regexes for the commands that start, stop or restart a unit, or test a mount."""
    steps = (StartUnitStep(unit=UNIT), StopUnitStep(unit=UNIT), RestartUnitStep(unit=UNIT))
    return (*patterns_of(steps), ("mount", command_pattern(mount_probe_command(PATH, VMID))))


@cache
def recognise_shared_command(line: str) -> Meaning | None:
    """Recognise a unit step or a mount test, or return ``None`` for any other command."""
    return match_first_pattern(line, builtin_command_patterns())


def match_first_pattern(line: str, known: Patterns) -> Meaning | None:
    """Return the label and values of the first pattern that matches a command, or ``None``."""
    for kind, wanted in known:
        match = wanted.fullmatch(line)
        if match is not None:
            return kind, match.groupdict()
    return None


def recognise_guest_command(line: str, inventory: Inventory) -> Meaning | None:
    """Recognise a command that queries, stops or starts a declared guest, or return ``None``."""
    card = re.search(r"([0-9a-f]{2}:){5}[0-9a-f]{2}", line)
    mac = card[0] if card is not None else None
    for name in inventory.guests:
        own = guest_id_and_tool(inventory, name)
        if kind := _guest_commands(own.tool.name, own.id, mac).get(line):
            return kind, {"id": str(own.id)} | ({"mac": mac} if mac else {})
    return None


@cache
def _guest_commands(tool: Tool, guest: GuestId, mac: str | None) -> Mapping[str, str]:
    stop = StopGuestStep(vmid=guest, tool=tool, mac=mac)
    start = StartGuestStep(vmid=guest, tool=tool, mac=mac)
    return {
        find_tool(tool).status.format(id=guest): "guest-status",
        stop.possible(): "stop-guest possible",
        stop.command(): "stop-guest command",
        start.under_way(): "start-guest under_way",
        start.command(): "start-guest command",
        start.proof(): "start-guest proof",
    }


def recognise_custom_fault_command(line: str) -> Meaning | None:
    """Return which custom faults a command belongs to, and its role in them, or ``None``.

    A user's command cannot be interpreted, so the simulation assumes that it does exactly what it
    is declared to do.
    """
    return _custom_fault_commands(tuple(row.runs for row in faults().values())).get(line)


@cache
def _custom_fault_commands(_: tuple[str, ...]) -> Mapping[str, Meaning]:
    """Map each command of the custom faults to its meaning; several faults may share one."""
    found: dict[str, Meaning] = {}
    for name, row in faults().items():
        if not row.runs:
            continue
        step = RunCustomCommandStep.model_validate_json(row.runs)
        lines = {step.command(): "run-own command", step.active(): "run-own active"}
        for action in step.undo():
            lines |= {action.command(): "undo-own command", action.proof(): "undo-own proof"}
        for line, kind in {step.possible(): "run-own possible", **lines}.items():
            known = found.get(line, (kind, {}))
            found[line] = known[0], {**known[1], name: ""}
    return found


def recognise_restore_command(line: str, inventory: Inventory) -> Meaning | None:
    """Recognise a command of a restore that the inventory declares, or return ``None``."""
    run = re.search(r"/\.blackstart-restore-([a-z0-9]+)", line)
    for name in inventory.restores:
        restore = replace(restore_files(inventory, name), run=run[1] if run is not None else "0")
        kind = _restore_commands(restore).get(line)
        if kind is not None:
            return kind, {"into": restore.step.directory}
    return None


def _restore_commands(restore: FileRestoreFault) -> Mapping[str, str]:
    step = restore.step
    (back,) = step.undo()
    return {
        **{line: f"ask-restore {name}" for name, line in verification_commands(restore).items()},
        step.possible(): "restore-files possible",
        step.command(): "restore-files command",
        step.exit_status_command(): "ask-restore ended",
        step.said(): "ask-restore said",
        back.proof(): "remove-files proof",
        back.command(): "remove-files command",
        back.under_way(): "remove-files under_way",
    }


@cache
def split_deadman_guard(line: str) -> tuple[str, str] | None:
    """Split a command wrapped in a dead-man check into the timer's id and the inner command.

    Return ``None`` if the command is not wrapped.
    """
    match = re.match(rf"if \[ -e {re.escape(RUN)}/([a-z0-9-]+)/", line)
    if match is None:
        return None
    before, after = DeadManTimer(match[1], "any", 1).guarding("\0").split("\0")
    if not (line.startswith(before) and line.endswith(after)):
        return None
    return match[1], line[len(before) : len(line) - len(after)]


@cache
def parse_unit_state_query(line: str) -> tuple[str, ...] | None:
    """Return the units that a ``systemctl show`` state query names, or else ``None``."""
    before = units_question(())
    if not line.startswith(before):
        return None
    return tuple(re.findall(r"'([^']+)'", line[len(before) :]))


@cache
def parse_invocation_query(line: str) -> str | None:
    """Return the unit whose invocation id a command reads, or ``None`` if it reads none."""
    match = re.fullmatch(r"systemctl show --property=InvocationID --value '([^']+)'", line)
    return match[1] if match else None


# --- Steps and queries that are defined in a fault's own module.


@cache
def example_patterns() -> tuple[tuple[FaultStep | UndoStep, str, re.Pattern[str]], ...]:
    """Return a regex for each command of each example step, with a group for each field."""
    return tuple(
        (step, role, _pattern_with_field_groups(line, step))
        for step in example_steps()
        for role in ROLES
        if hasattr(step, role) and (line := getattr(step, role)()) is not None
    )


def _pattern_with_field_groups(line: str, step: HostCommandStep) -> re.Pattern[str]:
    """Compile a step's command into a regex with a group per field; other numbers match freely."""
    fields = step.model_dump(exclude={"kind"})
    names = {str(value): name for name, value in fields.items() if value not in ("", 0)}
    values = [re.escape(value) for value in sorted(names, key=len, reverse=True)]
    parts: list[str] = []
    for part in re.split(f"({'|'.join([step.computed_text, *values, '[0-9]+'])})", line):
        if re.fullmatch(step.computed_text, part):
            parts.append(f"(?:{step.computed_text})")
        elif part not in names:
            parts.append("[0-9]+" if part.isdecimal() else re.escape(part))
        else:
            group = rf"(?P<{names[part]}>\S+?)"
            parts.append(f"(?P={names[part]})" if group in parts else group)
    return re.compile("".join(parts))


@cache
def recognise_step(line: str) -> tuple[FaultStep | UndoStep, str] | None:
    """Return the step that generates exactly this command and its method's name, or ``None``."""
    for example, role, wanted in example_patterns():
        if (match := wanted.fullmatch(line)) is not None:
            with suppress(ValidationError):
                step = example.model_validate(example.model_dump() | match.groupdict())
                if getattr(step, role)() == line:
                    return step, role
    return None


@cache
def find_simulated_answer(line: str) -> Callable[[SimulatedHostProtocol], str] | None:
    """Return the function that simulates the output of a fault's query, or ``None``."""
    for asked, answer in simulated_answers().items():
        if re.fullmatch(r"\S+".join(map(re.escape, asked.split(ANY))), line):
            return answer
    return None
