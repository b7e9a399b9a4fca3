"""Give a run of drills its log, Allure results, report, status page and notification."""

import argparse
import re
import sys
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest
lazy import allure_commons
lazy from allure_pytest.listener import AllureListener

from blackstart.model.site.site_kind import SiteKind
from blackstart.plugin.display import LOG, is_brief, will_run
from blackstart.plugin.outcome import IS_IDLE, run_id_of
from blackstart.runtime.directories import (
    ALLURE_RESULTS,
    DRILL_LOG,
    DRILLS,
    SIMULATED_DRILLS,
    TWIN_DRILLS,
    SiteDirectories,
    using_directories,
)
from blackstart.runtime.shipped import resolve_shipped
lazy from blackstart.loader.site_directory import find_project_results
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.reports.drill.allure_logger import MaskingFileLogger
lazy from blackstart.reports.drill.allure_program import allure_cli_path, cache_directory
lazy from blackstart.verify.automation.drill_run import DrillRun
lazy from blackstart.verify.automation.notify import (
    list_journal_files,
    list_new_journals,
    notify_about_drills,
    send_with_heartbeat,
)

PUBLISHING: pytest.StashKey[PublishingPlugin] = pytest.StashKey()
PARENT_REPORTS = "--parent-reports"
"""The option by which a parent process says that it publishes the run, from this directory."""
DEFAULT_DRILLS_OPTION = str(DRILLS)
DEFAULT_DRILLS = {
    SiteKind.REAL: DRILLS,
    SiteKind.SIMULATED: SIMULATED_DRILLS,
    SiteKind.TWIN: TWIN_DRILLS,
}
_OPTION = "allure_report_dir"
_ALLURE_FILE = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}-(result|container|attachment|globals)\b"


def add_options(group: pytest.OptionGroup) -> None:
    """Add the options that say where a run's results go."""
    group.addoption(
        "--drills",
        metavar="DIR",
        default=DEFAULT_DRILLS_OPTION,
        help="the directory in which drills store their evidence (default: the site's %(default)s)",
    )
    group.addoption(
        "--drill-log",
        metavar="FILE",
        help=f"write the full output of drills to this file (default: reports/{DRILL_LOG})",
    )
    group.addoption(
        "--no-report",
        action="store_true",
        help="only store the drills, without a log, report, status page or notification",
    )
    group.addoption(PARENT_REPORTS, type=Path, help=argparse.SUPPRESS)


