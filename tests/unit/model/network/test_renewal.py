"""The dead-man's lease: who renews it, and how a drill learns that it has fired."""

from pathlib import Path
from unittest.mock import patch

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.engine.clock import STEP_S
from blackstart.drills.safety.deadman import DeadManTimerRenewer
from blackstart.errors import Rejected, TimedOut, Unreachable
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.practice.simulation.drivers import SimulatedGuestDriver
from blackstart.practice.simulation.world import (
    SimulatedClock,
    SimulatedFailures,
    SimulatedSiteState,
)
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state


class Answers:
    """A control that answers as it is told, and a drill that ``hangs`` as it is told."""

    def __init__(self) -> None:
        self.error: Exception | None = None
        self.hangs = False
        self.asked = 0

    def renew(self, deadman: DeadManTimer) -> None:
        self.asked += 1
        if self.error is not None:
            raise self.error


@pytest.fixture
def clock() -> SimulatedClock:
    return SimulatedClock(SimulatedFailures())


@pytest.fixture
def answers() -> Answers:
    return Answers()


@pytest.fixture
def renewal(clock: SimulatedClock, answers: Answers) -> DeadManTimerRenewer:
    return DeadManTimerRenewer(answers, DeadManTimer("x", "nas1", 12), clock, lambda: answers.hangs)  # type: ignore[arg-type]


def test_deadman_lease_is_renewed_at_a_quarter_of_its_duration(
    renewal: DeadManTimerRenewer,
) -> None:
    assert renewal.period_s == 3.0


@pytest.mark.parametrize("error", [Unreachable("gone"), TimedOut("late")])
def test_failed_deadman_renewals_are_reported_only_after_the_lease_expires(
    renewal: DeadManTimerRenewer, clock: SimulatedClock, answers: Answers, error: Exception
) -> None:
    answers.error = error
    for _ in range(12):
        clock.sleep(1.0)
        renewal.renew()
        assert renewal.trouble() is None
    clock.sleep(0.5)
    assert "nas1 was not renewed for 12 s because the renewals failed" in str(renewal.trouble())


def test_successful_deadman_renewal_after_a_failed_one_resets_the_expiry_time(
    renewal: DeadManTimerRenewer, clock: SimulatedClock, answers: Answers
) -> None:
    answers.error = Unreachable("gone")
    clock.sleep(11.0)
    renewal.renew()
    answers.error = None
    renewal.renew()
    clock.sleep(11.0)
    assert renewal.trouble() is None


def test_fired_deadman_is_reported_immediately_and_permanently(
    renewal: DeadManTimerRenewer, answers: Answers
) -> None:
    answers.error = Rejected("nas1: the dead-man x has fired")
    renewal.renew()
    answers.error = None
    renewal.renew()
    assert renewal.trouble() == "nas1: the dead-man x has fired"


def test_deadman_lease_is_not_renewed_while_the_drill_hangs(
    renewal: DeadManTimerRenewer, clock: SimulatedClock, answers: Answers
) -> None:
    answers.hangs = True
    clock.sleep(12.5)
    renewal.renew()
    assert answers.asked == 0
    assert "nas1 was not renewed for 12 s because the drill hung" in str(renewal.trouble())
    answers.hangs = False
    renewal.renew()  # its dead-man has not looked yet: the host itself says so
    assert renewal.trouble() is None


def test_deadman_fires_when_the_main_thread_hangs(tmp_path: Path) -> None:
    """The thread that renews goes on; the scenario does not come back for ten minutes."""
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    world, healed_at = harness.world, []

    def hangs(drill: Drill) -> None:
        began = world.clock.now
        world.clock.on_tick.append(
            lambda: (
                healed_at.append(world.clock.now - began)
                if not world.hosts["nas1"].pending
                else None
            )
        )
        world.clock.sleep(600.0)  # no wait of the drill's own: nothing marks progress

    assert harness.run(fault_of("nas-block"), body=hangs) == "unproven"
    assert list(world.fired) == ["one"]
    assert healed_at[0] < STEP_S + 12.0 + 10.0
    assert not harness.open()


