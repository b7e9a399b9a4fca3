"""Draw mutants in a seeded order, with the mutation operators of Cosmic Ray."""

from __future__ import annotations

import ast
import hashlib
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from cosmic_ray.ast import ast_nodes, get_ast
from cosmic_ray.mutating import mutate_code
from cosmic_ray.plugins import get_operator, operator_names

from tests.mutation.scope import AREAS
from tests.suites import ROOT

# Left out: replacements that only raise TypeError, such as << for +, and "is" for "==".
OPERATORS = re.compile(
    r"core/(AddNot|ExceptionReplacer|NumberReplacer|ZeroIterationForLoop|Replace\w+With\w+"
    r"|ReplaceUnaryOperator_Delete_\w+"
    r"|ReplaceBinaryOperator_(Add_Sub|Sub_Add|Mul_Div|Div_Mul|BitOr_BitAnd|BitAnd_BitOr)"
    r"|ReplaceComparisonOperator_(Eq_NotEq|NotEq_Eq|Is_IsNot|IsNot_Is|[LG]tE?_[LG]tE?))"
)
SOURCES = {
    file: area
    for area, patterns in AREAS.items()
    for pattern in patterns
    for file in sorted((ROOT / "blackstart").glob(pattern))
}


@dataclass(frozen=True)
class Mutant:
    """One change in the body of a function. ``source`` is the changed module."""

    file: Path
    function: str
    line: int
    statement: range
    source: str
    name: str


def draw(seed: int) -> Iterator[Mutant]:
    """Yield one mutant for each place that can be mutated, in an order that the seed decides.

    The order depends on a hash of each place, so editing one function does not change the others.
    """

    def rank(value: object) -> bytes:
        return hashlib.sha256(f"{seed} {value}".encode()).digest()

    places = {key: it for file in SOURCES for key, it in _places(file).items()}
    for key in sorted(places, key=rank):
        file, function, first, line, operator, occurrence = min(
            places[key], key=lambda it: rank((key, it[4], places[key].index(it)))
        )
        original = file.read_text()
        source = mutate_code(original, get_operator(operator)(), occurrence)
        try:
            ast.parse(source)
        except SyntaxError:  # For example, "not" before an assignment expression.
            continue
        changed = source.splitlines()[line - 1].strip()
        name = f"{file.relative_to(ROOT / 'blackstart')}::{function}+{line - first}: {changed}"
        yield Mutant(file, function, line, _statement(original, line), source, name)


def _places(file: Path) -> dict[tuple, list[tuple]]:
    """Return the possible mutations of each position in the function bodies of a file."""
    source = file.read_text()
    tree = ast.parse(source)
    functions = {
        line: (name, node.lineno)
        for name, node in _functions(tree)
        for line in range(node.body[0].lineno, node.end_lineno + 1)
    }
    annotations = [
        ((it.lineno, it.col_offset), (it.end_lineno, it.end_col_offset))
        for node in ast.walk(tree)
        if (it := getattr(node, "annotation", None) or getattr(node, "returns", None))
    ]
    operators = {it: get_operator(it)() for it in operator_names() if OPERATORS.fullmatch(it)}
    occurrences = Counter()
    places = defaultdict(list)
    for node in ast_nodes(get_ast(source)):
        for operator in sorted(operators):
            for start, _ in operators[operator].mutation_positions(node):
                line, column = start
                if line in functions and not any(a <= start < b for a, b in annotations):
                    name, first = functions[line]
                    key = (str(file.relative_to(ROOT)), name, line - first, column, node.type)
                    places[key].append((file, name, first, line, operator, occurrences[operator]))
                occurrences[operator] += 1
    return places


def _functions(parent: ast.AST, prefix: str = "") -> Iterator[tuple[str, ast.FunctionDef]]:
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.ClassDef):
            yield from _functions(node, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield f"{prefix}{node.name}", node


def _statement(source: str, line: int) -> range:
    """Return the lines of the innermost statement that contains a line."""
    nodes = (it for it in ast.walk(ast.parse(source)) if isinstance(it, ast.stmt))
    spans = (range(it.lineno, it.end_lineno + 1) for it in nodes)
    return min((it for it in spans if line in it), key=len)
