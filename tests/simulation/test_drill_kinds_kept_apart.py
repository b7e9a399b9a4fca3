"""Simulated and twin drills that are stored beside real ones do not count as real."""

import shutil
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from pathlib import Path

import pytest

from blackstart.drills.faults.reboot import reboot
from blackstart.drills.faults.service_stop import stop_service
from blackstart.drills.safety.chain import next_chain_link
from blackstart.drills.safety.guards.consent import clock_is_behind
from blackstart.drills.safety.guards.practised import count_watched_passes
from blackstart.drills.safety.open_faults import open_faults
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.site.site_kind import SiteKind
from blackstart.practice.simulation.clock import EPOCH
from blackstart.practice.simulation.drivers import simulated_site
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.previous_times import boot_recovery_history, past_drills
from blackstart.reports.findings.drill_runs import runs_of_drills
from blackstart.reports.history.record import history
from blackstart.verify.automation.notify import list_journal_files
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.sites.simulated import site_of, twins_of

pytestmark = pytest.mark.extended

SITE = shared_site()
TODAY = datetime.fromtimestamp(EPOCH, UTC).date()
READERS: Mapping[str, Callable[[Path], object]] = {
    "passes-before-a-drill-runs-by-itself": lambda at: count_watched_passes(at, "lab", "one"),
    "history-and-what-is-made-of-it": lambda at: history(SITE, at, TODAY).model_dump(
        exclude={"twins"}
    ),
    "outages-in-verify": lambda at: past_drills("lab", at),
    "recoveries-in-forecasts": lambda at: boot_recovery_history("lab", at),
    "findings": lambda at: [*runs_of_drills(at, "lab", ())],
    "number-of-the-next-drill": lambda at: next_chain_link(at, "lab").document(),
    "date-of-this-machine": lambda at: clock_is_behind(at, 0.0),
    "new-drills-that-people-are-told-of": list_journal_files,
    "report": lambda at: [it.directory for it in load_report_contents(at / "none", at).all_drills],
    "open-faults": lambda at: open_faults(at, "lab"),
}


SITES = {SiteKind.REAL: site_of, SiteKind.TWIN: twins_of, SiteKind.SIMULATED: simulated_site}


def drill(root: Path, kind: SiteKind, *, left_open: bool) -> Path:
    """One that passed, or one that left its fault open."""
    world = SimulatedSiteState(
        SITE, SimulatedFailures(undo_swallowed=frozenset({"start-unit"}), deadman_idle=True)
    )
    harness = Harness(root, world, SITES[kind](world))
    harness.run(stop_service("box", "docker.service") if left_open else reboot("a1"))
    return harness.drills / "one"


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Mapping[SiteKind, tuple[Path, ...]]:
    """The same two drills on each kind of site."""
    return {
        kind: tuple(
            drill(tmp_path_factory.mktemp("made"), kind, left_open=left_open)
            for left_open in (False, True)
        )
        for kind in SiteKind
    }


def test_pass_from_outside_is_no_attended_pass_of_a_drill_from_inside(made):
    drills = made[SiteKind.REAL][0].parent
    assert count_watched_passes(drills, "lab", "one") == 1
    assert count_watched_passes(drills, "lab", "one", FaultStrength(from_inside=True)) == 0


def put(drills: tuple[Path, ...], into: Path, prefix: str) -> None:
    for number, directory in enumerate(drills):
        shutil.copytree(directory, into / f"{prefix}{number}")
        write_files(into / f"{prefix}{number}", pictures=False)


@pytest.mark.parametrize("reader", READERS)
@pytest.mark.parametrize("kind", [SiteKind.TWIN, SiteKind.SIMULATED])
def test_drills_on_vm_clones_or_in_simulation_are_not_counted_as_real_drills(
    reader: str, kind: SiteKind, made: Mapping[SiteKind, tuple[Path, ...]], tmp_path: Path
) -> None:
    ask = READERS[reader]
    put(made[SiteKind.REAL][:1], tmp_path, "1-real-")
    alone = ask(tmp_path)
    put(made[kind], tmp_path, f"2-{kind}-")
    assert ask(tmp_path) == alone
    put(made[SiteKind.REAL], tmp_path, "3-real-")
    assert ask(tmp_path) != alone, "real ones count"
