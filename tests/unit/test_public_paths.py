"""What owners' checks and scenarios of released versions import is still there."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path
from types import FunctionType

import pytest

from blackstart import __version__, face
from blackstart._compat.modules import moved_modules
from blackstart.drill.source import MAKERS

LINES = Path(__file__).with_name("public_paths.txt").read_text().splitlines()
PUBLIC = {
    module: names.split()
    for module, _, names in (line.partition(":") for line in LINES if not line.startswith("#"))
}


@pytest.mark.parametrize("path", PUBLIC)
def test_a_public_module_has_its_released_names(path: str) -> None:
    module = import_module(path)
    assert [name for name in PUBLIC[path] if not hasattr(module, name)] == []


@pytest.mark.parametrize(("old", "new"), [pair for pair in moved_modules().items() if pair[1]])
def test_an_old_path_yields_the_moved_module(old: str, new: str) -> None:
    assert import_module(old) is import_module(new)
    assert import_module(new).__spec__.name == new


def test_an_unknown_path_is_still_an_import_error() -> None:
    with pytest.raises(ModuleNotFoundError):
        import_module("blackstart.reading.nothing")


def test_the_scenario_lint_knows_every_public_factory() -> None:
    """A fault or invariant outside ``MAKERS`` would silently lose its checks."""
    public = (getattr(face, name) for name in face.__all__)
    functions = [
        it for it in public if isinstance(it, FunctionType) and ".model." not in it.__module__
    ]
    assert len(functions) > 30
    assert [it for it in functions if not it.__module__.startswith(MAKERS)] == []


def test_the_changelog_begins_with_this_version() -> None:
    changelog = (Path(__file__).parents[2] / "CHANGELOG.md").read_text()
    assert changelog.split("\n## ")[1].split()[0] == __version__
