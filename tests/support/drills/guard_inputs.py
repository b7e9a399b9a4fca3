"""Asking guards: a healthy small site, and one thing about it changed."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from blackstart.drills.faults.base import PLAN, Fault
from blackstart.drills.faults.reboot import power_cut, reboot
from blackstart.drills.faults.service import restart_service
from blackstart.drills.safety.guard import GUARDS, SafetyGuardContext, SafetyGuardResult, run_guards
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.loader.inventory import load
from blackstart.model.faults.drift_mark import MARK
from blackstart.model.hosts.service_units import MAAS_UNITS
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Observed
from blackstart.model.snapshots.precondition_facts import HaManagedGuest, HaManagerState
from blackstart.practice.simulation.drivers import SimulatedClusterReader, SimulatedCommandRunner
from blackstart.practice.simulation.snapshot import SimulatedGuardFacts, observed
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import CASES
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of


def request_for(
    drills: Path,
    *,
    lies: SimulatedFailures | None = None,
    inventory: Inventory | None = None,
    armed: str | None = "lab",
    spoil: Callable[[SimulatedSiteState], None] = lambda _: None,
    cut: bool = True,
    fault: Fault | None = None,
) -> SafetyGuardContext:
    """What a healthy site would be asked, once a world has been spoiled."""
    world = SimulatedSiteState(inventory or small_site(), lies)
    site = site_of(world)
    plan = (fault or (power_cut("a1") if cut else reboot("a1"))).plan(site)
    spoil(world)
    terms = DrillOptions("test", 300.0, armed, drills / "one", drills, drills / "leases")
    return SafetyGuardContext(site, terms, plan, site.facts())


def damaged(drills: Path) -> SafetyGuardContext:
    """Beside a journal that nobody can read."""
    (drills / "old").mkdir(parents=True)
    (drills / "old" / "journal.jsonl").write_text("x\ny\n")
    return request_for(drills)


def unreverted(drills: Path) -> SafetyGuardContext:
    """After a drill that planned a fault and told nothing of its end."""
    request = request_for(drills)
    journal = DrillJournal(drills / "earlier", request.site.clock)
    journal.write("drill.begin", site="lab")
    journal.write("fault.planned", plan=PLAN.dump_python(request.plan, mode="json"))
    journal.close()
    return request


def refusals(request: SafetyGuardContext) -> dict[str, str]:
    """Every guard that refuses, with its words."""
    return {item.guard: item.refusal for item in run_guards(request) if item.refusal is not None}


def answer(name: str, request: SafetyGuardContext) -> SafetyGuardResult:
    """What one guard says."""
    (given,) = run_guards(request, [guard for guard in GUARDS if guard.name == name])
    return given


def refusal(name: str, request: SafetyGuardContext) -> str:
    """The words of a guard that must refuse."""
    said = answer(name, request).refusal
    assert said is not None, f"{name} has no objection"
    return said


def at(request: SafetyGuardContext, **changes: Any) -> SafetyGuardContext:
    """The same question of a site with other parts (fields of ``SiteDrivers``)."""
    site: SiteDrivers = replace(request.site, **changes)
    return replace(request, site=site)


def under(request: SafetyGuardContext, **given: Any) -> SafetyGuardContext:
    """The same question in other circumstances."""
    return at(request, circumstances=SimulatedGuardFacts(**given))


def planned(request: SafetyGuardContext, **changes: Any) -> SafetyGuardContext:
    """The same question about another plan."""
    return replace(request, plan=replace(request.plan, **changes))


class ToldCluster(SimulatedClusterReader):
    """A cluster whose answers a test gives, by the name of the question."""

    def __init__(self, world: SimulatedSiteState, **told: Observed[Any]) -> None:
        super().__init__(world)
        for name, value in told.items():
            setattr(self, name, lambda value=value: value)


def cluster(request: SafetyGuardContext, **told: Observed[Any]) -> SafetyGuardContext:
    """The same question of a site whose cluster answers so."""
    told.setdefault("votes", request.site.cluster.votes())
    return at(request, cluster=ToldCluster(SimulatedSiteState(request.site.inventory), **told))


def drifted(request: SafetyGuardContext, said: CommandResult) -> SafetyGuardContext:
    """The same question of a rack, whose last machine answers so when asked for a drift's mark."""

    class Told(SimulatedCommandRunner):
        def run(
            self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
        ) -> CommandResult:
            assert (host, MARK in command, timeout_s) == (last, True, 10.0)
            return said

    last = [*request.site.inventory.nodes][-1]
    rack = request.site.inventory.model_copy(update={"rack": "pve"})
    return at(request, inventory=rack, runner=Told(SimulatedSiteState(small_site())))


def restarting_maas(drills: Path, rejected_configs: Callable[..., Any]) -> SafetyGuardContext:
    """Return the request to restart MAAS on dns1, whose configuration tests give this result."""
    fault = restart_service("dns1", *MAAS_UNITS)
    request = request_for(drills, inventory=load(CASES / "with-dhcp.yaml"), fault=fault)
    return at(request, rejected_configs=rejected_configs)


def managing(*sids: str, node: str = "a1", **changes: Any) -> Observed[HaManagerState]:
    """High availability that manages some guests of a node."""
    managed = tuple(HaManagedGuest(sid=sid, node=node, state="started") for sid in sids)
    whole = HaManagerState(managed=managed, maintenance=(), disarmed=False)
    return observed(whole.model_copy(update=changes))
