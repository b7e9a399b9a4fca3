"""A drill reads its targets during the probes' hold time, to time the services that answer late."""

import math
from types import SimpleNamespace

import pytest

from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.engine.steady_state import RecoveryWaiter
from blackstart.loader.inventory import parse
from tests.support.drills.logs import log_without_files
from tests.support.drills.state_reader import Host
from tests.support.states.comparison_context import SITE
from tests.support.states.outage_states import BEFORE, host

PINGS_AT, ANSWERS_AT, HOLD_S = 15, 22, 30


class WarmingHost(Host):
    """Starts nginx 12 s after the fault, which answers only from ``ANSWERS_AT``."""

    def __init__(self, baseline_s):
        super().__init__([200])
        self.baseline_s, self.read_at = baseline_s, []

    def read(self, baseline=None, **_):
        if baseline is None:
            return BEFORE
        self.read_at.append(self.now)
        return host(int(self.now), status=200 if self.now >= ANSWERS_AT else 503)

    def read_baseline(self, first):
        self.sleep(self.baseline_s)
        return first


@pytest.mark.parametrize(
    ("baseline_s", "early_reads", "bounds"),
    [(1, [15, 17, 19, 21, 23], (21, 23)), (60, [], (12, 12))],
    ids=["quick host", "slow host"],
)
def test_host_state_is_polled_to_time_service_recovery_only_if_the_baseline_read_was_fast(
    baseline_s, early_reads, bounds
):
    box = WarmingHost(baseline_s)
    readers = {"state_readers": {"box": box}, "guest_readers": {}, "kubernetes_reader": None}
    site = SimpleNamespace(
        inventory=parse(SITE, "s"), clock=box, twin=False, poll_s=1, cluster_views=None, **readers
    )
    probes = SimpleNamespace(
        subjects=lambda: ["node/box"],
        samples=lambda _: (),
        held=lambda _: box.now - PINGS_AT if box.now >= PINGS_AT else None,
    )
    states = DrillHostStates(site, log_without_files())
    states.read_baselines()
    box.now = 0
    wait = RecoveryWaiter(site, probes, HOLD_S, print)
    wait.during_hold = lambda: states.read_during_hold({"box"})
    wait.run(300)
    assert box.read_at == early_reads
    states.wait_until_back({"box": 300}, print)
    (outages,) = states.timer.outages({"box"}, 0, 3, {"node/box": 2})
    assert (outages.services[0].lower_s, outages.services[0].upper_s) == bounds
    assert outages.recovery_s == bounds[1] - 5
    restarted_by_the_drill = {"box": outages.services[0].service}
    (others,) = states.timer.outages({"box"}, 0, 3, {}, restarted_by_the_drill)
    assert others.services == outages.services[1:]


class RestartedHost(WarmingHost):
    """Starts nginx 12 s after the fault, which answers until ``fails_at``."""

    fails_at = math.inf

    def read(self, baseline=None, **_):
        if baseline is None:
            return BEFORE
        self.read_at.append(self.now)
        return host(int(self.now), status=200 if self.now < self.fails_at else 503)


@pytest.mark.parametrize("fails_in_last_second", [False, True])
def test_healthy_early_read_postpones_the_deciding_one_to_the_end_of_the_hold(fails_in_last_second):
    box, inventory = RestartedHost(1), parse(SITE, "s")
    readers = {"state_readers": {"box": box}, "guest_readers": {}, "kubernetes_reader": None}
    site = SimpleNamespace(
        inventory=inventory, clock=box, twin=False, cluster_views=None, **readers
    )
    states = DrillHostStates(site, log_without_files())
    states.read_baselines()
    hold_ends_at = 12 + inventory.hold
    box.now = 13
    if fails_in_last_second:
        box.fails_at = hold_ends_at - 1
    states.read_during_hold({"box"})
    states.wait_until_back({"box": 300}, print)
    assert box.read_at[:2] == [13, hold_ends_at + 1]
    assert (len(box.read_at) > 2, states.has_losses) == (fails_in_last_second,) * 2
