"""``--simulated``: the same drills on a site in memory, on a virtual clock.

Nothing real is asked or broken: no socket is opened, no reference to a secret is resolved, and the
locks of this machine are left alone.
"""

from __future__ import annotations

import argparse
import shutil
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from blackstart.errors import UsageError

if TYPE_CHECKING:
    from blackstart.drivers.base import Site
    from blackstart.model.inventory import Inventory
    from blackstart.simulation.world import World

DRILLS = "reports/simulated/drills"
"""Where simulated drills keep their files, unless told otherwise: apart from real ones."""
NOTHING_PROVEN = "SIMULATED: no real machine was contacted, so this proves nothing about them"
EXCLUDED = {
    "unattended": "a drill runs by itself to prove something, and this proves nothing",
    "engine": "workers read real sites",
    "rehearsal": "a backup in memory says nothing of yours",
}
"""Options that make no sense with it, and why."""
WORLD_ALONE = "--world says what a simulated site does wrong; add --simulated, or leave it out"
NO_CHECK = "--simulated is for drills: a check says something of real hosts"


def add_options(group: pytest.OptionGroup) -> None:
    """``--simulated`` and ``--world``."""
    group.addoption(
        "--simulated",
        action="store_true",
        help="the same drills on a site in memory, in seconds: nothing is broken, nor proven",
    )
    group.addoption(
        "--world",
        metavar="FILE",
        help="with --simulated: what the site does wrong (docs/simulated.md)",
    )


def check_options(given: argparse.Namespace) -> None:
    """Raises ``UsageError`` where one of the two lacks what it needs."""
    if given.world is not None and not given.simulated:
        raise UsageError(WORLD_ALONE)
    if given.simulated and given.inventory is None:
        raise UsageError("--simulated needs a site: add --inventory FILE (inventory/rack.yaml)")


@dataclass(frozen=True, slots=True, eq=False)
class Simulated:
    """The site of such a run, and what it means for pytest."""

    world: World
    site: Site

    @classmethod
    def of(cls, given: argparse.Namespace, inventory: Inventory) -> Simulated:
        """From the command line. Raises ``UsageError``, also for a file with problems."""
        for name, why in EXCLUDED.items():
            if getattr(given, name):
                raise UsageError(f"--simulated and --{name} exclude each other: {why}")
        from blackstart.shipped import named
        from blackstart.simulation.drivers import simulated_site
        from blackstart.simulation.failure_modes import read_lies
        from blackstart.simulation.world import World

        lies = read_lies(named(given.world), inventory) if given.world else None
        world = World(inventory, lies)
        return cls(world, simulated_site(world))

    def begin(self, request: pytest.FixtureRequest, directory: Path) -> Path:
        """Have a drill begin on a site that is as it was at first; where its locks are kept.

        They are of no use once it is over, and are removed.
        """
        from blackstart.safety.private import private_directory

        self.world.begin_again(time.time())
        locks = directory / "locks"
        private_directory(locks)
        request.addfinalizer(lambda: shutil.rmtree(locks, ignore_errors=True))
        return locks

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """No check passes on a site that does not exist."""
        for item in items:
            if item.get_closest_marker("check") is not None:
                item.add_marker(pytest.mark.skip(reason=NO_CHECK))

    @pytest.hookimpl(tryfirst=True)
    def pytest_terminal_summary(self, config: pytest.Config) -> None:
        """List what the simulation assumed beyond the inventory, if a drill ran."""
        from blackstart.plugin.display import DISPLAY
        from blackstart.simulation.assumptions import assumptions

        display = config.stash.get(DISPLAY, None)
        if display is not None and display.has_drilled:
            for text in assumptions(self.world):
                display.print("assumed", text)

    @pytest.hookimpl(trylast=True)
    def pytest_unconfigure(self, config: pytest.Config) -> None:
        """The last line, unless a command says it."""
        reporter = config.pluginmanager.getplugin("terminalreporter")
        if reporter is not None and not config.getoption("drill_log"):
            reporter.write_line(NOTHING_PROVEN)
