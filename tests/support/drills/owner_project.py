"""A project of an owner's scenarios, whose drills on an in-memory site are recorded as real."""

import re
import time
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from textwrap import dedent
from types import SimpleNamespace
from xml.etree import ElementTree

from blackstart.drills.safety.journal import DrillJournal, journals
from blackstart.reports.drill.allure_input import stage_results
from blackstart.reports.drill.allure_results import results_in
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.evidence.pack import pack
from blackstart.reports.findings.store import load_current_findings
from blackstart.reports.history.record import history
from blackstart.verify.automation.message import compose_drill_message
from tests.support.drills import command_line
from tests.support.drills.plugin_runner import inventory_text
from tests.support.sites.inventories import small_site

CONFTEST = """
import os, pytest
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from blackstart.reports.drill import files
from tests.support.sites.simulated import site_of

files._draw_charts = lambda recorded, _: (recorded.directory / "timeline.png").touch()

@pytest.fixture(scope="session")
def site(inventory):
    failures = SimulatedFailures(never_returns=frozenset(os.environ.get("LOST", "").split()))
    world = SimulatedSiteState(inventory, failures)
    world.reset_to_initial_state(world.clock.wall() + 3600 * int(os.environ["RUN"]))
    return site_of(world)
"""
HEADER = """
import contextlib, os, signal, allure, pytest
from blackstart import Judgement, Verdict, guests_boot, reboot

pytestmark = pytest.mark.drill(fault="reboot", budget="5m")

@contextlib.contextmanager
def outage(drill, *invariants, node="a1"):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot(node), *invariants)
        yield
"""
STATUSES = {"passed": "pass", "failed": "fail", "broken": "unproven"}


@dataclass(frozen=True)
class PytestRun:
    """What one run of pytest has left. ``junit`` has the properties of all its tests."""

    exit_code: int
    output: str
    drills: list[Path]
    junit: list[tuple[str, str]]
    allure: list[dict]

    @property
    def summaries(self):
        return [stored_summary(directory) for directory in self.drills]

    @property
    def headlines(self):
        return re.findall(r"^(?:PASS|FAIL|UNPROVEN) +\S*test_.*", self.output, re.MULTILINE)

    @property
    def notification(self):
        return compose_drill_message("lab", [*map(read_directory, self.drills)])

    def pack(self, index=-1):
        return pack(self.drills[index], made_at="2027-01-01T00:00:00+00:00", made_by="owner")


class OwnerProject:
    def __init__(self, directory):
        self.directory = directory
        self.drills = directory / "reports/drills"
        self.results = directory / "reports/results"
        self._runs = 0
        self._ended_at = 0.0
        (directory / "lab.yaml").write_text(inventory_text())
        (directory / "conftest.py").write_text(CONFTEST)

    def write(self, source, file="scenarios/test_shop.py"):
        (self.directory / file).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / file).write_text(HEADER + dedent(source))

    def run(self, *arguments, cwd=".", with_allure=True, publish=False, **environment):
        # Directories are ordered by the second in their names.
        time.sleep(max(int(self._ended_at) + 1 - time.time(), 0))
        self._runs += 1
        junit, earlier = self.directory / f"junit-{self._runs}.xml", set(journals(self.drills))
        options = [f"--inventory={self.directory}/lab.yaml", f"--drills={self.drills}"]
        options += ["--arm=lab", f"--junitxml={junit}", "-pno:cacheprovider"]
        options += [f"--alluredir={self.results}", "--clean-alluredir"] if with_allure else []
        options.append("--waive=blockers=the tests drill again after a failure")
        options += [] if publish else ["--no-report"]
        environment |= {
            "RUN": str(self._runs),
            "BLACKSTART_STATE": f"{self.directory}/state",
            "CI": "",
            "npm_config_offline": "true",
            "XDG_CACHE_HOME": f"{self.directory}/cache",
        }
        ran = command_line.run(
            self.directory / cwd, "pytest", *options, *arguments, environment=environment
        )
        self._ended_at = time.time()
        properties = ElementTree.parse(junit).iter("property") if junit.exists() else ()
        return PytestRun(
            ran.code,
            ran.said,
            [journal.parent for journal in journals(self.drills) if journal not in earlier],
            [(element.get("name"), element.get("value")) for element in properties],
            results_in(self.results),
        )

    def blackstart(self, *arguments):
        state = {"BLACKSTART_STATE": f"{self.directory}/state"}
        arguments = ("blackstart", *arguments, "--inventory=lab.yaml")
        return command_line.run(self.directory, *arguments, environment=state)

    @property
    def history(self):
        return history(small_site(), self.drills, datetime.now(UTC).date())

    @property
    def findings(self):
        return load_current_findings(self.drills, "lab")

    @property
    def report(self):
        return load_report_contents(self.results, self.drills)

    def allure_input(self):
        """Return the results from which Allure makes its report, and the text of all its files."""
        with TemporaryDirectory() as scratch:
            staged = Path(scratch, "staged")
            stage_results(self.report, self.results, staged)
            texts = (file.read_text(errors="replace") for file in staged.iterdir())
            return results_in(staged), "\n".join(texts)

    def downgrade(self, directory, **changes):
        """Rewrite a journal as version 0.6 wrote it, with these changes to its first entry."""
        entries = read_directory(directory).journal.entries
        for name in ("journal.jsonl", "summary.json"):
            (directory / name).unlink()
        for key in ("format", "test_id", "run_id", "user_code"):
            del entries[0].data[key]
        entries[0].data.update(changes)
        clock = SimpleNamespace()
        with closing(DrillJournal(directory, clock)) as journal:
            for entry in (entry for entry in entries if entry.step != "drill.judged"):
                clock.wall, clock.monotonic = partial(float, entry.wall), partial(float, entry.at)
                journal.write(entry.step, **entry.data)
