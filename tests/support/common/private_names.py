"""Find uses of pytest's private names in source code."""

import ast
import re
from functools import cache
from pathlib import Path

import pytest

PRIVATE = re.compile(r"\b_[a-z]\w*")
IN_STANDARD_LIBRARY = {"_getframe", "_exit", "_replace", "_asdict", "_fields"}


@cache
def private_names_of_pytest() -> frozenset[str]:
    """Return every private attribute and method that the installed pytest defines or uses."""
    package = Path(pytest.__file__).parents[1] / "_pytest"
    source = "".join(file.read_text() for file in package.rglob("*.py"))
    return frozenset(re.findall(r"(?:\.|def )(_[a-z]\w*)", source)) - IN_STANDARD_LIBRARY


def private_uses(source: str) -> set[str]:
    """Return the private names of pytest that a module imports, reads or overrides."""
    names, tree = set(), ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Attribute) and ast.unparse(node.value) != "self":
            names.add(node.attr)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            names.add(node.value)
        elif isinstance(node, ast.ClassDef) and any("pytest" in ast.unparse(b) for b in node.bases):
            names.update(PRIVATE.findall(ast.unparse(node)))
    return (names & private_names_of_pytest()) | set(re.findall(r"\b_pytest\b", source))
