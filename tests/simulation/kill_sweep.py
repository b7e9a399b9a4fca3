"""The sweeps: what is done, and what must have become of the world after each death."""

from collections.abc import Sequence
from pathlib import Path
from unittest.mock import patch

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drills.safety.open_faults import UnrevertedFaultScan
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.table import kind_of
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site, site_for
from tests.support.drills.harness import Harness, promises
from tests.support.drills.kill_points import AGAIN, Kill, Reaper, Swept, fingerprint
from tests.support.drills.world_state import differences_from_initial_state, drill_leftovers

HEALS_IN_S = 10.0
"""Seconds after the lease in which a dead-man must have undone the fault."""
BOOTS_IN_S = 60.0
OFF_S = {"cold-start": 180.0, "ups-shutdown": 420.0, "power-history": 300.0}
"""Seconds until a controller's timer, a wake alarm or the UPS has switched everything on."""
RECOVER_AT_ONCE = frozenset({"deadman.armed", "fault.injecting", "fault.active"})
"""After these, recover is run while the dead-man still waits, and is itself killed anywhere."""
TORN: set[str] = set()
"""The half-written lines that a sweep of this process has judged."""


def sweep(
    root: Path,
    family: str,
    lies: SimulatedFailures | None = None,
    then: Sequence[tuple[str, str]] = (),
) -> Swept:
    """Kill a drill of one family, others following, at every point, and judge each death."""
    admitted: set[str] = set()

    def aftermath(kill: Kill) -> Swept | None:
        if kill.point.startswith(AGAIN):
            return killed_while_recovering(kill, family, admitted)
        heals_without_harness(kill.world, family)
        recovers(kill, family, admitted)
        return None

    def act(root: Path, world: SimulatedSiteState, site: SiteDrivers) -> None:
        others = [fault_of(*it) for it in then]
        verdict = Harness(root, world, site).run(fault_of(family), then=others, hold_s=2.0)
        assert verdict == "pass"

    return Reaper(
        SimulatedSiteState(site_for(family), lies), root, aftermath, RECOVER_AT_ONCE, TORN
    ).sweep(act)


def heals_without_harness(world: SimulatedSiteState, family: str) -> None:
    """The target is as it was, nobody having helped, in the lease and 10 s, and the boot."""
    leases = [armed.lease_s for armed in world.deadmen.values()]
    lease_s = max(leases, default=world.inventory.dead_man)
    world.clock.pass_without_harness(lease_s + HEALS_IN_S)
    waiting = {
        f"{it.host}: dead-man {name}" for name, it in world.deadmen.items() if not it.ticking
    }
    left = set(drill_leftovers(world)) - waiting  # half armed: nothing was broken yet
    assert not left, f"left without the harness: {left}"
    world.clock.pass_without_harness(OFF_S.get(family, 0.0) + BOOTS_IN_S)
    ails = [
        it
        for it in differences_from_initial_state(world)
        if "wiped" not in it and it not in waiting
    ]
    assert not ails, f"not healed without the harness: {ails}"


def recovers(kill: Kill, family: str, admitted: set[str]) -> None:
    """A new harness closes everything, finds nothing the second time, and drills again.

    ``admitted``: the states after which a next drill was admitted before.
    """
    world, root = kill.world, kill.root
    harness = Harness(root, world)
    unproven = [item for item in harness.recover() if not item.proof.holds]
    assert not unproven, f"recover did not prove: {unproven}"
    assert not harness.open(), f"still open: {harness.open()}"
    world.clock.pass_without_harness(BOOTS_IN_S)
    assert not differences_from_initial_state(world), (
        f"not as it was after recover: {differences_from_initial_state(world)}"
    )
    strays = harness.recovering().leftover_deadman_files()
    assert not strays, f"left: {strays}"
    assert harness.recover() == ()
    left = fingerprint(world) + "".join(
        f"\n{path.name} {path.read_text().replace(str(root), '')}"
        for path in sorted(harness.leases.iterdir())
    )
    if left not in admitted:  # what was left the same admits the same
        fault = fault_of(family)
        drill = harness.drill("next", plan_only=True, attended=kind_of(fault.name).stays_off)
        with drill.fault(fault):
            drill.recovers(*promises(harness.site, fault))
        admitted.add(left)


def killed_while_recovering(kill: Kill, family: str, admitted: set[str]) -> Swept:
    """Recover at once, while the dead-man still waits, and die at every point of that, too."""

    def aftermath(again: Kill) -> None:
        recovers(again, family, admitted)

    def act(root: Path, world: SimulatedSiteState, site: SiteDrivers) -> None:
        assert all(item.proof.holds for item in Harness(root, world, site).recover())
        assert not drill_leftovers(world), f"left to the dead-man: {drill_leftovers(world)}"

    found = Reaper(kill.world, kill.root, aftermath, torn=TORN).sweep(act)
    found.points = [f"recovering {point}" for point in found.points]
    return found


def sweep_proving_nothing(root: Path) -> Swept:
    """Where ``recover`` sends nothing, and says that all is well."""

    def trusting(self: UndoStepReverter, site: object, plan: FaultPlan) -> FaultConfirmation:
        return FaultConfirmation(True, "trust me")

    def idle(self: UndoStepReverter, site: object, plan: FaultPlan) -> None:
        """Sends nothing."""

    admitted: set[str] = set()

    def aftermath(kill: Kill) -> None:
        with (
            patch.object(UndoStepReverter, "revert", idle),
            patch.object(UndoStepReverter, "prove_reverted", trusting),
        ):
            recovers(kill, "nas-block", admitted)

    def act(root: Path, world: SimulatedSiteState, site: SiteDrivers) -> None:
        Harness(root, world, site).run(fault_of("nas-block"))

    return Reaper(SimulatedSiteState(shared_site()), root, aftermath).sweep(act)


def sweep_forgetting(root: Path) -> Swept:
    """Where ``recover`` finds no open fault."""
    with patch(
        "blackstart.drills.engine.recover.find_open_faults",
        lambda *_, **__: UnrevertedFaultScan((), ()),
    ):
        return sweep(root, "nas-block")
