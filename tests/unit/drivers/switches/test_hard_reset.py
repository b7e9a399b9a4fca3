"""The fault ``hard-reset`` on a simulated site."""

import subprocess

import pytest

from blackstart.drills.engine import DrillUnproven
from blackstart.drills.faults import hard_reset as module
from blackstart.drills.faults.hard_reset import FIND_OBSTACLE, FIND_UNCLEAN_STOP, hard_reset
from blackstart.drills.faults.reboot import power_cut
from blackstart.drivers.base import CommandResult
from blackstart.errors import Refusal, Rejected, TimedOut
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.snapshot import observed
from tests.support.drills.guard_inputs import refusals, request_for
from tests.support.sites.power_outage_site import whole
from tests.support.sites.simulated import circumstances_of
from tests.unit.drivers.switches.lab import Lab


def answering(lab, answers):
    run = lab.world.run
    lab.world.run = lambda host, line: answers.get(line) or run(host, line)


def test_it_needs_no_power_control_and_quotes_the_unclean_stop(tmp_path):
    lab = Lab(tmp_path, None)
    answering(lab, {FIND_UNCLEAN_STOP: CommandResult(0, "EXT4-fs (vda): recovery complete\n", "")})
    lab.run(hard_reset("a1"), attended=False)
    assert lab.world.nodes["a1"].boot == 2
    assert "unclean stop: “EXT4-fs" in lab.step("fault.revert-proven")["proof"]


def test_a_connection_that_hangs_is_the_expected_response(tmp_path):
    lab = Lab(tmp_path, None)
    run = lab.world.run

    def hanging(host, line):
        result = run(host, line)
        if "echo b" in line:
            raise TimedOut("no response")
        return result

    lab.world.run = hanging
    lab.run(hard_reset("a1"))


def test_a_reset_without_effect_is_unproven(tmp_path):
    with pytest.raises(DrillUnproven, match="a1 is still running"):
        Lab(tmp_path, None, reboot_swallowed=True).run(hard_reset("a1"))


def test_a_refused_reset_is_reported(tmp_path):
    with pytest.raises((DrillUnproven, Rejected), match="a1 was not reset"):
        Lab(tmp_path, None, reboot_refused=True).run(hard_reset("a1"))


@pytest.mark.parametrize(
    ("obstacle", "message"),
    [
        ("container", "would reset the machine that hosts it"),
        ("unsupported", "CONFIG_MAGIC_SYSRQ"),
        ("forbidden", "log in as root"),
        ("", "could not check"),
    ],
)
def test_it_is_refused_unless_sysrq_resets_exactly_the_node(tmp_path, obstacle, message):
    lab = Lab(tmp_path, None)
    answering(lab, {FIND_OBSTACLE: CommandResult(0, obstacle, "")})
    with pytest.raises(Refusal, match=message):
        lab.run(hard_reset("a1"))
    assert lab.world.nodes["a1"].boot == 1


def test_it_never_resets_the_machine_that_runs_blackstart(tmp_path):
    lab = Lab(tmp_path, None)
    here = lab.site.circumstances.describe_local_machine().value.model_copy(
        update={"boot_id": "boot-1"}
    )
    with pytest.raises(Refusal, match="blackstart itself runs on a1"):
        hard_reset("a1").plan(circumstances_of(lab.site, machine=observed(here)))


def test_it_has_its_own_consent_and_the_guards_of_a_power_cut(tmp_path):
    def refusing_guards(fault):
        lies = SimulatedFailures(votes=2)
        return set(refusals(request_for(tmp_path, inventory=whole(), fault=fault, lies=lies)))

    assert "quorum" in refusing_guards(power_cut("a1"))
    assert refusing_guards(hard_reset("a1")) == refusing_guards(power_cut("a1")) | {"consent"}


@pytest.mark.parametrize("is_planned_boot", [True, False])
def test_the_command_acts_only_in_the_planned_boot(tmp_path, monkeypatch, is_planned_boot):
    trigger = tmp_path / "trigger"
    monkeypatch.setattr(module, "TRIGGER", str(trigger))
    (tmp_path / "boot_id").write_text("planned\n")
    command = module.reset_command("planned" if is_planned_boot else "another")
    command = command.replace("/proc/sys/kernel/random", str(tmp_path))
    assert "/proc" not in command  # This must never reach the real kernel.
    subprocess.run(["sh", "-c", command], check=False)
    assert (trigger.read_text() if trigger.exists() else "") == "b\n" * is_planned_boot
