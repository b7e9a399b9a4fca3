"""A drill times an undeclared resolver, here a DNS server on loopback."""

import asyncio
from types import SimpleNamespace

import dns.rcode
import pytest

from blackstart.drills.engine.measurements import resolvers
from blackstart.drills.engine.measurements.resolvers import DnsOutageTimer, find_resolvers
from blackstart.drivers.names import DnsQueryClient
from blackstart.drivers.time import SystemClock
from blackstart.model.outages.service_outages import HostOutages
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.probes.base import ProbeRequestSkippedError
from blackstart.observe.probes.dns import DnsResolverProbe
from tests.support.servers.loopback import LOOPBACK, DnsServer
from tests.support.sites.appliance import ADDRESS, MAC, NEIGHBOUR, two_nodes, with_pihole
from tests.support.states.host_states import state

ZONE = {"a1.lab.test": ["192.0.2.11"]}
DECLARED = {
    "servers": {"main": {"address": ADDRESS}},
    "names": {"a1.lab.test": {"addresses": ["192.0.2.11"]}},
}


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ({}, [ADDRESS]),
        ({"compare": {"requests": False}}, []),
        ({"compare": {"exclude_ports": [53]}}, []),
        ({"dns": DECLARED}, []),
    ],
)
def test_only_undeclared_resolvers_on_machines_of_the_site_are_probed(keys, expected):
    states = {"a2": state(name_servers=(ADDRESS, "192.0.2.1", "127.0.0.1"))}
    assert [*find_resolvers(with_pihole(two_nodes(**keys), NEIGHBOUR), states)] == expected


async def start_probes(monkeypatch, server, *, twin=False):
    for name, value in {"DNS_PORT": server.port, "RATE_HZ": 5.0, "GRACE_S": 0.0}.items():
        monkeypatch.setattr(resolvers, name, value)
    inventory = two_nodes(
        guests={"pihole": {"vmid": 153, "node": "a1", "address": LOOPBACK, "mac": MAC}}
    )
    probing = inventory.probing.model_copy(update={"timeout": 0.3})
    site = SimpleNamespace(
        inventory=inventory.model_copy(update={"probing": probing}),
        twin=twin,
        simulated=False,
        clock=SystemClock(),
        names=DnsQueryClient(port=server.port, timeout_s=0.2),
        circumstances=SimpleNamespace(describe_local_machine=lambda: unknown_fact("ip", "none")),
    )
    hosts = SimpleNamespace(baselines={"a2": state(name_servers=(LOOPBACK,))}, records={})
    probes = DnsOutageTimer(SimpleNamespace(site=site, hosts=hosts))
    await asyncio.to_thread(probes.start)
    await asyncio.sleep(0.3)
    return probes


@pytest.mark.extended
async def test_outage_is_measured_and_added_to_the_recovery_of_the_node(monkeypatch):
    async with DnsServer(ZONE) as server:
        probes = await start_probes(monkeypatch, server)
        began_at = probes.drill.began_at = probes.site.clock.monotonic()
        server.rcode = dns.rcode.SERVFAIL
        await asyncio.sleep(0.7)
        server.rcode = dns.rcode.NOERROR
        length_s = probes.site.clock.monotonic() - began_at
        await asyncio.to_thread(probes.wait_until_back, {"a1": began_at + 30})
    (host,) = probes.add_to([HostOutages(host="a1", budget_s=60)])
    (outage,) = probes.outages([host])
    assert 0 < outage.away_s[0] <= length_s <= outage.away_s[1]
    assert (host.services[0].service, [*probes.judge(None)]) == ("resolver pihole", [])


@pytest.mark.extended
@pytest.mark.parametrize(("is_stopped", "failed"), [(True, ["pihole"]), (False, [])])
async def test_silent_resolver_fails_but_one_without_its_upstream_does_not(
    monkeypatch, is_stopped, failed
):
    async with DnsServer(ZONE) as server:
        probes = await start_probes(monkeypatch, server)
        server.rcode = dns.rcode.SERVFAIL
        if is_stopped:
            await server.stop()
        await asyncio.sleep(0.8)
        await asyncio.to_thread(probes.wait_until_back, {})
    assert [judgement.target for judgement in probes.judge(None)] == failed


@pytest.mark.parametrize(("twin", "queries"), [(False, 1), (True, 0)])
async def test_twin_and_resolver_that_refuses_this_computer_are_not_probed(
    monkeypatch, twin, queries
):
    async with DnsServer(ZONE) as server:
        server.rcode = dns.rcode.REFUSED
        probes = await start_probes(monkeypatch, server, twin=twin)
        probes.wait_until_back({})
    assert (len(server.asked), [*probes.judge(None)]) == (queries, [])


async def test_refused_query_is_not_repeated_at_once():
    async with DnsServer(ZONE) as server:
        server.rcode = dns.rcode.REFUSED
        probe = DnsResolverProbe("dns", "dns", LOOPBACK, "a1.lab.test", 30, server.port)
        assert not (await probe.probe_once()).ok
        with pytest.raises(ProbeRequestSkippedError):
            await probe.probe_once()
