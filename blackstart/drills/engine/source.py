"""Evaluate simple expressions in a scenario's source, so that it can be linted before it runs.

The block of ``drill.fault`` runs while the fault is active, and cannot be tried beforehand because
it may do anything. But most blocks only call drill methods with built-in invariants, and such calls
are evaluated here as Python would. Anything else counts as unknown and is checked when it runs.
"""

import ast
import builtins
import inspect
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType

from blackstart.drills.faults.base import FaultPlan
from blackstart.errors import format_location
from blackstart.model.site.inventory import Inventory

MAKERS = (
    *("blackstart.drills.invariants.", "blackstart.drills.faults."),
    *("blackstart.drills.faults.power_history", "blackstart.drills.faults.ups_shutdown"),
    *("blackstart.copies.rehearsal.faults", "blackstart.copies.rehearsal.file_restore"),
    *("blackstart.copies.rehearsal.invariants", "blackstart.copies.rehearsal.file_invariants"),
    *("blackstart.copies.rehearsal.copy_inspection", "blackstart.copies.rehearsal.upgrade"),
)
"""Modules whose functions are safe to call while linting: unless they take a ``site``, they only
construct an invariant or a fault.
"""
PLAIN = (str, int, float, bytes, type(None), FaultPlan, Inventory)
FIXED = (*PLAIN, FunctionType, BuiltinFunctionType, ModuleType, type)
"""Types whose values cannot change while a block runs."""
COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)
Function = ast.FunctionDef | ast.AsyncFunctionDef

_parsed_files: dict[str, ast.Module | None] = {}


def parse_source_file(file: str) -> ast.Module | None:
    """Parse a source file and cache the tree, since the file may be edited while drills run."""
    try:
        _parsed_files[file] = ast.parse(Path(file).read_bytes())
    except OSError, ValueError, SyntaxError:
        _parsed_files[file] = None
    return _parsed_files[file]


def find_shadowed_test_line(file: str, name: str) -> int:
    """Return the line of a test function that is redefined later in its file, or 0."""
    tree = _parsed_files.get(file)
    for node in ast.walk(tree) if tree is not None else ():
        suite = node.body if isinstance(node, ast.Module | ast.ClassDef) else []
        lines = [
            child.lineno for child in suite if isinstance(child, Function) and child.name == name
        ]
        if len(lines) > 1:
            return lines[0]
    return 0


@dataclass(frozen=True, slots=True)
class ScenarioVariableScope:
    """A line in a scenario function, with the values of the names visible there."""

    code: CodeType
    line: int
    names: Mapping[str, object]

    def __str__(self) -> str:
        return format_location(self.code.co_filename, self.line)

    def is_local(self, name: str) -> bool:
        """Return whether a name is local to the function rather than global."""
        code = self.code
        return name in {*code.co_varnames, *code.co_cellvars, *code.co_freevars}

    def function_syntax_tree(self) -> Function | None:
        """Return the function's syntax tree, or ``None`` if its source cannot be read."""
        file = self.code.co_filename
        tree = _parsed_files[file] if file in _parsed_files else parse_source_file(file)
        for node in ast.walk(tree) if tree is not None else ():
            if isinstance(node, Function):
                first = min([node.lineno, *(mark.lineno for mark in node.decorator_list)])
                if (first, node.name) == (self.code.co_firstlineno, self.code.co_name):
                    return node
        return None


def names_bound_in(node: ast.AST) -> set[str]:
    """Return every name that is assigned, defined or imported anywhere in a syntax tree."""
    names: set[str] = set()
    for child in ast.walk(node):
        match child:
            case ast.Name(ctx=ast.Store() | ast.Del()):
                names.add(child.id)
            case ast.arg():
                names.add(child.arg)
            case ast.alias():
                names.add((child.asname or child.name).partition(".")[0])
            case ast.Global():
                names.update(child.names)
            case ast.MatchMapping(rest=str() as name):
                names.add(name)
            case _ if isinstance(getattr(child, "name", None), str):
                names.add(child.name)  # type: ignore[attr-defined]  # functions, exceptions, patterns
    return names


class NotStaticallyEvaluableError(Exception):
    """Raised when an expression cannot be evaluated without running the scenario."""


class InvalidExpressionError(Exception):
    """Raised when an expression would fail at run time; the message describes the error."""


