"""Warn about scenarios in which testinfra's ``host`` fixture defaults to this computer."""

from typing import Any

import pytest

from blackstart.model.values.text import join_first
from blackstart.plugin.targets import TESTINFRA

MESSAGE = (
    "testinfra's `host` fixture is this computer in {scenarios}; for a machine of the inventory, "
    "use drill.host(NAME)"
)


class LocalHostWarningPlugin:
    """A pytest plugin that prints the warning before the first drill, at any verbosity."""

    def pytest_report_collectionfinish(self, items: list[pytest.Item]) -> list[str]:
        """Name the affected scenarios."""
        names = dict.fromkeys(item.name.partition("[")[0] for item in filter(_is_affected, items))
        return [f"warning: {MESSAGE.format(scenarios=join_first(names, 6))}"] if names else []

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Use pytest's warning summary in a pytest-xdist worker, whose output is discarded."""
        if hasattr(item.config, "workerinput") and _is_affected(item):
            item.warn(pytest.PytestWarning(MESSAGE.format(scenarios=item.name)))


def _is_affected(item: pytest.Item) -> bool:
    """Return whether a scenario gets testinfra's local backend without having asked for it."""
    host: Any = item.callspec.params.get(TESTINFRA) if hasattr(item, "callspec") else None
    if not hasattr(host, "backend") or item.get_closest_marker("drill") is None:
        return False
    is_explicit = (
        hasattr(getattr(item, "module", None), "testinfra_hosts")
        or item.config.option.hosts is not None
        or item.config.option.connection == "local"
    )
    return host.backend.NAME == "local" and not is_explicit
