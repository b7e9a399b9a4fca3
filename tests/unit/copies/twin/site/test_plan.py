"""Which machines get a twin, how they are wired, and what their inventory can reach."""

from dataclasses import replace
from ipaddress import ip_address, ip_interface, ip_network

import pytest

from blackstart.copies.twin.site import plan as planning
from blackstart.copies.twin.site import survey
from blackstart.copies.twin.site.lans import find_lans
from blackstart.copies.twin.site.layout import GUEST_VLANS
from blackstart.copies.twin.site.selection import select_nodes
from blackstart.copies.twin.site.survey import TwinSourceMachine
from blackstart.errors import Unproven, UsageError
from blackstart.loader.inventory import parse
from blackstart.observe.hoststate.model import AddressInterfaceInfo
from tests.support.copies import twin_states
from tests.unit.copies.twin.site import home
from tests.unit.copies.twin.site.home import HOME, host, segment


def changed(old, new):
    assert old in home.TEXT
    return parse(home.TEXT.replace(old, new), "home.yaml")


@pytest.mark.parametrize(
    ("named", "nodes"),
    [([], ("hv", "nas", "pi")), (["web"], ("hv", "nas")), (["pi"], ("hv", "nas", "pi"))],
)
def test_twin_selection_adds_the_storage_dns_and_dhcp_hosts_that_the_named_machines_need(
    named, nodes
):
    assert select_nodes(HOME, named) == nodes


def test_unknown_machine_in_the_twin_of_option_raises_a_usage_error_with_a_suggestion():
    with pytest.raises(UsageError, match=r"--twin-of nsa.*nas"):
        select_nodes(HOME, ["nsa"])


def test_tagged_vlan_and_access_port_in_the_same_subnet_are_placed_in_one_lan():
    trunk = host(segment("192.0.2.10/24"), segment("198.51.100.10/24", vlan=20))
    lans = find_lans({"hv": trunk, "nas": host(segment("198.51.100.20/24"))})
    assert [sorted(lan.ports) for lan in lans] == [
        [("hv", "eth0", 0)],
        [("hv", "eth0", 20), ("nas", "eth0", 0)],
    ]


def test_two_subnets_become_one_lan_when_a_host_has_both_on_one_interface():
    first, second = segment("192.0.2.1/24"), segment("198.51.100.1/24")
    both = replace(first, addresses=(*first.addresses, *second.addresses))
    assert len(find_lans({"a": host(first), "b": host(second)})) == 2
    assert len(find_lans({"a": host(first), "b": host(second), "c": host(both)})) == 1


def test_the_twins_inventory_names_no_real_device_or_service():
    twins = home.plan().inventory
    text = twins.model_dump_json()
    for real in ("192.0.2.110", "192.0.2.120", "198.51.100.9", "env:", ".prom", "192.0.2.99"):
        assert real in HOME.model_dump_json()
        assert real not in text
    assert not twins.supplies


def test_twins_inventory_contains_only_nodes_and_services_that_have_a_twin():
    twins = home.plan().inventory
    assert [*twins.nodes, *twins.dns.servers, *twins.services] == [
        "hv",
        "nas",
        "infra",
        "web",
        "files",
    ]
    assert twins.dhcp["infra"].interface == "twin0"
    assert twins.never_down == {}


def test_twins_inventory_allows_only_faults_that_apply_to_each_twin():
    twins = home.plan().inventory
    assert {"reboot", "power-cut", "cold-start", "memory"} <= twins.may_break("hv").keys()
    assert not {"nas-stop", "ups-shutdown", "rehearsal", "twin-snapshot"} & {*twins.may_break("hv")}
    assert "nas-stop" in twins.may_break("nas")
    assert "lease-renewal" in twins.may_break("web")
    assert "lease-renewal" not in twins.may_break("infra")
    assert HOME.may_break("hv") == {}


def test_control_machine_has_both_its_real_ip_and_the_gateway_ip_on_the_twin_network():
    layout = home.plan().layout
    assert layout.sources == {ip_network("192.0.2.0/24"): ("twin0", ip_address("192.0.2.77"))}
    assert list(layout.addresses) == [ip_interface("192.0.2.77/24"), ip_interface("192.0.2.1/24")]
    assert layout.name_servers == (ip_address("192.0.2.1"),), "never a public one"
    assert layout.leases == {}, "the site's own DHCP server has a twin"


@pytest.mark.parametrize(
    ("client", "router", "source"),
    [
        ("198.51.100.7", "192.0.2.1", "198.51.100.7"),
        ("198.51.100.7", "192.0.2.53", "192.0.2.254"),
        ("192.0.2.53", "192.0.2.1", "192.0.2.254"),
    ],
)
def test_twin_network_never_gives_the_local_machine_an_address_that_a_twin_uses(
    client, router, source
):
    described = host(segment("192.0.2.10/24", router=router), client=client)
    layout = home.plan(
        nas=None, hv=TwinSourceMachine(twin_states.snapshot(), host=described)
    ).layout
    assert [str(it) for _, it in layout.sources.values()] == [source]
    assert not layout.twin_addresses & {it.ip for it in layout.addresses}


