"""A long wait of a drill says every 30 seconds what it waits for."""

from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from blackstart.drills.engine import DrillFailed
from blackstart.drills.faults.base import FaultConfirmation, poll_until_proven
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.copies.rehearsal_scenario import SCENARIO, TURN
from tests.support.copies.upgrade_scenario import (
    Told,
    tried,  # noqa: F401 - a fixture
)
from tests.support.drills.fault_families import shared_site
from tests.support.drills.guest_copies import LiesOfCopies
from tests.support.drills.harness import Harness, Watcher
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.extended


def test_restore_test_progress_names_the_restored_guest_and_the_service_it_waits_for(
    tmp_path: Path,
) -> None:
    lies = LiesOfCopies(never_answers=frozenset({"dns1"}))
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), lies))
    with suppress(DrillFailed):
        SCENARIO["test_restore"](harness.drill(budget_s=900.0), TURN)
    notes = harness.watcher.notes
    assert "hold: at most 10m00s" in notes
    line = "still waiting for the copy of dns1 to be ready (dns/dns1: nothing listens on port 53)"
    assert 15 <= notes.count(line) <= 20


def test_upgrade_rehearsal_progress_output_names_the_current_step(
    tried,  # noqa: F811
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    notes: list[str] = []
    monkeypatch.setattr("blackstart.drills.faults.reminder.EVERY_S", 0.0)
    monkeypatch.setattr(Watcher, "note", lambda _, text: notes.append(text))
    tried(Told(job="running 1"), drilled=True)
    prefix = "still waiting for the copy of box "
    steps = {it.removeprefix(prefix).partition(" (")[0] for it in notes if it.startswith(prefix)}
    assert steps >= {"to boot", "to stay up", "to finish the step 'install packages'"}


def test_wait_for_a_proof_names_its_host_the_time_left_and_the_last_error() -> None:
    lines: list[str] = []
    site = replace(site_of(SimulatedSiteState(shared_site())), report_wait=lines.append)
    failing = partial(FaultConfirmation, False, "named.service is failed")
    poll_until_proven(site, failing, bound_s=70, host="a1")
    assert lines == [
        f"still waiting for a1 (at most {left}): named.service is failed" for left in ("40s", "10s")
    ]


def test_long_drill_wait_repeatedly_prints_the_awaited_condition_and_the_recovery_status(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def never() -> bool:
        return False

    monkeypatch.setattr("blackstart.drills.faults.reminder.EVERY_S", 2.0)
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    drill = harness.drill()
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
        drill.hold_until(never, 5)
    assert harness.watcher.notes.count("still waiting for never()") == 2
    shown = [it for it in harness.watcher.notes if " probed targets respond; waiting for " in it]
    assert len(shown) > len(harness.journal().of("recover.progress")) + 3
