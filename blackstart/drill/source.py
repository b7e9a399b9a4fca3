"""Reads a scenario's source for mistakes that would otherwise show only during its fault.

The block of ``drill.fault`` runs while the fault is active. It cannot be run beforehand, because it
may do anything. But most blocks only call the drill, with invariants that functions of ours make:
these are evaluated here, as Python would do it. What is more than that counts as unknown, and is
judged when it runs.
"""

from __future__ import annotations

import ast
import builtins
import inspect
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType

from blackstart.errors import shown_line
from blackstart.faults.base import Plan
from blackstart.model.inventory import Inventory

MAKERS = (
    *("blackstart.invariants.", "blackstart.faults."),
    *("blackstart.power.faults", "blackstart.power.ups_shutdown"),
    *("blackstart.rehearsal.faults", "blackstart.rehearsal.file_restore"),
    *("blackstart.rehearsal.invariants", "blackstart.rehearsal.file_invariants"),
    *("blackstart.rehearsal.copy_inspection", "blackstart.rehearsal.upgrade"),
)
"""Modules whose functions only make an invariant or a fault, unless they take a site."""
PLAIN = (str, int, float, bytes, type(None), Plan, Inventory)
FIXED = (*PLAIN, FunctionType, BuiltinFunctionType, ModuleType, type)
"""Types of values that nothing changes while a block runs."""
COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)
Function = ast.FunctionDef | ast.AsyncFunctionDef

_read: dict[str, ast.Module | None] = {}


def read(file: str) -> ast.Module | None:
    """The syntax tree of a file as it is now; kept, as it may be edited while its drills run."""
    try:
        _read[file] = ast.parse(Path(file).read_bytes())
    except (OSError, ValueError, SyntaxError):
        _read[file] = None
    return _read[file]


def hides(file: str, name: str) -> int:
    """The line of a test that another one of the same name hides; 0 for none."""
    tree = _read.get(file)
    for part in ast.walk(tree) if tree is not None else ():
        suite = part.body if isinstance(part, ast.Module | ast.ClassDef) else []
        lines = [it.lineno for it in suite if isinstance(it, Function) and it.name == name]
        if len(lines) > 1:
            return lines[0]
    return 0


@dataclass(frozen=True, slots=True)
class Place:
    """A function of a scenario, and a line of it. ``names`` has the values of its names."""

    code: CodeType
    line: int
    names: Mapping[str, object]

    def __str__(self) -> str:
        return shown_line(self.code.co_filename, self.line)

    def is_local(self, name: str) -> bool:
        """Whether a name belongs to the function, and not to its module."""
        code = self.code
        return name in {*code.co_varnames, *code.co_cellvars, *code.co_freevars}

    def function(self) -> Function | None:
        """The source of the function; ``None`` when it cannot be read."""
        file = self.code.co_filename
        tree = _read[file] if file in _read else read(file)
        for node in ast.walk(tree) if tree is not None else ():
            if isinstance(node, Function):
                first = min([node.lineno, *(mark.lineno for mark in node.decorator_list)])
                if (first, node.name) == (self.code.co_firstlineno, self.code.co_name):
                    return node
        return None


def bound_in(node: ast.AST) -> set[str]:
    """Every name that some part of a node binds."""
    found: set[str] = set()
    for part in ast.walk(node):
        match part:
            case ast.Name(ctx=ast.Store() | ast.Del()):
                found.add(part.id)
            case ast.arg():
                found.add(part.arg)
            case ast.alias():
                found.add((part.asname or part.name).partition(".")[0])
            case ast.Global():
                found.update(part.names)
            case ast.MatchMapping(rest=str() as name):
                found.add(name)
            case _ if isinstance(getattr(part, "name", None), str):
                found.add(part.name)  # type: ignore[attr-defined]  # functions, exceptions, patterns
    return found


class Unknown(Exception):
    """Only a run of the scenario can tell."""


class Mistake(Exception):
    """Python would raise an error here; this is its text."""


