"""Guests that the inventory does not declare go down with their node, and must run again."""

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.settling import SettleWaiter
from blackstart.drills.engine.undeclared import (
    add_running_guests_to_plan,
    wait_for_undeclared,
    with_undeclared_guests_after,
    with_undeclared_guests_before,
)
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.memory import fill_memory_until_oom
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.faults.reminder import wait_reporter
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.errors import DriverError, Rejected, Unreachable
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.practice.simulation.drivers import SimulatedCommandRunner
from blackstart.practice.simulation.snapshot import snapshot
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from blackstart.reports.drill.terminal import BriefProgressPrinter
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.sites.simulated import site_of

K1 = "undeclared guest 104 k1"


def without_k1(**changes: Any) -> Inventory:
    """The shared site, of whose guests its owner has not written down one."""
    whole = shared_site()
    guests = {name: guest for name, guest in whole.guests.items() if name != "k1"}
    assert whole.dns is not None
    names = {name: it for name, it in whole.dns.names.items() if "k1" not in name}
    dns = whole.dns.model_copy(update={"names": names})
    return whole.model_copy(update={"guests": guests, "dns": dns, **changes})


def seen_by(world: SimulatedSiteState, inventory: Inventory) -> SiteDrivers:
    """A site that knows of a world what its inventory declares."""

    def facts() -> SiteFacts:
        whole = snapshot(world)
        guests = {name: it for name, it in whole.guests.items() if name in inventory.guests}
        names = {name: it for name, it in whole.dns_answers.items() if "k1" not in name}
        return whole.model_copy(update={"guests": guests, "dns_answers": names})

    world.lies.blind |= {"guest/k1"}
    return replace(site_of(world), inventory=inventory, facts=facts)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("family", ["reboot", "power-cut", "cold-start"])
@pytest.mark.parametrize("returns", [True, False])
def test_drill_fails_when_an_undeclared_guest_does_not_restart(
    tmp_path: Path, family: str, *, returns: bool
) -> None:
    world = SimulatedSiteState(
        shared_site(), SimulatedFailures(never_returns=frozenset() if returns else {"k1"})
    )
    harness = Harness(tmp_path, world, seen_by(world, without_k1()))
    verdict = harness.run(fault_of(family, "lab" if family == "cold-start" else "a2"))
    assert verdict == ("pass" if returns else "fail"), harness.watcher.notes
    assert any(note.startswith("blast radius: ") and K1 in note for note in harness.watcher.notes)
    (planned,) = harness.journal().of("fault.planned")
    assert K1 in planned.data["plan"]["blast_radius"]
    said = [it.data["reason"] for it in harness.journal().of("judgement")]
    named = [reason for reason in said if "undeclared/a2/104: runs -> does not run" in reason]
    assert bool(named) is not returns
    assert all("tolerate" in reason and "onboot" in reason for reason in named)


def test_drill_passes_when_an_undeclared_guest_on_the_tolerate_list_stays_down(
    tmp_path: Path,
) -> None:
    accepted = {
        "path": "undeclared/a2/*",
        "reason": "a machine to play with",
        "until": "2099-12-31",
    }
    tolerate = (
        type(shared_site())
        .model_validate(
            {
                **shared_site().model_dump(mode="json", include={"site", "domain"}),
                "nodes": {"x": {"address": "10.0.0.1"}},
                "tolerate": [accepted],
            }
        )
        .tolerate
    )
    world = SimulatedSiteState(shared_site(), SimulatedFailures(never_returns=frozenset({"k1"})))
    harness = Harness(tmp_path, world, seen_by(world, without_k1(tolerate=tolerate)))
    assert harness.run(fault_of("reboot", "a2")) == "pass"


@pytest.mark.extended
def test_drill_waits_for_a_slow_undeclared_guest_and_passes(tmp_path: Path) -> None:
    world = SimulatedSiteState(shared_site(), SimulatedFailures(slow={"k1": 60.0}))
    harness = Harness(tmp_path, world, seen_by(world, without_k1()))
    assert harness.run(fault_of("reboot", "a2")) == "pass"


