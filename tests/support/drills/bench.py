"""Run the drill engine on a simulated site, and record its events."""

from dataclasses import dataclass, field
from pathlib import Path

from blackstart.drills.engine import Drill
from blackstart.drills.faults.reboot import RebootFault
from blackstart.drills.invariants import (
    addresses_stable,
    containers_run,
    guests_boot,
    names_resolve,
    services_answer,
)
from blackstart.drills.safety.journal import ParsedDrillJournal, read
from blackstart.drills.safety.open_faults import open_faults
from blackstart.drills.safety.options import DrillOptions
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Watcher
from tests.support.sites.simulated import site_of


@dataclass
class Bench:
    """A drill on a simulated site, and what it left."""

    root: Path
    world: SimulatedSiteState
    plan_only: bool = False
    armed: str | None = "lab"
    watcher: Watcher = field(default_factory=Watcher)

    def drill(self) -> Drill:
        terms = DrillOptions(
            scenario="test",
            budget_s=300.0,
            armed=self.armed,
            directory=self.root / "drills" / "one",
            drills=self.root / "drills",
            leases=self.root / "leases",
            plan_only=self.plan_only,
        )
        return Drill(site_of(self.world), terms, self.watcher)

    def run(self, fault: RebootFault) -> None:
        drill = self.drill()
        with drill.fault(fault):
            drill.recovers(
                guests_boot(fault.target),
                names_resolve(),
                containers_run(),
                addresses_stable(),
                services_answer(),
            )

    @property
    def journal(self) -> ParsedDrillJournal:
        return read(self.root / "drills" / "one" / "journal.jsonl")

    @property
    def verdict(self) -> str:
        return str(self.journal.of("drill.end")[-1].data["verdict"])

    @property
    def open(self) -> int:
        return len(open_faults(self.root / "drills", "lab"))
