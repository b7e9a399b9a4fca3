"""The MAC address and the lease of each address are read from ``ip``."""

from pathlib import Path

from blackstart.model.network.site_network import HostNetwork
from blackstart.model.snapshots.facts import HostFacts, SiteFacts, unknown_record
from blackstart.observe.collect.node_networks import collect_node_networks
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.invariants.drill_evidence import facts
from tests.support.sites.node_addresses import inventory

IP = r"""
[ "$1 $2" != '-o addr' ] || cat <<'END'
2: eth0    inet 192.0.2.20/24 metric 100 scope global dynamic eth0\       valid_lft 512sec
2: eth0    inet6 2001:db8::1/64 scope global dynamic \       valid_lft 86000sec
3: wg0    inet 10.8.0.2/24 scope global wg0\       valid_lft forever
END
[ "$1 $2" != '-o link' ] || cat <<'END'
2: eth0@if7: <BROADCAST,UP> mtu 1500 qlen 1000\    link/ether 52:54:00:00:00:20 link-netnsid 0
3: wg0: <POINTOPOINT,NOARP,UP> mtu 1420 qlen 1000\    link/none
4: tap100i0: <BROADCAST,UP> mtu 1500\    link/ether 02:00:00:00:00:01 brd ff:ff:ff:ff:ff:ff
END
"""


def test_nodes_that_answer_report_their_macs_and_leases(tmp_path: Path) -> None:
    tool(tmp_path, "ip", IP)
    hosts = {"nas": facts("boot").hosts["nas"], "off": unknown_record(HostFacts, "ssh", "down")}
    networks = collect_node_networks(
        LocalRunner(tmp_path), inventory(), SiteFacts(taken_at=0.0, hosts=hosts)
    )
    assert [*networks.hosts] == ["nas"]
    nas = networks.hosts["nas"]
    assert (nas.macs, nas.leased) == ({"eth0": "52:54:00:00:00:20"}, ("192.0.2.20",))
    assert nas.is_address_saved.value is False


def test_empty_macs_and_leases_are_not_stored() -> None:
    assert {"macs", "leased"}.isdisjoint(HostNetwork().model_dump())
