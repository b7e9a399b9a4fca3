"""How the command line, the scenario and the consent decide a fault's strength."""

from dataclasses import replace

import pytest

from blackstart import fill_disk, guests_boot, lose_packets, reboot, step_clock
from blackstart.drills.engine import DrillUnproven
from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.strength import FaultBlockDuration, tune
from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.safety.halt import halt
from blackstart.errors import Refusal
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.allure_steps import measured_parameters
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summarise
from blackstart.reports.drill.terminal import brief_result_lines
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state


def harness_with(root, **limits):
    """Return a harness whose guest ``box`` consents to ``disk-fill`` with these limits."""
    site = shared_site()
    box = site.guests["box"]
    consent = box.may_break["disk-fill"].model_copy(update=limits)
    box = box.model_copy(update={"may_break": {"disk-fill": consent}})
    return Harness(
        root, SimulatedSiteState(site.model_copy(update={"guests": site.guests | {"box": box}}))
    )


def drill_with(harness, name="one", **options):
    drill = harness.drill(name)
    drill.options = replace(drill.options, scenario="test_full_disk", **options)
    return drill


def fill(harness, name="one", *, duration=30.0, **options):
    drill = drill_with(harness, name, duration=duration, **options)
    with drill.fault(fill_disk("box", "80%")):
        drill.recovers(guests_boot())
    return summarise(harness.drills / name)


def test_command_line_overrides_the_scenario_and_the_result_shows_it(tmp_path):
    harness = harness_with(tmp_path, max_duration=600.0, max_share=95.0)
    summary = fill(harness, settings={"duration": 300.0, "share": 90.0})
    assert summary.strength.values == {"duration": 300, "share": 90}
    assert 300 <= summary.fault_duration_s < 310
    assert summary.proof.endswith("to 400 MiB")  # of 4000
    line = list(brief_result_lines(summary, harness.drills / "one"))[-1]
    assert line.startswith("strength  disk-fill box with duration=5m share=90%; it lasted 5m0")
    parameters = measured_parameters(read_directory(harness.drills / "one"), summary)
    assert list(parameters) == ["duration", "share", "measured duration"]


def test_higher_limit_alone_does_not_strengthen_a_scenario(tmp_path):
    summary = fill(harness_with(tmp_path, max_duration=600.0, max_share=95.0))
    assert summary.strength.values == {"duration": 30, "share": 80}


def test_lower_limit_weakens_a_scenario(tmp_path):
    summary = fill(harness_with(tmp_path, max_duration=10.0, max_share=60.0))
    assert summary.strength.values == {"duration": 10, "share": 60}
    assert summary.fault_duration_s < 20


def test_weaker_setting_needs_no_limit(tmp_path):
    assert fill(harness_with(tmp_path), settings={"duration": 5.0}).fault_duration_s < 15


@pytest.mark.parametrize(
    ("limits", "settings", "key"),
    [
        ({}, {"duration": 31.0}, "max_duration=31s"),
        ({}, {"share": 81.0}, "max_share=81%"),
        ({"max_duration": 120.0}, {"duration": 300.0}, "max_duration=5m"),
    ],
)
def test_setting_beyond_the_consent_is_refused_before_arming(tmp_path, limits, settings, key):
    harness = harness_with(tmp_path, **limits)
    with pytest.raises(Refusal, match=f"does not allow .* inventory allow box .* --set {key}"):
        fill(harness, settings=settings)
    assert "deadman.arming" not in harness.steps()


@pytest.mark.extended
def test_hold_of_a_scenario_needs_no_limit_and_counts_as_its_duration(tmp_path):
    harness = harness_with(tmp_path)
    drill = drill_with(harness)
    with drill.fault(fill_disk("box", "80%")) as plan:
        drill.recovers(guests_boot())
        drill.hold(200)
    assert (plan.strength.duration_s, plan.strength.open_ended) == (200, False)
    assert summarise(harness.drills / "one").fault_duration_s < 210


def test_hold_beyond_the_limit_is_refused(tmp_path):
    drill = drill_with(harness_with(tmp_path, max_duration=60.0))
    with pytest.raises(Refusal, match="duration=200s"), drill.fault(fill_disk("box", "80%")):  # noqa: PT012
        drill.recovers(guests_boot())
        drill.hold(200)


