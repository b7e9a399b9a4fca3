"""The pytest entry point, which registers ``blackstart.plugin.core`` if a run uses blackstart.

Every pytest run in the environment loads this module, so it defines no option, marker or fixture.
It has no assertion: PYTEST_DONT_REWRITE.
"""

import copy
import os
import sys
from collections.abc import Generator
from importlib import import_module
from types import ModuleType

import pytest

from blackstart.plugin.detection import is_blackstart_source, uses_blackstart
from blackstart.plugin.pytest_private import hide_lazy_imports, skip_assertion_rewriting
from blackstart.plugin.shared_options import claim_inventory, is_defined, share_ansible_options
lazy from blackstart.plugin.core import load_site

__dir__ = hide_lazy_imports(globals())

CORE = "blackstart.plugin.core"
_SITE_OPTIONS = ("--inventory", "--simulated", "--twin")


def pytest_addoption(parser: pytest.Parser, pluginmanager: pytest.PytestPluginManager) -> None:
    """Keep testinfra, which is installed with blackstart, from breaking pytest-ansible."""
    share_ansible_options(parser, pluginmanager)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_load_initial_conftests(
    early_config: pytest.Config, parser: pytest.Parser, args: list[str]
) -> Generator[None]:
    """Activate blackstart, if possible before pytest captures output and imports conftest.py."""
    if uses_blackstart(early_config, args):
        _activate(early_config, parser, args)
        return (yield)
    yield
    # No other plugin has these options, so report why the run has no valid inventory.
    _, unknown = parser.parse_known_and_unknown_args(args)
    if any(argument.partition("=")[0] in _SITE_OPTIONS for argument in unknown):
        _activate(early_config, parser, args)
    return None


def pytest_collectstart(collector: pytest.Collector) -> None:
    """Provide the markers and fixtures to a test file that was too deep to be found at startup."""
    manager = collector.config.pluginmanager
    is_candidate = isinstance(collector, pytest.Module) and not manager.has_plugin(CORE)
    if is_candidate and is_blackstart_source(collector.path):
        _register_core(manager)


def _activate(config: pytest.Config, parser: pytest.Parser, args: list[str]) -> None:
    """Register the core plugin, parse its options and load the site."""
    if not config.pluginmanager.has_plugin(CORE):
        if is_defined(parser, "--inventory"):
            claim_inventory(config, args)
        _register_core(config.pluginmanager)
    options = parser.parse_known_args(args, namespace=copy.copy(config.option))
    options.confcutdir = config.known_args_namespace.confcutdir
    config.known_args_namespace = options
    load_site(config)


def _register_core(manager: pytest.PytestPluginManager) -> None:
    """Register the core plugin. Fixtures from ``PYTEST_PLUGINS`` override its own, as usual."""
    skip_assertion_rewriting()
    manager.register(import_module(CORE), CORE)
    for name in os.environ.get("PYTEST_PLUGINS", "").split(","):
        if name in sys.modules:
            fixtures = ModuleType(name)
            members = vars(sys.modules[name]).items()
            omitted = ("pytest_", "__dir__")
            vars(fixtures).update(pair for pair in members if not pair[0].startswith(omitted))
            manager.register(fixtures, f"{name}-fixtures")
