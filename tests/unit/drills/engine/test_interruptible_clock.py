"""The leash: what ends a drill early, and that nothing cuts a revert short."""

from pathlib import Path

import pytest

from blackstart.drills.engine.clock import DrillAborted, InterruptibleClock, NeverDownAbortCondition
from blackstart.model.site.inventory import NeverDown
from blackstart.practice.simulation.world import (
    SimulatedClock,
    SimulatedFailures,
    SimulatedSiteState,
)
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import drill_leftovers


class Answering:
    """Probes of which the test says who answers, and whom nobody can ask."""

    def __init__(self, *up: str, unasked: frozenset[str] = frozenset()) -> None:
        self.up = set(up)
        self.unasked = unasked
        self.down_since = 0.0

    def was_down_since(self, subject: str, since: float) -> bool:
        return subject not in self.up | self.unasked and self.down_since <= since

    def held(self, subject: str) -> float | None:
        return 1.0 if subject in self.up else None


def must_stay_up(probes: Answering, clock: SimulatedClock) -> NeverDownAbortCondition:
    declared = NeverDown(any_of=("dns/dns1", "dns/dns2"), grace="3s")
    return NeverDownAbortCondition("names", declared, probes, clock)  # type: ignore[arg-type]


def test_drill_is_not_aborted_while_one_member_of_a_redundant_group_responds() -> None:
    clock = SimulatedClock(SimulatedFailures())
    condition = must_stay_up(Answering("dns/dns2"), clock)
    for _ in range(10):
        clock.sleep(1.0)
        assert condition() is None


def test_drill_aborts_when_a_redundant_group_is_down_longer_than_its_grace_period() -> None:
    clock = SimulatedClock(SimulatedFailures())
    condition = must_stay_up(Answering(), clock)
    assert condition() is None
    clock.sleep(2.5)
    assert condition() is None
    clock.sleep(0.5)
    cut = condition()
    assert cut is not None
    assert (cut.name, cut.target) == ("stop-condition", "names")
    assert "none of dns/dns1, dns/dns2" in str(cut)
    assert cut.harm


def test_drill_aborts_without_reporting_an_outage_when_a_redundant_dns_server_is_not_probed() -> (
    None
):
    clock = SimulatedClock(SimulatedFailures())
    condition = must_stay_up(Answering(unasked=frozenset({"dns/dns2"})), clock)
    condition()
    clock.sleep(3.0)
    cut = condition()
    assert cut is not None
    assert not cut.harm
    assert "not probed for the whole time: dns/dns2" in str(cut)


def test_drill_aborted_after_a_gap_in_probe_samples_does_not_report_an_outage() -> None:
    """The harness was suspended: its clock went on, and nothing was asked meanwhile."""
    clock = SimulatedClock(SimulatedFailures())
    probes = Answering()
    condition = must_stay_up(probes, clock)
    assert condition() is None
    clock.sleep(60.0)
    probes.down_since = clock.now
    cut = condition()
    assert cut is not None
    assert not cut.harm


def test_successful_probe_resets_the_outage_timer_that_would_abort_the_drill() -> None:
    clock = SimulatedClock(SimulatedFailures())
    probes = Answering()
    condition = must_stay_up(probes, clock)
    condition()
    clock.sleep(2.0)
    probes.up.add("dns/dns1")
    assert condition() is None
    probes.up.clear()
    condition()
    clock.sleep(2.5)
    assert condition() is None


def test_abort_condition_interrupts_sleep_within_a_second_only_inside_its_with_block() -> None:
    inner = SimulatedClock(SimulatedFailures())
    clock = InterruptibleClock(inner)
    fatal = DrillAborted("halted", "lab", "stop")
    began = inner.now
    with (
        pytest.raises(DrillAborted),
        clock.watching_abort_conditions(lambda: fatal if inner.now > began + 5 else None),
    ):
        clock.sleep(60.0)
    assert inner.now - began <= 6.0
    clock.sleep(10.0)


def test_outer_abort_conditions_are_suspended_inside_a_nested_with_block() -> None:
    clock = InterruptibleClock(SimulatedClock(SimulatedFailures()))
    with clock.watching_abort_conditions(lambda: DrillAborted("halted", "lab", "stop")):
        with clock.watching_abort_conditions():
            clock.sleep(5.0)
        with pytest.raises(DrillAborted):
            clock.raise_if_aborted()


def test_outage_of_both_dns_servers_fails_the_drill_and_reverts_the_fault(tmp_path: Path) -> None:
    world = SimulatedSiteState(
        shared_site(), SimulatedFailures(guests_die={"dns1": 17.0, "dns2": 18.0})
    )
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-block"), hold_s=60.0) == "fail"
    judged, harm = harness.journal().of("judgement")
    assert judged.data["name"] == "stop-condition"
    assert judged.at - 1000.0 < 18.0 + 3.0 + 1.5
    assert (harm.data["name"], harm.data["verdict"]) == ("never-down", "fail")
    assert "down at once for 6.5s; at most 3.0s is allowed" in harm.data["reason"]
    assert not harness.open()
    assert not drill_leftovers(world)


@pytest.mark.extended
def test_drill_continues_when_only_one_of_two_redundant_dns_servers_is_down(tmp_path: Path) -> None:
    world = SimulatedSiteState(shared_site(), SimulatedFailures(guests_die={"dns1": 15.0}))
    harness = Harness(tmp_path, world)
    harness.run(fault_of("nas-block"), hold_s=30.0)
    names = {entry.data["name"] for entry in harness.journal().of("judgement")}
    assert "stop-condition" not in names


def test_revert_runs_to_completion_even_when_the_drill_abort_condition_triggers(
    tmp_path: Path,
) -> None:
    """The names fall while the revert is tried again and again: it goes on to its end."""
    lies = SimulatedFailures(
        guests_die={"dns1": 21.0, "dns2": 21.0}, undo_fails={"drop-nft-table": 5}
    )
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), lies))
    harness.run(fault_of("nas-block"), hold_s=10.0)
    assert harness.journal().of("fault.closed")
    assert not drill_leftovers(harness.world)
