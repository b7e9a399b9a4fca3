"""Drills of a node that has a login, but no systemd."""

from dataclasses import replace

import pytest

from blackstart import power_cut, reboot
from blackstart.drills.faults.cpu_load import load_cpu
from blackstart.drills.faults.reboot import RebootFault
from blackstart.drills.safety.init_system import require_systemd
from blackstart.drivers.base import CommandResult
from blackstart.errors import DriverError, Refusal
from blackstart.practice.simulation.shell import SimulatedShell
from tests.support.drills.reboot_commands import (
    BMC,
    CONSENT,
    ScriptedCommand,
    harness_of,
    inventory_of,
    output,
    proof,
    run,
    silence,
)

pytestmark = pytest.mark.extended

SUCCESS = CommandResult(0, "", "")
COMMAND = {"reboot_command": {"run": "ssh server reboot"}}
CONSENTS = {"may_break": {"reboot": CONSENT, "power-cut": CONSENT}, "out_of_band": BMC}


@pytest.fixture(params=["missing", "installed"])
def without_systemd(request, monkeypatch):
    """Let the hosts answer as with another init system, whether or not they have systemctl."""
    print_state = SimulatedShell._print_boot_state

    def print_boot_id(self, host):
        boot_id = print_state(self, host).stdout.split()[0]
        if request.param == "installed":
            return CommandResult(1, f"{boot_id}\noffline\n", "")
        return CommandResult(127, f"{boot_id}\n", "sh: systemctl: not found")

    monkeypatch.setattr(SimulatedShell, "_print_boot_state", print_boot_id)


def server(tmp_path, command=COMMAND):
    return harness_of(tmp_path, inventory_of(client=command | CONSENTS))


def test_declared_command_replaces_systemctl(tmp_path):
    harness = server(tmp_path)
    assert run(harness, reboot("server")) == "pass"
    commands = [command for _, command in harness.world.commands if "reboot" in command]
    assert commands == ["reboot command"]


def test_command_is_not_used_for_a_power_cut_or_on_a_twin(tmp_path):
    site = server(tmp_path).site
    assert type(power_cut("server").adapt_to_target(site)) is RebootFault
    assert type(reboot("server").adapt_to_target(replace(site, twin=True))) is RebootFault


@pytest.mark.usefixtures("without_systemd")
class TestWithoutSystemd:
    def test_new_boot_id_confirms_the_reboot(self, tmp_path):
        harness = server(tmp_path)
        old_id = harness.world.nodes["server"].boot_id
        assert run(harness, reboot("server")) == "pass"
        assert f"boot ID {old_id} became {harness.world.nodes['server'].boot_id}" in proof(harness)

    @pytest.mark.parametrize("silent_s", [0, 20])
    def test_unchanged_boot_id_is_unproven_even_after_an_outage(self, tmp_path, silent_s):
        harness = server(tmp_path)
        ScriptedCommand(harness, SUCCESS, lambda: silence(harness.world, silent_s, "server"))
        assert run(harness, reboot("server")) == "unproven"
        assert "server still has boot ID" in output(harness)

    def test_reboot_of_another_machine_is_named(self, tmp_path):
        harness = server(tmp_path)
        ScriptedCommand(harness, SUCCESS, lambda: silence(harness.world, 12, "router"))
        assert run(harness, reboot("server")) != "pass"
        assert "another machine went silent: router missed" in output(harness)

    def test_node_that_stays_down_fails_until_recover_sees_it(self, tmp_path):
        harness = server(tmp_path)
        ScriptedCommand(harness, SUCCESS, lambda: silence(harness.world, 1e9, "server"))
        assert run(harness, reboot("server")) == "fail"
        assert harness.open()
        harness.world.restart("server")
        harness.recover()
        assert not harness.open()

    def test_refusal_without_a_command_has_an_example(self, tmp_path):
        example = r'`reboot_command: \{run: "ssh .*root@10\.0\.0\.10 reboot"\}`'
        with pytest.raises(Refusal, match=f"server does not run systemd.*{example}"):
            run(server(tmp_path, {}), reboot("server"))

    def test_power_cut_stays_impossible(self, tmp_path):
        harness = server(tmp_path)
        with pytest.raises(DriverError, match="server does not run systemd"):
            power_cut("server").plan(harness.site)

    def test_fault_with_an_undo_is_refused_because_of_the_timer(self, tmp_path):
        site = replace(server(tmp_path).site, simulated=False)
        with pytest.raises(Refusal, match=r"does not run systemd.* for the dead-man timer"):
            require_systemd(site, [load_cpu("server")])


def test_planning_error_is_kept_on_a_host_with_systemd(tmp_path):
    site = replace(server(tmp_path).site, simulated=False)
    assert require_systemd(site, [load_cpu("server")]) is None
