"""Sections of the boot script run here, on directories and programs of the test."""

import re
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from blackstart.drivers.sections import ScriptSectionOutput, run
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.observe.collect.host.boot import SECTIONS, parse_boot_facts
from tests.support.hosts.local_runner import LocalRunner

_ACCESS_CHECK = re.compile(r"\bblocked ('[^']*'|\S+) (find|read) [^;\n]*")


def move_access_checks(line: str, top: Path | str, keep: Iterable[Path] = ()) -> str:
    """Make a section's permission checks test the paths below ``top``, not this computer's.

    The checks do nothing for root, so a test that leaves them in place fails only for other users.
    Paths below ``keep`` are not changed.
    """
    start = re.compile("(?<=[ '])" + "".join(f"(?!{re.escape(str(it))}/)" for it in keep) + "/")
    return _ACCESS_CHECK.sub(lambda check: start.sub(f"{top}/", check[0]), line)


def asked(
    *names: str, tools: Path | None = None, as_root: bool = False, **places: Path
) -> HostBootFacts:
    """The facts that these sections give, with directories of the test in place of the real."""
    sections = []
    for section in SECTIONS:
        if section.name in names:
            line = section.line.replace("[ -O / ]", "true") if as_root else section.line
            for path, real in places.items():
                line = line.replace(f"/{path}/", f"{real}/")
            line = move_access_checks(line, "/nonexistent", keep=places.values())
            sections.append(replace(section, line=line))
    answers = {item.name: ScriptSectionOutput(error="not asked") for item in SECTIONS}
    for name, answer in run(LocalRunner(tools), "here", sections, timeout_s=60).items():
        said = answer.lines
        for path, real in places.items():
            said = tuple(line.replace(f"{real}/", f"/{path}/") for line in said)
        answers[name] = replace(answer, lines=said)
    return parse_boot_facts("here", answers)


def told(name: str, tools: Path, **places: Path) -> HostBootFacts:
    """The facts of one section, with these paths in place of those that begin so."""
    section = next(item for item in SECTIONS if item.name == name)
    line = section.line
    for real, path in places.items():
        line = line.replace(f"/{real.replace('_', '/')}", str(path))
    answers = {item.name: ScriptSectionOutput(error="not asked") for item in SECTIONS}
    said = run(LocalRunner(tools), "here", [replace(section, line=line)], timeout_s=60)
    lines = said[name].lines
    for real, path in places.items():
        lines = tuple(text.replace(str(path), f"/{real.replace('_', '/')}") for text in lines)
    return parse_boot_facts("here", {**answers, name: replace(said[name], lines=lines)})
