"""Write the report and publish the results after a run of drills.

``blackstart drill`` does this after its pytest process has ended, even by a crash. Under plain
pytest, ``blackstart.plugin.publishing`` does it.
"""

import shlex
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from blackstart.drills.safety.open_drills import awaits_second_half
from blackstart.errors import BlackstartError
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.findings.drill_runs import read_summary
from blackstart.runtime.directories import ALLURE_RESULTS, DRILL_LOG
from blackstart.runtime.invocation import module_command, program_command
from blackstart.runtime.location import give_to_caller
from blackstart.runtime.permissions import private_umask
from blackstart.runtime.signals import run_forwarding_signals
from blackstart.ui.console import EscapingConsole
from blackstart.ui.terminal import echo, print_line
from blackstart.verify.automation import publish
lazy from blackstart.reports.drill.allure import render_without_allure
lazy from blackstart.reports.findings.table import truncate_lines
lazy from blackstart.reports.findings.update import save_findings


def _relative_path(path: Path) -> Path:
    """Return a path relative to the working directory, if it is inside it."""
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path


def _print_labelled(label: str, text: str) -> None:
    print_line(EscapingConsole(highlight=False), label, text, "bold")


@dataclass
class DrillRun:
    """A run of drills. Create it before the first drill, and call ``publish`` after the last.

    Attributes:
        drills: The directory in which the drills are stored.
        reports: The directory for the log, Allure's results and the HTML report.
        run_command: Runs a command as the user who owns those directories.
    """

    inventory: Inventory
    kind: SiteKind
    drills: Path
    reports: Path
    run_command: Callable[[Sequence[str]], int] = run_forwarding_signals
    _started_at: float = field(default_factory=time.time, init=False)
    _earlier_drills: frozenset[Path] = field(init=False)

    def __post_init__(self) -> None:
        self._earlier_drills = frozenset(self.drills.glob("*"))

    def include(self, directories: Iterable[Path]) -> None:
        """Count these drills as part of the run, although an earlier process began them."""
        self._earlier_drills = self._earlier_drills.difference(directories)
        begins = (drill.stat().st_mtime for drill in self.list_new_drills())
        self._started_at = min(begins, default=self._started_at)

    def list_new_drills(self) -> list[Path]:
        """Return the directories of the drills that this run has stored."""
        return sorted(set(self.drills.glob("*")) - self._earlier_drills)

    def publish(self, *, with_allure: bool = True) -> None:
        """Write the report and update the site's status, unless no drill ran. Errors are printed.

        Only real drills get Allure's pages, which take seconds, and reach the status page, the
        metrics and the MQTT broker.
        """
        if not self.list_new_drills() or awaits_second_half(self.list_new_drills()):
            return
        # The pages and their commands show these paths.
        self.drills = _relative_path(self.drills)
        self.reports = _relative_path(self.reports)
        if self.kind is not SiteKind.SIMULATED:
            print_overdue_findings(self.inventory, self.drills)
        if self.kind is SiteKind.REAL:  # first, because the report may take minutes
            publish.publish_results(self.inventory, self.drills)
        is_first_report = not (self.reports / "html").exists()
        if self.kind is SiteKind.REAL and with_allure:
            options = f"--results={self.reports / ALLURE_RESULTS}", f"--drills={self.drills}"
            self.run_command(module_command("blackstart", "report", *options, "--after-drill"))
        else:
            self._write_report_without_allure()
        if self.kind is SiteKind.REAL and is_first_report:  # the status page can now link to it
            publish.publish_page(self.inventory, self.drills)
        log = self.reports / DRILL_LOG
        is_fresh = log.is_file() and log.stat().st_mtime >= int(self._started_at)
        if is_fresh and not self._has_passed():
            _print_labelled("log", str(log))

    def _has_passed(self) -> bool:
        summaries = map(read_summary, self.list_new_drills())
        return all(summary and summary.verdict is Verdict.PASS for summary in summaries)

    def _write_report_without_allure(self) -> None:
        results = shlex.quote(str(self.reports / ALLURE_RESULTS))
        command = f"{program_command()} report --results {results}"
        try:
            with private_umask():
                page = render_without_allure(
                    self.drills,
                    self._started_at,
                    self.reports / "html",
                    command,
                    publish.read_report_status,
                )
            give_to_caller(page.parent)
        except (BlackstartError, OSError) as error:
            echo(f"the report could not be written: {error}", err=True)
        else:
            _print_labelled("report", str(page))


def print_overdue_findings(inventory: Inventory, drills: Path) -> None:
    """Save the site's findings, and print a line for each that is past its due date."""
    overdue, error = save_findings(inventory, drills)
    for line in truncate_lines(overdue):
        echo(f"overdue: {line}")
    if error:
        echo(error, err=True)
