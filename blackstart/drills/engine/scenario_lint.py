"""Find mistakes in a scenario's ``drill.fault`` block before the fault is injected."""

import ast
import inspect
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from types import FunctionType
from typing import TypeGuard, cast

from blackstart.drills.engine.source import (
    PLAIN,
    Function,
    InvalidExpressionError,
    NotStaticallyEvaluableError,
    ScenarioVariableScope,
    StaticExpressionEvaluator,
    names_bound_in,
)
from blackstart.drills.faults.base import Fault
from blackstart.drills.invariants.base import Invariant
from blackstart.errors import format_location, scenario_error
from blackstart.model.faults.table import faults
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.text import join_first

# --- Validation of the arguments of drill methods.

FOR_EXAMPLE = "drill.recovers(*default_invariants(drill.inventory))"
NAMES: Mapping[str, str] = {"node": "nodes", "guest": "guests", "restore": "restores"}
"""Maps each invariant attribute that names an inventory entry to its inventory section."""
SHOWN = 8


def is_invariant(value: object) -> TypeGuard[Invariant]:
    """Return whether a value is an invariant instance, that is, has a ``judge`` method."""
    return _has_method(value, "judge")


def is_fault(value: object) -> TypeGuard[Fault]:
    """Return whether a value is a fault instance, that is, has an ``inject`` method."""
    return _has_method(value, "inject")


def _has_method(value: object, method: str) -> bool:
    return callable(getattr(value, method, None)) and not isinstance(value, type)


def invariant_argument_errors(
    arguments: Sequence[object], inventory: Inventory | None
) -> Iterator[str]:
    """Yield a message, with a fix, for each invalid argument of ``drill.recovers``.

    Names of nodes and guests are only checked if an inventory is given.
    """
    if not arguments:
        yield f"drill.recovers needs at least one invariant; write {FOR_EXAMPLE}"
    for value in arguments:
        if is_invariant(value):
            yield from _undeclared_name_errors(value, inventory) if inventory is not None else ()
        elif is_fault(value):
            yield (
                "drill.recovers was given a fault instead of an invariant; pass faults to "
                "drill.fault(...)"
            )
        else:
            yield _wrong_type_message(value, "an invariant", "drill.recovers")


def _undeclared_name_errors(invariant: object, inventory: Inventory) -> Iterator[str]:
    """Yield a message for each name in a built-in invariant that the inventory lacks."""
    if not type(invariant).__module__.startswith("blackstart."):
        return
    for attribute, section in NAMES.items():
        name = getattr(invariant, attribute, None)
        if name is not None and not _is_declared(inventory, section, name):
            yield _unknown_name_message(name, section, inventory)


def wrong_faults(arguments: Sequence[object], inventory: Inventory) -> Iterator[str]:
    """Yield a message, with a fix, for each invalid argument of ``drill.fault``."""
    for value in arguments:
        if is_fault(value):
            yield from _target_errors(value, inventory)
        elif is_invariant(value):
            yield (
                "drill.fault was given an invariant instead of a fault; pass invariants to "
                "drill.recovers(...) inside the block"
            )
        else:
            yield _wrong_type_message(value, "a fault", "drill.fault")


def _target_errors(fault: object, inventory: Inventory) -> Iterator[str]:
    """Yield a message if a registered fault's target is not in the inventory."""
    name, target = getattr(fault, "name", ""), getattr(fault, "target", None)
    if name not in faults():
        return
    kind = faults()[name]
    if kind.takes_all_down:
        if target != inventory.site:
            yield f"the target of {name} must be the whole site, {inventory.site}, not {target!r}"
    elif not any(_is_declared(inventory, section, target) for section in kind.applies_to):
        yield f"{name}: {_unknown_name_message(target, kind.applies_to[0], inventory)}"


def _is_declared(inventory: Inventory, section: str, name: object) -> bool:
    return isinstance(name, str) and name in getattr(inventory, section)