@dataclass
class StaticExpressionEvaluator:
    """Evaluates a scenario's expressions statically, without side effects.

    - ``drill``: the drill object or its placeholder.
    - ``meanwhile``: the names that were assigned after ``place``.
    - ``known``: the values of those names, where they could be evaluated.
    - ``ran``: other code may have run, so the contents of mutable objects are unknown.
    """

    place: ScenarioVariableScope
    drill: object
    inventory: Inventory
    bound: frozenset[str]
    meanwhile: set[str] = field(default_factory=set)
    known: dict[str, object] = field(default_factory=dict)
    ran: bool = False

    def evaluate(self, node: ast.expr) -> object:  # noqa: PLR0911 - one per kind of node
        """Return the value of an expression.

        Raises ``NotStaticallyEvaluableError`` or ``InvalidExpressionError``.
        """
        match node:
            case ast.Constant():
                return node.value
            case ast.Name():
                return self._evaluate_name(node.id)
            case ast.Attribute():
                return self._evaluate_attribute(self.evaluate(node.value), node.attr)
            case ast.Call():
                return self._evaluate_call(node)
            case ast.Tuple():
                return tuple(self.evaluate_all(node.elts))
            case ast.List():
                return list(self.evaluate_all(node.elts))
            case ast.UnaryOp(op=ast.USub(), operand=ast.Constant(value=int() | float() as number)):
                return -number
            case ast.JoinedStr():
                return ast.unparse(node)
            case ast.Lambda():
                return lambda: None
        raise NotStaticallyEvaluableError

    def evaluate_all(self, nodes: Iterable[ast.expr]) -> Iterator[object]:
        """Yield the values of arguments or elements, expanding starred ones."""
        for node in nodes:
            if isinstance(node, COMPREHENSIONS):
                yield []  # the contents do not matter
                continue
            if not isinstance(node, ast.Starred):
                yield self.evaluate(node)
                continue
            several = self.evaluate(node.value)
            if isinstance(several, tuple | list | str):
                yield from several
            elif isinstance(several, Iterable):
                raise NotStaticallyEvaluableError  # iterating would consume it
            else:
                shown = getattr(several, "__name__", None) or type(several).__name__
                raise InvalidExpressionError(
                    f"{shown} cannot be unpacked with *; call it first: *{shown}(...)"
                )

    def record_assignment(self, statement: ast.Assign) -> None:
        """Record the names that an assignment binds, with their value if it can be evaluated."""
        names = [target.id for target in statement.targets if isinstance(target, ast.Name)]
        try:
            known = dict.fromkeys(names, self.evaluate(statement.value))
        except NotStaticallyEvaluableError, InvalidExpressionError:
            known, self.ran = {}, True
        self.mark_names_unknown(statement)
        self.known |= known

    def mark_names_unknown(self, node: ast.AST) -> None:
        """Mark every name that a syntax tree binds as having an unknown value."""
        names = names_bound_in(node)
        self.meanwhile |= names
        self.known = {name: value for name, value in self.known.items() if name not in names}

    def _evaluate_name(self, name: str) -> object:
        names = self.known if name in self.meanwhile else self.place.names
        if name in names:
            value = names[name]
            if self.ran and value is not self.drill and not isinstance(value, FIXED):
                raise NotStaticallyEvaluableError
            return value
        if name in self.meanwhile:
            raise NotStaticallyEvaluableError
        if hasattr(builtins, name):
            return getattr(builtins, name)
        if name in self.bound or self.place.is_local(name):
            raise NotStaticallyEvaluableError
        raise InvalidExpressionError(
            f"the name {name!r} is not defined; import it or fix the spelling"
        )

    def _evaluate_attribute(self, owner: object, name: str) -> object:
        if owner is self.drill:
            if name == "inventory":
                return self.inventory
            raise NotStaticallyEvaluableError
        if isinstance(owner, (ModuleType, *PLAIN)):
            try:
                return getattr(owner, name)
            except AttributeError as error:
                raise InvalidExpressionError(str(error)) from None
        # Reading a property could run any code; looking up a method is safe.
        attribute = inspect.getattr_static(owner, name, None)
        if isinstance(attribute, FunctionType):
            return getattr(owner, name)
        raise NotStaticallyEvaluableError

    def _evaluate_call(self, node: ast.Call) -> object:
        factory = self.evaluate(node.func)
        if not isinstance(factory, FunctionType) or not factory.__module__.startswith(MAKERS):
            raise NotStaticallyEvaluableError
        if "site" in inspect.signature(factory).parameters:
            raise NotStaticallyEvaluableError
        keywords = {
            keyword.arg: self.evaluate(keyword.value)
            for keyword in node.keywords
            if keyword.arg is not None
        }
        if len(keywords) < len(node.keywords):
            raise NotStaticallyEvaluableError
        arguments = tuple(self.evaluate_all(node.args))
        try:
            return factory(*arguments, **keywords)
        except Exception as error:
            raise InvalidExpressionError(f"{type(error).__name__}: {error}") from None
