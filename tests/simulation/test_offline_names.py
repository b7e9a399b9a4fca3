"""Offline drills look up the names that clients use, and warn of pages with public scripts."""

import json
from dataclasses import replace
from datetime import date

import pytest

from blackstart import cut_off_internet, restart_service
from blackstart.drivers.base import CommandResult
from blackstart.model.results.offline import INVARIANT
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.clients.model import HostConnectivityState
from blackstart.observe.hoststate.model import (
    ServerCertificate,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.states.dns_clients import MIRROR, client
from tests.support.states.host_states import state

CUT = cut_off_internet("box")
WIKI, CDN = "wiki.example.org", "cdn.example.net"
SITE, PUBLIC, OWN, ROUTER = "192.168.1.10", "203.0.113.80", "127.0.0.1", "192.168.1.1"


def record(address=SITE):
    """Return a record of the site's own server: a function of its age and of the cut."""
    return lambda *_: {"addresses": [address], "ttls": [3600, 3600]}


def cached(ttl, address=SITE, *, is_renewed=False, **fields):
    """Return a public record that a resolver has just fetched."""

    def reply(age_s, is_cut):
        if age_s >= ttl and is_cut and not is_renewed:
            return {"error": "SERVFAIL"}
        left = ttl - int(age_s) % ttl
        return {"addresses": [address], "ttls": [left, max(left - 2, 0)], **fields}

    return reply


def stale(_, is_cut):
    """Return a record that is served for ever after its expiry."""
    return {"addresses": [SITE], "ttls": [0, 0] if is_cut else [0, 58]}


def page(name="", protocol="http", upstreams=(), **reply):
    question = ServiceProbeRequest(
        id=f"80/tcp {protocol} {name}",
        protocol=protocol,
        endpoint="80/tcp",
        owner="nginx.service",
        port=80,
        name=name,
        path="/",
        upstreams=upstreams,
    )
    return ServiceProbeExchange(question=question, answer=ServiceProbeReply(**reply))


def local_record(name):
    return page(name, "dns", result="NOERROR", digest="1")


class WebHost:
    """The state reader and the runner of a host whose resolver has these ``records``."""

    def __init__(self, harness, exchanges, records, resolver, refused):
        self.harness, self.records, self.runner, self.host = harness, records, self, "box"
        self.requests, self.began_at = [], None
        clients = {"host": client({MIRROR: "NOERROR"}, resolver)}
        self.state = state(
            answers={exchange.question.id: exchange for exchange in exchanges},
            clients=HostConnectivityState(clients=clients, refused=refused),
        )

    def read(self, *_, **__):
        is_cut = self.harness.world.bitten and not self.harness.journal().of("fault.closed")
        return self.state.model_copy(update=self.records.get("state", {}) if is_cut else {})

    read_baseline = read

    def run(self, host, command, *, stdin="", **_):
        if command != agent_runner.COMMAND:
            return CommandResult(0, "", "")
        now, is_cut = self.harness.site.clock.monotonic(), bool(self.harness.world.bitten)
        self.requests.append(request := json.loads(stdin.splitlines()[1]) | {"is_cut": is_cut})
        self.began_at = now if self.began_at is None else self.began_at
        if is_cut and "probe" in self.records:
            return CommandResult(1, "", "Killed")
        replies = {
            name: self.records[name](now - self.began_at, is_cut)
            if name in self.records
            else {"error": "NXDOMAIN"}
            for name in request["names"]
        }
        return CommandResult(0, f"@@report {json.dumps(replies)}", "")

    def forget(self, host):
        pass


class OfflineDrill:
    """A finished drill of a ``WebHost``."""

    def __init__(self, path, exchanges, records, resolver=OWN, *, refused=(), tolerate=(), then=()):
        entries = [Tolerance(path=item, reason="it can wait", until=date.max) for item in tolerate]
        site = shared_site().model_copy(update={"tolerate": tuple(entries)})
        harness = Harness(path, SimulatedSiteState(site))
        self.host = WebHost(harness, exchanges, records, resolver, dict(refused))
        harness = replace(harness, given=replace(harness.site, state_readers={"box": self.host}))
        self.verdict = harness.run(CUT, then=then)
        self.summary = summary_of(read_directory(harness.drills / "one"))
        self.reasons = [item.reason for item in self.summary.invariants if item.name == INVARIANT]
        self.doubts = [item.reason for item in self.summary.judgements_with(Verdict.UNPROVEN)]
        self.cut_s = harness.journal().of("fault.closed")[-1].at - (self.host.began_at or 0)


@pytest.mark.parametrize(
    ("lookup", "outcome", "cut_s"),
    [
        pytest.param(record(), "pass", 0, id="local record"),
        pytest.param(cached(100), "fail", 100, id="expires in time"),
        pytest.param(cached(86400), "unproven", 0, id="outlasts the cut"),
        pytest.param(stale, "unproven", 0, id="served after its expiry"),
        pytest.param(cached(1, PUBLIC), "pass", 0, id="public address"),
        pytest.param(cached(1, "0.0.0.0"), "pass", 0, id="blocked"),
    ],
)
def test_name_that_points_into_the_site_must_resolve_without_a_cache(
    tmp_path, lookup, outcome, cut_s
):
    drill = OfflineDrill(tmp_path, [page(WIKI)], {WIKI: lookup})

    assert drill.verdict == outcome
    assert cut_s <= drill.cut_s < cut_s + 70
    assert all(WIKI in text for text in drill.doubts)
    assert {server for request in drill.host.requests for server in request["servers"]} == {OWN}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "exchange",
    [
        page(WIKI.upper()),
        page(upstreams=(f"{WIKI}:8080", "unix:/run/a.sock", "$backend")),
        page(certificate=ServerCertificate(names=("*.a.org", WIKI), valid=True, self_signed=False)),
        page(redirect=f"https://{WIKI}/login"),
        page(resource_hosts=(WIKI,)),
    ],
    ids=["virtual host", "upstream", "certificate", "redirect", "script"],
)
def test_lost_name_fails_with_advice_and_a_path_that_tolerates_it(tmp_path, exchange):
    arguments = [exchange, page("nas.local"), page("localhost"), page("wiki")], {WIKI: cached(1)}
    drill = OfflineDrill(tmp_path / "first", *arguments)

    (failure,) = (item for item in drill.summary.invariants if item.verdict == "fail")
    assert f"box could not resolve {WIKI} during the cut (SERVFAIL)" in failure.reason
    assert "add a record" in failure.fix
    assert drill.host.requests[0]["names"] == [WIKI]
    assert OfflineDrill(tmp_path / "again", *arguments, tolerate=[failure.path]).verdict == "pass"