class Nodes(SimulatedCommandRunner):
    """Nodes that list the guests of a test; one that is silent raises."""

    def __init__(self, lists: Mapping[str, str | DriverError]) -> None:
        super().__init__(SimulatedSiteState(shared_site()))
        self.lists = dict(lists)

    def run(self, host: str, command: str, **_: Any) -> CommandResult:  # type: ignore[override]
        assert "qm list" in command
        said = self.lists[host]
        if isinstance(said, DriverError):
            raise said
        return CommandResult(0, said, "")


def told(**lists: str | DriverError) -> SiteDrivers:
    world = SimulatedSiteState(shared_site())
    return replace(seen_by(world, without_k1()), runner=Nodes(lists))


def plan_of(site: SiteDrivers, *nodes: str, **changes: Any) -> FaultPlan:
    plan = reboot("a2").plan(site_of(SimulatedSiteState(shared_site())))
    return add_running_guests_to_plan(site, replace(plan, nodes_down=nodes, **changes))


def test_guest_that_migrated_to_the_target_node_is_listed_in_the_blast_radius() -> None:
    plan = plan_of(told(a2="qm 101\nname: box\npct 103\n"), "a2")
    assert plan.blast_radius == ("a2", "dns2", "k1", "box")
    assert "undeclared" not in plan.state_before


def test_undeclared_guest_without_a_name_is_listed_by_vmid_in_the_blast_radius() -> None:
    plan = plan_of(told(a2="qm 999\n"), "a2")
    assert plan.blast_radius[-1] == "undeclared guest 999"


def test_planning_a_fault_on_a_nas_does_not_query_it_for_undeclared_guests() -> None:
    assert plan_of(told(), "nas1").blast_radius == ("a2", "dns2", "k1")


def test_fault_planning_is_rejected_when_the_node_cannot_list_its_guests() -> None:
    with pytest.raises(Rejected, match="no route"):
        plan_of(told(a2=Rejected("a2: no route")), "a2")


def test_undeclared_guests_are_listed_in_the_blast_radius_of_an_out_of_memory_fault() -> None:
    world = SimulatedSiteState(shared_site())
    plan = fill_memory_until_oom("a2").plan(site_of(world))
    known = add_running_guests_to_plan(seen_by(world, without_k1()), plan)
    assert "undeclared guest 104" in known.blast_radius


class TestAfterwards:
    """Whether it runs is asked of every node; what cannot be asked is not known."""

    BEFORE = with_undeclared_guests_before(
        shared_site(),
        SiteFacts(taken_at=0.0),
        [plan_of(told(a2="qm 999\nqm 998\n"), "a2")],
    )

    def seen(self, **lists: str | DriverError) -> dict[str, str | None]:
        after = with_undeclared_guests_after(told(**lists), self.BEFORE, SiteFacts(taken_at=9.0))
        return {key: it.value for key, it in after.undeclared_guest_states.items()}

    def test_undeclared_guest_that_moved_to_another_node_counts_as_running(self) -> None:
        assert self.seen(a1="qm 999\n", a2="") == {"a2/998": "does not run", "a2/999": "runs"}

    def test_undeclared_guest_state_is_unknown_when_its_node_is_unreachable(self) -> None:
        silent = Unreachable("a2: no route")
        assert self.seen(a1="qm 999\n", a2=silent) == {"a2/998": None, "a2/999": "runs"}

    def test_progress_output_names_the_undeclared_guests_that_have_not_restarted_yet(self) -> None:
        still_starting = SimpleNamespace(has_finished_autostart=lambda node, since: False)
        site, said = told(a1="", a2="qm 999\n"), []
        site = replace(site, guests=still_starting, facts=lambda: SiteFacts(taken_at=9.0))
        printer = BriefProgressPrinter(site.clock.monotonic, said.append)
        log = DrillLogWriter(None, printer, None)
        SettleWaiter(site, self.BEFORE, wait_reporter(site.clock, log.waiting)).run()
        assert said[0].endswith("undeclared guests to start again (not in the inventory): a2/998")
        assert 10 <= len(said) <= 13, "a line every 30 s"
        assert all("a2/998" in line and "999" not in line for line in said)

    def test_undeclared_guests_of_an_unreachable_node_are_not_waited_for(self) -> None:
        site = told(a1="", a2=Unreachable("a2: no route"))
        began = site.clock.monotonic()
        wait_for_undeclared(site, self.BEFORE)
        assert site.clock.monotonic() == began
