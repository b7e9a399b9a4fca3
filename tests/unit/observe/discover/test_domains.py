"""Guests of libvirt in a first inventory: what virsh shows of them, and what is left out."""

import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drivers.libvirt.domains import list_domains, survey_domains
from blackstart.loader.inventory import parse
from blackstart.model.hosts.survey import Domains, SshDiscoveredGuest
from blackstart.model.network.maas_facts import MaasInterface, MaasNode, MaasSubnetLink
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.values.observed import Observed
from blackstart.observe.discover.document import DiscoveredMaas, render_maas_inventory
from blackstart.observe.discover.domains import _unused_guest_name
from blackstart.observe.discover.hosts import DiscoveredHosts
from tests.support.sites.discovered_domains import GUEST, KVM, found, text, virsh
from tests.support.vendors.fake_virsh import ANSWERS, MAC, NO_AGENT, UUID, Host

VIRSH = shutil.which("virsh")


def test_discover_gets_the_address_of_a_libvirt_guest_from_its_agent(tmp_path: Path) -> None:
    host = virsh(tmp_path)
    inventory = parse(text(survey_domains(host, "kvm1")), "written")
    guest = inventory.guests["web"]
    assert (guest.node, str(guest.address), guest.mac, guest.domain) == ("kvm1", GUEST, MAC, None)
    assert (guest.running, inventory.nodes["kvm1"].api) == (True, "libvirt")
    assert not any("domifaddr" in line for line in host.asked), "the agent has told it already"


@pytest.mark.skipif(VIRSH is None, reason="no virsh on this machine: install libvirt-clients")
def test_discover_reads_a_guest_from_the_test_driver_of_a_real_virsh(tmp_path: Path) -> None:
    """With libvirt's own driver for tests, which is a host in the memory of virsh."""
    host = Host(tmp_path, {})
    host.program("virsh", f'shift 2; exec {VIRSH} --connect test:///default "$@"')
    assert len(list_domains(host, "kvm1")) == 1
    (guest,) = parse(text(survey_domains(host, "kvm1")), "written").guests.values()
    assert (str(guest.address), guest.mac) == ("192.168.122.3", "aa:bb:cc:dd:ee:ff")


def test_agentless_libvirt_guest_gets_the_address_that_its_host_knows(tmp_path: Path) -> None:
    host = virsh(tmp_path, {"qemu-agent-command.error": NO_AGENT})
    written = text(survey_domains(host, "kvm1"))
    assert str(parse(written, "written").guests["web"].address) == "192.168.122.62"
    assert "# decide: web's address: no guest agent confirms this address" in written


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("answers", "why"),
    [
        (
            {"dominfo": ANSWERS["dominfo"].replace("running", "shut off")},
            "it is off, and has neither",
        ),
        ({"domifaddr": ""}, "it has no guest agent to report its address"),
        ({"domiflist": ""}, "it has no NIC"),
    ],
)
def test_libvirt_guest_without_a_known_address_is_written_as_a_comment(
    tmp_path: Path, answers: dict[str, str], why: str
) -> None:
    host = virsh(tmp_path, {"qemu-agent-command.error": NO_AGENT, **answers})
    written = text(survey_domains(host, "kvm1"))
    assert parse(written, "written").guests == {}
    assert f"  # left out: web (a domain of kvm1): {why}" in written


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("called", "name", "domain"),
    [("Web.Lan", "web", "Web.Lan"), ("12", "12", UUID), ("my web", "my-web", UUID)],
)
def test_libvirt_domain_name_is_converted_to_a_valid_inventory_name(
    tmp_path: Path, called: str, name: str, domain: str
) -> None:
    info = ANSWERS["dominfo"].replace("Name:           web", f"Name:           {called}")
    inventory = parse(text(survey_domains(virsh(tmp_path, {"dominfo": info}), "kvm1")), "written")
    assert {key: guest.domain for key, guest in inventory.guests.items()} == {name: domain}


def test_guest_that_was_also_read_over_ssh_is_not_declared_as_a_node(tmp_path: Path) -> None:
    domains = survey_domains(virsh(tmp_path), "kvm1")
    inventory = parse(text(domains, found("shop", GUEST), found("web", "192.0.2.77")), "written")
    assert [*inventory.nodes] == ["kvm1", "web"]
    guest = inventory.guests["shop"]
    assert (guest.domain, guest.ssh) == ("web", True)


def test_guest_with_another_user_gets_ssh_settings_of_its_own(tmp_path: Path) -> None:
    domains = survey_domains(virsh(tmp_path), "kvm1")
    guest = replace(found("shop", GUEST), access=SshAccess(user="ubuntu"))
    inventory = parse(text(domains, guest, found("web", "192.0.2.77")), "written")
    assert [inventory.ssh_of(host).user for host in ("kvm1", "shop")] == ["root", "ubuntu"]


def test_discover_reports_a_libvirt_host_whose_guests_cannot_be_listed(tmp_path: Path) -> None:
    host = virsh(tmp_path, {"list.error": "error: failed to connect to the hypervisor"})
    written = text(survey_domains(host, "kvm1"))
    assert "the guests of kvm1 could not be read: exit 1: error: failed to connect" in written
    assert "guests: {}" in written


def test_nfs_server_is_not_declared_as_a_node_while_it_may_be_an_unidentified_guest(
    tmp_path: Path,
) -> None:
    mounted = "/dev/sda1 / ext4 rw 0 0\n192.0.2.99:/srv /mnt/srv nfs4 rw 0 0"
    client = found("web1", "192.0.2.21", mounted=mounted)
    known = parse(text(survey_domains(virsh(tmp_path), "kvm1"), client), "written")
    assert known.nodes["nas1"].ssh == "none"
    silent: Domains = Observed(source="virsh", error="no answer")
    assert "nas1" not in parse(text(silent, client), "written").nodes


def test_discover_combines_libvirt_hosts_with_the_machines_of_maas(tmp_path: Path) -> None:
    """One host is known to MAAS, the one with libvirt is not."""
    link = MaasSubnetLink(mode="static", address="192.0.2.21", subnet=None)
    card = MaasInterface(name="eth0", mac=None, links=(link,))
    machine = MaasNode(
        system_id="x", kind="machine", hostname="box", fqdn="box.lab.test", interfaces=(card,)
    )
    section = {"url": "https://192.0.2.53/MAAS", "key": "env:MAAS_KEY"}
    maas = DiscoveredMaas(section, "192.0.2.53", {}, (), "3.6", (machine,))
    carrier = found("kvm1", KVM, kinds="libvirt")
    read = DiscoveredHosts((replace(carrier, domains=survey_domains(virsh(tmp_path), "kvm1")),))
    inventory = parse(render_maas_inventory(maas, "today", read), "written")
    assert ([*inventory.nodes], [*inventory.guests]) == (["box", "kvm1"], ["web"])


def test_duplicate_guest_name_is_made_unique_with_its_node_name_and_then_a_number() -> None:
    web = SshDiscoveredGuest.model_construct(name="web")
    names = [_unused_guest_name(web, "kvm1", taken) for taken in ((), {"web"}, {"web", "web-kvm1"})]
    assert names == ["web", "web-kvm1", "web-2"]