@pytest.mark.extended
def test_many_lost_names_are_one_failure(tmp_path):
    records = {f"app{number}.example.org": cached(1) for number in range(9)}
    arguments = [*map(page, records)], records
    drill = OfflineDrill(tmp_path / "first", *arguments)

    (failure,) = (item for item in drill.summary.invariants if item.verdict == "fail")
    path = failure.fix.split("`tolerate:` ")[1].strip("'")
    assert "and 6 more" in failure.reason
    assert OfflineDrill(tmp_path / "again", *arguments, tolerate=[path]).verdict == "pass"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("case", "outcome"),
    [
        ({"resolver": ROUTER, "records": {WIKI: cached(100, is_renewed=True)}}, "unproven"),
        ({"then": [restart_service("box", "docker")], "records": {WIKI: cached(200)}}, "unproven"),
        ({"exchanges": [page(WIKI), local_record(WIKI)], "records": {WIKI: cached(200)}}, "pass"),
        ({"exchanges": [page("wiki.lan")], "records": {"wiki.lan": cached(200)}}, "pass"),
        ({"resolver": PUBLIC}, "fail"),
        ({"resolver": PUBLIC, "exchanges": [page(WIKI), local_record("nas.lan")]}, "unproven"),
        ({"resolver": PUBLIC, "exchanges": [page(WIKI), local_record(WIKI)]}, "pass"),
        ({"resolver": PUBLIC, "exchanges": [page(upstreams=[WIKI]), local_record(WIKI)]}, "fail"),
        ({"tolerate": ["offline/hosts/box/units/nginx.service"]}, "pass"),
        ({"records": {WIKI: record(), "probe": None}}, "unproven"),
    ],
    ids=[
        *("router with internet", "restart", "known record", "private domain", "public resolver"),
        *("bypassed DNS server", "record at that server", "upstream", "tolerated", "failed probe"),
    ],
)
def test_circumstances_decide_without_a_longer_cut(tmp_path, case, outcome):
    drill = OfflineDrill(
        tmp_path, **{"exchanges": [page(WIKI)], "records": {WIKI: cached(1)}} | case
    )

    assert drill.verdict == outcome
    assert drill.cut_s < 100