@dataclass
class Values:
    """What expressions stand for at some place of a scenario, found without running them.

    ``drill`` is the drill itself, or whatever stands for it in the names. ``meanwhile`` are names
    that were bound since, and ``known`` their values. Once something else ``ran``, objects that can
    be changed are unknown.
    """

    place: Place
    drill: object
    inventory: Inventory
    bound: frozenset[str]
    meanwhile: set[str] = field(default_factory=set)
    known: dict[str, object] = field(default_factory=dict)
    ran: bool = False

    def of(self, node: ast.expr) -> object:  # noqa: PLR0911 - a kind of expression each
        """The value of an expression. Raises ``Unknown`` or ``Mistake``."""
        match node:
            case ast.Constant():
                return node.value
            case ast.Name():
                return self._name(node.id)
            case ast.Attribute():
                return self._attribute(self.of(node.value), node.attr)
            case ast.Call():
                return self._call(node)
            case ast.Tuple():
                return tuple(self.all_of(node.elts))
            case ast.List():
                return list(self.all_of(node.elts))
            case ast.UnaryOp(op=ast.USub(), operand=ast.Constant(value=int() | float() as number)):
                return -number
            case ast.JoinedStr():
                return ast.unparse(node)
            case ast.Lambda():
                return lambda: None
        raise Unknown

    def all_of(self, nodes: Iterable[ast.expr]) -> Iterator[object]:
        """The values of arguments or elements, with those behind a ``*``."""
        for node in nodes:
            if isinstance(node, COMPREHENSIONS):
                yield []  # of whatever
                continue
            if not isinstance(node, ast.Starred):
                yield self.of(node)
                continue
            several = self.of(node.value)
            if isinstance(several, tuple | list | str):
                yield from several
            elif isinstance(several, Iterable):
                raise Unknown  # to look would use it up
            else:
                shown = getattr(several, "__name__", None) or type(several).__name__
                raise Mistake(f"{shown} cannot be unpacked with *; call it first: *{shown}(...)")

    def assign(self, statement: ast.Assign) -> None:
        """Follow names that get a value."""
        names = [it.id for it in statement.targets if isinstance(it, ast.Name)]
        try:
            known = dict.fromkeys(names, self.of(statement.value))
        except (Unknown, Mistake):
            known, self.ran = {}, True
        self.forget(statement)
        self.known |= known

    def forget(self, node: ast.AST) -> None:
        """What a part of the source binds is unknown from here on."""
        names = bound_in(node)
        self.meanwhile |= names
        self.known = {name: value for name, value in self.known.items() if name not in names}

    def _name(self, name: str) -> object:
        names = self.known if name in self.meanwhile else self.place.names
        if name in names:
            value = names[name]
            if self.ran and value is not self.drill and not isinstance(value, FIXED):
                raise Unknown
            return value
        if name in self.meanwhile:
            raise Unknown
        if hasattr(builtins, name):
            return getattr(builtins, name)
        if name in self.bound or self.place.is_local(name):
            raise Unknown
        raise Mistake(f"the name {name!r} is not defined; import it or fix the spelling")

    def _attribute(self, owner: object, name: str) -> object:
        if owner is self.drill:
            if name == "inventory":
                return self.inventory
            raise Unknown
        if isinstance(owner, (ModuleType, *PLAIN)):
            try:
                return getattr(owner, name)
            except AttributeError as error:
                raise Mistake(str(error)) from None
        # A property may do anything, a method is only bound.
        found = inspect.getattr_static(owner, name, None)
        if isinstance(found, FunctionType):
            return getattr(owner, name)
        raise Unknown

    def _call(self, node: ast.Call) -> object:
        makes = self.of(node.func)
        if not isinstance(makes, FunctionType) or not makes.__module__.startswith(MAKERS):
            raise Unknown
        if "site" in inspect.signature(makes).parameters:
            raise Unknown
        words = {it.arg: self.of(it.value) for it in node.keywords if it.arg is not None}
        if len(words) < len(node.keywords):
            raise Unknown
        given = tuple(self.all_of(node.args))
        try:
            return makes(*given, **words)
        except Exception as error:
            raise Mistake(f"{type(error).__name__}: {error}") from None
