"""``discover`` includes virtual machines that have no guest agent."""

import re
from dataclasses import replace

import pytest
from click.testing import CliRunner

from blackstart.cli import discover as command
from blackstart.discover.document import render_hosts_inventory
from blackstart.discover.hosts import Hosts
from blackstart.drivers.libvirt.domains import survey_domains
from blackstart.loader.inventory import parse
from blackstart.model.observed import Observed
from blackstart.model.survey import NodeSeen, Survey
from tests.unit.discover.test_addresses import CARD, LOST, MAC, guest
from tests.unit.discover.test_domains import found, text, virsh
from tests.unit.drivers.test_libvirt import NO_AGENT

NODE, ADDRESS = "192.0.2.10", "192.0.2.22"
NOT_CONFIGURED = "500 No QEMU guest agent configured"


def node_with_vm(error=NOT_CONFIGURED, arp_table="", **config):
    vm = guest({**CARD, **config})
    facts = vm.facts.model_copy(update={"interfaces": Observed(source="api", error=error)})
    unread = ("domain", "stores", "backup_jobs", "uncovered", "managed", "hidden")
    survey = Survey(
        name="pve1",
        version="9.2",
        nodes=(NodeSeen(name="pve1", address=NODE, online=True, local=True, fingerprint=None),),
        guests=(vm.model_copy(update={"facts": facts}),),
        templates=(),
        **dict.fromkeys(unread, Observed(source="api", error="not read")),
    )
    host = found("pve1", NODE, kinds="proxmox", arp_table=arp_table)
    return Hosts((replace(host, cluster=Observed(source="pvesh", value=survey)),))


def discover(monkeypatch, hosts):
    monkeypatch.setattr(command, "hosts_to_read", lambda *_: (("pve1",), ()))
    monkeypatch.setattr(command, "read_hosts", lambda *_, **__: hosts)
    return CliRunner().invoke(command.discover, ["--host", NODE], catch_exceptions=False)


def complete_entry(written):
    """Follow the inventory's instructions for the proposed entry, and return the guest."""
    edited = re.sub(r"^  # (web:|  \w+: )", r"  \1", written, flags=re.M)
    edited = edited.replace("ADDRESS", ADDRESS).replace("guests: {}", "guests:")
    return parse(edited, "edited").guests["web"]


def test_discover_declares_an_agentless_vm_whose_address_is_in_the_arp_table(monkeypatch):
    table = f"192.0.2.1 52:54:00:00:00:01\n169.254.1.1 {MAC}\n{ADDRESS} {MAC}"
    result = discover(monkeypatch, node_with_vm(arp_table=table))
    web = parse(result.stdout, "written").guests["web"]
    assert (str(web.address), web.agent) == (ADDRESS, False)
    assert "no guest agent confirms this address" in result.stdout


def test_temporary_inventory_of_verify_does_not_depend_on_the_arp_table():
    written = render_hosts_inventory(node_with_vm(arp_table=f"{ADDRESS} {MAC}"), "today")
    assert written == render_hosts_inventory(node_with_vm(), "today")


@pytest.mark.parametrize("settings", [{}, {"error": LOST, "agent": "enabled=0"}])
def test_discover_suggests_an_entry_for_an_agentless_vm_without_an_address_and_does_not_warn(
    monkeypatch, settings
):
    result = discover(monkeypatch, node_with_vm(**settings))
    assert "may be missing" not in result.stderr + result.stdout
    assert "the guest web needs an address" in result.stderr
    web = complete_entry(result.stdout)
    assert (web.vmid, web.mac, web.agent) == (100, MAC, False)


def test_discover_warns_when_a_configured_qemu_guest_agent_does_not_respond(monkeypatch):
    result = discover(monkeypatch, node_with_vm(LOST, agent="1"))
    assert "check that its guest agent runs" in result.stderr
    assert complete_entry(result.stdout).agent


def test_discover_suggests_an_entry_for_a_libvirt_domain_without_an_address(tmp_path):
    host = virsh(tmp_path, {"qemu-agent-command.error": NO_AGENT, "domifaddr": ""})
    web = complete_entry(text(survey_domains(host, "kvm1")))
    assert (web.node, web.agent) == ("kvm1", False)


def test_discover_writes_agent_false_for_a_vm_whose_qemu_guest_agent_is_not_connected(tmp_path):
    silent = "error: Guest agent is not responding: QEMU guest agent is not connected"
    written = text(survey_domains(virsh(tmp_path, {"qemu-agent-command.error": silent}), "kvm1"))
    assert not parse(written, "written").guests["web"].agent
    assert "if it has one, remove `agent: false`" in written
