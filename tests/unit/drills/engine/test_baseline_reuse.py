"""A drill's last reads count towards the next drill, but never excuse a difference."""

from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven, last_reads
from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.engine.last_reads import (
    FRESH_S,
    RECENT_S,
    CachedFactsSource,
    CachedServicesSource,
    PreviousDrillFactsCache,
)
from blackstart.drills.engine.recovery import wait_for_hosts
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot
from blackstart.errors import Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.dhcp_offers import DhcpOfferListener
from blackstart.observe.hoststate.comparing.compare import without_variation
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.drills.logs import log_without_files
from tests.support.drills.state_reader import Host
from tests.support.invariants.drill_evidence import good
from tests.support.sites.inventories import small_site
from tests.support.states.comparison_context import SITE
from tests.support.states.host_states import page, state

LOG = log_without_files()


class WebServer(Host):
    status, reads = 200, 0

    def read(self, baseline=None, **_):
        self.reads += 1
        return state(**page(self.status))

    def read_baseline(self, first):
        return without_variation(first, self.read())


def site_of(host, **drivers):
    return SimpleNamespace(
        inventory=parse(SITE, "site"),
        clock=host,
        state_readers={"box": host},
        guest_readers={},
        kubernetes_reader=None,
        cluster_views=None,
        **drivers,
    )


@pytest.mark.parametrize(
    ("is_exclusive", "has_passed", "after_fault", "pause_s", "before_next", "reads"),
    [
        pytest.param(True, True, 200, 5, 200, 0, id="only drills have run"),
        pytest.param(True, False, 200, 5, 200, 1, id="the drill did not pass"),
        pytest.param(False, True, 200, 5, 200, 1, id="the user's code may have run"),
        pytest.param(True, True, 200, RECENT_S + 1, 200, 2, id="too old"),
        pytest.param(False, True, 200, 5, 502, 2, id="changed between the drills"),
        pytest.param(True, False, 502, 5, 502, 2, id="did not come back"),
    ],
)
def test_baseline_needs_fewer_reads_after_a_recent_drill(  # noqa: PLR0917
    is_exclusive, has_passed, after_fault, pause_s, before_next, reads
):
    host = WebServer([200])
    first, second = DrillHostStates(site_of(host), LOG), DrillHostStates(site_of(host), LOG)
    first.read_baselines()
    host.status = after_fault
    first.wait_until_back({"box": 10}, print)
    host.sleep(pause_s)
    host.status, host.reads = before_next, 0

    facts = good().after if has_passed else None
    second.read_baselines(PreviousDrillFactsCache(is_exclusive, first.recovered, facts))

    assert host.reads == reads
    assert second.records["box"].before.answers == host.read().answers
    assert second.records["box"].before.varying == ()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("lies", "verdict"),
    [
        (SimulatedFailures(), "pass"),
        (SimulatedFailures(never_returns=frozenset({"box"})), "fail"),
        (SimulatedFailures(reboot_swallowed=True), "unproven"),
    ],
)
def test_only_a_passed_drill_leaves_its_facts_to_the_next_one(tmp_path, lies, verdict):
    harness, last_reads = (
        Harness(tmp_path, SimulatedSiteState(small_site(), lies)),
        PreviousDrillFactsCache(is_exclusive=True),
    )
    drill = replace(harness.drill(), _last_reads=last_reads)

    with suppress(DrillFailed, DrillUnproven), drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))

    assert harness.verdict() == verdict
    assert last_reads.is_current is (verdict == "pass")


def test_last_reads_serve_only_the_next_drill():
    last_reads = PreviousDrillFactsCache(is_exclusive=True, facts=good().after)
    assert last_reads.take().is_current
    assert not last_reads.take().is_current


@pytest.mark.parametrize(("age_s", "reads"), [(1, 0), (FRESH_S + 1, 1), (-3600, 1)])
def test_guards_get_new_facts_unless_the_last_ones_are_fresh(age_s, reads):
    clock, earlier, calls = Host([200]), good().before, []
    clock.now = earlier.taken_at + age_s

    def read_facts():
        calls.append(clock.now)
        return earlier.model_copy(update={"taken_at": clock.now})

    facts = CachedFactsSource(SimpleNamespace(clock=clock, facts=read_facts), earlier)

    assert facts() is facts()
    assert len(calls) == reads


@pytest.mark.parametrize(
    ("age_s", "reads"), [(FRESH_S, ["a", "b"]), (FRESH_S + 1, ["a", "b", "a"])]
)
def test_plans_and_guards_share_a_recent_listing_of_services(monkeypatch, age_s, reads):
    calls, clock = [], SimpleNamespace(monotonic=lambda: 0.0)
    monkeypatch.setattr(last_reads, "read_services", lambda _, host: calls.append(host) or host)
    services = CachedServicesSource(SimpleNamespace(clock=clock, runner=None))

    assert [services("a"), services("b")] == ["a", "b"]
    clock.monotonic = lambda: age_s
    assert services("a") == "a"
    assert calls == reads


@pytest.mark.parametrize(
    ("statuses", "early_offers", "expected"),
    [
        pytest.param([200], ("router",), ("router",), id="back at once"),
        pytest.param([503, 200], ("router",), ("router", "late guest"), id="a host was late"),
        pytest.param([200], (), ("router", "late guest"), id="no offer yet"),
    ],
)
def test_early_dhcp_offers_count_only_if_the_site_was_already_back(
    statuses, early_offers, expected
):
    class Network:
        offers = early_offers

        def scan(self, _interface):
            return Observed(source="dhcp", value=self.offers)

    class Listener(DhcpOfferListener):
        def start(self):
            super().start()
            self._started["lan"].result()
            self.source.offers = ("router", "late guest")

    site = site_of(Host(statuses), offer_listener=Listener(Network(), ["lan"]), twin=False)
    states = DrillHostStates(site, LOG)
    states.read_baselines()

    plan = SimpleNamespace(extra_downtime_s={}, internet_cut=None)
    drill = DrillContext(site, SimpleNamespace(budget_s=100), LOG, site.clock, None, (), None)
    drill.plans, drill.hosts = [plan], states
    wait_for_hosts(drill)

    assert site.offer_listener.scan("lan").value == expected
    assert site.offer_listener.scan("lan").value == ("router", "late guest")


def test_dhcp_listening_spans_only_the_first_snapshot(tmp_path):
    calls = []
    world = SimulatedSiteState(small_site())
    site = Harness(tmp_path, world).site
    listener = SimpleNamespace(
        start=lambda: calls.append("start"), discard=lambda: calls.append("discard")
    )

    def take_snapshot():
        calls.append("snapshot")
        return site.facts()

    drivers = replace(site, offer_listener=listener, facts=take_snapshot)
    drill = Harness(tmp_path, world, drivers).drill()
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))

    assert calls[:3] == ["start", "snapshot", "discard"]


@pytest.mark.parametrize("lost_hosts", [(), ("box",)])
def test_login_to_a_lost_host_is_not_awaited_for_the_settle_time(lost_hosts):
    def fail(*_, **__):
        raise Unreachable("box", "No route to host")

    host = WebServer([200])
    site = site_of(host, twin=False)
    states = DrillHostStates(site, LOG)
    states.read_baselines()
    host.read, host.forget, began_at = fail, lambda _: None, host.monotonic()
    states.wait_until_back({"box": began_at}, lambda _: None, lost_hosts)
    assert (host.monotonic() - began_at < site.inventory.settle) is bool(lost_hosts)
