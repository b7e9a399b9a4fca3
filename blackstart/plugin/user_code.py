"""Say that a user's code has run in a plan or a simulation, and list a plan's commands."""

import sys
from collections import Counter
from dataclasses import dataclass, field, replace
from traceback import walk_stack
from types import ModuleType

import pytest

from blackstart.plugin.display import DISPLAY
from blackstart.runtime.shipped import shipped_module_name
lazy from blackstart.drivers.base import CommandResult, CommandRunner, SiteDrivers
lazy from blackstart.plugin.plan_allure import PlanAllurePlugin
lazy from blackstart.plugin.plan_errors import PlanErrorsPlugin

USER_CODE: pytest.StashKey[UserCodePlugin] = pytest.StashKey()
NOTICE = (
    "your own code has run, and may have contacted or changed real machines; to skip a part of "
    "it here, put that under `if drill.is_real:`"
)
_FORWARDERS = (
    __name__,
    "blackstart.drills.engine.progress",
    "blackstart.drivers.testinfra_host",
    "blackstart.plugin.unsupported_commands",
    "tenacity",
    "testinfra",
)
"""The modules that only pass a command on."""


def runs_user_code(session: pytest.Session) -> bool:
    """Return whether the session has a test, fixture or hook that the user wrote."""
    if not all(shipped_module_name(item.path) for item in session.items):
        return True
    manager = session.config.pluginmanager
    installed = [plugin for plugin, _ in manager.list_plugin_distinfo()]
    return any(
        any(map(callable, vars(plugin).values()))
        for plugin in manager.get_plugins()
        if isinstance(plugin, ModuleType) and plugin not in installed
        if plugin.__name__.partition(".")[0].lstrip("_") not in ("pytest", "blackstart")
    )


@dataclass(frozen=True, eq=False)
class _ListingRunner:
    """A ``CommandRunner`` that counts the commands of a user's code."""

    inner: CommandRunner
    commands: Counter[str]

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        if is_called_by_user():
            self.commands[f"to {host}: {command}"] += 1
        return self.inner.run(host, command, timeout_s=timeout_s, stdin=stdin)

    def forget(self, host: str) -> None:
        self.inner.forget(host)


def is_called_by_user() -> bool:
    """Return whether the nearest caller is outside blackstart; the guards share the runner."""
    for frame, _ in walk_stack(sys._getframe()):
        module = str(frame.f_globals.get("__name__", ""))
        package = module.partition(".")[0]
        if not module.startswith(_FORWARDERS) and package not in sys.stdlib_module_names:
            return package != "blackstart"
    return True


@dataclass(eq=False)
class UserCodePlugin:
    """A pytest plugin for plans and simulations, which cannot know what a user's code does."""

    has_run: bool = False
    _commands: Counter[str] = field(default_factory=Counter)

    def pytest_configure(self, config: pytest.Config) -> None:
        """In a plan, register the plugins that decide how its tests are reported."""
        if not config.getoption("plan"):
            return
        config.pluginmanager.register(PlanErrorsPlugin(), "blackstart-plan-errors")
        if config.getoption("allure_report_dir", None):
            config.pluginmanager.register(PlanAllurePlugin(), "blackstart-plan-allure")

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Note whether the user's code is about to run."""
        if item.get_closest_marker("skip") is None and item.get_closest_marker("check") is None:
            self.has_run = self.has_run or runs_user_code(item.session)

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Hand the state of a pytest-xdist worker to its controller."""
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput[__name__] = self.has_run, dict(self._commands)

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: object) -> None:
        """Add the state of a pytest-xdist worker."""
        has_run, commands = getattr(node, "workeroutput", {}).get(__name__, (True, {}))
        self.has_run |= has_run
        self._commands.update(commands)

    def listing_commands(self, site: SiteDrivers) -> SiteDrivers:
        """Return the site with a runner that notes the user's commands."""
        if not self.has_run or isinstance(site.runner, _ListingRunner):
            return site
        return replace(site, runner=_ListingRunner(site.runner, self._commands))

    @pytest.hookimpl(tryfirst=True)
    def pytest_terminal_summary(self, config: pytest.Config) -> None:
        """Print the notice and the commands."""
        if self.has_run and (display := config.stash.get(DISPLAY, None)):
            display.print("note", NOTICE)
            for command, times in self._commands.items():
                display.print("sent", command if times == 1 else f"{times} times {command}")


def has_user_code_run(config: pytest.Config) -> bool:
    """Return whether a user's code has run in this plan or simulation."""
    return USER_CODE in config.stash and config.stash[USER_CODE].has_run


def for_user_code(config: pytest.Config, site: SiteDrivers) -> SiteDrivers:
    """Return the site for a fixture: in a plan, one that notes the user's commands."""
    return config.stash[USER_CODE].listing_commands(site) if config.getoption("plan") else site
