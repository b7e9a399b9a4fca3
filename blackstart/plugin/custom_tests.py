"""Runs the shipped checks and scenarios together with the user's, so that none is hidden."""

from collections.abc import Generator, Iterable, Mapping, Sequence
from functools import cached_property
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest

from blackstart.plugin.targets import disable_testinfra_hosts
from blackstart.runtime.shipped import (
    PACKAGE,
    TESTS,
    is_source_copy,
    shipped_counterpart,
    shipped_module_name,
)

WITH: Mapping[str, tuple[str, ...]] = {"none": (), "checks": ("checks",), "all": TESTS}
"""For each value of ``--shipped``, the shipped directories that are added to the user's."""

PREFIX = "test_"
"""The prefix of shipped test files and functions, regardless of pytest's settings."""
PLACED = pytest.mark.check(placed=True)


class BuiltinModuleCollector(pytest.Module):
    """A pytest collector that imports a shipped check or scenario as part of the package. pytest
    would import it by its bare name, and reject a user's file with the same name.
    """

    @cached_property
    def obj(self) -> ModuleType:
        """The imported module. Its ``pytestmark``, a single mark, applies to all of its tests."""
        module = import_module(str(shipped_module_name(self.path)))
        if hasattr(module, "pytestmark"):
            self.add_marker(module.pytestmark)
        return module

    def funcnamefilter(self, name: str) -> bool:
        """Ignore ``python_functions``, which describes the user's tests."""
        return name.startswith(PREFIX)

    def classnamefilter(self, name: str) -> bool:  # noqa: ARG002 - pytest's
        """Ignore ``python_classes``: no shipped test is in a class."""
        return False


class CustomTestsPlugin:
    """A pytest plugin that merges the user's checks and scenarios with the shipped ones."""

    def __init__(self, config: pytest.Config) -> None:
        self._added = shipped_directories_to_add(config, config.getoption("shipped"), config.args)
        self._replaced: dict[str, list[str]] = {}

    def pytest_report_header(self) -> list[str]:
        """Say in pytest's header which shipped directories were added."""
        return [
            f"{ours.name}: the shipped tests run together with yours; --shipped=none omits them"
            for ours in self._added
        ]

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(
        self, collector: pytest.Collector
    ) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
        """Add the shipped test files directly to the session.

        If they were arguments of pytest, they would change where it looks for its settings, and
        load the conftest.py of every directory above them.
        """
        report = yield
        if isinstance(collector, pytest.Session) and report.passed:
            for ours in self._added:
                for file in sorted(ours.glob(f"{PREFIX}*.py")):
                    nodeid = f"{PACKAGE.name}/{ours.name}/{file.name}"
                    report.result.append(
                        BuiltinModuleCollector.from_parent(collector, path=file, nodeid=nodeid)
                    )
        return report

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """Leave out a source checkout's copy of a shipped file if the shipped one is added."""
        added = any(ours.name == collection_path.parent.name for ours in self._added)
        return True if added and is_source_copy(collection_path) else None

    def pytest_pycollect_makemodule(
        self, module_path: Path, parent: pytest.Collector
    ) -> pytest.Module | None:
        """Import a shipped file as part of the package, even if it was given as an argument."""
        if shipped_module_name(module_path) is None:
            return None
        module: pytest.Module = BuiltinModuleCollector.from_parent(parent, path=module_path)
        return module

    @pytest.hookimpl(tryfirst=True)
    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        """Mark an unmarked test in ``checks/`` as a check before its targets are generated."""
        if _is_unmarked_check(metafunc.definition):
            metafunc.definition.add_marker(PLACED)
        disable_testinfra_hosts(metafunc)

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        """Mark an unmarked test in ``checks/`` as a check, so that ``verify`` reports it."""
        if _is_unmarked_check(item):
            item.add_marker(PLACED)

    def pytest_fixture_setup(self, request: pytest.FixtureRequest) -> None:
        """Make a ``host`` fixture connect through the site's ssh connections on first use."""
        given = getattr(request, "param", None)
        if given is not None and type(given).__name__ == "NamedTestinfraHost":
            given.connect = lambda: request.getfixturevalue("site").runner

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        """Deselect each shipped scenario that the user overrides with one of the same name."""
        drills = [item for item in items if item.get_closest_marker("drill") is not None]
        own = {
            _scenario_key(item): item for item in drills if shipped_module_name(item.path) is None
        }
        twice = [
            item for item in drills if shipped_module_name(item.path) and _scenario_key(item) in own
        ]
        for item in twice:
            file, function = _scenario_key(item)
            names = self._replaced.setdefault(own[file, function].nodeid.partition("::")[0], [])
            names += [function] * (function not in names)
        if twice:
            config.hook.pytest_deselected(items=twice)
            left_out = set(twice)
            items[:] = [item for item in items if item not in left_out]

    def pytest_report_collectionfinish(self) -> Sequence[str]:
        """Report the user's scenarios that replace shipped ones."""
        return [
            f"your {file} replaces these shipped scenarios: {', '.join(names)}"
            for file, names in self._replaced.items()
        ]


def shipped_directories_to_add(
    config: pytest.Config, shipped: str, paths: Iterable[str]
) -> tuple[Path, ...]:
    """Return the shipped directories that ``--shipped`` adds to the user's ``paths``."""
    wanted = WITH[shipped]
    named = [config.invocation_params.dir / path for path in paths]
    directories = [path.resolve() if path.name == ".." else path for path in named if path.is_dir()]
    found = dict.fromkeys(shipped_counterpart(path) for path in directories if path.name in wanted)
    return tuple(
        ours
        for ours in found
        if ours is not None and not any(ours.samefile(path) for path in directories)
    )


def _is_unmarked_check(node: pytest.Item) -> bool:
    """Return whether a test is in a ``checks/`` directory and has no check or drill marker."""
    if any(node.get_closest_marker(name) for name in ("check", "drill")):
        return False
    root = node.config.rootpath.parent
    return node.path.is_relative_to(root) and "checks" in node.path.relative_to(root).parts


def _scenario_key(item: pytest.Item) -> tuple[str, str]:
    """Return the file name and function name of a test, without its directory and target."""
    return item.path.name, str(getattr(item, "originalname", item.name))
