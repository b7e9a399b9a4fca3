"""Command lines read backwards: from what production code would send to what it means.

Nothing here repeats a shell line. A pattern is made from the action or change itself, with
sample values that are then exchanged for groups, so that a line that changes is still read.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache

from pydantic import ValidationError

from blackstart.faults.service import question as units_question
from blackstart.faults.steps import examples, simulated_answers
from blackstart.model.changes import RestartUnit, RunOwn, StopGuest, StopUnit
from blackstart.model.deadman import RUN, DeadMan
from blackstart.model.fault_table import faults
from blackstart.model.guest_ids import identity
from blackstart.model.guest_tools import TOOLS, GuestId, Tool
from blackstart.model.inventory import Inventory
from blackstart.model.mount_answer import question
from blackstart.model.steps import ANY, Change, Simulated, Step, Undo
from blackstart.model.undo import StartGuest, StartUnit
from blackstart.rehearsal.file_restore import FileRestore, questions, restore_files

UNIT, PATH, VMID = "unit-5137.service", "/sample/7351", 735173517
Samples = Mapping[str, tuple[str, str]]
"""By a name: a value in a line, and a pattern for all values that may be there."""
SAMPLES: Samples = {
    "unit": (UNIT, r"[\w@.:\\-]+"),
    "path": (PATH, r"/[\w/.-]+"),
    "vmid": (str(VMID), r"\d+"),
    "mac": ("bc:24:11:73:51:73", r"[0-9a-f:]{17}"),
}
ROLES = {"proof": 0, "command": 1, "possible": 2, "under_way": 2, "active": 2}
"""An action's proof before a change's question, which is often the same."""

Meaning = tuple[str, Mapping[str, str]]
"""What a line is (``start-unit proof``), and the values in it."""
Patterns = tuple[tuple[str, re.Pattern[str]], ...]


def pattern(line: str, samples: Samples = SAMPLES) -> re.Pattern[str]:
    """What fits the line with any other values."""
    text = re.escape(line)
    for name, (sample, values) in samples.items():
        text = text.replace(re.escape(sample), f"(?P<{name}>{values})", 1)
        text = text.replace(re.escape(sample), f"(?P={name})")
    return re.compile(text)


def patterns_of(steps: Iterable[Step], samples: Samples = SAMPLES) -> Patterns:
    """Patterns for all that is sent for these steps."""
    found: list[tuple[str, re.Pattern[str]]] = []
    for step in steps:
        for role in ROLES:
            if hasattr(step, role) and (line := getattr(step, role)()) is not None:
                found.append((f"{step.kind} {role}", pattern(line, samples)))
    return tuple(sorted(found, key=lambda item: ROLES[item[0].split()[-1]]))


@cache
def patterns() -> Patterns:
    """What is known of the steps and questions that any site may need."""
    steps = (StartUnit(unit=UNIT), StopUnit(unit=UNIT), RestartUnit(unit=UNIT))
    return (*patterns_of(steps), ("mount", pattern(question(PATH, VMID))))


@cache
def meaning(line: str) -> Meaning | None:
    """What a line asks for; ``None`` for one that is no action, change or question."""
    return fitting(line, patterns())


def fitting(line: str, known: Patterns) -> Meaning | None:
    """The first of these that the line is."""
    for kind, wanted in known:
        match = wanted.fullmatch(line)
        if match is not None:
            return kind, match.groupdict()
    return None


def guest_line_of(line: str, inventory: Inventory) -> Meaning | None:
    """What a line about a declared guest means, however its hypervisor writes the id."""
    card = re.search(r"([0-9a-f]{2}:){5}[0-9a-f]{2}", line)
    mac = card[0] if card is not None else None
    for name in inventory.guests:
        own = identity(inventory, name)
        if kind := _guest_lines(own.tool.name, own.id, mac).get(line):
            return kind, {"id": str(own.id)} | ({"mac": mac} if mac else {})
    return None


@cache
def _guest_lines(tool: Tool, guest: GuestId, mac: str | None) -> Mapping[str, str]:
    stop = StopGuest(vmid=guest, tool=tool, mac=mac)
    start = StartGuest(vmid=guest, tool=tool, mac=mac)
    return {
        TOOLS[tool].status.format(id=guest): "guest-status",
        stop.possible(): "stop-guest possible",
        stop.command(): "stop-guest command",
        start.under_way(): "start-guest under_way",
        start.command(): "start-guest command",
        start.proof(): "start-guest proof",
    }


def own_fault_of(line: str) -> Meaning | None:
    """The same for a line of an owner's own faults; the values are named after these.

    Nobody can read such a line backwards. So it does what it was declared to do, and no more.
    """
    return _own_lines(tuple(row.runs for row in faults().values())).get(line)


@cache
def _own_lines(_: tuple[str, ...]) -> Mapping[str, Meaning]:
    """Several faults may share a line, such as the one that undoes them."""
    found: dict[str, Meaning] = {}
    for name, row in faults().items():
        if not row.runs:
            continue
        step = RunOwn.model_validate_json(row.runs)
        lines = {step.command(): "run-own command", step.active(): "run-own active"}
        for action in step.undo():
            lines |= {action.command(): "undo-own command", action.proof(): "undo-own proof"}
        for line, kind in {step.possible(): "run-own possible", **lines}.items():
            known = found.get(line, (kind, {}))
            found[line] = known[0], {**known[1], name: ""}
    return found


def restore_of(line: str, inventory: Inventory) -> Meaning | None:
    """The same for a line of one of the inventory's own restores, whose directory has a number."""
    run = re.search(r"/\.blackstart-restore-([a-z0-9]+)", line)
    for name in inventory.restores:
        restore = replace(restore_files(inventory, name), run=run[1] if run is not None else "0")
        kind = _restore_lines(restore).get(line)
        if kind is not None:
            return kind, {"into": restore.step.directory}
    return None


