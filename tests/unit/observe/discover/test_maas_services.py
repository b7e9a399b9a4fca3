"""Tests that discover merges MAAS's devices with known guests, and proposes DNS and DHCP."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

from blackstart.drivers.libvirt.domains import survey_domains
from blackstart.loader.inventory import parse
from blackstart.model.hosts.survey import RunningDaemons
from blackstart.observe.collect.local_machine import local_interface_to
from blackstart.observe.discover.document import DiscoveredMaas, render_maas_inventory
from blackstart.observe.discover.hosts import DiscoveredHosts
from blackstart.observe.discover.maas_services import NO_SERVICES, find_maas_services
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.discovered_domains import GUEST, KVM, found, virsh
from tests.support.sites.maas_site import BOX, CARD, WELL
from tests.support.vendors.fake_virsh import MAC


def discovered(
    root: Path, interface: str | None = "eno1", answer: tuple[str, ...] = (GUEST,)
) -> str:
    host = found("kvm1", KVM, kinds="libvirt")
    daemons = seen(RunningDaemons(units=("maas-rackd.service",), udp_ports=(53, 67)))
    host = replace(
        host,
        domains=survey_domains(virsh(root), "kvm1"),
        seen=host.seen.model_copy(update={"daemons": daemons}),
    )
    same_mac = BOX.model_copy(update={"interfaces": (CARD.model_copy(update={"mac": MAC}),)})
    printer = BOX.model_copy(update={"hostname": "printer", "interfaces": ()})
    services = find_maas_services(WELL, KVM, Mock(ask=lambda *_: seen(answer)), lambda _: interface)
    section = {"url": f"https://{KVM}/MAAS", "key": "env:KEY"}
    maas = DiscoveredMaas(section, KVM, {}, (), "3.7", (same_mac, printer), services)
    return render_maas_inventory(maas, "today", DiscoveredHosts((host,)))


def test_maas_device_with_the_mac_of_a_guest_is_not_reported_as_omitted(tmp_path: Path) -> None:
    text = discovered(tmp_path)
    assert "left out: box" not in text
    assert "left out: printer" in text


def test_discover_adds_the_maas_dns_and_dhcp_servers_to_the_inventory(tmp_path: Path) -> None:
    inventory = parse(discovered(tmp_path), "written")
    assert (inventory.dns.servers["kvm1"].host, [*inventory.dns.names]) == ("kvm1", [BOX.fqdn])
    assert (inventory.dhcp["kvm1"].host, inventory.dhcp["kvm1"].interface) == ("kvm1", "eno1")
    assert "maas" in inventory.nodes["kvm1"].runs


def test_discover_omits_maas_servers_that_cannot_be_probed(tmp_path: Path) -> None:
    text = discovered(tmp_path, interface=None, answer=())
    inventory = parse(text, "written")
    assert (inventory.dns, inventory.dhcp) == (None, {})
    assert "# dhcp:" in text


def test_address_outside_the_subnets_of_maas_is_not_queried() -> None:
    lookup = Mock(ask=Mock(side_effect=AssertionError))
    assert find_maas_services(WELL, "127.0.0.1", lookup, lambda _: None) == NO_SERVICES


def test_dhcp_probe_interface_is_chosen_only_if_it_is_directly_connected(tmp_path: Path) -> None:
    (tmp_path / "proc/net").mkdir(parents=True)
    (tmp_path / "proc/net/route").write_text(
        "Iface\nwlan0 00000000 010200C0 0003 0 0 0 00000000\n"
        "eno1 000200C0 00000000 0001 0 0 0 00FFFFFF\n"
    )
    assert local_interface_to(KVM, tmp_path) == "eno1"
    assert local_interface_to("198.51.100.1", tmp_path) is None
