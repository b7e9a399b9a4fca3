"""List the import statements of a module."""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path


@cache
def statements(path: Path) -> tuple[ast.Import | ast.ImportFrom, ...]:
    """The imports of a file, however deep in its blocks."""

    def below(node: ast.AST) -> Iterator[ast.Import | ast.ImportFrom]:
        if isinstance(node, ast.Import | ast.ImportFrom):
            yield node
        for block in ("body", "orelse", "finalbody", "handlers", "cases"):
            for child in getattr(node, block, ()):
                yield from below(child)

    return tuple(below(ast.parse(path.read_text())))
