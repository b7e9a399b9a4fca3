"""``--simulated``: runs drills against an in-memory site on a virtual clock.

No socket is opened, no secret is resolved, and this computer's drill locks are not used.
"""

import argparse
import shutil
import time
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.errors import UsageError
from blackstart.plugin.user_code import has_user_code_run
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.plugin.display import DISPLAY
lazy from blackstart.plugin.missing_site import suggest_inventory_option
lazy from blackstart.plugin.unsupported_commands import UnsupportedCommandPlugin
lazy from blackstart.practice.simulation.assumptions import assumptions
lazy from blackstart.practice.simulation.drivers import simulated_site
lazy from blackstart.practice.simulation.failure_modes import load_world_file
lazy from blackstart.practice.simulation.world import SimulatedSiteState
lazy from blackstart.runtime.permissions import private_directory
lazy from blackstart.runtime.shipped import resolve_shipped

_COMMANDS: pytest.StashKey[UnsupportedCommandPlugin] = pytest.StashKey()
NOTHING_PROVEN = (
    "SIMULATED: no real machine was contacted, so this proves nothing about the real site"
)
NO_REAL_FAULT = "SIMULATED: no real fault was injected, so this proves nothing about the real site"
"""Replaces ``NOTHING_PROVEN`` if a user's code may have run."""
EXCLUDED = {
    "unattended": "a simulated drill proves nothing, so it cannot replace a scheduled one",
    "engine": "Dask workers can read only real sites",
    "rehearsal": "a simulated restore says nothing about your backups",
}
"""The options that cannot be combined with ``--simulated``, each with the reason."""
WORLD_ALONE = "--world applies only to simulated drills; add --simulated, or leave out --world"
NO_CHECK = "checks read real hosts, so they do not run with --simulated"


def add_options(group: pytest.OptionGroup) -> None:
    """Add the options ``--simulated`` and ``--world``."""
    group.addoption(
        "--simulated",
        action="store_true",
        help="run drills on an in-memory model of the site; no real fault is injected",
    )
    group.addoption(
        "--world",
        metavar="FILE",
        help="with --simulated: a YAML file of failures to simulate (docs/how-to/simulated.md)",
    )


def check_options(given: argparse.Namespace) -> None:
    """Raise ``UsageError`` if ``--world`` or ``--simulated`` lacks an option that it needs."""
    if given.world is not None and not given.simulated:
        raise UsageError(WORLD_ALONE)
    if given.simulated and given.inventory is None:
        raise UsageError(f"--simulated needs {suggest_inventory_option()}")


def unsupported_command(config: pytest.Config) -> Exception | None:
    """Return the error of the current test's first command that the simulation does not model."""
    return config.stash[_COMMANDS].error if _COMMANDS in config.stash else None


class SimulatedSitePlugin:
    """A pytest plugin that holds the in-memory site of a simulated run."""

    def __init__(self, given: argparse.Namespace, inventory: Inventory) -> None:
        """Build the simulated site from the options. Raises ``UsageError`` for invalid ones."""
        for name, why in EXCLUDED.items():
            if getattr(given, name):
                raise UsageError(f"--simulated cannot be combined with --{name}: {why}")
        lies = load_world_file(resolve_shipped(given.world), inventory) if given.world else None
        self.world = SimulatedSiteState(inventory, lies)
        site = simulated_site(self.world)
        self.commands = UnsupportedCommandPlugin(site.runner)
        self.site = replace(site, runner=self.commands)

    def pytest_configure(self, config: pytest.Config) -> None:
        """Register the plugin that watches the commands of tests."""
        config.stash[_COMMANDS] = self.commands
        config.pluginmanager.register(self.commands, "blackstart-unsupported-commands")

    def reset_for_drill(self, request: pytest.FixtureRequest, directory: Path) -> Path:
        """Reset the simulated site for a drill, and return a temporary directory for its locks."""
        self.world.reset_to_initial_state(time.time())
        locks = directory / "locks"
        private_directory(locks)
        request.addfinalizer(lambda: shutil.rmtree(locks, ignore_errors=True))
        return locks

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Skip all checks, so that none passes on a site that does not exist."""
        for item in items:
            if item.get_closest_marker("check") is not None:
                item.add_marker(pytest.mark.skip(reason=NO_CHECK))

    @pytest.hookimpl(tryfirst=True)
    def pytest_terminal_summary(self, config: pytest.Config) -> None:
        """List what the simulation assumed beyond the inventory, if a drill ran."""
        display = config.stash.get(DISPLAY, None)
        if display is not None and display.has_drilled:
            for text in assumptions(self.world):
                display.print("assumed", text)

    @pytest.hookimpl(trylast=True)
    def pytest_unconfigure(self, config: pytest.Config) -> None:
        """Print the reminder that nothing was proven, unless ``blackstart drill`` prints it."""
        reporter = config.pluginmanager.getplugin("terminalreporter")
        if reporter is not None and not config.getoption("parent_reports"):
            reporter.write_line(NO_REAL_FAULT if has_user_code_run(config) else NOTHING_PROVEN)
