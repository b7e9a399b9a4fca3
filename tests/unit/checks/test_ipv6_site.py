"""A site with IPv6 alone, and one with both: read, asked and judged as one with IPv4 is."""

import asyncio
from ipaddress import IPv6Address
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.invariants import addresses_stable
from blackstart.drivers.proxmox.responses import parse_agent_interfaces
from blackstart.errors import InventoryError, ProbeBroken, Unproven
from blackstart.loader.inventory import parse
from blackstart.model.hypervisors.guest_address import KnownGuestAddress, address_of
from blackstart.model.network.address_findings import evaluate_address_book
from blackstart.model.network.address_rows import address_book
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.dns_queries import query_declared_names
from blackstart.observe.collect.host.state import _parse_addresses as host_addresses
from blackstart.observe.collect.local_machine import describe_local_machine
from blackstart.observe.probes.dns import DnsProbe
from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe
from blackstart.observe.probes.plan import probes_for
from blackstart.observe.probes.tcp import TcpProbe
from tests.support.checks.check_runner import checks_in
from tests.support.hosts.local_runner import ScriptedRunner
from tests.support.invariants.drill_evidence import document, good, put, seen
from tests.support.servers.fake_dns import Clock, Server
from tests.support.servers.loopback import DnsServer
from tests.support.sites import graph_sites
from tests.support.sites.discovered_guests import CARD, MAC, guest
from tests.support.sites.guest_addresses import BOX, agreeing, config
from tests.support.sites.guest_addresses import inventory as site

HOME = """\
site: home
domain: home.arpa
ssh: none
nodes:
  a1: {address: "2001:db8::11"}
guests:
  box:
    {vmid: 101, kind: lxc, node: a1, address: "2001:DB8:0::61", mac: "bc:24:11:00:00:01",
     names: [box.home.arpa]}
dns:
  servers: {ns: {address: "2001:db8::53"}}
  names:
    box.home.arpa: {addresses: ["2001:db8::61"]}
    both.home.arpa: {addresses: [192.0.2.9, "2001:db8::9"]}
    blocked.home.arpa: {addresses: ["::"]}
services:
  web: {http: "http://[2001:db8::61]/"}
  db: {tcp: "[2001:db8::61]:5432"}
virtual_addresses:
  vip: {address: "2001:db8::99", held_by: [box]}
"""


def test_ipv6_only_inventory_loads_and_gets_icmp_dns_http_and_tcp_probes() -> None:
    inventory = parse(HOME, "home")
    assert inventory.guests["box"].address == IPv6Address("2001:db8::61")
    probes = {probe.name: probe for probe in probes_for(inventory, Path, ScriptedRunner({}))}
    assert {*probes} == {"icmp a1", "icmp box", "dns ns", "http web", "tcp db"}
    db = probes["tcp db"]
    assert isinstance(db, TcpProbe)
    assert (db.host, db.port) == ("2001:db8::61", 5432)


@pytest.mark.parametrize(
    ("old", "new", "said"),
    [
        ('"2001:db8::11"', '"2001:db8::61"', "box and a1 have the same address 2001:db8::61"),
        (
            '"2001:db8::11"',
            '"fe80::1"',
            "'fe80::1' is not a usable host address; write it as 2001:",
        ),
        ('"[2001:db8::61]:5432"', '"2001:db8::61:5432"', "is not an endpoint"),
        ('["2001:db8::61"]', '["2001:db8::62"]', "do not include that of guest box"),
        ("site: home\n", 'site: home\ndhcp: {x: {address: "::1", interface: e}}\n', "not an IPv4"),
    ],
)
def test_invalid_ipv6_inventory_is_rejected_with_the_reason(old: str, new: str, said: str) -> None:
    assert old in HOME
    with pytest.raises(InventoryError) as told:
        parse(HOME.replace(old, new), "home")
    assert said in str(told.value)


def test_dns_names_are_queried_for_a_or_aaaa_records_according_to_their_declared_ips() -> None:
    class Both(Server):
        def ask(self, server: str, name: str, kind: str = "A") -> Any:
            self.asked.append((name, kind))
            return seen(("192.0.2.9",) if kind == "A" else ("2001:db8::9",), kind)

    server = Both(set())
    found = query_declared_names(parse(HOME, "home"), "ns", server, Clock())
    assert server.asked[:3] == [
        ("box.home.arpa", "AAAA"),
        ("both.home.arpa", "A"),
        ("both.home.arpa", "AAAA"),
    ]
    assert found.names["ns/both.home.arpa"].value == ("192.0.2.9", "2001:db8::9")
    assert [*found.reverse] == ["ns/2001:db8::61"]


async def test_dns_probe_checks_both_a_and_aaaa_records() -> None:
    zone = {"a.test": ["192.0.2.9", "2001:db8::9"], "b.test": ["2001:db8::8"]}
    async with DnsServer(zone) as server:
        names = {name: frozenset(addresses) for name, addresses in zone.items()}
        asking = DnsProbe("dns ns", "dns/ns", "127.0.0.1", names, 30.0, server.port)
        assert [(await asking.probe_once()).ok for _ in range(3)] == [True] * 3
        assert [name for _, name in server.asked] == ["a.test", "a.test", "b.test"]
        zone["b.test"] = ["2001:db8::7"]
        assert [(await asking.probe_once()).detail for _ in range(3)] == [
            *("", ""),
            "b.test: 2001:db8::7 instead of 2001:db8::8",
        ]


