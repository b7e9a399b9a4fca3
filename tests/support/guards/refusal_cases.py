"""A case that each guard refuses."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.faults.guest_reboot import reboot_guest
from blackstart.drills.safety import halt
from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.drills.safety.guards.rest import record_outages
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.options import GateResult
from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.snapshots.cluster import Cluster, ClusterMemberHealth, MachineClusterReport
from blackstart.model.snapshots.precondition_facts import NewestFile, StorageHealth
from blackstart.observe.monitors.model import Alert, MonitoringServer, MonitorSnapshot
from blackstart.practice.simulation.drivers import SimulatedDeadManTimers, SimulatedPowerDriver
from blackstart.practice.simulation.snapshot import DAY_S, observed
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.guard_inputs import (
    at,
    cluster,
    drifted,
    managing,
    planned,
    request_for,
    restarting_maas,
    under,
    unreverted,
)
from tests.support.guards.consent import without_consent
from tests.support.guards.maintenance import task
from tests.support.guards.network_path import machine, through
from tests.support.guards.node_memory import memory
from tests.support.guards.open_writes import SOFT, outage, writing
from tests.support.guards.time_window import MORNING, asked_at
from tests.support.sites.inventories import small_site
from tests.support.sites.power_outage_site import Bench
from tests.support.states import cluster_views

Asked = Callable[[Path], SafetyGuardContext]
WITH_UPS = small_site(ups={"host": "a2", "name": "rack-ups"})
PAIR = small_site(never_down={"names": {"any_of": ["dns/dns1"]}})


class Left(SimulatedDeadManTimers):
    """A dead-man of somebody else waits everywhere."""

    def traces(self, host: str) -> tuple[str, ...]:
        return ("old-drill",)


class FullRun(SimulatedDeadManTimers):
    """No host has space for a lease."""

    def storage_problems(self, host, actions) -> tuple[str, ...]:
        return ("/run is full",)


class Dead(SimulatedPowerDriver):
    """No controller answers."""

    def state(self, host: str) -> Any:
        raise Unreachable("connection refused")


def nas_without_login_as_target(drills: Path) -> SafetyGuardContext:
    """Return a request to take down a NAS that has no login."""
    inventory = small_site()
    nas = inventory.nodes["a2"].model_copy(update={"role": "nas", "ssh": "none"})
    inventory = inventory.model_copy(update={"nodes": inventory.nodes | {"a2": nas}})
    return planned(request_for(drills, inventory=inventory), target="a2", nodes_down=("a2",))


def halted(drills: Path, text: str | None = None) -> SafetyGuardContext:
    """A site whose drills somebody has stopped; ``text``: what is left of who that was."""
    halt.halt(drills / "leases", "lab", "guests are coming")
    if text is not None:
        (written,) = (drills / "leases").iterdir()
        written.write_text(text)
    return request_for(drills)


def dark(drills: Path) -> SafetyGuardContext:
    """A cold start of a site, one controller of which has no timer, and nobody attends."""
    bench = Bench(drills, SimulatedFailures(back_on_by={"a2": "command"}))
    plan = cold_start("lab").plan(bench.site)
    return SafetyGuardContext(bench.site, bench.terms, plan, bench.site.facts())


def of_a_guest(drills: Path, lies: SimulatedFailures | None = None) -> SafetyGuardContext:
    """A reboot of one guest."""
    return request_for(drills, lies=lies, fault=reboot_guest("box"))


def told(**answers: Any) -> Asked:
    return lambda drills: cluster(request_for(drills), **answers)


def among(**circumstances: Any) -> Asked:
    return lambda drills: under(request_for(drills), **circumstances)


MOVES = managing("vm:101")


def alone(
    drills: Path, *, passed: int = 2, damaged: int = 0, **begun: object
) -> SafetyGuardContext:
    """A drill that nobody watches, after some that passed."""
    request = request_for(drills)
    for number in range(passed + damaged):
        journal = DrillJournal(drills / f"earlier-{number}", request.site.clock)
        journal.write("drill.begin", **{"site": "lab", "scenario": "test", **begun})
        journal.write("drill.end", verdict="pass")
        journal.close()
        if number >= passed:
            journal.path.write_text("x\ny\n")
    return replace(request, terms=replace(request.terms, unattended=True))


def after_unattended_outage(drills: Path, record: str | None = None) -> SafetyGuardContext:
    """Return an unattended request just after another run's outage, whose record may be given."""
    request = request_for(drills)
    options = replace(request.terms, unattended=True, run_id="first")
    options.leases.mkdir(parents=True)
    record_outages(request.site, options, [request.plan])
    if record is not None:
        (options.leases / "lab.a1.outage").write_text(record)
    return replace(request, terms=replace(options, run_id="second"))


