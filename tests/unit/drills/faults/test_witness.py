"""Who switches on again when the harness dies: a timer, a person who attends, or nobody."""

from pathlib import Path

import pytest

from blackstart.drills.engine import DrillFailed
from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.safety.guards.base import SafetyGuardApproval, SafetyGuardContext
from blackstart.drills.safety.guards.witness import PowerOnGuaranteedGuard
from blackstart.drills.safety.journal import read
from blackstart.errors import Refusal, Rejected
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.practice.simulation.drivers import SimulatedPowerDriver
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from tests.support.sites.power_outage_site import CUT, LIT, MACHINES, STORE, Bench, whole


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("unwilling", MACHINES)
def test_cold_start_is_refused_when_any_node_has_not_opted_in(
    tmp_path: Path, unwilling: str
) -> None:
    bench = Bench(tmp_path, inventory=whole(unwilling))
    with pytest.raises(Refusal, match=f"consent: {unwilling} has not opted in to cold-start"):
        bench.run(cold_start("lab"))
    assert bench.sent(CUT) == []


def asked(bench: Bench) -> str | None:
    """What the guard says to a cold start; ``None`` when it has no objection."""
    plan = cold_start("lab").plan(bench.site)
    said = PowerOnGuaranteedGuard().refuse(
        SafetyGuardContext(bench.site, bench.terms, plan, SiteFacts(taken_at=0.0))
    )
    return None if isinstance(said, SafetyGuardApproval) else said


@pytest.mark.parametrize(
    ("back_on_by", "attended"), [({}, False), ({}, True), ({"a2": "command"}, True)]
)
def test_cold_start_is_allowed_with_bmc_power_on_timers_or_with_an_operator_present(
    tmp_path: Path, back_on_by: dict[str, str], attended: bool
) -> None:
    assert (
        asked(Bench(tmp_path, SimulatedFailures(back_on_by=back_on_by), attended=attended)) is None
    )


@pytest.mark.parametrize(
    ("by", "attended", "refusal"),
    [
        ("command", False, "a2 cannot be switched on by a timer, so it would stay off"),
        ("nothing", False, "a2: its BMC offers only"),
        ("nothing", True, "a2: its BMC offers only"),
    ],
)
def test_cold_start_is_refused_when_nothing_could_power_a_node_on_again(
    tmp_path: Path, by: str, attended: bool, refusal: str
) -> None:
    said = asked(Bench(tmp_path, SimulatedFailures(back_on_by={"a2": by}), attended=attended))
    assert said is not None
    assert refusal in said


def test_unattended_cold_start_is_refused_when_a_node_has_no_power_on_timer(tmp_path: Path) -> None:
    bench = Bench(tmp_path, SimulatedFailures(back_on_by={"a2": "command"}))
    with pytest.raises(Refusal, match=r"witness: .* add --attended"):
        bench.run(cold_start("lab"))
    assert bench.sent(CUT) == []


class DeadButton(SimulatedPowerDriver):
    """Controllers that answer to power on, and do nothing."""

    def power_on(self, host: str) -> None:
        self.world.commands.append((host, LIT))


def test_cold_start_fails_and_stays_unreverted_when_a_node_cannot_be_powered_on(
    tmp_path: Path,
) -> None:
    lies = SimulatedFailures(back_on_by={"a2": "command"})
    bench = Bench(tmp_path, lies, attended=True, power=DeadButton)
    with pytest.raises(DrillFailed, match=r"a2 is still off .* did not switch it on again"):
        bench.run(cold_start("lab"))
    assert bench.left_open() == 1
    journal = read(bench.root / "drills" / "one" / "journal.jsonl")
    assert bench.sent(LIT).count("a2") == 1 + len(journal.of("fault.revert-tried"))


def test_cold_start_cuts_no_power_when_a_node_could_not_be_powered_on_again(tmp_path: Path) -> None:
    bench = Bench(tmp_path, SimulatedFailures(back_on_by={STORE: "nothing"}))
    fault = cold_start("lab")
    with pytest.raises(Rejected, match="nothing could switch a0 on again"):
        fault.inject(bench.site, fault.plan(bench.site))
    assert bench.sent(CUT) == []


@pytest.mark.extended
def test_attended_cold_start_powers_nodes_on_by_command_and_reports_that_it_did(
    tmp_path: Path,
) -> None:
    lies = SimulatedFailures(back_on_by=dict.fromkeys(MACHINES, "command"))
    bench = Bench(tmp_path, lies, attended=True)
    bench.run(cold_start("lab"))
    assert (bench.sent(CUT), bench.sent(LIT)) == (list(MACHINES), list(MACHINES))
    nodes = bench.world.nodes
    assert nodes[STORE].power_at >= nodes["a2"].power_at + 118.0
    assert "not by itself: a1, a2, a0" in bench.proof("fault.revert-proven")
    assert "a1: seen off, switched on by blackstart, boot ID" in bench.proof("fault.active")