@pytest.mark.extended
def test_alias_of_a_public_name_is_lost_although_the_site_has_its_record(tmp_path):
    alias = page("wiki.lan", "dns", result="NOERROR")
    alias = alias.model_copy(
        update={"question": alias.question.model_copy(update={"path": "CNAME"})}
    )

    assert (
        OfflineDrill(tmp_path, [alias], {"wiki.lan": cached(100, is_alias=True)}).verdict == "fail"
    )


@pytest.mark.extended
def test_page_with_other_content_during_the_cut_passes(tmp_path):
    before, during = (page(status=200, final=200, digest=weather) for weather in ("sun", "unknown"))
    changed = {"answers": state(answers={during.question.id: during}).answers}

    assert OfflineDrill(tmp_path, [before], {"state": changed}).verdict == "pass"


@pytest.mark.extended
def test_page_that_shows_an_error_only_during_the_cut_is_unproven(tmp_path):
    before, during = (page(status=200, final=200, size=9000, shows_error=flag) for flag in (0, 1))
    changed = {"answers": state(answers={during.question.id: during}).answers}

    drill = OfflineDrill(tmp_path, [before], {"state": changed})

    assert drill.verdict == "unproven"
    assert drill.doubts[0].startswith("during the cut, nginx")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("lookup", "outcome"),
    [
        (cached(300, PUBLIC), "unproven"),
        (cached(300), "unproven"),
        (record(), "pass"),
        (None, "pass"),
    ],
    ids=["public", "cached", "local record", "not cached"],
)
def test_upstream_of_a_restarted_proxy_is_not_put_into_the_cache(tmp_path, lookup, outcome):
    proxy = page(upstreams=[CDN])
    question = proxy.question.model_copy(update={"owner": "docker.service"})
    proxy, records = (
        proxy.model_copy(update={"question": question}),
        {CDN: lookup} if lookup else {},
    )

    drill = OfflineDrill(tmp_path, [proxy], records, then=[restart_service("box", "docker")])

    assert [request["is_cut"] for request in drill.host.requests] == [True]
    assert drill.verdict == outcome
    assert all(f"{CDN} still resolved for the restart" in text for text in drill.doubts)


def test_resolver_that_refuses_queries_gets_none_and_the_result_says_so(tmp_path):
    drill = OfflineDrill(tmp_path, [page(WIKI)], {}, ROUTER, refused={ROUTER: ("nas.lan",)})

    assert not drill.host.requests
    assert drill.verdict == "pass"
    assert f"not looked up: {WIKI}" in drill.reasons[0]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("reply", "records", "expected"),
    [
        ({"resource_hosts": [CDN]}, {CDN: cached(1, PUBLIC)}, f"style sheet from {CDN}"),
        ({"resource_hosts": [PUBLIC]}, {}, f"style sheet from {PUBLIC}"),
        ({"redirect": f"https://{CDN}/login"}, {CDN: cached(1, PUBLIC)}, f"redirects to {CDN}"),
        ({"resource_hosts": [CDN, SITE, "nas"]}, {CDN: record()}, None),
        ({"resource_hosts": [CDN]}, {CDN: record("0.0.0.0")}, None),
        ({"resource_hosts": [CDN]}, {}, None),
    ],
    ids=["name", "address", "redirect", "local", "blocked", "unknown name"],
)
def test_page_that_needs_a_public_server_is_one_doubt(tmp_path, reply, records, expected):
    drill = OfflineDrill(tmp_path, [page(**reply), page("panel", **reply)], records)

    assert drill.verdict == ("unproven" if expected else "pass")
    assert [expected in text for text in drill.doubts] == [True] * bool(expected)


@pytest.mark.extended
def test_page_is_not_blamed_for_links_to_its_own_public_name(tmp_path):
    drill = OfflineDrill(tmp_path, [page(WIKI, resource_hosts=[WIKI])], {WIKI: cached(1, PUBLIC)})

    assert drill.verdict == "pass"
