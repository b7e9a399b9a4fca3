"""Check that tests share code through helper modules, and never import each other."""

import ast
import re
from importlib.util import resolve_name
from pathlib import Path

import pytest

from tests.support.common.import_statements import statements
from tests.support.paths import ROOT, TESTS

# Parsing only the files that match saves seconds.
POSSIBLE_IMPORT = re.compile(r"\b(?:from|import) (?:\([^)]*|.*)\btest_")
TEST_MODULE = re.compile(r"tests\.(?:\w+\.)*test_")


def imports_test_file(path: Path, package: str) -> bool:
    """Return whether a module of ``package`` imports a ``test_*.py`` file below ``tests/``."""
    if not POSSIBLE_IMPORT.search(path.read_text()):
        return False
    for node in statements(path):
        prefix = ""
        if isinstance(node, ast.ImportFrom):
            prefix = resolve_name("." * node.level + (node.module or ""), package) + "."
        if any(TEST_MODULE.match(prefix + alias.name) for alias in node.names):
            return True
    return False


def test_no_file_imports_a_test_file():
    importers = [
        path
        for directory in (TESTS, ROOT / "benchmarks")
        for path in sorted(directory.rglob("*.py"))
        if imports_test_file(path, ".".join(path.parent.relative_to(ROOT).parts))
    ]
    assert importers == [], "move the shared code to tests/support/"


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("import tests.unit.test_example", True),
        ("from tests.unit.test_example import helper", True),
        ("from . import (\n    helper,\n    test_example,\n)", True),
        ("def load():\n    from ..test_example import helper", True),
        ("from checks import test_clusters", False),
    ],
)
def test_import_of_a_test_file_is_detected(tmp_path, source, expected):
    path = tmp_path / "module.py"
    path.write_text(source)
    assert imports_test_file(path, "tests.unit") is expected
