"""Finds commands in the product's texts, and holds them against the host that they are for."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache

from tests.support.paths import ROOT

HOLE = "§"
"""Stands for what a text gets at run time."""
OWN = "@blackstart"
"""Stands for the program's name where it comes from ``blackstart.runtime.invocation``."""
NOT_FOR_PEOPLE = ("practice/rack/standins", "practice/rack/seed", "practice/simulation")
TOOLS = "systemctl|virsh|ifreload|pveum|pvesh|pvesm|pvecm|pvenode|ha-manager|qm|pct|vzdump"
_BEGINS = r"(?:^|(?<=[:;&|] )|(?<=then )|(?<=\n))"
_ENDS = r"(?=$|[;\n)]|, | [&|(]|  | \d?>)"


@dataclass(frozen=True)
class Command:
    tool: str
    words: tuple[str, ...]

    @property
    def options(self) -> list[str]:
        return [it.partition("=")[0] for it in self.words if it.startswith("-") and it != "--"]

    @property
    def plain(self) -> list[str]:
        """The verb and its operands."""
        words = re.sub(r"(?:^| )(?:-c|--connect|-M) \S+", "", " ".join(self.words)).split()
        return [it.strip("'") for it in words if not it.startswith("-")]

    def __str__(self) -> str:
        return " ".join([self.tool, *self.words])


def commands(text: str) -> Iterator[Command]:
    """What a text gives as a command; a tool that a sentence only mentions is none."""
    for found in re.finditer(rf"(?:{_BEGINS}({TOOLS})|({OWN})) (.*?){_ENDS}", text):
        yield Command(found[1] or found[2], tuple(found[3].split()))


def _text(node: ast.AST) -> str:
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        return node.value
    if isinstance(node, ast.JoinedStr | ast.TemplateStr):
        return "".join(map(_text, node.values))
    if isinstance(node, ast.FormattedValue | ast.Interpolation):
        return _text(node.value)
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Add):
        return _text(node.left) + _text(node.right)
    if isinstance(node, ast.Call):
        called = getattr(node.func, "id", None) or getattr(node.func, "attr", None)
        return _own(called, node.args)
    return HOLE


def _own(called: str | None, arguments: list[ast.expr]) -> str:
    if called in ("blackstart_command", "command_line") and _text(arguments[0]) != HOLE:
        return f"{OWN} {_text(arguments[0])};"
    return OWN if called == "program" and not arguments else HOLE


def _texts(node: ast.AST) -> Iterator[tuple[int, str]]:
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return  # a docstring
    if (text := _text(node)).strip(HOLE):
        yield node.lineno, text
        return
    for child in ast.iter_child_nodes(node):
        yield from _texts(child)


@cache
def texts() -> tuple[tuple[str, str], ...]:
    """Every text of the source, with its file and line."""
    files = {it.resolve() for top in ("blackstart", "checks") for it in (ROOT / top).rglob("*.py")}
    return tuple(
        (f"{name}:{line}", text)
        for file in sorted(files)
        if not (
            name := str(file.relative_to(ROOT.resolve())).removeprefix("blackstart/")
        ).startswith(NOT_FOR_PEOPLE)
        for line, text in _texts(ast.parse(file.read_text()))
    )


CHANGES = {
    "enable": {"disabled", "enabled-runtime", "linked", "indirect"},
    "disable": {"enabled", "linked"},
    "unmask": {"masked"},
}
"""The states of a unit's file in which a verb of systemctl changes what a boot does."""


def useless(advice: str, facts) -> Iterator[str]:
    """The commands of an advice that a host with these facts refuses, or that change nothing."""
    units = {it.name: it for it in facts.units.value or ()}
    files = facts.unit_file_states.value or {}

    def helps(verb, name):
        unit = units.get(name)
        states = {files.get(name), unit and unit.enabled} - {None, ""}
        script = unit and unit.source.startswith("/etc/init.d/")  # it goes to update-rc.d
        prepared = ("static" in states and "[Install]" in advice) or (
            "masked" in states and "unmask" in advice
        )
        if not states or script or prepared:
            return True
        return states & CHANGES[verb] if verb in CHANGES else states != {"masked"}

    for command in commands(advice):
        verb, *names = command.plain or [""]
        judged = verb in {*CHANGES, "start", "restart", "edit"} and "--user" not in command.options
        verb = "start" if "--now" in command.options else verb
        if command.tool == "systemctl" and judged and not any(helps(verb, it) for it in names):
            yield str(command)
