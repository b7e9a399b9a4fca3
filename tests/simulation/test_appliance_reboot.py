"""Reboots of a router without a login: by the owner's command, a power switch or a BMC."""

import math
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest

from blackstart import power_cut, reboot_guest, renew_leases_from
from blackstart.drivers.base import CommandResult
from blackstart.drivers.dhcp.client import DhcpMessage, DhcpMessageType
from blackstart.errors import Refusal, UsageError
from blackstart.practice.simulation.snapshot import SimulatedGuardFacts
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.summary import stored_summary
from tests.support.drills.reboot_commands import (
    BMC,
    COMMAND,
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

KUBERNETES = {"k3s": {"servers": ["router"], "kubeconfig": "file:/kubeconfig"}}


def silence_router(world, seconds):
    silence(world, seconds, "router")


def test_reboot_by_command_passes_and_names_its_evidence(tmp_path):
    harness = harness_of(tmp_path, inventory_of({**COMMAND, "out_of_band": BMC}))
    assert run(harness) == "pass"
    assert [command for host, command in harness.world.commands if "power" in command] == []
    assert "effect confirmed: an outage shows a reboot: router missed" in output(harness)
    assert "give a client a consent to `lease-renewal`" in output(harness)
    assert not [note for note in harness.watcher.notes if note.startswith("rescue: ssh")]


def test_plan_does_not_run_the_command(tmp_path):
    harness = harness_of(tmp_path)
    run(harness, plan_only=True)
    assert ("router", "reboot command") not in harness.world.commands


@pytest.mark.parametrize("result", [None, CommandResult(255, "", "Connection closed")])
def test_late_reboot_passes_although_its_command_hangs_or_fails(tmp_path, result):
    harness = harness_of(tmp_path)
    command = ScriptedCommand(harness, result, lambda: harness.world.restart("router"), 70.0)
    assert run(harness) == "pass"
    assert command.is_terminated is (result is None)
    assert ("1 warning" in output(harness)) is (result is None)


def test_command_may_finish_after_the_boot_without_adding_to_the_recovery_time(tmp_path):
    headlines = []
    for runs_s in (0.0, 115.0):
        harness = harness_of(tmp_path / str(runs_s))
        restart = partial(harness.world.restart, "router")
        command = ScriptedCommand(harness, CommandResult(0, "", ""), restart, runs_s=runs_s)
        assert run(harness) == "pass"
        assert not command.is_terminated
        headlines.append(output(harness).partition("(budget")[0])
    assert headlines[0] == headlines[1]


@pytest.mark.parametrize(
    ("result", "text"),
    [
        (None, "did not finish (Really reboot? [y/N]), and got SIGTERM"),
        (CommandResult(1, "", "cannot uncordon"), "exited with code 1 (cannot uncordon)"),
    ],
)
def test_unfinished_command_is_a_warning_in_the_result_and_the_report(tmp_path, result, text):
    harness = harness_of(tmp_path)
    ScriptedCommand(harness, result, lambda: harness.world.restart("router"))
    assert run(harness) == "pass"
    assert f"warning the reboot command of router {text}" in output(harness)
    summary = stored_summary(harness.drills / "one")
    assert summary.compared
    assert any(
        text in step.text
        for step in key_points_of(read_directory(harness.drills / "one"), summary).to_do
    )


def test_verdict_quotes_the_prompt_of_a_command_that_waits(tmp_path):
    harness = harness_of(tmp_path)
    ScriptedCommand(harness, None)
    assert run(harness) == "unproven"
    assert "Really reboot? [y/N]" in stored_summary(harness.drills / "one").reason


def test_plan_and_result_show_the_command_without_its_secrets(tmp_path):
    command = {"run": "curl -u admin:tulips-in-may http://10.0.0.1/reboot"}
    harness = harness_of(tmp_path, inventory_of({**COMMAND, "reboot_command": command}))
    run(harness, name="plan", plan_only=True)
    plan = " ".join(harness.watcher.notes)
    run(harness)
    for text in (plan, output(harness)):
        assert "curl -u admin:<secret> http://10.0.0.1/reboot" in text


def test_outage_of_another_node_is_reported(tmp_path):
    harness = harness_of(tmp_path)
    ScriptedCommand(harness, CommandResult(0, "", ""), lambda: silence(harness.world, 12, "server"))
    assert run(harness) == "unproven"
    assert "unexpected outage [router]: another machine went silent: server missed" in output(
        harness
    )


@pytest.mark.parametrize(("reboots_later", "verdict"), [(False, "unproven"), (True, "pass")])
def test_silence_of_every_machine_is_no_reboot(tmp_path, reboots_later, verdict):
    harness = harness_of(tmp_path)
    world = harness.world
    ScriptedCommand(harness, None, lambda: silence(world, 7, "router", "server"), 5.0)
    if reboots_later:
        lose_link = harness.given.start_reboot_command
        later = ScriptedCommand(harness, None, lambda: silence(world, 20, "router"), 30.0)
        harness.given = replace(
            harness.given, start_reboot_command=lambda node: lose_link(node) and later._start(node)
        )
    assert run(harness) == verdict
    assert ("server did not respond either" in output(harness)) is not reboots_later
    assert "had no effect" not in output(harness)


@pytest.mark.parametrize("server", ["this computer", "behind the router"])
def test_result_says_if_no_other_machine_could_respond(tmp_path, monkeypatch, server):
    harness = harness_of(tmp_path)
    nodes = harness.world.inventory.nodes
    local = harness.given.circumstances.describe_local_machine()
    if server == "this computer":
        machine = local.value.model_copy(update={"addresses": (nodes["server"].address,)})
        local = local.model_copy(update={"value": machine})
    else:
        monkeypatch.setattr(type(local.value), "gateway_to", lambda *_: nodes["router"].address)
    monkeypatch.setattr(SimulatedGuardFacts, "describe_local_machine", lambda _: local)
    assert run(harness, waive={"own-path": "a test"}) == "pass"
    assert "with no other machine to ping" in output(harness)


def test_dns_server_on_the_local_network_shows_that_the_link_was_up(tmp_path):
    servers = {"lan": {"address": "10.0.0.1"}, "pihole": {"address": "10.0.0.53"}}
    dns = {"servers": servers, "names": {"server.home.test": {"addresses": ["10.0.0.10"]}}}
    harness = harness_of(tmp_path, inventory_of(dns=dns))
    ScriptedCommand(harness, None, lambda: silence(harness.world, 20, "router", "server"))
    assert run(harness) == "pass"
    assert "pihole responded meanwhile; server missed" in output(harness)


@pytest.mark.parametrize(("silent_s", "text"), [(0, "missed no ping"), (1, "missed at most")])
def test_command_without_a_reboot_is_unproven(tmp_path, silent_s, text):
    harness = harness_of(tmp_path)
    success = CommandResult(0, "", "")
    ScriptedCommand(harness, success, lambda: silence_router(harness.world, silent_s), 10.0)
    assert run(harness) == "unproven"
    assert text in output(harness)
    assert harness.open() == ()


@pytest.mark.parametrize(("exit_code", "is_awaited"), [(127, False), (255, True)])
def test_failed_command_is_reported_with_its_output(tmp_path, exit_code, is_awaited):
    harness = harness_of(tmp_path)
    ScriptedCommand(harness, CommandResult(exit_code, "", "no luck\n"))
    assert run(harness) == "unproven"
    assert f"exited with code {exit_code} (no luck)" in output(harness)
    assert (harness.world.elapsed_s > 120) is is_awaited


def test_router_that_stays_down_fails_until_recover_sees_it(tmp_path):
    harness = harness_of(tmp_path)
    ScriptedCommand(harness, None, lambda: harness.world.restart("router", math.inf))
    assert run(harness) == "fail"
    assert [result.proof.holds for result in harness.recover()] == [False]
    harness.world.schedule_boot("router", harness.world.clock.now)
    assert [result.proof.holds for result in harness.recover()] == [True]
    assert harness.open() == ()


def test_recover_closes_the_fault_after_the_router_was_given_a_login(tmp_path):
    harness = harness_of(tmp_path)
    ScriptedCommand(harness, None, lambda: harness.world.restart("router", math.inf))
    run(harness)
    with_login = harness_of(tmp_path, inventory_of({"ssh": {"user": "root"}}))
    assert [result.proof.holds for result in with_login.recover()] == [True]


def test_interrupted_drill_waits_for_the_pending_reboot(tmp_path):
    harness = harness_of(tmp_path)
    command = ScriptedCommand(harness, None, lambda: harness.world.restart("router"), 50.0)

    def interrupt(timeout_s):
        command.wait = lambda timeout_s: None
        raise KeyboardInterrupt

    command.wait = interrupt
    with pytest.raises(KeyboardInterrupt):
        run(harness)
    assert command.is_terminated
    assert "got SIGTERM" in output(harness)
    assert harness.world.bitten == ["boot router"]
    assert harness.world.answers_ping("router")
    assert harness.open() == ()


def test_kubernetes_boot_id_confirms_the_reboot(tmp_path):
    harness = harness_of(tmp_path, inventory_of(**KUBERNETES))
    assert run(harness) == "pass"
    assert "the Kubernetes Node of router shows a reboot: boot ID boot-" in output(harness)


def test_outage_of_a_ready_node_with_its_old_boot_id_is_no_reboot(tmp_path):
    harness = harness_of(tmp_path, inventory_of(**KUBERNETES))
    ScriptedCommand(harness, None, lambda: silence_router(harness.world, 20.0))
    assert run(harness) == "unproven"
    assert "still has boot ID" in output(harness)


def test_outage_confirms_the_reboot_if_kubernetes_stays_down(tmp_path):
    harness = harness_of(tmp_path, inventory_of(**KUBERNETES))
    site = harness.given
    harness.given = replace(
        site,
        kubernetes_boot_id=lambda node: None if harness.world.bitten else "old",
        facts=lambda: site.facts().model_copy(update={"k3s": None} if harness.world.bitten else {}),
    )
    assert run(harness) != "pass"
    assert "its Kubernetes Node has reported no new boot ID" in proof(harness)


@pytest.mark.parametrize(
    "control",
    [
        {"out_of_band": BMC},
        {"power_switch": {"shelly": {"address": "10.0.0.50"}}},
        {"power_switch": {"by_hand": True}},
    ],
)
@pytest.mark.parametrize(("is_ignored", "verdict"), [(False, "pass"), (True, "unproven")])
def test_power_cut_is_confirmed_without_a_login(tmp_path, control, is_ignored, verdict):
    inventory = inventory_of({**COMMAND, **control, "may_break": {"power-cut": CONSENT}})
    harness = harness_of(tmp_path, inventory, power_swallowed=is_ignored)
    assert run(harness, power_cut("router")) == verdict
    assert ("an outage shows a reboot" in output(harness)) is not is_ignored
    assert ("router", "reboot command") not in harness.world.commands
    assert harness.open() == ()


def test_consent_to_a_reboot_does_not_allow_a_power_cut(tmp_path):
    harness = harness_of(tmp_path, inventory_of({**COMMAND, "out_of_band": BMC}))
    with pytest.raises(Refusal, match="router has not opted in to power-cut"):
        run(harness, power_cut("router"))


def test_reboot_without_a_command_is_refused(tmp_path):
    harness = harness_of(tmp_path, inventory_of({"out_of_band": BMC}))
    with pytest.raises(Refusal, match="add `reboot_command"):
        run(harness)


def test_changed_command_loses_its_attended_passes(tmp_path):
    harness = harness_of(tmp_path)
    for name in ("one", "two", "three"):
        assert run(harness, name=name, scenario="reboot", watched=True) == "pass"
    assert run(harness, name="four", scenario="reboot", unattended=True) == "pass"
    changed = harness_of(tmp_path, inventory_of({**COMMAND, "reboot_command": {"run": "other"}}))
    changed.world.clock.sleep(harness.world.clock.now)
    with pytest.raises(Refusal, match="0 of the required 3 times with the present `reboot_comm"):
        run(changed, name="five", scenario="reboot", unattended=True)


def test_router_on_the_path_to_another_node_is_refused(tmp_path, monkeypatch):
    harness = harness_of(tmp_path)
    local = SimulatedGuardFacts.for_healthy_site(harness.world.inventory).describe_local_machine()
    router = harness.world.inventory.nodes["router"].address
    monkeypatch.setattr(type(local.value), "gateway_to", lambda self, address: router)
    with pytest.raises(Refusal, match=r"own-path: the route to .* leads through router"):
        run(harness)


@pytest.mark.parametrize("after_restart", [True, False])
def test_only_consenting_clients_renew_after_the_reboot(tmp_path, after_restart):
    consent = {"lease-renewal": CONSENT | {"after_restart": after_restart}}
    harness = harness_of(tmp_path, inventory_of(client={"may_break": consent, "out_of_band": BMC}))
    assert run(harness) == "pass"
    assert ("renewed afterwards: server (address kept)" in output(harness)) is after_restart
    assert renew_leases_from(harness.world.inventory, "server") == ()


def firewall_guest_inventory():
    def guest(number, fault, **keys):
        identity = {"address": f"10.0.0.{number}", "mac": f"52:54:00:00:00:{number}"}
        return {"node": "server", **identity, "may_break": {fault: CONSENT}, **keys}

    return inventory_of(
        client={"role": "hypervisor", "api": "libvirt"},
        guests={"firewall": guest(20, "guest-reboot"), "web": guest(21, "lease-renewal", ssh=True)},
        dhcp={"lan": {"address": "10.0.0.20", "interface": "eth0", "budget": "30s"}},
    )


@pytest.mark.parametrize(
    ("refusal", "verdict", "text"),
    [
        (None, "pass", "renewed afterwards: web (address kept)"),
        ("address not available", "fail", "refused to renew 10.0.0.21 for web (address not avail"),
        ("lease not found", "unproven", "web got no new DHCP lease"),
    ],
)
def test_renewal_after_the_reboot_of_a_firewall_guest(tmp_path, refusal, verdict, text):
    harness = harness_of(tmp_path, firewall_guest_inventory(), no_lease=["web"] if refusal else [])
    refusals = [DhcpMessage(DhcpMessageType.NAK, 1, "52:54:00:00:00:99")]
    if refusal:  # the client does not hear it, and keeps its old lease
        refusals.append(DhcpMessage(DhcpMessageType.NAK, 2, "52:54:00:00:00:21", text=refusal))
    listener = SimpleNamespace(read=lambda: refusals, close=lambda: None)
    harness.given = replace(harness.given, dhcp_refusals=lambda interface: listener)
    assert run(harness, reboot_guest("firewall")) == verdict
    assert text in output(harness)


@pytest.mark.parametrize(
    ("router", "client", "error"),
    [
        ({"may_break": {"reboot": CONSENT}}, {}, "no command that reboots it; add `reboot_command"),
        ({"may_break": {"cpu-load": CONSENT}}, {}, "cpu-load needs a login.*reboot and power-cut"),
    ],
)
def test_inventory_rejects_what_cannot_work(router, client, error):
    with pytest.raises(UsageError, match=error):
        inventory_of(router, client)
