"""An owner's checks and scenarios run beside those of blackstart: they add, and hide nothing."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest

from blackstart.plugin.targets import spare_testinfra
from blackstart.shipped import PACKAGE, TESTS, beside, is_source_copy, module_of

WITH: Mapping[str, tuple[str, ...]] = {"none": (), "checks": ("checks",), "all": TESTS}
"""The values of ``--shipped``: beside which of an owner's directories blackstart's own run."""

PREFIX = "test_"
"""Begins the names of the shipped files and functions, whatever pytest's settings say."""
PLACED = pytest.mark.check(placed=True)


class Shipped(pytest.Module):
    """A check or scenario of blackstart, as part of its package.

    pytest imports a file by its bare name, and refuses a second one of the same name.
    """

    def _getobj(self) -> ModuleType:
        return import_module(str(module_of(self.path)))

    def funcnamefilter(self, name: str) -> bool:
        """Ignore ``python_functions``, which describes the user's tests."""
        return name.startswith(PREFIX)

    def classnamefilter(self, name: str) -> bool:  # noqa: ARG002 - pytest's
        """Ignore ``python_classes``: no shipped test is in a class."""
        return False


class Own:
    """Registered where there is a site."""

    def __init__(self, config: pytest.Config) -> None:
        self._added = added_directories(config, config.getoption("shipped"), config.args)
        self._twice: dict[str, list[str]] = {}

    def pytest_report_header(self) -> list[str]:
        """What runs beside what was named."""
        return [
            f"{ours.name}: those of blackstart run beside yours; --shipped=none leaves them out"
            for ours in self._added
        ]

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(
        self, collector: pytest.Collector
    ) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
        """Add what is shipped to the session itself.

        As arguments of pytest, these files would decide where it looks for its settings, and
        bring the conftest.py of every directory above them.
        """
        report = yield
        if isinstance(collector, pytest.Session) and report.passed:
            for ours in self._added:
                for file in sorted(ours.glob(f"{PREFIX}*.py")):
                    nodeid = f"{PACKAGE.name}/{ours.name}/{file.name}"
                    report.result.append(Shipped.from_parent(collector, path=file, nodeid=nodeid))
        return report

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """Leave out a source checkout's copy of a shipped file if the shipped one is added."""
        added = any(ours.name == collection_path.parent.name for ours in self._added)
        return True if added and is_source_copy(collection_path) else None

    def pytest_pycollect_makemodule(
        self, module_path: Path, parent: pytest.Collector
    ) -> pytest.Module | None:
        """Import what is shipped as part of the package, also where it is named itself."""
        if module_of(module_path) is None:
            return None
        module: pytest.Module = Shipped.from_parent(parent, path=module_path)
        return module

    @pytest.hookimpl(tryfirst=True)
    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        """Let a test in ``checks/`` have its targets without a marker, and only these."""
        if _is_placed(metafunc.definition):
            metafunc.definition.add_marker(PLACED)
        spare_testinfra(metafunc)

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        """Count it as a check: what says nothing to ``verify`` would be hidden."""
        if _is_placed(item):
            item.add_marker(PLACED)

    def pytest_fixture_setup(self, request: pytest.FixtureRequest) -> None:
        """Connect a host over the site's own connections, once it is asked something."""
        given = getattr(request, "param", None)
        if given is not None and type(given).__name__ == "NamedHost":
            given.connect = lambda: request.getfixturevalue("site").runner

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        """Break nothing twice: a scenario of the owner's stands for the shipped one of its name."""
        drills = [item for item in items if item.get_closest_marker("drill") is not None]
        own = {_name(item): item for item in drills if module_of(item.path) is None}
        twice = [item for item in drills if module_of(item.path) and _name(item) in own]
        for item in twice:
            file, function = _name(item)
            names = self._twice.setdefault(own[file, function].nodeid.partition("::")[0], [])
            names += [function] * (function not in names)
        if twice:
            config.hook.pytest_deselected(items=twice)
            left_out = set(twice)
            items[:] = [item for item in items if item not in left_out]

    def pytest_report_collectionfinish(self) -> Sequence[str]:
        """Which scenarios stand for shipped ones."""
        return [
            f"{file} is yours and runs in place of blackstart's: {', '.join(names)}"
            for file, names in self._twice.items()
        ]


def added_directories(
    config: pytest.Config, shipped: str, paths: Iterable[str]
) -> tuple[Path, ...]:
    """Return the shipped directories that ``--shipped`` adds to the user's ``paths``."""
    wanted = WITH[shipped]
    named = [config.invocation_params.dir / path for path in paths]
    directories = [path.resolve() if path.name == ".." else path for path in named if path.is_dir()]
    found = dict.fromkeys(beside(path) for path in directories if path.name in wanted)
    return tuple(
        ours
        for ours in found
        if ours is not None and not any(ours.samefile(path) for path in directories)
    )


def _is_placed(node: pytest.Item) -> bool:
    """Whether a test without a marker of ours lies in a directory ``checks/`` of this project."""
    root = node.config.rootpath.parent
    if not node.path.is_relative_to(root) or "checks" not in node.path.relative_to(root).parts:
        return False
    return all(node.get_closest_marker(name) is None for name in ("check", "drill"))


def _name(item: pytest.Item) -> tuple[str, str]:
    """The file and the function, whatever the directory and the target."""
    return item.path.name, str(getattr(item, "originalname", item.name))
