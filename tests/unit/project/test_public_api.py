"""The public names and the version of the package."""

from types import FunctionType

import blackstart
from blackstart import RestoreBatch, __version__
from blackstart.drills.engine.source import MAKERS
from tests.support.paths import ROOT


def test_scenario_lint_knows_every_public_factory():
    """A fault or invariant outside ``MAKERS`` would silently lose its checks."""
    public = (getattr(blackstart, name) for name in blackstart.__all__)
    modules = [value.__module__ for value in public if isinstance(value, FunctionType)]
    factories = [module for module in modules if ".model." not in module]
    assert len(factories) > 30
    assert [module for module in factories if not module.startswith(MAKERS)] == []


def test_batch_keeps_the_repr_that_allure_hashes_into_the_history_id():
    assert repr(RestoreBatch(host="a1", copies=())) == "Turn(host='a1', copies=(), lost=None)"


def test_changelog_begins_with_this_version():
    changelog = (ROOT / "CHANGELOG.md").read_text()
    headings = (section.split()[0] for section in changelog.split("\n## ")[1:])
    assert next(heading for heading in headings if heading != "Unreleased") == __version__