@pytest.mark.parametrize(
    "wait", [lambda drill: drill.hold(200), lambda drill: drill.hold_until(lambda: False, 200)]
)
def test_unforeseen_hold_ends_at_the_limit_as_unproven(tmp_path, wait):
    harness = harness_with(tmp_path, max_duration=60.0)
    drill = drill_with(harness)
    with pytest.raises((DrillUnproven, DrillAborted), match="max_duration"):  # noqa: PT012, SIM117
        with drill.fault(fill_disk("box", "80%")):
            drill.recovers(guests_boot())
            wait(drill)
    assert harness.verdict() == "unproven"
    assert summarise(harness.drills / "one").fault_duration_s < 70


@pytest.mark.extended
@pytest.mark.parametrize("assertion_holds", [True, False])
def test_dead_man_ends_a_fault_at_the_limit_while_the_block_sleeps(tmp_path, assertion_holds):
    harness = harness_with(tmp_path, max_duration=20.0)
    clock = harness.world.clock

    def sleep(_):
        began_at = clock.now
        clock.sleep(100)
        (undone_at,) = harness.world.fired.values()
        ended.append(undone_at - began_at)
        assert assertion_holds

    ended = []
    assert harness.run(fill_disk("box", "80%"), body=sleep) == "unproven"
    assert 30 < ended[0] < 40
    assert "max_duration" in harness.journal().of("judgement")[0].data["reason"]
    assert differences_from_initial_state(harness.world) == ()


@pytest.mark.extended
def test_block_may_assert_after_a_hold_of_the_whole_limit(tmp_path):
    harness = harness_with(tmp_path, max_duration=20.0)
    fault = fill_disk("box", "80%")
    assert harness.run(fault, hold_s=20, body=lambda _: harness.world.clock.sleep(8)) == "pass"


@pytest.mark.extended
def test_halt_ends_a_long_fault(tmp_path):
    harness = harness_with(tmp_path, max_duration=3600.0)

    def halt_during_hold(phase, _):
        if phase == "hold":
            halt(harness.leases, "lab", "enough")

    harness.watcher.phase_begin = halt_during_hold
    with pytest.raises((DrillUnproven, DrillAborted)):
        fill(harness, settings={"duration": 3600.0})
    assert summarise(harness.drills / "one").fault_duration_s < 30
    assert not differences_from_initial_state(harness.world)


@pytest.mark.extended
def test_weaker_passes_do_not_permit_a_stronger_drill_unattended(tmp_path):
    harness = harness_with(tmp_path, max_duration=600.0)
    for name in "abc":
        fill(harness, name, duration=2.0)
    with pytest.raises(Refusal, match="0 of the required 3 times with at least duration=5m"):
        fill(harness, "d", duration=2.0, unattended=True, settings={"duration": 300.0})
    assert fill(harness, "e", duration=2.0, unattended=True).verdict == "pass"


@pytest.mark.extended
@pytest.mark.parametrize(
    ("fault", "settings", "fields"),
    [
        (lose_packets("a1", "10%"), {"loss": 5.0}, {"percent": 5, "delay_ms": 0}),
        (lose_packets("a1", "0%", delay_ms=100), {"delay": 0.25}, {"percent": 0, "delay_ms": 250}),
        (step_clock("a1", -600), {"step": 60.0}, {"by_s": -60}),
        (cold_start("lab"), {"duration": 90.0}, {"off_s": 90, "nas_later_s": 120}),
    ],
)
def test_fault_applies_its_own_parameters(tmp_path, fault, settings, fields):
    drill = drill_with(harness_with(tmp_path), settings=settings)
    tuned = tune(drill.site, drill.options, fault, FaultBlockDuration())
    assert {name: getattr(tuned.fault, name) for name in fields} == fields
    assert tuned.hold_s == 0


@pytest.mark.extended
def test_setting_that_a_fault_does_not_take_is_reported(tmp_path):
    drill = drill_with(harness_with(tmp_path), settings={"duration": 60.0})
    tuned = tune(drill.site, drill.options, reboot("a1"), FaultBlockDuration())
    assert (tuned.ignored, tuned.strength.values, tuned.hold_s) == (("duration",), {}, 0)
