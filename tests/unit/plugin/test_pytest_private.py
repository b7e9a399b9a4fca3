"""One shipped module uses private names of pytest, and it stops a run if they change."""

import re
from pathlib import Path

import pytest

from blackstart.plugin import pytest_private
from tests.support.common.private_names import (
    private_uses,
)
from tests.support.drills.plugin_runner import run
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended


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
