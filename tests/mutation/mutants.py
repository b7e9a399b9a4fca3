"""Draw mutants in a seeded order, with the mutation operators of Cosmic Ray."""

import ast
import hashlib
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cosmic_ray.ast import ast_nodes, get_ast
from cosmic_ray.mutating import mutate_code
from cosmic_ray.plugins import get_operator, operator_names

from tests.mutation.scope import AREAS
from tests.suites import ROOT

# Left out: replacements that only raise TypeError, such as << for +, and "is" for "==".
_SELECTED = re.compile(
    r"core/(AddNot|ExceptionReplacer|NumberReplacer|ZeroIterationForLoop|Replace\w+With\w+"
    r"|ReplaceUnaryOperator_Delete_\w+"
    r"|ReplaceBinaryOperator_(Add_Sub|Sub_Add|Mul_Div|Div_Mul|BitOr_BitAnd|BitAnd_BitOr)"
    r"|ReplaceComparisonOperator_(Eq_NotEq|NotEq_Eq|Is_IsNot|IsNot_Is|[LG]tE?_[LG]tE?))"
)
OPERATORS = {it: get_operator(it)() for it in sorted(operator_names()) if _SELECTED.fullmatch(it)}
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

    @classmethod
    def at_line(
        cls, file: Path, function: str, node: ast.FunctionDef, line: int, source: str
    ) -> Mutant:
        """Describe a changed module that differs from its file in one line of a function."""
        statements = (child for child in ast.walk(node) if isinstance(child, ast.stmt))
        spans = (range(child.lineno, child.end_lineno + 1) for child in statements)
        statement = min((span for span in spans if line in span), key=len)
        path = file.relative_to(ROOT / "blackstart")
        text = " ".join(source.splitlines()[line - 1].split())
        name = f"{path}::{function}+{line - node.lineno}: {text}"
        return cls(file, function, line, statement, source, name)


def rank(seed: int, value: object) -> bytes:
    """Return a sort key that depends only on the seed and the value."""
    return hashlib.sha256(f"{seed} {value}".encode()).digest()


def draw(seed: int) -> Iterator[Mutant]:
    """Yield one mutant for each place that can be mutated, in an order that the seed decides.

    The order depends on a hash of each place, so editing one function does not change the others.
    """
    places = defaultdict(list)
    for file in SOURCES:
        source = file.read_text()
        for name, node in functions(ast.parse(source)):
            function = _Function(file, name, node, source.splitlines(keepends=True))
            for position, operator, occurrence in function.mutations():
                key = (str(file.relative_to(ROOT)), name, *position)
                places[key].append((function, operator, occurrence))
    for key in sorted(places, key=lambda key: rank(seed, key)):
        _, (function, operator, occurrence) = min(
            enumerate(places[key]), key=lambda it: rank(seed, (key, it[1][1], it[0]))
        )
        with suppress(SyntaxError):  # For example, "not" before an assignment expression.
            yield function.mutate(key[2], operator, occurrence)


@dataclass(frozen=True)
class _Function:
    """A function or method, with the lines of its file."""

    file: Path
    name: str
    node: ast.FunctionDef
    lines: list[str]

    @property
    def text(self) -> str:
        """Return the function as a module in which it starts on the second line."""
        body = "".join(self.lines[self.node.lineno - 1 : self.node.end_lineno])
        return ("class _:\n" if self.node.col_offset else "\n") + body

    def mutations(self) -> Iterator[tuple[tuple[int, int, str], str, int]]:
        """Yield the position, operator and occurrence of each mutation of the body."""
        first = self.node.lineno
        annotations = [
            ((it.lineno, it.col_offset), (it.end_lineno, it.end_col_offset))
            for node in ast.walk(self.node)
            if (it := getattr(node, "annotation", None) or getattr(node, "returns", None))
        ]
        occurrences = Counter()
        for node in ast_nodes(get_ast(self.text)):
            for name, operator in OPERATORS.items():
                for (row, column), _ in operator.mutation_positions(node):
                    line = first + row - 2
                    is_annotation = any(a <= (line, column) < b for a, b in annotations)
                    if line >= self.node.body[0].lineno and not is_annotation:
                        yield (line - first, column, node.type), name, occurrences[name]
                    occurrences[name] += 1

    def mutate(self, offset: int, operator: str, occurrence: int) -> Mutant:
        """Apply a mutation. Raise ``SyntaxError`` if the result does not compile."""
        text = mutate_code(self.text, OPERATORS[operator], occurrence)
        compile(text, str(self.file), "exec", dont_inherit=True)
        changed, line = text.splitlines(keepends=True)[1:], self.node.lineno + offset
        before, after = self.lines[: self.node.lineno - 1], self.lines[self.node.end_lineno :]
        source = "".join([*before, *changed, *after])
        return Mutant.at_line(self.file, self.name, self.node, line, source)


def functions(parent: ast.AST, prefix: str = "") -> Iterator[tuple[str, ast.FunctionDef]]:
    """Yield each function and method with its qualified name."""
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.ClassDef):
            yield from functions(node, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield f"{prefix}{node.name}", node
