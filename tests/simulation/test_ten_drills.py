"""Ten drills through the command line, most of them by a schedule: what people are told is so.

Three are watched. Then a timer starts three; the machine is off at the next time; two recoveries
are slower than usual; and the last drill is killed half-way.
"""

import json
import re
import sys
import threading
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from blackstart.cli import schedule as cli_schedule
from blackstart.cli.main import blackstart
from blackstart.errors import BlackstartError
from blackstart.reports.evidence.pack import PAGE, unzip, verify_pack
from blackstart.runtime import location
from blackstart.verify.automation import systemd
from blackstart.verify.automation.schedule import DrillSchedule, format_service
from tests import preloaded
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT
from tests.support.servers.notification_receiver import Receiver

pytestmark = [pytest.mark.integration, pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")]
CONFTEST = f"""
import json, os, signal, sys
from pathlib import Path
import pytest
sys.path.insert(0, {str(ROOT)!r})
from blackstart.reports.drill import files
from blackstart.drills.safety.guards import rest
from blackstart.drills.safety.journal import DrillJournal
from tests.support.sites.simulated import site_of
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState

told = json.loads(Path("world.json").read_text())
write = DrillJournal.write

def dying(journal, step, **data):
    entry = write(journal, step, **data)
    if step == told["dies_after"]:
        os.kill(os.getpid(), signal.SIGKILL)
    return entry

DrillJournal.write = dying
files._draw = lambda *_: None
rest.MIN_INTERVAL_H = -1  # each run has a new simulated clock

@pytest.fixture(scope="session")
def site(inventory):
    world = SimulatedSiteState(inventory, SimulatedFailures(slow=told["slow"]))
    world.clock.epoch += told["day"] * 86400
    return site_of(world)
"""
SCENARIO = """
import pytest
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_reboot(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot(node))
"""
WORDS = ("test_scenario.py", "-k", "a1")
DRILL = "test_reboot[a1]"


@dataclass
class Home:
    """A directory with a site, a scenario and a schedule, and who gets the messages."""

    path: Path
    receiver: Receiver
    day: int = 0

    def run(self, *words: str) -> Result:
        return CliRunner().invoke(blackstart, words)

    def world(self, dies_after: str = "", **slow: float) -> None:
        """The site from now on, a week later."""
        self.day += 7
        told = {"slow": slow, "dies_after": dies_after, "day": self.day}
        (self.path / "world.json").write_text(json.dumps(told))

    def watched(self) -> Result:
        self.world()
        return self.run("drill", "--inventory=lab.yaml", "--arm=lab", "--attended", *WORDS)

    def by_timer(self, dies_after: str = "", **slow: float) -> Result:
        self.world(dies_after, **slow)
        return self.run("schedule", "run", "weekly", "--timed")

    @property
    def drills(self) -> list[str]:
        return sorted(path.name for path in (self.path / "reports/drills").iterdir())


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Home]:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BLACKSTART_STATE", str(tmp_path / "state"))  # a fault stays open
    monkeypatch.setattr(sys, "executable", preloaded.executable())
    monkeypatch.setattr(systemd, "unit_directory", lambda: tmp_path)
    monkeypatch.setattr(systemd, "next_elapse", lambda _, since: since)

    def started(words: Sequence[str]) -> int:
        return CliRunner().invoke(blackstart, words[words.index("drill") :]).exit_code

    run = location.run_forwarding_signals

    def without_allure(words: Sequence[str], *more: object) -> int:
        return 0 if "report" in words else run(words, *more)  # type: ignore[arg-type]

    monkeypatch.setattr(cli_schedule, "run_forwarding_signals", started)
    monkeypatch.setattr(location, "run_forwarding_signals", without_allure)
    with Receiver() as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        (tmp_path / "service").write_text(receiver.url("json"))
        (tmp_path / "service").chmod(0o600)
        site = json.loads(inventory_text()) | {"notify": {"to": [f"file:{tmp_path}/service"]}}
        weekly = DrillSchedule(
            name="weekly",
            site="lab",
            inventory=str(tmp_path / "lab.yaml"),
            directory=str(tmp_path),
            calendar="Sat 03:00",
            words=WORDS,
        )
        for name, text in {
            "lab.yaml": json.dumps(site),
            "conftest.py": CONFTEST,
            "test_scenario.py": SCENARIO,
            "blackstart-weekly.service": format_service(weekly, "python"),
        }.items():
            (tmp_path / name).write_text(text)
        yield Home(tmp_path, receiver)
        receiver.shutdown()


