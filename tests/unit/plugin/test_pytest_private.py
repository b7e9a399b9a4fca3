"""One shipped module uses private names of pytest, and it stops a run if they change."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

import pytest

from blackstart.plugin import pytest_private
from tests.support.paths import ROOT
from tests.unit.plugin.test_plugin import run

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


def test_only_one_shipped_module_uses_private_names_of_pytest() -> None:
    files = {
        file.resolve()
        for name in ("blackstart", "checks", "scenarios")
        for file in (ROOT / name).rglob("*.py")
    }
    sources = {file: file.read_text() for file in files}
    uses = {
        file: names
        for file, source in sources.items()
        if re.search(r"(import|from) _?pytest\b", source) and (names := private_uses(source))
    }
    assert uses.keys() == {Path(pytest_private.__file__).resolve()}, uses


@pytest.mark.parametrize(
    "source",
    [
        "from _pytest.fixtures import FixtureManager",
        "item._fixtureinfo",
        "getattr(metafunc, '_arg2fixturedefs')",
        "class Mine(pytest.Module):\n    def _getobj(self): pass",
    ],
)
def test_private_use_is_found(source: str) -> None:
    assert len(private_uses(source)) == 1


@pytest.mark.parametrize("replacement", ["lambda *_: ()", "lambda name: ()"])
def test_changed_pytest_ends_the_run_before_any_drill(
    pytester: pytest.Pytester, replacement: str
) -> None:
    pytester.makepyfile(
        changed=f"""
def pytest_plugin_registered(plugin, plugin_name):
    if plugin_name == "funcmanage":
        plugin.getfixturedefs = {replacement}
"""
    )
    pytester.syspathinsert()
    result = run(pytester, "-p", "changed", "--arm=lab")
    assert result.ret == 2
    result.stderr.fnmatch_lines(["*cannot look up fixtures in pytest*nothing was run or changed*"])
    assert not (pytester.path / "reports").exists()