async def test_icmp_probe_reaches_ipv6_and_ipv4_loopback() -> None:
    sockets = IcmpEchoSocket()
    asking = [IcmpProbe("icmp", "guest/a", at, 5.0, sockets) for at in ("::1", "127.0.0.1")]
    try:
        answers = [(await probe.probe_once()).ok for probe in asking]
    except ProbeBroken as error:
        pytest.skip(f"no ICMPv6 here: {error}")
    finally:
        await asking[0].close()
    assert answers == [True, True]


async def test_tcp_probe_connects_over_ipv6() -> None:
    try:
        server = await asyncio.start_server(lambda _, writer: writer.close(), "::1", 0)
    except OSError:
        pytest.skip("no IPv6 here")
    port = server.sockets[0].getsockname()[1]
    async with server:
        assert (await TcpProbe("tcp", "service/a", "::1", port, 5.0).probe_once()).ok


V6 = "2001:db8::61"


def v6_site(**changes: Any) -> Inventory:
    """The guests' site, with ``box`` declared at an IPv6 address."""
    whole = document()
    guests = {**whole["guests"], "box": {**whole["guests"]["box"], "address": V6}}
    names = {**whole["dns"]["names"], "box.lab.test": {"addresses": [V6]}}
    return site(guests=guests, dns={**whole["dns"], "names": names}, certificates={}, **changes)


CLOUD = {"net0": f"virtio={BOX.upper()},bridge=vmbr0", "ipconfig0": f"ip=dhcp,ip6={V6}/64"}


@pytest.mark.parametrize(
    ("cards", "verdict"),
    [((V6, "192.0.2.61"), Verdict.PASS), (("2001:db8::62", "192.0.2.61"), Verdict.FAIL)],
)
def test_ip_consistency_check_compares_ipv6_addresses_only_with_ipv6_addresses(
    cards: tuple[str, ...], verdict: Verdict
) -> None:
    """MAAS, dhcpd and the guest all show the IPv4 address of the same card as well."""
    whole = agreeing()
    guests = {**whole.guests, **config("box", **CLOUD)}
    guests["box"] = guests["box"].model_copy(update={"interfaces": seen({BOX: cards})})
    names = {**whole.dns_answers, "ns/box.lab.test": seen((V6,))}
    told = whole.model_copy(
        update={
            "guests": guests,
            "dns_answers": names,
            "reverse_dns_answers": {f"ns/{V6}": seen(("box.lab.test",))},
        }
    )
    found = evaluate_address_book(address_book(v6_site(), told))
    assert (found.verdict, found.gaps) == (verdict, ())


@pytest.mark.parametrize(("now", "verdict"), [(V6, "pass"), ("2001:db8::62", "fail")])
def test_stable_address_check_fails_when_a_declared_ipv6_address_changes(
    now: str, verdict: str
) -> None:
    evidence = good(inventory=v6_site())
    for when, has in (("before", V6), ("after", now)):
        cards = seen({BOX: ("192.0.2.61", has, f"2001:db8::{when == 'after':x}:1")})
        evidence = put(evidence, when, "guests.box.interfaces", cards)  # type: ignore[arg-type]
        evidence = put(evidence, when, "names.ns/box.lab.test", seen((V6,)))  # type: ignore[arg-type]
    (box,) = [item for item in addresses_stable().judge(evidence) if item.target == "box"]
    assert box.verdict == verdict, box


def test_parsers_keep_global_ipv6_addresses_and_drop_link_local_ones() -> None:
    lines = ("lo UNKNOWN 127.0.0.1/8 ::1/128", "eno1@x UP 2001:db8::11/64 fe80::1/64", "eno2 DOWN")
    assert host_addresses(lines) == {"eno1": ("2001:db8::11",)}
    shown = [{"ip-address": at, "ip-address-type": "ipv6"} for at in (V6, "fe80::1")]
    card = {"name": "eth0", "hardware-address": BOX, "ip-addresses": shown}
    assert parse_agent_interfaces({"result": [card]}) == {BOX: (V6,)}
    assert address_of(guest(CARD, {MAC: (V6, "fe80::1")}), {}) == KnownGuestAddress(V6, MAC)


def test_ipv6_addresses_and_routes_of_the_local_machine_are_read_from_proc(tmp_path: Path) -> None:
    whole, link = "20010db8" + 24 * "0", "fe80" + 28 * "0"
    files = {
        "proc/sys/kernel/random/boot_id": "x\n",
        "proc/net/fib_trie": "",
        "proc/net/route": "Iface\n",
        "proc/net/if_inet6": f"{whole[:-1]}5 02 40 00 80 eno1\n{link[:-1]}1 02 40 20 80 eno1\n",
        "proc/net/ipv6_route": f"{whole} 40 {32 * '0'} 00 {32 * '0'} 00000100 1 0 00000001 eno1\n"
        f"{32 * '0'} 00 {32 * '0'} 00 {link[:-1]}1 00000400 1 0 00000003 eno1\n",
        "proc/self/mounts": "/dev/sda1 / ext4 rw 0 0\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    here = describe_local_machine(tmp_path).value
    assert here is not None
    assert here.addresses == (IPv6Address("2001:db8::5"),)
    assert here.gateway_to(IPv6Address("2001:db8::9")) is None
    assert here.gateway_to(IPv6Address("2001:db8:1::9")) == IPv6Address("fe80::1")


def test_check_that_an_ip_survives_a_dhcp_restart_is_unproven_for_an_ipv6_guest() -> None:
    check = checks_in("test_addresses")["address_outlives_a_dhcp_restart"]
    given = graph_sites.inputs(3).inventory
    name, guest_there = next(iter(given.guests.items()))
    moved = guest_there.model_copy(update={"address": IPv6Address(V6)})
    given = given.model_copy(update={"guests": {**given.guests, name: moved}})
    with pytest.raises(Unproven, match="not_applicable"):
        check(name, None, given)