def _unknown_name_message(name: object, section: str, inventory: Inventory) -> str:
    """Describe a name that an inventory section lacks, listing the most similar names first."""
    declared = list(getattr(inventory, section))
    kind = section.removesuffix("s")
    if not isinstance(name, str):
        return f"{name!r} is not the name of a {kind}; pass one name, as a string, in each call"
    similar = get_close_matches(name, declared, n=SHOWN) if len(declared) > SHOWN else []
    names = list(dict.fromkeys([*similar, *declared]))
    others = (key for key in ("nodes", "guests") if key != section)
    other = next((key for key in others if name in getattr(inventory, key)), None)
    mismatch = f"a {other.removesuffix('s')}, not a {kind}," if other else f"not a {kind}"
    return (
        f"{name!r} is {mismatch} in the inventory; its {section} are: "
        f"{join_first(names, SHOWN) or 'none'}"
    )


def _wrong_type_message(value: object, kind: str, method: str) -> str:
    """Explain why a value is not the invariant or fault that ``method`` expects."""
    name = getattr(value, "__name__", "")
    if callable(value) and name:
        return f"{name} is not {kind} until it is called; write {name}(...)"
    if isinstance(value, str):
        return f"{value!r} is a string, not {kind}; import the function of that name and call it"
    if value is None:
        return f"None is not {kind}; the function that you called returned nothing"
    shown = type(value).__name__
    if isinstance(value, Iterable):
        return f"a {shown} is not {kind}; unpack it with *: {method}(*...)"
    return f"{value!r} ({shown}) is not {kind}"


def seconds_error(value: object) -> str:
    """Return an error message if the value is not a number of seconds, else an empty string."""
    if isinstance(value, int | float) and not isinstance(value, bool) and value == value:  # noqa: PLR0124 - not nan
        return ""
    return f"{value!r} is not a number of seconds; pass a number, such as 90"


def call_condition(condition: Callable[[], object]) -> bool:
    """Call a ``hold_until`` condition and return its result.

    Raises ``ScenarioError`` if it returns a function, which would always be true.
    """
    result = condition()
    if callable(result):
        raise scenario_error(
            f"drill.hold_until: the condition returned the function {result!r} instead of calling "
            "it; add ()"
        )
    return bool(result)


def condition_error(value: object) -> str:
    """Return an error message if a ``hold_until`` condition is not callable, else ``""``."""
    if callable(value):
        return ""
    return f"the condition must be a function, not {value!r}; pass the function itself, without ()"


# --- Static analysis of the block's source.

ENDS = (ast.Return, ast.Raise, ast.Break, ast.Continue)
SIMPLE = (ast.Expr, ast.Assign, ast.AugAssign, ast.Assert, ast.Return, ast.Raise)
WITHIN = ("recovers", "hold", "hold_until")
"""The drill methods that may only be called inside a ``drill.fault`` block."""
LATE = "drill.{} after the block of drill.fault has no effect; move it into the block"
LATE_WORKLOAD = "drill.{} must start before the fault; move it before the block of drill.fault"
NESTED = (
    "drill.fault blocks cannot be nested; put them in sequence or, if the second fault ends by "
    "itself, pass both faults to one call: drill.fault(one, two)"
)
EMPTY = f"this drill has no invariant, and would prove nothing; add {FOR_EXAMPLE}"
IDLE = "this expression is never executed; use a loop, await it, or add () to call it"
LAZY = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
Problem = tuple[int, str]
"""A line number and the description of a mistake on that line."""


@dataclass(frozen=True, slots=True)
class FaultBlockSource:
    """The syntax tree of a ``with drill.fault(...)`` block and of the statements after it."""

    function: Function
    block: ast.With
    after: Sequence[ast.stmt]


def find_fault_blocks(function: Function) -> Iterator[FaultBlockSource]:
    """Yield every ``with ....fault(...)`` block of a function."""
    waiting = list(_nested_bodies(function))
    for statements in waiting:  # grows during the loop
        for number, statement in enumerate(statements, start=1):
            if isinstance(statement, ast.With) and any(map(_is_fault_call, statement.items)):
                yield FaultBlockSource(function, statement, statements[number:])
            if not isinstance(statement, Function | ast.ClassDef):
                waiting += _nested_bodies(statement)


def find_fault_block_at(place: ScenarioVariableScope) -> FaultBlockSource | None:
    """Return the block whose ``fault`` call is at ``place``, or ``None`` if not in a ``with``."""
    function = place.function_syntax_tree()
    for source in find_fault_blocks(function) if function is not None else ():
        for with_item in filter(_is_fault_call, source.block.items):
            if place.line in _line_range(with_item.context_expr):
                return source
    return None