class PublishingPlugin:
    """A pytest plugin that prepares the files of a run of drills, and publishes it at the end.

    ``options`` are those of the command line, which pytest has not yet parsed completely.
    """

    def __init__(self, options: argparse.Namespace, root: Path, inventory: Inventory) -> None:
        self._options = options
        self._root = root
        self._inventory = inventory
        self._kind = SiteKind.TWIN if options.twin else SiteKind.REAL
        if options.simulated:
            self._kind = SiteKind.SIMULATED
        results = self._find_results()
        default = DEFAULT_DRILLS[self._kind]
        self._drills_option: str = options.drills
        if options.drills == DEFAULT_DRILLS_OPTION:
            self._drills_option = str(default if results == root else results / default)
        self._drills = root / self._drills_option
        self.reports: Path = options.parent_reports or (results / default).parent
        self.users_allure_directory: str | None = getattr(options, "allure_report_dir", None)
        self._run: DrillRun | None = None
        self._earlier_journals: frozenset[Path] = frozenset()
        self._run_id = ""
        self._has_drills = False
        self._is_idle = False
        self._exit_code: int = pytest.ExitCode.INTERNAL_ERROR

    @property
    def drills_in_commands(self) -> str:
        """The value of ``--drills`` with which a printed command finds this run's drills."""
        is_default = self._drills == self.reports / DRILLS.name
        is_implied = self._kind is not SiteKind.REAL or self._drills == DRILLS.absolute()
        return DEFAULT_DRILLS_OPTION if is_default and is_implied else self._drills_option

    def _find_results(self) -> Path:
        """Return the directory whose ``reports/`` the ``blackstart`` commands use for this site."""
        options = self._options
        is_local = options.simulated or self._inventory.rack is not None
        if is_local or options.parent_reports or options.findings:
            return self._root
        inventory_file = resolve_shipped(options.inventory)
        return find_project_results(inventory_file, self._inventory.site, self._root)

    @property
    def _stores_drills(self) -> bool:
        options = self._options
        is_dry_run = options.collectonly or options.setuponly or options.setupplan
        return not (is_dry_run or options.plan or options.findings)

    @property
    def _is_publisher(self) -> bool:
        is_left_out = self._options.no_report or self._options.parent_reports
        return self._stores_drills and not is_left_out

    def _begin_run(self) -> None:
        self._run = DrillRun(self._inventory, self._kind, self._drills, self.reports)
        if self._options.unattended:
            self._earlier_journals = list_journal_files(self._drills)

    @contextmanager
    def around_sandbox(self) -> Iterator[list[str]]:
        """Publish what the sandbox of the twins does in the block; yield the options to give it."""
        if self._is_publisher:
            self._begin_run()
        try:
            yield [f"{PARENT_REPORTS}={self.reports}", f"--drills={self._drills}"]
        finally:
            self._publish()

    def pytest_configure(self, config: pytest.Config) -> None:
        """Point ``--drills`` to the site's directory, unless the user has chosen another."""
        self._options = config.option
        if config.option.drills == DEFAULT_DRILLS_OPTION:
            config.option.drills = self._drills_option
        self._drills = self._root / config.option.drills

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, object, object]:
        """Begin the run, and prepare its log and Allure's results if a drill is about to run."""
        config = session.config
        drills = [item for item in session.items if item.get_closest_marker("drill")]
        self._has_drills, self._run_id = bool(drills), run_id_of(config)
        self._is_idle = config.stash.get(IS_IDLE, False)
        if self._options.drill_log:
            config.stash[LOG] = config.invocation_params.dir / self._options.drill_log
        # pytest-xdist's controller has no items.
        is_controller = config.pluginmanager.has_plugin("dsession")
        if self._is_publisher and (drills or is_controller) and not hasattr(config, "workerinput"):
            self._begin_run()
        will_drill = self._stores_drills and any(map(will_run, drills)) and not session.testsfailed
        if will_drill and not self._options.no_report:
            with suppress(OSError):  # drills can run without these files
                self._prepare_files(config)
        return (yield)

    def _prepare_files(self, config: pytest.Config) -> None:
        self.reports.mkdir(parents=True, exist_ok=True)
        if LOG not in config.stash and is_brief(config):
            (self.reports / DRILL_LOG).write_text("")
            config.stash[LOG] = self.reports / DRILL_LOG
        if self._kind is SiteKind.REAL:
            write_allure_results(config, self.reports / ALLURE_RESULTS)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_terminal_summary(self, config: pytest.Config) -> Generator[None]:
        """Publish below pytest's failures, so that the report's path is easy to find."""
        yield
        config.get_terminal_writer().flush()
        self._publish()

    def pytest_sessionfinish(self, exitstatus: int) -> None:
        """Note how the run ended."""
        self._exit_code = exitstatus

    @pytest.hookimpl(tryfirst=True)
    def pytest_unconfigure(self) -> None:
        """Publish a run that has ended without a summary."""
        self._publish()

    def _publish(self) -> None:
        if self._is_idle and self._is_publisher and self._options.unattended:
            self._is_idle = False
            send_with_heartbeat(self._inventory, None)
        run, self._run = self._run, None
        if run is None:
            return
        is_real = self._kind is SiteKind.REAL
        with using_directories(SiteDirectories(self._find_results())), suppress(KeyboardInterrupt):
            if is_real and self._options.unattended and self._has_drills:
                journals = list_new_journals(self._drills, self._earlier_journals, self._run_id)
                notify_about_drills(self._inventory, self._drills, journals, self._exit_code)
            run.publish(with_allure=self._can_run_allure())
        sys.stdout.flush()

    def _can_run_allure(self) -> bool:
        """Return false after Ctrl-C, or if Allure would have to be installed from the rack."""
        if self._exit_code == pytest.ExitCode.INTERRUPTED:
            return False
        return self._inventory.rack is None or allure_cli_path(cache_directory()).exists()


def write_allure_results(config: pytest.Config, directory: Path) -> None:
    """Replace the results in a directory, and keep its other files. Raises ``OSError``.

    A directory that ``--alluredir`` names gets them too, and keeps its earlier results.
    """
    if not hasattr(config.option, _OPTION):  # allure-pytest is disabled
        return
    users_directory = config.getoption(_OPTION)
    if users_directory and Path(users_directory).resolve() == directory.resolve():
        return
    plugins: list[object] = [MaskingFileLogger(directory)]
    for file in directory.iterdir():
        if re.match(_ALLURE_FILE, file.name):
            file.unlink(missing_ok=True)
    if not users_directory:
        setattr(config.option, _OPTION, str(directory))
        listener = AllureListener(config)
        config.pluginmanager.register(listener, "allure_listener")
        plugins.append(listener)
    for plugin in plugins:
        allure_commons.plugin_manager.register(plugin)
        config.add_cleanup(partial(allure_commons.plugin_manager.unregister, plugin))
