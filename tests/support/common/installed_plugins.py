"""Load plugins into a nested pytest run, without reading every package's metadata again."""

from importlib.metadata import entry_points

import pytest

NO_AUTOLOAD = "--disable-plugin-autoload"
_PACKAGES = ("blackstart", "allure_pytest", "testinfra", "pytest_timeout", "anyio")
_ENTRY_POINTS = entry_points(group="pytest11")


class InstalledPlugins:
    """A pytest plugin for runs with ``NO_AUTOLOAD``."""

    def pytest_addhooks(self, pluginmanager: pytest.PytestPluginManager) -> None:
        """Register blackstart's plugin, and those that it or pyproject.toml needs."""
        for entry in _ENTRY_POINTS:
            if entry.module.startswith(_PACKAGES):
                pluginmanager.register(entry.load(), entry.name)