def has_custom_code(statements: Iterable[ast.stmt]) -> bool:
    """Return whether statements do more than declare invariants, hold the fault and write notes."""
    for statement in statements:
        match statement:
            case ast.Expr(value=ast.Call(func=ast.Attribute(attr="recovers" | "hold" | "note"))):
                continue
            case ast.If() | ast.For() if not has_custom_code([*statement.body, *statement.orelse]):
                continue
        return True
    return False


def _is_fault_call(with_item: ast.withitem) -> bool:
    call = with_item.context_expr
    return isinstance(call, ast.Call) and getattr(call.func, "attr", None) == "fault"


def _nested_bodies(statement: ast.AST) -> Iterator[list[ast.stmt]]:
    """Yield the statement lists nested in a statement: its body, ``else``, handlers and cases."""
    for _, value in ast.iter_fields(statement):
        if not isinstance(value, list) or not value:
            continue
        if isinstance(value[0], ast.stmt):
            yield value
        elif isinstance(value[0], ast.ExceptHandler | ast.match_case):
            yield from (clause.body for clause in value)


def _line_range(node: ast.expr) -> range:
    return range(node.lineno, (node.end_lineno or node.lineno) + 1)


@dataclass
class FaultBlockLinter:
    """Lints one ``drill.fault`` block without running it.

    ``drill`` is the drill object, or its placeholder in ``place.names``, and ``kind`` is its class.

    ``mistakes`` fills in these attributes:

    - ``certain``: the lines of the unconditional ``drill.recovers`` calls.
    - ``invariants``: the invariants that could be evaluated statically.
    - ``complete``: whether those are all of the block's invariants.
    - ``holds_s``: the seconds of each ``drill.hold`` or ``drill.hold_until``, or ``None`` unless
      they are certain.
    """

    place: ScenarioVariableScope
    written: FaultBlockSource
    drill: object
    kind: type
    inventory: Inventory
    certain: list[range] = field(default_factory=list)
    invariants: list[Invariant] = field(default_factory=list)
    complete: bool = True
    holds_s: list[float | None] = field(default_factory=list)
    _values: StaticExpressionEvaluator = field(init=False)

    def __post_init__(self) -> None:
        bound = frozenset(names_bound_in(self.written.function))
        self._values = StaticExpressionEvaluator(self.place, self.drill, self.inventory, bound)
        for with_item in self.written.block.items:
            if with_item.optional_vars is not None:
                self._values.mark_names_unknown(with_item.optional_vars)

    def mistakes(self, *, promised: bool) -> tuple[str, ...]:
        """Return the block's mistakes as ``FILE:LINE: problem; fix``.

        ``promised`` means that invariants were already declared before the block.
        """
        body = self.written.block.body
        nodes = [node for statement in body for node in ast.walk(statement)]
        calls = sum(isinstance(node, ast.Attribute) and node.attr == "recovers" for node in nodes)
        escapes = self._may_declare_elsewhere(nodes)
        problems = [
            *self._lint_attributes(nodes),
            *self._lint_statements(body, sure=True),
            *self._lint_calls_after_block(),
        ]
        self.complete = self.complete and not escapes and calls == len(self.certain)
        if not (problems or promised or calls or escapes):
            problems.append((self.written.block.lineno, EMPTY))
        file = self.place.code.co_filename
        return tuple(
            dict.fromkeys(f"{format_location(file, at)}: {text}" for at, text in sorted(problems))
        )

    def fault_argument_errors(self) -> Iterator[str]:
        """Yield the mistakes in the arguments of a ``drill.fault`` call that has not run."""
        for with_item in filter(_is_fault_call, self.written.block.items):
            if isinstance(with_item.context_expr, ast.Call):
                values, problems, _ = self._evaluate_arguments(with_item.context_expr.args)
                texts = [text for _, text in problems] + [*wrong_faults(values, self.inventory)]
                at = format_location(self.place.code.co_filename, with_item.context_expr.lineno)
                yield from (f"{at}: {text}" for text in texts)

    def _is_drill(self, node: ast.expr) -> bool:
        try:
            return self._values.evaluate(node) is self.drill
        except NotStaticallyEvaluableError, InvalidExpressionError:
            return False

    def _as_drill_call(self, statement: ast.stmt) -> tuple[str, ast.Call] | None:
        """Return the method name and call if the statement is just a call of a drill method."""
        call = statement.value if isinstance(statement, ast.Expr) else None
        if not isinstance(call, ast.Call) or not isinstance(call.func, ast.Attribute):
            return None
        is_drill_call = call.func.attr in WITHIN and self._is_drill(call.func.value)
        return (call.func.attr, call) if is_drill_call else None

    def _may_declare_elsewhere(self, nodes: Sequence[ast.AST]) -> bool:
        """Return whether code outside this block, such as a helper, might declare invariants."""
        owners = {id(node.value) for node in nodes if isinstance(node, ast.Attribute)}
        for node in nodes:
            if isinstance(node, ast.Yield | ast.YieldFrom | ast.Await):
                return True
            if not isinstance(node, ast.Name) or node.id in self._values.meanwhile:
                continue
            value = self.place.names.get(node.id, self)
            if value is self.drill and id(node) in owners:
                continue
            local = self.place.is_local(node.id) and isinstance(node.ctx, ast.Load)
            if value is self.drill or (local and not isinstance(value, PLAIN)):
                return True
        return False

    def _lint_attributes(self, nodes: Sequence[ast.AST]) -> Iterator[Problem]:
        """Yield the calls that a block must not make, and unknown attributes of the drill."""
        fields = getattr(self.kind, "__dataclass_fields__", ())
        names = {name for name in (*dir(self.drill), *dir(self.kind), *fields) if name[0] != "_"}
        for node in nodes:
            if not isinstance(node, ast.Attribute) or not self._is_drill(node.value):
                continue
            if node.attr == "fault":
                yield node.lineno, NESTED
            elif node.attr in ("writes", "requests"):
                yield node.lineno, LATE_WORKLOAD.format(node.attr)
            elif node.attr not in names and isinstance(node.ctx, ast.Load):
                similar = get_close_matches(node.attr, names, n=1) or WITHIN
                yield (
                    node.lineno,
                    f"drill has no attribute {node.attr!r}; did you mean {' or '.join(similar)}?",
                )

    def _lint_calls_after_block(self) -> Iterator[Problem]:
        """Yield a problem for each drill method that is called after the block instead of in it."""
        for statement in self.written.after:
            called = self._as_drill_call(statement)
            if called is not None:
                yield statement.lineno, LATE.format(called[0])
            if isinstance(statement, ENDS):
                return

    def _lint_statements(self, body: Sequence[ast.stmt], *, sure: bool) -> Iterator[Problem]:
        """Yield the problems in a list of statements, in order.

        ``sure`` is false for statements that may never run, such as the body of an ``if``. Only
        what would be a mistake in every case is reported for those.
        """
        for number, statement in enumerate(body, start=1):
            if sure and isinstance(statement, SIMPLE):
                yield from self._lint_undefined_names(statement)
            if isinstance(statement, ast.Expr) and self._is_never_executed(statement.value):
                yield statement.lineno, IDLE
            called = self._as_drill_call(statement)
            if called is not None:
                yield from self._lint_call(*called, sure=sure)
            elif isinstance(statement, ast.Assign) and sure:
                self._values.record_assignment(statement)
            elif not isinstance(statement, ast.Pass):
                self._values.ran = True
                self._values.mark_names_unknown(statement)
                if not isinstance(statement, Function | ast.ClassDef):
                    for suite in _nested_bodies(statement):
                        yield from self._lint_statements(suite, sure=False)
            if isinstance(statement, ENDS):
                for later in body[number:]:
                    called = self._as_drill_call(later)
                    if called is not None:
                        yield later.lineno, f"drill.{called[0]} is never reached; move it up"
                return

    def _is_never_executed(self, value: ast.expr) -> bool:
        """Return whether an expression looks like a call but is lazy, such as a bare generator."""
        nodes = [node for node in ast.walk(value) if isinstance(node, ast.Attribute)]
        uses_drill = any(node.attr in WITHIN and self._is_drill(node.value) for node in nodes)
        if not isinstance(value, ast.Call):
            return uses_drill and isinstance(value, ast.GeneratorExp | ast.Lambda | ast.Attribute)
        try:
            called = self._values.evaluate(value.func)
        except NotStaticallyEvaluableError, InvalidExpressionError:
            return False
        if isinstance(called, FunctionType):
            return bool(called.__code__.co_flags & LAZY)
        return uses_drill and (called is map or called is filter)

    def _lint_undefined_names(self, statement: ast.stmt) -> Iterator[Problem]:
        """Yield a problem for each undefined name in a statement."""
        for node in ast.walk(statement):
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load):
                try:
                    self._values.evaluate(node)
                except NotStaticallyEvaluableError:
                    continue
                except InvalidExpressionError as error:
                    yield node.lineno, str(error)

    def _lint_call(self, method: str, call: ast.Call, *, sure: bool) -> Iterator[Problem]:
        """Yield the problems with the arguments of one call of a drill method."""
        keywords = {argument.arg or "": argument.value for argument in call.keywords}
        has_star = any(isinstance(argument, ast.Starred) for argument in call.args)
        if "" in keywords or (has_star and method != "recovers"):
            self.complete = False
            return
        function = getattr(self.kind, method)
        try:
            arguments = inspect.signature(function).bind(None, *call.args, **keywords).arguments
        except TypeError as error:
            yield call.lineno, f"drill.{method}: {error}"
            return
        if method == "recovers":
            yield from self._lint_recovers_call(call, sure=sure)
        for name, why_not in (("condition", condition_error), ("seconds", seconds_error)):
            values, problems, _ = self._evaluate_arguments(
                [arguments[name]] if name in arguments else []
            )
            yield from problems if sure else ()
            yield from ((call.lineno, text) for value in values if (text := why_not(value)))
            if name in arguments and name == "seconds":
                is_certain = sure and method == "hold" and values and not why_not(values[0])
                self.holds_s.append(cast(float, values[0]) if is_certain else None)
        self._values.ran = self._values.ran or method == "hold_until"

    def _lint_recovers_call(self, call: ast.Call, *, sure: bool) -> Iterator[Problem]:
        values, problems, is_complete = self._evaluate_arguments(call.args)
        if sure:
            self.certain.append(_line_range(call))
            self.invariants += filter(is_invariant, values)
            yield from problems
        self.complete = self.complete and is_complete
        if values or is_complete:  # a conditional call may name hosts of another site
            errors = invariant_argument_errors(values, self.inventory if sure else None)
            yield from ((call.lineno, error) for error in errors)

    def _evaluate_arguments(
        self, nodes: Sequence[ast.expr]
    ) -> tuple[list[object], list[Problem], bool]:
        """Evaluate arguments; return their values and problems, and whether all were evaluated."""
        values: list[object] = []
        problems: list[Problem] = []
        is_complete = True
        for node in nodes:
            try:
                values += list(self._values.evaluate_all([node]))
            except NotStaticallyEvaluableError:
                is_complete = False
            except InvalidExpressionError as error:
                is_complete = False
                problems.append((node.lineno, str(error)))
        return values, problems, is_complete


def lint_scenario(
    function: FunctionType,
    kind: type,
    inventory: Inventory,
    params: Mapping[str, object],
    *,
    promised: bool = False,
) -> tuple[str, ...]:
    """Return the mistakes in a scenario that will not run, using the known ``params``.

    ``promised`` means that a fixture may declare invariants.
    """
    drill, code = object(), function.__code__
    names = {**function.__globals__, **params, "drill": drill}
    place = ScenarioVariableScope(code, code.co_firstlineno, names)
    source = place.function_syntax_tree()
    if source is None or not place.is_local("drill"):
        return ()
    errors: list[str] = []
    attributes = (node for node in ast.walk(source) if isinstance(node, ast.Attribute))
    calls = [node for node in attributes if node.attr == "recovers"]
    for block_source in find_fault_blocks(source):
        linter = FaultBlockLinter(place, block_source, drill, kind, inventory)
        before = promised or any(node.lineno < block_source.block.lineno for node in calls)
        errors += [*linter.fault_argument_errors(), *linter.mistakes(promised=before)]
    return tuple(errors)
