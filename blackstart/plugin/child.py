"""The plugin of every pytest process that blackstart starts (``invocation.pytest_command``).

It ends the run when the parent is killed, and keeps the user's files from shadowing installed
modules: pytest puts the directory of each test file and ``conftest.py`` first on ``sys.path``, so
a ``secrets.py`` there would replace the standard library's.

It has no assertion: PYTEST_DONT_REWRITE.
"""

import gc
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path

import pytest

from blackstart.plugin.pytest_private import skip_assertion_rewriting
from blackstart.plugin.shared_options import share_ansible_options
from blackstart.plugin.together import YOUNG
from blackstart.runtime.processes import prepare_for_user_code
from blackstart.runtime.shipped import PACKAGE
from blackstart.runtime.signals import end_with_parent

OWN_DIRECTORIES = ("checks", "scenarios")
_INSTALLED = tuple(sys.path)


class StartupImportFinder:
    """Import finder that prefers the search path with which pytest started."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, _: object = None
    ) -> ModuleSpec | None:
        """Find a top-level module; submodules and namespace packages are left to Python."""
        if name == "conftest":  # with --assert=plain, pytest's finder does not claim it
            return None
        spec = PathFinder.find_spec(name, _INSTALLED) if path is None else None
        return spec if spec is not None and spec.origin is not None else None


def pytest_addhooks() -> None:
    """Speed up the imports of the other plugins; pytest calls no hook earlier than this one."""
    skip_assertion_rewriting()
    gc.set_threshold(YOUNG)


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Let testinfra and pytest-ansible load, even if both precede blackstart's entry point."""
    share_ansible_options(parser, pluginmanager)


@pytest.hookimpl(tryfirst=True)
def pytest_unconfigure() -> None:
    """Exclude all objects from pytest's final garbage collections."""
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(args: list[str]) -> None:
    """Set up the process before any of the user's code is imported."""
    end_with_parent()
    sys.meta_path.insert(sys.meta_path.index(PathFinder), StartupImportFinder())
    if _has_own_tests(args):
        prepare_for_user_code()
        sys.path.append(str(Path.cwd()))  # they may import helpers from the working directory


def _has_own_tests(arguments: Sequence[str]) -> bool:
    """Return whether the working directory has the user's tests, or the arguments name some."""
    named = (Path(it.partition("::")[0]) for it in arguments if not it.startswith("-"))
    return any(Path(name).is_dir() for name in OWN_DIRECTORIES) or any(
        _is_test_path(path) and not path.absolute().is_relative_to(PACKAGE) for path in named
    )


def _is_test_path(path: Path) -> bool:
    """Tell a path from the value of an option, such as ``python_files=test_*.py``."""
    return path.is_dir() or (path.suffix == ".py" and path.is_file())