def test_site_plan_lists_stub_dhcp_and_dns_servers_when_the_real_server_has_no_twin():
    plan = home.plan(missing=["infra"])
    offered = {str(it.address) for it in plan.layout.leases["twin0"].values()}
    assert offered == {"192.0.2.10/24", "192.0.2.20/24", "192.0.2.80/24"}
    text = "\n".join(f"{label} {text}" for label, text in plan.lines())
    for expected in (
        "stand-in DHCP server of 192.0.2.0/24",
        "stand-in name server 192.0.2.53",
        "left out infra: it was not read",
        "left out pi: not needed by hv",
        "left out dns/infra, dns/router, dhcp/infra, service/printer: not probed",
        "memory 1152 MiB needed",
    ):
        assert expected in text


def test_site_plan_marks_network_mounts_for_stubbing_when_their_nas_has_no_twin():
    assert home.plan().substituted_mounts("hv") == []
    plan = home.plan(missing=["nas"])
    assert plan.substituted_mounts("hv") == ["/mnt/media"]
    assert plan.inventory.mounts == {}


def test_guest_outside_its_hosts_subnets_is_reached_via_the_host_bridge_or_the_guest_vlans():
    inventory = changed(
        "web: {node: hv, address: 192.0.2.80", "web: {node: hv, address: 203.0.113.80"
    )
    layout = home.plan(inventory).layout
    assert layout.interface_to(ip_address("203.0.113.80")) == GUEST_VLANS
    bridged = twin_states.snapshot(
        addresses={"203.0.113.1/24": AddressInterfaceInfo(name="virbr0", kind="bridge")}
    )
    layout = home.plan(inventory, hv=replace(home.originals()["hv"], state=bridged)).layout
    assert layout.routes == {ip_address("203.0.113.80"): ip_address("192.0.2.10")}
    assert layout.assumed == ()


def test_twin_of_a_node_behind_nat_uses_its_internal_address_and_a_host_key_alias():
    inventory = changed("address: 192.0.2.10\n", "address: 203.0.113.5\n    ssh: {port: 2222}\n")
    node = home.plan(inventory).inventory.nodes["hv"]
    assert (str(node.address), node.ssh.port) == ("192.0.2.10", 22)
    assert node.ssh.host_key_alias == "[203.0.113.5]:2222"


@pytest.mark.parametrize(("available", "size"), [(40000, 16384), (9500, 4000), (2000, 2500)])
def test_twin_gets_the_real_hosts_ram_size_if_available_and_never_less_than_its_used_ram(
    available, size
):
    big = host(segment("192.0.2.10/24"), memory_mib=16200, used_mib=2000)
    assert planning.share_memory({"a": big, "b": big}, available) == {"a": size, "b": size}


def test_site_plan_raises_unproven_when_the_twins_need_more_memory_than_is_available(monkeypatch):
    monkeypatch.setattr(planning, "available_mib", lambda: 1000)
    with pytest.raises(Unproven, match=r"need 1152 MiB.*--twin-of"):
        home.plan().require_memory()


@pytest.mark.parametrize(
    ("host_has_kvm", "architecture", "left_out"),
    [(True, "aarch64", True), (True, "x86_64", False), (False, "aarch64", False)],
)
def test_vm_gets_no_twin_if_the_real_hypervisor_has_kvm_but_nested_kvm_is_unavailable(
    monkeypatch, host_has_kvm, architecture, left_out
):
    known = home.originals()
    guests = {**known["hv"].guests, "web": replace(known["hv"].guests["web"], tool="virsh")}
    host = replace(known["hv"].host, architecture=architecture)
    known["hv"] = replace(known["hv"], host=host, guests=guests, has_kvm=host_has_kvm)
    monkeypatch.setattr(survey, "_read_node", lambda _inventory, _runner, name: known[name])
    monkeypatch.setattr(survey, "_read_system", lambda _inventory, _runner, name: known[name])
    found = survey.survey_site(HOME, None, ["hv"])
    assert found.missing == ({"web": survey.NO_NESTED_KVM} if left_out else {})
    assert ("web" in found.originals["hv"].guests) is not left_out
    assert "infra" in found.originals
    if architecture == "x86_64":
        assert found.originals["hv"].runs_vms


def test_site_scan_raises_unproven_when_no_node_has_an_ssh_login():
    inventory = parse("site: a\ndomain: b\nssh: none\nnodes: {n: {address: 192.0.2.1}}", "a.yaml")
    with pytest.raises(Unproven, match="n: the inventory has no ssh login"):
        survey.survey_site(inventory, None, ["n"])


@pytest.mark.parametrize(("setting", "enabled"), [("Y\n", True), ("1\n", True), ("N\n", False)])
def test_nested_kvm_is_detected_when_the_kernel_module_parameter_is_y_or_1(
    tmp_path, setting, enabled
):
    assert not survey.nested_kvm_enabled(tmp_path)
    (tmp_path / "kvm_amd/parameters").mkdir(parents=True)
    (tmp_path / "kvm_amd/parameters/nested").write_text(setting)
    assert survey.nested_kvm_enabled(tmp_path) is enabled