def with_blocker(drills: Path) -> SafetyGuardContext:
    return replace(request_for(drills), gate=GateResult(["nginx is off"]))


def clustered(reported: Cluster) -> Asked:
    """Return a request in which every machine reports this cluster."""

    def ask(drills: Path) -> SafetyGuardContext:
        request = request_for(drills)
        reader = SimpleNamespace(
            inventory=request.site.inventory,
            machines=(),
            read=lambda names: dict.fromkeys(names, MachineClusterReport(clusters=(reported,))),
        )
        return at(request, cluster_views=reader)

    return ask


def monitored(**fields: Any) -> Asked:
    snapshot = MonitorSnapshot(
        server=MonitoringServer(kind="prometheus", entry="main"), at=0.0, **fields
    )
    reader = SimpleNamespace(inventory=small_site(), servers=list, read=lambda _: [snapshot])
    return lambda drills: at(request_for(drills), monitors=reader)


DISK = Alert(id="1", name="Disk", since=0.0, machine="a1", is_firing=True, is_critical=True)
REFUSED: Mapping[str, Asked] = {
    "armed": lambda drills: request_for(drills, armed="home"),
    "consent": lambda drills: request_for(drills, inventory=without_consent("power-cut")),
    "not-halted": halted,
    "practised": alone,
    "rested": after_unattended_outage,
    "nothing-open": unreverted,
    "guest-identity": lambda drills: of_a_guest(drills, SimulatedFailures(replaced={"box": 0.0})),
    "healthy": lambda drills: request_for(
        drills, spoil=lambda world: setattr(world.guests["box"], "up_at", None)
    ),
    "no-login": nas_without_login_as_target,
    "blockers": with_blocker,
    "alerts": monitored(alerts=[DISK]),
    "quorum": lambda drills: request_for(drills, lies=SimulatedFailures(votes=2)),
    "redundancy": clustered(
        cluster_views.cluster(
            "a1", "a2", cluster_views.member("far", ClusterMemberHealth.UNHEALTHY)
        )
    ),
    "survivor-memory": told(high_availability=MOVES, memory=observed(memory(3, vm101=4))),
    "etc-pve-backup": among(backup=observed(NewestFile(path="./x.tar", age_s=9 * DAY_S))),
    "busy": told(running_tasks=observed((task("vzdump"),))),
    "storage": among(arrays={"a2": observed(StorageHealth(damage=("md0",), seen=()))}),
    "open-writes": lambda drills: outage(drills, a1=observed(writing(SOFT))),
    "ha-fencing": told(high_availability=MOVES),
    "ups": lambda drills: under(request_for(drills, inventory=WITH_UPS), supply=observed("OB")),
    "guest-locks": lambda drills: request_for(
        drills, lies=SimulatedFailures(config={"lock": "backup"})
    ),
    "leftovers": lambda drills: at(
        request_for(drills), deadmen=Left(SimulatedSiteState(small_site()))
    ),
    "dead-man": lambda drills: at(
        planned(request_for(drills), deadman=DeadManTimer("one", "a1", 60)),
        deadmen=FullRun(SimulatedSiteState(small_site())),
    ),
    "out-of-band": lambda drills: request_for(
        drills, lies=SimulatedFailures(controller_state="off")
    ),
    "witness": dark,
    "maas-config": lambda drills: restarting_maas(
        drills, lambda host, units: {"maas-dhcpd.service": "Can't open /etc/dhcp/lab.conf"}
    ),
    "drift": lambda drills: drifted(request_for(drills), CommandResult(0, "gone@efi\n", "")),
    "window": lambda drills: asked_at(drills, "2026-11-20T03:00:00+01:00", MORNING),
    "own-path": among(**machine(routes=(through("10.0.0.11"),))),
    "never-down": lambda drills: request_for(drills, inventory=PAIR),
}
