"""A run of pytest inside a test, in this process: all that it needs is imported already."""

import operator
import sys
import warnings
from collections.abc import Iterator
from importlib import import_module
from types import ModuleType, SimpleNamespace
from unittest.mock import patch

import pytest

from tests import preloaded
from tests.support.common.installed_plugins import NO_AUTOLOAD, InstalledPlugins

IMPORTED = tuple(map(import_module, preloaded.PRODUCT))
"""What a run imports first is forgotten after it, and numpy cannot be imported twice."""
BOUND_S = 280.0
"""For a run in a process of its own: below the bound of a test, and generous on a slow machine."""
UNUSED = ("-p", "no:asyncio", "-p", "no:hypothesispytest", "-p", "no:cacheprovider")
UNRECORDED = SimpleNamespace(getcalls=lambda name: ())
"""Instead of a record of each call of a hook, which takes longer than the hooks."""


def run(pytester: pytest.Pytester, *words: str) -> pytest.RunResult:
    """Run pytest in this process.

    Who sends signals, breaks Python, or ends it before the run begins needs ``run_forked``.
    """
    before = _bindings()
    with warnings.catch_warnings():
        warnings.simplefilter("default")  # a run has filters of its own
        with patch.object(pytester, "make_hook_recorder", lambda manager: UNRECORDED):
            result = pytester.runpytest_inprocess(
                NO_AUTOLOAD, "-pno:logging", *UNUSED, *words, plugins=[InstalledPlugins()]
            )
    left = list(_changed(before))
    assert not left, f"changed for the next test in this process: {left}"
    return result


def _bindings() -> dict[str, dict[str, object]]:
    """What the names of the modules stand for that a run shares with the tests."""
    return {
        module: vars(known).copy()
        for module, known in sys.modules.copy().items()
        if module.partition(".")[0] in {"blackstart", "tests"}
    }


def _changed(before: dict[str, dict[str, object]]) -> Iterator[str]:
    """Names that stand for something else now; a module may have been imported anew."""
    for module, names in before.items():
        now = vars(sys.modules[module]) if module in sys.modules else {}
        if all(map(operator.is_, now.values(), names.values(), strict=False)):
            continue
        for name, value in names.items():
            if now.get(name, value) is not value and not isinstance(value, ModuleType):
                yield f"{module}.{name}"


def run_forked(pytester: pytest.Pytester, *words: str) -> pytest.RunResult:
    """Run pytest in a process that has imported everything already."""
    with patch.object(sys, "executable", preloaded.executable()):
        return run_apart(pytester, *words)


def run_apart(pytester: pytest.Pytester, *words: str) -> pytest.RunResult:
    """Run pytest in a process of its own."""
    return pytester.runpytest_subprocess(*UNUSED, *words, timeout=BOUND_S)
