"""Every guard there is refuses what it is for, and refuses where it cannot see."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.faults.cold_start import cold_start
from blackstart.faults.guest_reboot import reboot_guest
from blackstart.model.circumstances import NewestFile, StorageHealth
from blackstart.model.cluster import Cluster, Health, View
from blackstart.monitors.model import Alert, Server, Snapshot
from blackstart.safety import halt
from blackstart.safety.guard import GUARDS, Request
from blackstart.safety.journal import Journal
from blackstart.simulation.drivers import SimulatedDeadMen, SimulatedPower
from blackstart.simulation.snapshot import DAY_S, observed, unavailable
from blackstart.simulation.world import Lies, World
from tests.support.checks.missing_facts import lessened
from tests.support.sites.inventories import small_site
from tests.support.sites.power_outage_site import Bench
from tests.unit.clusters import building
from tests.unit.safety.guarding import (
    answer,
    at,
    cluster,
    damaged,
    drifted,
    managing,
    request_for,
    under,
    unreverted,
)
from tests.unit.safety.test_guard import without_consent
from tests.unit.safety.test_guard_cluster import memory
from tests.unit.safety.test_guard_open_writes import SOFT, outage, writing
from tests.unit.safety.test_guard_path import machine, through
from tests.unit.safety.test_guard_upkeep import task
from tests.unit.safety.test_guard_window import MORNING, asked_at

Asked = Callable[[Path], Request]
WITH_UPS = small_site(ups={"host": "a2", "name": "rack-ups"})
PAIR = small_site(never_down={"names": {"any_of": ["dns/dns1"]}})


class Left(SimulatedDeadMen):
    """A dead-man of somebody else waits everywhere."""

    def traces(self, host: str) -> tuple[str, ...]:
        return ("old-drill",)


class Silent(SimulatedDeadMen):
    """No host answers."""

    def traces(self, host: str) -> tuple[str, ...]:
        raise Unreachable(f"{host}: no route to host")


class Dead(SimulatedPower):
    """No controller answers."""

    def state(self, host: str) -> Any:
        raise Unreachable("connection refused")


def halted(drills: Path, text: str | None = None) -> Request:
    """A site whose drills somebody has stopped; ``text``: what is left of who that was."""
    halt.halt(drills / "leases", "lab", "guests are coming")
    if text is not None:
        (written,) = (drills / "leases").iterdir()
        written.write_text(text)
    return request_for(drills)


def dark(drills: Path) -> Request:
    """A cold start of a site, one controller of which has no timer, and nobody attends."""
    bench = Bench(drills, Lies(back_on_by={"a2": "command"}))
    plan = cold_start("lab").plan(bench.site)
    return Request(bench.site, bench.terms, plan, bench.site.facts())


def of_a_guest(drills: Path, lies: Lies | None = None) -> Request:
    """A reboot of one guest."""
    return request_for(drills, lies=lies, fault=reboot_guest("box"))


def told(**answers: Any) -> Asked:
    return lambda drills: cluster(request_for(drills), **answers)


def among(**circumstances: Any) -> Asked:
    return lambda drills: under(request_for(drills), **circumstances)


MOVES = managing("vm:101")


def alone(drills: Path, *, passed: int = 2, damaged: int = 0, **begun: object) -> Request:
    """A drill that nobody watches, after some that passed."""
    request = request_for(drills)
    for number in range(passed + damaged):
        journal = Journal(drills / f"earlier-{number}", request.site.clock)
        journal.write("drill.begin", **{"site": "lab", "scenario": "test", **begun})
        journal.write("drill.end", verdict="pass")
        journal.close()
        if number >= passed:
            journal.path.write_text("x\ny\n")
    return replace(request, terms=replace(request.terms, unattended=True))


def with_blocker(drills: Path) -> Request:
    request = request_for(drills)
    terms = replace(request.terms, blockers=lambda _: ["nginx is off"], refuse_blockers=True)
    return replace(request, terms=terms)


def clustered(reported: Cluster) -> Asked:
    """Return a request in which every machine reports this cluster."""

    def ask(drills: Path) -> Request:
        request = request_for(drills)
        reader = SimpleNamespace(
            inventory=request.site.inventory,
            machines=(),
            read=lambda names: dict.fromkeys(names, View(clusters=(reported,))),
        )
        return at(request, cluster_views=reader)

    return ask


def monitored(**fields: Any) -> Asked:
    snapshot = Snapshot(server=Server(kind="prometheus", entry="main"), at=0.0, **fields)
    reader = SimpleNamespace(inventory=small_site(), servers=list, read=lambda _: [snapshot])
    return lambda drills: at(request_for(drills), monitors=reader)


DISK = Alert(id="1", name="Disk", since=0.0, machine="a1", is_firing=True, is_critical=True)
REFUSED: Mapping[str, Asked] = {
    "armed": lambda drills: request_for(drills, armed="home"),
    "consent": lambda drills: request_for(drills, inventory=without_consent("power-cut")),
    "not-halted": halted,
    "practised": alone,
    "nothing-open": unreverted,
    "guest-identity": lambda drills: of_a_guest(drills, Lies(replaced={"box": 0.0})),
    "healthy": lambda drills: request_for(
        drills, spoil=lambda world: setattr(world.guests["box"], "up_at", None)
    ),
    "blockers": with_blocker,
    "alerts": monitored(alerts=[DISK]),
    "quorum": lambda drills: request_for(drills, lies=Lies(votes=2)),
    "redundancy": clustered(building.cluster("a1", "a2", building.member("far", Health.UNHEALTHY))),
    "survivor-memory": told(high_availability=MOVES, memory=observed(memory(3, vm101=4))),
    "etc-pve-backup": among(backup=observed(NewestFile(path="./x.tar", age_s=9 * DAY_S))),
    "busy": told(running_tasks=observed((task("vzdump"),))),
    "storage": among(arrays={"a2": observed(StorageHealth(damage=("md0",), seen=()))}),
    "open-writes": lambda drills: outage(drills, a1=observed(writing(SOFT))),
    "ha-fencing": told(high_availability=MOVES),
    "ups": lambda drills: under(request_for(drills, inventory=WITH_UPS), supply=observed("OB")),
    "guest-locks": lambda drills: request_for(drills, lies=Lies(config={"lock": "backup"})),
    "leftovers": lambda drills: at(request_for(drills), deadmen=Left(World(small_site()))),
    "out-of-band": lambda drills: request_for(drills, lies=Lies(controller_state="off")),
    "witness": dark,
    "drift": lambda drills: drifted(request_for(drills), CommandResult(0, "gone@efi\n", "")),
    "window": lambda drills: asked_at(drills, "2026-11-20T03:00:00+01:00", MORNING),
    "own-path": among(**machine(routes=(through("10.0.0.11"),))),
    "never-down": lambda drills: request_for(drills, inventory=PAIR),
}
UNSEEN: Mapping[str, Asked] = {
    "not-halted": lambda drills: halted(drills, "{"),
    "practised": lambda drills: alone(drills, damaged=3),
    "nothing-open": damaged,
    "alerts": monitored(error="no answer within 5 s"),
    "redundancy": clustered(
        building.cluster(building.member("a1", Health.UNKNOWN), error="no answer within 5 s")
    ),
    "survivor-memory": told(high_availability=unavailable()),
    "etc-pve-backup": among(backup=unavailable()),
    "busy": told(running_tasks=unavailable()),
    "storage": told(stores=unavailable()),
    "open-writes": lambda drills: outage(drills, a1=unavailable()),
    "ha-fencing": told(high_availability=unavailable()),
    "ups": lambda drills: under(request_for(drills, inventory=WITH_UPS), supply=unavailable()),
    "leftovers": lambda drills: at(request_for(drills), deadmen=Silent(World(small_site()))),
    "out-of-band": lambda drills: at(request_for(drills), power=Dead(World(small_site()))),
    "own-path": among(machine=unavailable()),
    "drift": lambda drills: drifted(request_for(drills), CommandResult(1, "", "I/O error")),
}
"""What those that ask somebody themselves cannot see; the others judge the site's facts."""
OF_FACTS = frozenset({"guest-identity", "healthy", "quorum", "guest-locks"})
TOLD = frozenset({"armed", "consent", "window", "never-down", "witness", "blockers"})
"""They look at nothing but the terms, the plan and the inventory, which are always there."""