@pytest.mark.extended
def test_deadman_does_not_fire_during_a_long_guest_reboot_that_has_its_own_timeout(
    tmp_path: Path,
) -> None:
    """A guest that follows a stopped name server takes its three minutes to reboot."""
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    world, real = harness.world, SimulatedGuestDriver.reboot

    def reboot(self: SimulatedGuestDriver, guest: str, *, timeout_s: float) -> str:
        world.clock.sleep(timeout_s)
        return real(self, guest, timeout_s=timeout_s)

    with patch.object(SimulatedGuestDriver, "reboot", reboot):
        verdict = harness.run(
            fault_of("service-stop", "dns2"), then=[fault_of("guest-reboot", "k1")]
        )
    assert verdict == "pass"
    assert not world.fired


@pytest.mark.extended
def test_deadman_does_not_fire_during_a_slow_drill_step_within_the_step_timeout(
    tmp_path: Path,
) -> None:
    """A look at the whole site while a mount hangs, on a slow machine."""
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    slow = STEP_S - 10.0
    assert harness.run(fault_of("nas-block"), body=lambda _: harness.world.clock.sleep(slow)) == (
        "pass"
    )
    assert not harness.world.fired


@pytest.mark.extended
def test_deadman_does_not_fire_while_the_drill_holds_a_fault_for_five_minutes(
    tmp_path: Path,
) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    assert harness.run(fault_of("nas-block"), hold_s=300.0) == "pass"
    assert not harness.world.fired


def test_fault_is_not_injected_when_the_deadman_fired_while_blackstart_was_suspended(
    tmp_path: Path,
) -> None:
    """Suspended between arming (second 8.0) and the command (8.5): exit 75."""
    world = SimulatedSiteState(shared_site(), SimulatedFailures(suspended=(8.5, 100.0)))
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-block"), hold_s=30.0) == "unproven"
    assert list(world.fired) == ["one"]
    assert not world.bitten
    assert not harness.open()
    (judged,) = harness.journal().of("judgement")
    assert "the dead-man timer has fired too early" in judged.data["reason"]


def test_drill_is_unproven_when_blackstart_is_suspended_until_the_deadman_fires(
    tmp_path: Path,
) -> None:
    world = SimulatedSiteState(shared_site(), SimulatedFailures(suspended=(20.0, 100.0)))
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-block"), hold_s=60.0) == "unproven"
    assert list(world.fired) == ["one"]
    assert not harness.open()
    assert not differences_from_initial_state(world)


def test_drill_is_unproven_when_blackstart_is_suspended_just_before_reverting_the_fault(
    tmp_path: Path,
) -> None:
    """Nothing is waited for any more when it wakes up, and the fault is not its own."""
    world = SimulatedSiteState(shared_site(), SimulatedFailures(suspended=(11.5, 20.0)))
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-stop")) == "unproven"
    assert [it.data["name"] for it in harness.journal().of("judgement")] == ["dead-man"]
    assert list(world.fired) == ["one"]
    assert not harness.open()


def test_drill_passes_when_blackstart_is_suspended_for_two_seconds(tmp_path: Path) -> None:
    world = SimulatedSiteState(shared_site(), SimulatedFailures(suspended=(20.0, 2.0)))
    assert Harness(tmp_path, world).run(fault_of("nas-block"), hold_s=30.0) == "pass"
    assert not world.fired


@pytest.mark.extended
def test_five_second_suspend_fires_no_deadman_but_leaves_dns_availability_unproven(
    tmp_path: Path,
) -> None:
    """Its dead-man waits; but nobody asked the name servers for longer than they may be down."""
    world = SimulatedSiteState(shared_site(), SimulatedFailures(suspended=(20.0, 5.0)))
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-block"), hold_s=30.0) == "unproven"
    judged = [it.data for it in harness.journal().of("judgement") if it.data["verdict"] != "pass"]
    assert [(it["name"], it["target"]) for it in judged] == [("never-down", "names")]
    assert not world.fired


@pytest.mark.extended
def test_drill_is_unproven_when_the_nas_serves_clients_but_stays_unreachable_to_blackstart(
    tmp_path: Path,
) -> None:
    """The NAS answers its clients, and the harness has not seen it hold since it was away."""
    world = SimulatedSiteState(shared_site(), SimulatedFailures(partitions={"nas1": (10.2, 130.2)}))
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-stop")) == "unproven"
    judged = [it.data for it in harness.journal().of("judgement") if it.data["verdict"] != "pass"]
    assert [(it["name"], it["target"]) for it in judged] == [("recovered", "node/nas1")]
    assert not differences_from_initial_state(world)


