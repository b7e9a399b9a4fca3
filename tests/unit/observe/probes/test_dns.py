"""DNS: exactly the declared addresses, names in turn, never more than five a second."""

import dns.rcode
import pytest

from blackstart.drivers.time import SystemClock
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.dns import DnsProbe
from blackstart.observe.probes.runner import ProbeRunner
from tests.support.common.timing import until
from tests.support.servers.loopback import LOOPBACK, DnsForwarder, DnsServer

ZONE = {"app1.rack.test": ["10.77.0.80"], "web.rack.test": ["10.77.0.60", "10.77.0.61"]}


def probe(port: int, timeout_s: float = 30.0) -> DnsProbe:
    names = {name: frozenset(addresses) for name, addresses in ZONE.items()}
    return DnsProbe("dns maas", "dns/maas", LOOPBACK, names, timeout_s, port)


async def test_dns_probe_queries_the_declared_names_in_rotation() -> None:
    async with DnsServer(ZONE) as server:
        asking = probe(server.port)
        assert [(await asking.probe_once()).ok for _ in range(4)] == [True] * 4
        assert [name for _, name in server.asked] == [*ZONE, *ZONE]


async def test_dns_probe_fails_on_a_wrong_address_a_missing_name_or_servfail() -> None:
    async with DnsServer({"app1.rack.test": ["10.77.0.81"]}) as server:
        asking = probe(server.port)
        assert (
            await asking.probe_once()
        ).detail == "app1.rack.test: 10.77.0.81 instead of 10.77.0.80"
        assert "no address instead of" in (await asking.probe_once()).detail
        server.rcode = dns.rcode.SERVFAIL
        assert (await asking.probe_once()).detail == "app1.rack.test: SERVFAIL"


@pytest.mark.extended
@pytest.mark.parametrize("complete", [True, False])
async def test_dns_probe_uses_uncached_names_to_detect_a_forwarder_with_a_dead_upstream(
    monkeypatch: pytest.MonkeyPatch, complete: bool
) -> None:
    monkeypatch.setattr("blackstart.observe.probes.dns.UNCACHED_EVERY_S", 0.0)
    async with DnsServer(ZONE) as first:
        first.complete = complete
        async with DnsForwarder(first) as second:
            asking = probe(second.port)
            assert [await asking.probe_once() for _ in range(4)] == [ProbeResult(True)] * 4
            fresh = {name for _, name in first.asked if name not in ZONE}
            assert len(fresh) == 4
            await first.stop()
            assert await asking.probe_once() == ProbeResult(True)
            late = await asking.probe_once()
            assert late.ok
            assert late.from_cache
            assert late.detail.startswith("only from its cache: SERVFAIL to blackstart-")


async def test_authoritative_dns_server_is_queried_only_for_the_declared_names() -> None:
    async with DnsServer(ZONE) as server:
        asking = probe(server.port)
        assert [(await asking.probe_once()).detail for _ in range(4)] == [""] * 4
        assert {name for _, name in server.asked} == {*ZONE}


async def test_dns_probe_fails_when_the_server_is_stopped() -> None:
    async with DnsServer(ZONE) as server:
        asking = probe(server.port, timeout_s=0.2)
    answer = await asking.probe_once()
    assert not answer.ok
    assert answer.detail.startswith("app1.rack.test:")


@pytest.mark.extended
async def test_dns_probe_sends_at_most_five_queries_per_second() -> None:
    async with DnsServer(ZONE) as server:
        runner = ProbeRunner([probe(server.port)], SystemClock(), rate_hz=20.0)
        runner.start()
        await until(lambda: len(server.asked) >= 11, bound_s=60.0)
        runner.stop()
        times = [at for at, _ in server.asked]
    # Each is sent on its turn of a fifth of a second; one that is late does not bring two.
    assert times[10] - times[0] >= 1.7


def test_dns_probe_without_names_raises_value_error() -> None:
    with pytest.raises(ValueError, match="no names"):
        DnsProbe("dns maas", "dns/maas", LOOPBACK, {}, 1.0)