def test_every_safety_guard_has_a_test_case_in_which_it_refuses_the_drill() -> None:
    names = {guard.name for guard in GUARDS}
    assert {*REFUSED} == names
    assert {*UNSEEN, *OF_FACTS, *TOLD} == names


@pytest.mark.parametrize("name", REFUSED)
def test_every_safety_guard_allows_a_healthy_site_and_refuses_the_hazard_it_checks_for(
    name: str, tmp_path: Path
) -> None:
    assert answer(name, request_for(tmp_path / "well")).refusal is None
    assert answer(name, REFUSED[name](tmp_path / "ill")).refusal is not None


@pytest.mark.parametrize("name", UNSEEN)
def test_safety_guards_refuse_the_drill_when_the_data_they_check_is_unreadable(
    name: str, tmp_path: Path
) -> None:
    assert answer(name, UNSEEN[name](tmp_path)).refusal is not None


@pytest.mark.parametrize("name", REFUSED)
def test_removing_collected_data_never_turns_a_safety_guard_refusal_into_a_pass(
    name: str, tmp_path: Path
) -> None:
    asked = REFUSED[name](tmp_path)
    passed = [
        where
        for where, facts in lessened(asked.facts, "facts")
        if answer(name, replace(asked, facts=facts)).refusal is None
    ]
    assert passed == []


@pytest.mark.parametrize("name", sorted(OF_FACTS | TOLD))
def test_missing_site_data_causes_a_refusal_only_in_the_safety_guards_that_read_site_data(
    name: str, tmp_path: Path
) -> None:
    asked = of_a_guest(tmp_path) if name == "guest-identity" else request_for(tmp_path)
    refused = [
        where
        for where, facts in lessened(asked.facts, "facts")
        if answer(name, replace(asked, facts=facts)).refusal is not None
    ]
    assert bool(refused) is (name in OF_FACTS)


def test_unattended_drill_requires_three_attended_passes_of_the_same_scenario(
    tmp_path: Path,
) -> None:
    def refusal(case: str, **given: Any) -> str | None:
        return answer("practised", alone(tmp_path / case, **given)).refusal

    assert refusal("three", passed=3) is None
    assert "passed 2 of the required 3 times" in (refusal("two") or "")
    assert "passed 0 of the required 3" in (
        refusal("another", passed=3, scenario="test_other[a1]") or ""
    )
    assert "passed 0 of the required 3" in (refusal("elsewhere", passed=3, site="home") or "")
    assert "passed 0 of the required 3" in (refusal("unwatched", passed=3, unattended=True) or "")
