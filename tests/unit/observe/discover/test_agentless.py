"""``discover`` includes virtual machines that have no guest agent."""

import re
from dataclasses import replace

import pytest
from click.testing import CliRunner

from blackstart.cli import discover as command
from blackstart.drivers.libvirt.domains import survey_domains
from blackstart.drivers.names import DnsQueryClient
from blackstart.loader.inventory import parse
from blackstart.model.hypervisors.proxmox_survey import DiscoveredCluster, DiscoveredNode
from blackstart.model.values.observed import Observed
from blackstart.observe.discover.document import render_hosts_inventory
from blackstart.observe.discover.hosts import DiscoveredHosts
from tests.support.sites.discovered_domains import found, text, virsh
from tests.support.sites.discovered_guests import CARD, LOST, MAC, guest
from tests.support.vendors.fake_virsh import NO_AGENT

NODE, ADDRESS = "192.0.2.10", "192.0.2.22"
NOT_CONFIGURED = "500 No QEMU guest agent configured"


def node_with_vm(error=NOT_CONFIGURED, arp_table="", resolver="", **config):
    vm = guest({**CARD, **config})
    facts = vm.facts.model_copy(update={"interfaces": Observed(source="api", error=error)})
    unread = ("domain", "stores", "backup_jobs", "uncovered", "managed", "hidden")
    survey = DiscoveredCluster(
        name="pve1",
        version="9.2",
        nodes=(
            DiscoveredNode(name="pve1", address=NODE, online=True, local=True, fingerprint=None),
        ),
        guests=(vm.model_copy(update={"facts": facts}),),
        templates=(),
        **dict.fromkeys(unread, Observed(source="api", error="not read")),
    )
    rows = map(str.split, arp_table.splitlines())
    lines = [f"neighbour {address} dev vmbr0 lladdr {mac} STALE" for address, mac in rows]
    lines.append(f"resolver 0 nameserver {resolver}")
    host = found("pve1", NODE, kinds="proxmox", neighbours="\n".join(lines))
    return DiscoveredHosts((replace(host, cluster=Observed(source="pvesh", value=survey)),))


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


def test_discover_proposes_a_dns_section_for_a_resolver_in_an_agentless_vm(monkeypatch):
    answers = {(ADDRESS, "pve1.lab.test", "A"): Observed(source="dns", value=(NODE,))}
    monkeypatch.setattr(DnsQueryClient, "ask", lambda _, *query: answers[query])
    hosts = node_with_vm(arp_table=f"{ADDRESS} {MAC}", resolver=ADDRESS)
    written = discover(monkeypatch, hosts).stdout
    assert parse(written, "written").dns is None
    assert parse(written, "written").guests["web"].runs == ("dns",)
    proposal = re.search(r"^# dns:\n(#  .*\n)+", written, re.M)[0]
    dns = parse(written + re.sub(r"(?m)^# ", "", proposal), "edited").dns
    assert (dns.servers["web"].host, [*dns.names]) == ("web", ["pve1.lab.test"])


def test_discover_proposes_no_dns_section_for_a_router(monkeypatch):
    hosts = node_with_vm(arp_table="192.0.2.1 52:54:00:00:00:01", resolver="192.0.2.1")
    assert "# dns:" not in discover(monkeypatch, hosts).stdout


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
