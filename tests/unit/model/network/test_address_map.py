"""The address map finds guests without an agent, and claims no address of another machine."""

import pytest

from blackstart.model.network.address_map import address_map, interface_entries
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.observe.clusters.compare import describe_redundancy
from blackstart.observe.clusters.merge import locate
from blackstart.observe.hoststate.behaviour.site_addresses import completed_network, site_map
from tests.support.sites.appliance import ADDRESS, MAC, NEIGHBOUR, RESOLVER, two_nodes, with_pihole
from tests.support.states.cluster_views import cluster, member
from tests.support.states.hypervisor_states import BOOTED, node, vm

OTHER_MAC = "02:42:c0:00:02:35"
OTHER = NEIGHBOUR.replace(MAC, OTHER_MAC)


@pytest.mark.parametrize("api", ["proxmox", "libvirt", "incus"])
def test_guest_is_found_by_its_mac_address_and_has_its_roles(api):
    route = f"route default via {ADDRESS} dev vmbr0 proto kernel onlink"
    machines = address_map(with_pihole(two_nodes(api), NEIGHBOUR, RESOLVER, route))
    assert [*machines.describe_roles({"a1"})] == [
        "pihole is a DNS resolver of a1, a2",
        "pihole is a gateway of a1, a2",
    ]
    assert not [*machines.describe_roles({"a2"})]


@pytest.mark.parametrize(
    ("lines", "owner"),
    [
        ([OTHER], None),
        ([f"neighbour {ADDRESS} dev vmbr0 FAILED"], None),
        ([OTHER, f"port {OTHER_MAC} fwpr153p1"], "pihole"),
        ([OTHER, f"port {OTHER_MAC} tap154i0"], None),
        ([OTHER, f"port {OTHER_MAC} vnet3", f"port {MAC} vnet3"], "pihole"),
        ([OTHER, f"port {OTHER_MAC} vnet4", f"port {MAC} vnet3"], None),
    ],
)
def test_another_mac_address_counts_only_on_the_bridge_port_of_a_guest(lines, owner):
    assert address_map(with_pihole(two_nodes(), *lines)).machine_at(ADDRESS) == owner


def test_declared_address_takes_precedence_over_a_neighbour_entry():
    machines = address_map(with_pihole(two_nodes(), NEIGHBOUR.replace(ADDRESS, "192.0.2.12")))
    assert machines.machine_at("::ffff:192.0.2.12") == machines.machine_at("A2.lab.test.") == "a2"
    assert not machines.addresses_of("pihole")


def test_address_of_a_private_bridge_means_its_host_only_there():
    bridge = interface_entries("a1", {"192.168.122.1": "virbr0"})
    machines = address_map(with_pihole(two_nodes())).extended(bridge)
    owners = [machines.machine_at("192.168.122.1", client) for client in ("pihole", "a2", "")]
    assert owners == ["a1", None, None]


def test_earlier_state_has_the_address_of_a_guest_that_is_down_now():
    machines = site_map(two_nodes(), {"a1": node(vm(BOOTED | {"addresses": (ADDRESS,)}))})
    assert (machines.machine_at(ADDRESS), machines.node_of("nas")) == ("nas", "a1")


@pytest.mark.parametrize(
    ("line", "health", "text"),
    [
        (OTHER, ClusterMemberHealth.HEALTHY, "is redundant again"),
        (NEIGHBOUR, ClusterMemberHealth.HEALTHY, "is back, but cannot lose a1"),
        (OTHER, ClusterMemberHealth.UNHEALTHY, "is still degraded"),
        (OTHER, ClusterMemberHealth.UNKNOWN, "was only partly read"),
    ],
)
def test_cluster_is_redundant_only_with_a_healthy_third_vote_outside_its_guests(line, health, text):
    inventory = with_pihole(two_nodes(), line)
    located = locate(inventory, cluster("a1", "a2", member("", health, addresses=(ADDRESS,))))
    assert describe_redundancy(located, address_map(inventory).nodes) == f"etcd {text}"


@pytest.mark.parametrize(("lines", "owner"), [([], "pihole"), ([OTHER], None)])
def test_state_supplies_an_address_that_the_census_missed_unless_another_nic_has_it(lines, owner):
    inventory = with_pihole(two_nodes(), *lines)
    assert address_map(inventory).machine_at(ADDRESS) is None
    states = {"a1": node(vm(BOOTED | {"addresses": (ADDRESS,)}, id="153"))}
    inventory.update_observed_network(completed_network(inventory, states))
    assert address_map(inventory).machine_at(ADDRESS) == owner