def test_notifications_and_reports_match_the_results_of_ten_scheduled_and_manual_drills(
    home: Home, monkeypatch: pytest.MonkeyPatch
) -> None:
    for _ in range(3):
        done = home.watched()
        assert done.exit_code == 0, done.output
    assert home.receiver.got == [], "who watches is not told"
    for _ in range(3):
        assert home.by_timer().exit_code == 0
    with monkeypatch.context() as off:
        is_due = iter([False, True])  # not now, but since the last run
        off.setattr(systemd, "elapsed_between", lambda *_: next(is_due))
        assert isinstance(home.by_timer().exception, BlackstartError)
    assert home.by_timer(box=70.0).exit_code == 0
    assert home.by_timer(box=75.0).exit_code == 0
    slow = home.drills[-1]
    past = home.run("history", "--inventory=lab.yaml")
    assert past.exit_code == 1
    assert re.search(rf"^{re.escape(DRILL)} .* slower ", past.output, re.MULTILINE), past.output
    killed = home.by_timer(dies_after="fault.injected")
    assert killed.exit_code != 0
    assert len(home.drills) == 9

    titles = [sent["title"] for _, sent in home.receiver.got]
    titles[-1], _, reason = titles[-1].partition(": the drill did not finish: ")
    assert reason.startswith("its journal stops in phase inject")
    usual = f"PASS lab: {DRILL}: everything recovered in"
    assert [re.sub(r"\d+m?\d*s", "TIME", title) for title in titles] == [
        *[f"{usual} TIME"] * 3,
        "UNPROVEN lab: weekly: the scheduled time passed while this machine was off, so no drill "
        "was run",
        f"{usual} TIME, slower than usual",
        f"{usual} TIME, slower than usual",
        f"UNPROVEN lab: {DRILL}: NOT REVERTED: reboot on a1",
    ]

    past = home.run("history", "--inventory=lab.yaml", "--json=told.json", "--page=page.html")
    assert past.exit_code == 1, "an unproven drill hides no slower one"
    assert re.search(rf"^slower: .*guest/box .*\({slow}\)$", past.output, re.MULTILINE)
    assert re.search(r"^missed: weekly, \S+: the scheduled time passed", past.output, re.MULTILINE)
    (line,) = json.loads(Path("told.json").read_text())["drills"]
    assert [item["verdict"] for item in line["attempts"]] == ["pass"] * 8 + ["unproven"]

    page = Path("page.html").read_text()
    assert "FAIL</span> A fault has not been reverted: reboot on a1</h1>" in page
    assert f"blackstart recover --inventory {Path.cwd()}/lab.yaml</code>" in page
    assert "<p>NOT REVERTED: reboot on a1: the drill did not finish: " in page
    assert re.search(r"<p>guest/box recovered in \S+, usually \S+</p>", page)
    assert re.search(
        r"MISSED</span> weekly, \S+: the scheduled time passed while this machine was", page
    )

    made = home.run("evidence", home.drills[-1], "-o", "pack.zip")
    assert made.exit_code == 0, made.output
    files = unzip(Path("pack.zip"))
    manifest = verify_pack(files)
    assert [place.verdict for place in manifest.chain] == ["pass"] * 8 + ["unproven"]
    assert [run.schedule for run in manifest.missed] == ["weekly"]
    text = files[PAGE].decode()
    assert titles[-1].replace(DRILL, f"{DRILL[:11]}<wbr>{DRILL[11:]}") in text
    assert re.search(r"Revert the fault.*blackstart recover", text)
    assert "not measured: the drill did not finish" in text
    assert re.search(r">box</td><td[^>]*>nas:backup/102</td><td[^>]*>1.0 days</td>", text)
    assert home.receiver.url("json").encode() not in b"".join(files.values())
