"""An unexpected exception makes a drill unproven, and its traceback is logged."""

from pathlib import Path

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants.guests_boot import guests_boot
from blackstart.errors import Unreachable
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.sites.inventories import small_site

FAULT = reboot("a1")


def tracebacks(harness: Harness) -> list[str]:
    return [note for note in harness.watcher.notes if note.startswith("Traceback")]


@pytest.mark.parametrize(
    ("error", "is_logged"), [(EOFError("token=tulips"), True), (Unreachable("box"), False)]
)
def test_only_an_unexpected_error_of_a_scenario_is_logged_with_its_traceback(
    tmp_path: Path, error: Exception, is_logged: bool
) -> None:
    def broken_step(_: Drill) -> None:
        raise error

    harness = Harness(tmp_path, SimulatedSiteState(small_site()))
    assert harness.run(FAULT, body=broken_step) == "unproven"
    assert ["in broken_step" in text for text in tracebacks(harness)] == [True] * is_logged
    assert "tulips" not in "".join(tracebacks(harness))


def test_error_of_an_invariant_is_logged_with_its_traceback(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken_judge(*_: object) -> None:
        raise KeyError("box")

    monkeypatch.setattr(type(guests_boot()), "judge", broken_judge)
    harness = Harness(tmp_path, SimulatedSiteState(small_site()))
    assert harness.run(FAULT) == "unproven"
    assert "in broken_judge" in tracebacks(harness)[0]
