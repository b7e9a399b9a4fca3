"""Before arming: what leads back by hand is saved, or nothing is touched."""

from pathlib import Path

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.faults.reboot import power_cut
from blackstart.drills.invariants import guests_boot
from blackstart.drills.safety.journal import ParsedDrillJournal, read
from blackstart.drills.safety.options import DrillOptions
from blackstart.errors import Refusal
from blackstart.practice.simulation.snapshot import observed, unavailable
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Watcher
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import circumstances_of, site_of


def drill(
    root: Path, world: SimulatedSiteState, *, plan_only: bool = False, **notes: object
) -> Drill:
    site = circumstances_of(site_of(world), notes=notes)
    terms = DrillOptions(
        "test", 300.0, "lab", root / "drills/one", root / "drills", root / "leases", plan_only
    )
    made = Drill(site, terms, Watcher())
    made.recovers(guests_boot())
    return made


def journal(root: Path) -> ParsedDrillJournal:
    return read(root / "drills/one/journal.jsonl")


def test_network_config_for_manual_recovery_is_saved_before_the_fault_is_injected(
    tmp_path: Path,
) -> None:
    made = drill(tmp_path, SimulatedSiteState(small_site()), a1=observed("# a1\nauto vmbr0\n"))
    with made.fault(power_cut("a1")):
        pass
    assert (tmp_path / "drills/one/rescue/a1.txt").read_text() == "# a1\nauto vmbr0\n"
    assert sorted(path.name for path in (tmp_path / "drills/one/rescue").iterdir()) == ["a1.txt"]
    steps = [entry.step for entry in journal(tmp_path).entries]
    assert steps.index("rescue.saved") < steps.index("fault.planned")
    assert isinstance(made.observer, Watcher)
    assert any("for manual recovery in" in note for note in made.observer.notes)


def test_drill_is_refused_when_the_config_for_manual_recovery_cannot_be_saved(
    tmp_path: Path,
) -> None:
    world = SimulatedSiteState(small_site())
    made = drill(tmp_path, world, a1=unavailable("fstab: exit 1"))
    with pytest.raises(Refusal) as caught, made.fault(power_cut("a1")):
        pass
    assert caught.value.reasons == [
        "rescue: could not save the configuration needed for manual recovery of a1 (fstab: exit 1)"
    ]
    assert world.nodes["a1"].boot == 1
    assert not journal(tmp_path).of("fault.planned")
    assert not (tmp_path / "drills/one/rescue").exists()


def test_dry_run_drill_does_not_save_the_config_for_manual_recovery(tmp_path: Path) -> None:
    made = drill(
        tmp_path, SimulatedSiteState(small_site()), plan_only=True, a1=unavailable("not asked")
    )
    with made.fault(power_cut("a1")):
        pass
    assert not journal(tmp_path).of("rescue.saved")


def test_drill_log_records_that_the_ups_safety_check_passed_because_no_ups_is_declared(
    tmp_path: Path,
) -> None:
    with drill(tmp_path, SimulatedSiteState(small_site()), plan_only=True).fault(power_cut("a1")):
        pass
    said = {entry.data["guard"]: entry.data for entry in journal(tmp_path).of("guard.answer")}
    assert said["ups"]["because"] == "no UPS is declared"
    assert said["armed"] == {
        **said["armed"],
        "refusal": None,
        "waived": None,
        "because": "",
    }
