"""A drill gives all of its last reads one ``settle`` time."""

from math import inf
from types import SimpleNamespace

import pytest

from blackstart.drills.engine import settling
from blackstart.drills.engine.settling import MAX_LISTED, SettleWaiter
from blackstart.drills.faults.reminder import wait_reporter
from blackstart.model.network.maas_names import lost_maas_names
from tests.support.common.matchers import Ending
from tests.support.invariants.drill_evidence import facts, lost, seen, site
from tests.support.servers.fake_dns import Clock
from tests.support.sites import maas_names
from tests.support.sites.dhcp_offers import ROUTER, Network, offer

SETTLE_S = 120
ITEMS = ("snapshot", "ipv6", "maas", "router")
AAAA_KEY, AAAA = "ns/box.lab.test", seen(("fd00::5",))
DHCP = {"lan": {"address": "192.0.2.61", "interface": "eth0"}}


class Site:
    """A site whose four items return at the given times. Reading a lost one takes ``timeout_s``."""

    def __init__(self, timeout_s=0.0, **returns_at):
        self.inventory = site(settle=f"{SETTLE_S}s", maas=maas_names.MAAS, dhcp=DHCP)
        self.clock, self.names, self.timeout_s = Clock(), self, timeout_s
        self.returns_at, self.reads, self.notes = {}, [], []
        self.refusal = None
        network = Network()
        network.answers_arp = lambda _: self.is_back("router")
        self.offer_tester = network.tester(self.inventory)
        self.before = self.facts().model_copy(
            update={
                "maas": maas_names.facts(resolving=[maas_names.WIKI]).maas,
                "ipv6_records": {AAAA_KEY: AAAA},
            }
        )
        self.returns_at, self.reads = returns_at, []

    def is_back(self, item):
        self.reads.append(item)
        is_back = self.clock.monotonic() >= self.returns_at.get(item, 0)
        self.clock.sleep(0 if is_back else self.timeout_s)
        return is_back

    def facts(self):
        snapshot = facts("boot")
        state = seen("running" if self.is_back("snapshot") else "starting")
        snapshot.hosts["a1"] = snapshot.hosts["a1"].model_copy(update={"system_state": state})
        offers = self.offer_tester.test_declared("eth0", seen((offer(),)))
        update = {"maas": maas_names.facts().maas, "dhcp_offer_details": offers}
        return snapshot.model_copy(update=update)

    def ask(self, server, name, kind="A"):
        if kind == "AAAA":
            return AAAA if self.is_back("ipv6") else lost()
        return (
            seen((maas_names.ADDRESSES[name],)) if self.is_back("maas") else self.refusal or lost()
        )

    def settle(self, **options):
        """Wait for the site to settle, and return the items that are still lost."""
        report = wait_reporter(self.clock, self.notes.append)
        after = SettleWaiter(self, self.before, report, **options).run()
        is_back = {
            "snapshot": after.hosts["a1"].system_state.value == "running",
            "ipv6": after.ipv6_records == {AAAA_KEY: AAAA},
            "maas": not lost_maas_names(self.before, after),
            "router": after.dhcp_offer_details["lan"].gateway_tests[ROUTER],
        }
        return tuple(item for item in ITEMS if not is_back[item])


def test_settled_site_is_read_once():
    settled = Site()
    assert settled.settle() == ()
    assert sorted(settled.reads) == sorted(ITEMS)
    assert settled.clock.monotonic() < settling.POLL_S


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("timeout_s", [0, 3, 11])
def test_four_lost_items_take_one_settle_time_and_one_round_of_reads(timeout_s):
    broken = Site(timeout_s, **dict.fromkeys(ITEMS, inf))
    assert broken.settle() == ITEMS
    round_s = 5 * timeout_s  # the snapshot tests the router, too
    assert SETTLE_S <= broken.clock.monotonic() <= SETTLE_S + round_s + 1
    assert all(broken.reads.count(item) >= 2 for item in ITEMS)


@pytest.mark.extended
@pytest.mark.parametrize("timeout_s", [0, 11])
@pytest.mark.parametrize("item", ITEMS)
def test_item_that_returns_just_before_the_deadline_passes(item, timeout_s):
    late = Site(timeout_s, **dict.fromkeys(ITEMS, inf) | {item: SETTLE_S - 0.1})
    assert late.settle() == tuple(other for other in ITEMS if other != item)


@pytest.mark.extended
@pytest.mark.parametrize("item", ITEMS[1:])
def test_item_gets_no_new_settle_time_after_the_snapshot_has_settled(item):
    late = Site(snapshot=SETTLE_S - 10, **{item: SETTLE_S + 10})
    assert late.settle() == (item,)


@pytest.mark.parametrize("item", ITEMS[1:])
def test_only_the_pending_item_is_read_again(item):
    late = Site(**{item: 9})
    assert late.settle() == ()
    assert [other for other in ITEMS if late.reads.count(other) > 1] == [item]
    assert late.clock.monotonic() < 12


def test_server_that_refused_before_the_site_had_settled_gets_one_more_query():
    starting = Site(snapshot=20, maas=20)
    starting.refusal = seen((), "dns: REFUSED")
    assert starting.settle() == ()
    assert starting.reads.count("maas") == 2


@pytest.mark.extended
@pytest.mark.parametrize(
    ("count", "names"), [(MAX_LISTED, "5 to"), (MAX_LISTED + 2, "5 and 2 more")]
)
def test_wait_is_reported_every_30_seconds(monkeypatch, count, names):
    differences = [SimpleNamespace(path=str(index), klass="converging") for index in range(count)]
    monkeypatch.setattr(settling, "compare", lambda *_: differences)
    unsettled = Site()
    unsettled.settle()
    expected = [Ending(f"{names}...(at most {left})") for left in ("2m00s", "90s", "60s", "30s")]
    assert [*map(str, unsettled.notes)] == expected


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("path", "after", "waited_s"),
    [
        ("hosts/a/system_state", "degraded", 0),
        ("hosts/a/system_state", "starting", SETTLE_S),
        ("hosts/b/system_state", "degraded", SETTLE_S),
    ],
)
def test_failed_units_of_a_compared_host_are_not_awaited_again(monkeypatch, path, after, waited_s):
    difference = SimpleNamespace(path=path, after=after, klass="converging")
    monkeypatch.setattr(settling, "compare", lambda *_: [difference])
    degraded = Site()
    degraded.settle(compared_hosts={"a"})
    assert round(degraded.clock.monotonic()) == waited_s


@pytest.mark.parametrize(("lost_host", "waited_s"), [("a1", 0), ("a", SETTLE_S)])
def test_facts_of_a_lost_host_are_not_awaited(lost_host, waited_s):
    unsettled = Site(snapshot=inf)
    unsettled.settle(lost_hosts={lost_host})
    assert round(unsettled.clock.monotonic()) == waited_s
