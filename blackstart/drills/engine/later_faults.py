"""Find out from a scenario's source whether an error may have kept it from a further fault.

The analysis can miss an indirect call, such as a callback.
"""

import ast
import inspect
from collections.abc import Iterator
from types import FunctionType

from blackstart.drills.engine.scenario_errors import error_chain, user_frames
from blackstart.drills.engine.source import Function, ScenarioVariableScope


def may_inject_after(error: BaseException) -> bool:
    """Return whether an error skipped a call of ``drill.fault``, or of a helper with one."""
    for frame, line in (entry for cause in error_chain(error) for entry in user_frames(cause)):
        scope = ScenarioVariableScope(frame.f_code, line, {**frame.f_globals, **frame.f_locals})
        function = scope.function_syntax_tree()
        calls = _calls_after(function, line) if function is not None else ()
        if any(_may_inject(call.func, scope) for call in calls):
            return True
    return False


def _calls_after(function: Function, line: int) -> Iterator[ast.Call]:
    """Yield the calls below a line, and those that a loop around it would repeat."""
    nodes = [*ast.walk(function)]
    loops = (node for node in nodes if isinstance(node, ast.For | ast.While))
    starts = (loop.lineno for loop in loops if loop.lineno <= line <= (loop.end_lineno or line))
    first_line = min(starts, default=line + 1)
    return (node for node in nodes if isinstance(node, ast.Call) and node.lineno >= first_line)


def _may_inject(callee: ast.expr, scope: ScenarioVariableScope) -> bool:
    match callee:
        case ast.Attribute(attr="fault"):
            return True
        case ast.Attribute(value=ast.Name(id=owner), attr=method):
            return _uses_fault(inspect.getattr_static(scope.names.get(owner), method, None), set())
        case ast.Name(id=name):
            return _uses_fault(scope.names.get(name), set())
    return False


def _uses_fault(helper: object, visited: set[FunctionType]) -> bool:
    """Return whether a user's function, or a global one that it names, uses ``.fault``."""
    helper = inspect.unwrap(helper) if isinstance(helper, FunctionType) else None
    if not isinstance(helper, FunctionType) or helper in visited:
        return False
    visited.add(helper)
    names = () if str(helper.__module__).startswith("blackstart.") else helper.__code__.co_names
    return "fault" in names or any(
        _uses_fault(helper.__globals__.get(name), visited) for name in names
    )