@pytest.mark.parametrize(
    "lies", [SimulatedFailures(arm_refused=True), SimulatedFailures(arm_swallowed=True)]
)
def test_no_fault_is_injected_when_the_deadman_cannot_be_armed(
    tmp_path: Path, lies: SimulatedFailures
) -> None:
    world = SimulatedSiteState(shared_site(), lies)
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-stop")) == "unproven"
    assert not world.bitten
    assert not harness.open()


def test_deadman_reverts_the_fault_when_a_network_outage_outlasts_its_lease(tmp_path: Path) -> None:
    """The target is healed on time by its dead-man; the drill proves nothing; nothing is left."""
    world = SimulatedSiteState(shared_site(), SimulatedFailures(partitions={"nas1": (14.0, 60.0)}))
    harness = Harness(tmp_path, world)
    healed_at: list[float] = []

    def watch(drill: Drill) -> None:
        world.clock.on_tick.append(
            lambda: healed_at.append(world.elapsed_s) if not world.hosts["nas1"].pending else None
        )
        drill.hold(60.0)

    assert harness.run(fault_of("nas-block"), body=watch) == "unproven"
    assert healed_at[0] < 14.0 + 12.0 + 10.0
    assert list(world.fired) == ["one"]
    assert harness.recover() == ()
    assert not differences_from_initial_state(world)


def test_outage_of_all_dns_servers_is_reported_as_a_failure_even_when_the_deadman_fired(
    tmp_path: Path,
) -> None:
    """Both name servers go away once the drill is broken off, while the fault is undone."""
    away = {"nas1": (14.0, 60.0), "dns1": (28.0, 58.0), "dns2": (28.0, 58.0)}
    harness = Harness(
        tmp_path, SimulatedSiteState(shared_site(), SimulatedFailures(partitions=away))
    )
    assert harness.run(fault_of("nas-block"), hold_s=60.0) == "fail"
    judged = {it.data["name"]: it.data for it in harness.journal().of("judgement")}
    assert {name: it["verdict"] for name, it in judged.items()} == {
        "dead-man": "unproven",
        "never-down": "fail",
    }
    assert "dns/dns1, dns/dns2 were all down at once for" in judged["never-down"]["reason"]


def test_oom_kill_is_reported_even_when_the_deadman_fired(
    tmp_path: Path,
) -> None:
    """As a hypervisor without memory is, before its kernel kills."""
    deaf = SimulatedFailures(import_kills=True, partitions={"a1": (14.0, 114.0)})
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), deaf))
    assert harness.run(fault_of("image-sync"), hold_s=120.0) == "fail"
    judged = [it.data for it in harness.journal().of("judgement")]
    assert [(it["name"], it["target"], it["verdict"]) for it in judged] == [
        ("dead-man", "a1", "unproven"),
        ("nobody-killed", "a1", "fail"),
    ]
    assert "the kernel of a1 killed dns1" in judged[1]["reason"]


def test_fault_stays_listed_as_unreverted_until_recover_can_reach_the_host_again(
    tmp_path: Path,
) -> None:
    """The same, and nobody can look: it stays open until recover can."""
    world = SimulatedSiteState(
        shared_site(), SimulatedFailures(partitions={"nas1": (14.0, 1000.0)})
    )
    harness = Harness(tmp_path, world)
    assert harness.run(fault_of("nas-block"), hold_s=60.0) == "fail"
    assert len(harness.open()) == 1
    assert not differences_from_initial_state(world)
    (tried,) = harness.recover()
    assert not tried.proof.holds
    world.clock.pass_without_harness(1000.0 - world.elapsed_s)
    assert [item.proof.holds for item in harness.recover()] == [True]
    assert not harness.open()


def test_deadman_renewal_is_retried_only_when_the_last_attempt_failed(
    renewal: DeadManTimerRenewer, clock: SimulatedClock, answers: Answers
) -> None:
    answers.error = TimedOut("late")
    renewal.renew()
    answers.error = None
    for expected in (None, "not renewed"):
        clock.sleep(10.0)
        renewal.retry()
        clock.sleep(3.0)
        assert (renewal.trouble() and "not renewed") == expected
