"""A sample of the names in MAAS's API is queried around a drill, and judged by names-resolve."""

from functools import partial
from types import SimpleNamespace

import pytest

from blackstart.drills.invariants import default_invariants, names_resolve
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.time import Deadline, poll_until
from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpLease
from blackstart.model.network.maas_names import MAX_LASTING_NAMES, lookups_of, sample_maas_names
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import unknown_record
from blackstart.observe.collect.maas_names import MaasNamePoller, with_maas_names
from blackstart.observe.collect.snapshots import FACTS, take_snapshots
from tests.support.invariants.drill_evidence import good, lost, seen, site
from tests.support.servers.fake_dns import Clock
from tests.support.sites.maas_names import ADDRESSES, BOX, MAAS, PHONE, RECORDS, WIKI, facts, record

NXDOMAIN, REFUSED = seen((), "dns: NXDOMAIN"), seen((), "dns: REFUSED")


def drivers(failures=None, **sections):
    """Return a site whose DNS server resolves each name, except for its successive failures."""
    queries, replies = [], {name: iter(own) for name, own in (failures or {}).items()}

    def ask(server, name):
        queries.append((server, name))
        return next(replies.get(name, iter(())), seen((ADDRESSES[name],)))

    inventory = site(**{"maas": MAAS, "dns": None} | sections)
    names = SimpleNamespace(ask=ask)
    return SimpleNamespace(inventory=inventory, clock=Clock(), names=names, queries=queries)


def drill(failures, after=None, earlier_failures=None, **sections):
    """Return the results of names-resolve for a drill after which these queries fail."""
    before = with_maas_names(drivers(earlier_failures, **sections), facts())
    later = drivers(failures, **sections)
    poller, deadline = MaasNamePoller(later, before), Deadline.after(later.clock, 30)
    poll = partial(poller.poll, after or facts())
    after = poll_until(deadline, poll, lambda _: not poller.is_pending, poll_s=2)
    return names_resolve().judge(good(inventory=later.inventory, before=before, after=after))


def test_sample_is_bounded_and_omits_names_that_the_api_has_shortened():
    many = [
        record(f"n{number}.lab.test", "192.0.2.71", resource=10 + number) for number in range(30)
    ]
    shortened = [
        record("eth1.lab.test", "192.0.2.62", node="aaaaaa"),
        record("a.lab.test", "192.0.2.63", resource=2),
        record("a.b.lab.test", "192.0.2.63", resource=2),
        record("*.lab.test", "192.0.2.64", resource=3),
        record("a.other.test", "192.0.2.65", resource=4),
    ]
    sample = sample_maas_names(facts([*many, *shortened, *RECORDS]).maas)
    assert sample[:3] == [BOX, "a.b.lab.test", "n0.lab.test"]
    assert sample[MAX_LASTING_NAMES:] == [PHONE]


@pytest.mark.parametrize(("for_checks", "count"), [(True, 3), (False, 0)])
def test_only_the_snapshot_for_checks_queries_the_names(for_checks, count):
    collecting = drivers(probing={"looks_at_once": 1})
    vars(collecting).update(facts=facts, readiness=None, host_boots=dict, greetings={})
    collecting.reachability = UnreachableEndpoints()
    lookups = lookups_of(take_snapshots(collecting, for_checks=for_checks)[FACTS].maas)
    assert len(lookups.resolved if lookups else ()) == len(collecting.queries) == count


def test_undeclared_name_that_no_longer_resolves_fails_the_drill():
    assert "names-resolve" in [own.name for own in default_invariants(drivers().inventory)]
    (result,) = drill({WIKI: [NXDOMAIN] * 99})
    assert (result.target, result.verdict) == ("box", Verdict.FAIL)
    assert f"box no longer resolves {WIKI}" in result.reason


def test_lost_name_is_reported_under_the_declared_server():
    servers = {"ns": {"address": "192.0.2.61"}}
    dns = {"servers": servers, "names": {BOX: {"addresses": [ADDRESSES[BOX]]}}}
    (result,) = drill({WIKI: [NXDOMAIN] * 99}, dns=dns)
    assert (result.target, result.verdict) == ("ns", Verdict.FAIL)


def test_name_may_return_within_the_settle_time():
    assert [result.verdict for result in drill({WIKI: [NXDOMAIN] * 2})] == [Verdict.PASS]


def test_silent_server_is_unproven():
    (result,) = drill({name: [lost()] * 99 for name in ADDRESSES})
    assert result.verdict is Verdict.UNPROVEN


@pytest.mark.parametrize(("ends", "verdict"), [(50.0, Verdict.PASS), (500.0, Verdict.FAIL)])
def test_name_of_a_lease_must_resolve_until_the_lease_ends(ends, verdict):
    leases = seen((DhcpLease(address=ADDRESSES[PHONE], state="active", ends=ends),))
    dhcp = unknown_record(DhcpFacts, "ssh", "not read").model_copy(update={"leases": leases})
    after = facts(RECORDS[:2]).model_copy(update={"dhcp": {"box": dhcp}})
    assert [result.verdict for result in drill({PHONE: [NXDOMAIN] * 99}, after)] == [verdict]


def test_server_that_refuses_gets_one_query_and_is_not_counted():
    refusing = drivers({BOX: [REFUSED]})
    with_maas_names(refusing, facts())
    assert refusing.queries == [("192.0.2.61", BOX)]
    (result,) = drill({}, earlier_failures={BOX: [REFUSED]})
    assert (result.target, result.reason[:14]) == ("on box", "not applicable")


@pytest.mark.parametrize("options", [{"requests": False}, {"exclude_ports": [53]}])
def test_no_query_is_sent_if_the_inventory_forbids_it(options):
    forbidding = drivers(compare=options)
    assert with_maas_names(forbidding, facts()) == facts()
    assert forbidding.queries == []
