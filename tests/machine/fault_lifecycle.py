"""Takes a fault through its steps on a machine with a real systemd, as a drill does."""

import shlex
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import patch

from blackstart.drills.faults.base import (
    PLAN,
    Fault,
    FaultConfirmation,
    FaultPlan,
    poll_until_proven,
)
from blackstart.drills.faults.registry import reverter_of
from blackstart.drills.safety import deadman
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import SystemClock
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.programs import cache
from tests.support.drills.fault_families import shared_site
from tests.support.machines.machine import Machine, machine
from tests.support.sites.simulated import site_of

BOUND_S = 60.0
NEIGHBOUR = """\
ip netns add far && ip link add eno1 type veth peer name far0 netns far &&
ip address add 10.0.0.11/24 dev eno1 && ip link set eno1 up && ip link set lo up &&
ip -n far address add 10.0.0.13/24 dev far0 && ip -n far link set far0 up"""
"""Gives the machine the address of ``a1``, and a cable to a namespace with that of ``nas1``."""


class QuickClock(SystemClock):
    """Real time, with short pauses between two readings."""

    def sleep(self, seconds: float) -> None:
        time.sleep(min(seconds, 0.1))


@dataclass
class Bench:
    """One machine that is every host of the site of the cases."""

    machine: Machine
    site: SiteDrivers

    def run(self, line: str) -> str:
        """The output of a line that must succeed."""
        result = self.machine.run("any", line, timeout_s=BOUND_S)
        assert result.ok, f"{line}: {result.stderr}"
        return result.stdout

    def holds(self, line: str) -> bool:
        return self.machine.run("any", line, timeout_s=BOUND_S).ok

    def inject(self, fault: Fault) -> FaultPlan:
        """Plan, arm and inject; returns the plan as another process reads it from the journal."""
        plan = replace(fault.plan(self.site), deadman=DeadManTimer("drill", fault.target, 600))
        plan = PLAN.validate_json(PLAN.dump_json(plan))
        self.site.deadmen.arm(plan.deadman, plan.undo)
        fault.inject(self.site, plan)
        return plan

    def revert(self, plan: FaultPlan) -> None:
        """Undo it as ``recover`` does, twice, with the proof."""
        for _ in range(2):
            reverter_of(plan).revert(self.site, plan)
            assert reverter_of(plan).prove_reverted(self.site, plan).holds
        assert self.site.deadmen.disarm(plan.deadman) == ()

    def abandon(self, plan: FaultPlan) -> None:
        """Let the lease lapse, and wait until the dead-man has undone the fault and is gone."""
        self.run(f"echo 'another-boot 1' >{plan.deadman.run}/lease")

        def gone() -> FaultConfirmation:
            traces = self.site.deadmen.traces(plan.target)
            return FaultConfirmation(not traces, " ".join(traces))

        assert poll_until_proven(self.site, gone, bound_s=BOUND_S) == FaultConfirmation(True, "")
        assert all(self.holds(action.proof()) for action in plan.undo)


@contextmanager
def bench(directory: Path, *programs: str) -> Iterator[Bench]:
    """A booted machine with these programs, whether they are installed or only unpacked."""
    unpacked = [str(cache())] if cache().is_dir() else []
    with machine(directory / "disk", *unpacked) as booted, patch.object(deadman, "TICK_S", 0.3):
        # The dead-man looks ten times as often here, more often than systemd allows by default.
        (booted.disk / "units/service.d").mkdir()
        booted.unit("service.d/often.conf", "[Unit]", "StartLimitBurst=0")
        for name in programs:
            booted.program(name, f'exec {shlex.quote(str(shutil.which(name)))} "$@"')
        real = {
            "runner": booted,
            "clock": QuickClock(),
            "deadmen": deadman.DeadManTimerDriver(booted),
        }
        yield Bench(
            booted, replace(site_of(SimulatedSiteState(shared_site())), lists_services=True, **real)
        )