def _restore_lines(restore: FileRestore) -> Mapping[str, str]:
    step = restore.step
    (back,) = step.undo()
    return {
        **{line: f"ask-restore {name}" for name, line in questions(restore).items()},
        step.possible(): "restore-files possible",
        step.command(): "restore-files command",
        step.ended(): "ask-restore ended",
        step.said(): "ask-restore said",
        back.proof(): "remove-files proof",
        back.command(): "remove-files command",
        back.under_way(): "remove-files under_way",
    }


@cache
def guarded(line: str) -> tuple[str, str] | None:
    """The dead-man's id and the line that it guards; ``None`` for a line without a guard."""
    match = re.match(rf"if \[ -e {re.escape(RUN)}/([a-z0-9-]+)/", line)
    if match is None:
        return None
    before, after = DeadMan(match[1], "any", 1).guarding("\0").split("\0")
    if not (line.startswith(before) and line.endswith(after)):
        return None
    return match[1], line[len(before) : len(line) - len(after)]


@cache
def units_of(line: str) -> tuple[str, ...] | None:
    """The units whose state and dependencies a line asks for."""
    before = units_question(())
    if not line.startswith(before):
        return None
    return tuple(re.findall(r"'([^']+)'", line[len(before) :]))


@cache
def invocation_of(line: str) -> str | None:
    """The unit whose invocation id a line asks for."""
    match = re.fullmatch(r"systemctl show --property=InvocationID --value '([^']+)'", line)
    return match[1] if match else None


# --- Steps and questions that stand in a fault's own file.


@cache
def example_patterns() -> tuple[tuple[Change | Undo, str, re.Pattern[str]], ...]:
    """Each line of each example, as a pattern with a group for each of its fields."""
    return tuple(
        (step, role, _with_fields(line, step))
        for step in examples()
        for role in ROLES
        if hasattr(step, role) and (line := getattr(step, role)()) is not None
    )


def _with_fields(line: str, step: Step) -> re.Pattern[str]:
    """Other numbers may be computed from the fields, so any number fits in their place."""
    fields = step.model_dump(exclude={"kind"})
    names = {str(value): name for name, value in fields.items() if value not in ("", 0)}
    values = [re.escape(value) for value in sorted(names, key=len, reverse=True)]
    parts: list[str] = []
    for part in re.split(f"({'|'.join([*values, '[0-9]+'])})", line):
        if part not in names:
            parts.append("[0-9]+" if part.isdecimal() else re.escape(part))
        else:
            group = rf"(?P<{names[part]}>\S+?)"
            parts.append(f"(?P={names[part]})" if group in parts else group)
    return re.compile("".join(parts))


@cache
def step_of(line: str) -> tuple[Change | Undo, str] | None:
    """The step that sends exactly this line, and the method that makes it."""
    for example, role, wanted in example_patterns():
        if (match := wanted.fullmatch(line)) is not None:
            with suppress(ValidationError):
                step = example.model_validate(example.model_dump() | match.groupdict())
                if getattr(step, role)() == line:
                    return step, role
    return None


@cache
def answer_to(line: str) -> Callable[[Simulated], str] | None:
    """What answers a question of a fault; ``None`` for any other line."""
    for asked, answer in simulated_answers().items():
        if re.fullmatch(r"\S+".join(map(re.escape, asked.split(ANY))), line):
            return answer
    return None
