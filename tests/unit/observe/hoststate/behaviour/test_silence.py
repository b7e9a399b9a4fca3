"""A service that wrote steadily, and stops without an error."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.loader.inventory import parse
from blackstart.observe.hoststate.agent import behaviour_writes
from blackstart.observe.hoststate.agent.behaviour_roles import WriteCounters
from blackstart.observe.hoststate.behaviour.history import with_history
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.waiting.wait_policy import (
    RecoveryWaitPolicy,
    StopPollingDecision,
    next_step,
)
from blackstart.observe.hoststate.waiting.waiter import (
    HostRecoveryWaiter,
    TimestampedHostState,
    sample_of,
)
from tests.support.drills.logs import log_without_files
from tests.support.drills.state_reader import Host
from tests.support.states.behaviour_states import APP, NOW, host, outcome, service
from tests.support.states.comparison_context import SITE

RATE = {"per_second": 1, "interval_s": 1}
ENDED = 20
"""When the fault ends or the host boots, in seconds since the baseline."""
FAULT = FaultWindow(10, ENDED)


def read(at, count, previous=None, *, rebooted=False, steady=None, **fields):
    writes = {"count": count, "seen_at": NOW + at, "steady": steady}
    app = service(age=-ENDED if rebooted else 1000, writes=writes, **fields)
    boot_id = "second" if rebooted else "first"
    return with_history(host({APP: app}, boot_id, at, more={"now": NOW + at}), previous)


def compare(counts, before=None, *, rebooted=False, **rules):
    """Judge the last of several reads, given as counts by the seconds since the fault's end."""
    before = state = before or read(0, 1000, steady=RATE)
    for at, count in counts.items():
        state = read(ENDED + at, count, state, rebooted=rebooted)
    options = StateComparisonOptions(**{"fault": None if rebooted else FAULT} | rules)
    return assess("home", before, state, options)


@pytest.mark.parametrize(
    ("counts", "expected"),
    [
        pytest.param({1: 1010}, "pending", id="one read cannot date a write"),
        pytest.param({1: 1010, 4: 1013}, "quiet", id="kept writing"),
        pytest.param({1: 1010, 50: 1010}, "pending", id="short silence"),
        pytest.param({1: 1010, 55: 1010, 62: 1016}, "quiet", id="reconnected late"),
        pytest.param({1: 1010, 4: 1013, 99: 1013}, "quiet", id="resumed, and then finished"),
        pytest.param({1: 1010, 62: 1010}, "doubt", id="silent"),
        pytest.param({1: 1010, 4: 1011, 62: 1012}, "doubt", id="a log line and a keep-alive"),
        pytest.param({9 * n: 1010 + n for n in range(1, 9)}, "quiet", id="slower"),
        pytest.param({1: 1010, 62: 300}, "quiet", id="a process has ended"),
    ],
)
def test_steady_writer_must_resume_after_a_fault(counts, expected):
    assert outcome(compare(counts)) == expected


def test_doubt_gives_the_interval_and_the_length_of_the_silence():
    (doubt,) = compare({1: 1010, 62: 1010}).changes.doubts
    assert "every 1s before the fault, and has now written nothing for 61s" in doubt.text
    assert doubt.subject == "app.service/writes/steady"


@pytest.mark.parametrize(("last_count", "expected"), [(40, "doubt"), (100, "quiet")])
def test_writes_of_the_start_do_not_count_after_a_reboot(last_count, expected):
    assert outcome(compare({1: 2, 6: 40, 70: last_count}, rebooted=True)) == expected


@pytest.mark.parametrize(
    ("before", "rules"),
    [
        pytest.param(read(0, 1000), {}, id="not seen to be steady"),
        pytest.param(read(0, 1000, read(-9, 1000, steady=RATE)), {}, id="had stopped before"),
        pytest.param(read(0, 1000, steady=RATE, clients=1), {}, id="its client has left"),
        pytest.param(read(-7200, 1000, steady=RATE), {}, id="old baseline"),
        pytest.param(None, {"isolated": True}, id="twin"),
        pytest.param(None, {"fault": None}, id="no fault"),
    ],
)
def test_other_silence_is_not_reported(before, rules):
    assert outcome(compare({1: 1010, 62: 1010}, before, **rules)) == "quiet"


def test_only_a_new_watch_replaces_the_rate():
    first, second = read(0, 1000, steady=RATE), read(3, 1003)
    for has_watched in (False, True):
        state = with_history(second, first, has_watched_writes=has_watched)
        assert (state.behaviour.value.services[APP].writes.steady is None) is has_watched


def test_wait_outlasts_a_short_budget_so_that_a_writer_has_its_time_to_resume():
    policy = RecoveryWaitPolicy(deadline=5, hold_s=1, settle_s=1)
    counts, samples, at = {}, [], 1
    while True:
        counts[at] = 1010
        result = compare(counts)
        samples.append(sample_of(result, at, at, has_retried=True))
        if isinstance(step := next_step(samples, policy), StopPollingDecision):
            break
        at = round(step.at)
    assert outcome(result) == "doubt"


def test_progress_line_does_not_name_a_writer_and_has_the_true_time_left():
    result, reader = compare({1: 1010}), SimpleNamespace(host="home")
    policy = RecoveryWaitPolicy(deadline=300, hold_s=10, settle_s=1)
    wait = HostRecoveryWaiter(reader, result.before, lambda _: result, policy, lambda: 1)
    wait.add(TimestampedHostState(1, result.after, 1))
    assert wait.describe() == "another read of home (at most 61s)"


@pytest.mark.parametrize(("steady", "reads_at"), [(RATE, [1, 6]), (None, [])])
def test_bystander_with_a_writer_is_read_during_the_hold_until_it_has_resumed(steady, reads_at):
    box, reads = Host([200]), []
    states = [read(0, 1000, steady=steady)]

    def read_host(baseline=None, **_):
        if baseline is not None:
            reads.append(box.now - ENDED)
            states.append(read(box.now, 1000 + box.now, states[-1]))
        return states[-1]

    box.read = read_host
    readers = {"state_readers": {"box": box}, "guest_readers": {}, "kubernetes_reader": None}
    site = SimpleNamespace(
        inventory=parse(SITE, "s"), clock=box, twin=False, cluster_views=None, **readers
    )
    hosts = DrillHostStates(site, log_without_files())
    hosts.read_baselines()
    hosts.records["box"] = replace(hosts.records["box"], fault=FAULT)
    for box.now in range(ENDED + 1, ENDED + 30):
        hosts.read_during_hold({"another"})
    assert reads == reads_at


@pytest.mark.parametrize(
    ("count_at", "interval_s", "longest_s"),
    [
        pytest.param(int, 1, 3.3, id="every second"),
        pytest.param(lambda now: int(now / 5) * 9, 5, 10.5, id="a commit every five seconds"),
        pytest.param(lambda now: 3, None, 0, id="idle"),
        pytest.param(lambda now: 5000, None, 5.8, id="was busy earlier"),
        pytest.param(lambda now: 500 + (now > 1001) * 9, None, 7, id="one operation"),
        pytest.param(lambda now: 500 + int(now - 1000) * 20, None, 3.3, id="in a burst"),
    ],
)
def test_agent_finds_steady_writers_within_seconds(monkeypatch, count_at, interval_s, longest_s):
    rates, elapsed_s = watch(monkeypatch, count_at)
    assert (round(rates[APP]["interval_s"]) if rates else None) == interval_s
    assert elapsed_s <= longest_s


@pytest.mark.parametrize("size", [1, 8])
def test_event_loop_that_wakes_itself_is_no_writer(monkeypatch, size):
    rates, _ = watch(monkeypatch, int, size)
    assert not rates


@pytest.mark.parametrize(("connections", "is_writer"), [({}, False), ({"broker": {}}, True)])
def test_server_that_only_listens_writes_for_its_clients(monkeypatch, connections, is_writer):
    rates, _ = watch(monkeypatch, int, listeners={"8006/tcp": {}}, connections=connections)
    assert bool(rates) == is_writer


def watch(monkeypatch, count_at, size=20, **fields):
    """Watch a service of the age 1000 s on a virtual clock. Return the rates and the time taken."""
    times = [1000.0]
    clock = SimpleNamespace(
        monotonic=lambda: times[-1], sleep=lambda seconds: times.append(times[-1] + seconds)
    )
    monkeypatch.setattr(behaviour_writes, "time", clock)
    writes = {"count": count_at(1000), "seen_at": 1000}
    services = {APP: {"start": 0, "writes": writes, "listeners": {}, "connections": {}} | fields}

    def read_counters(_):
        return WriteCounters(count_at(times[-1]), size * count_at(times[-1]))

    return behaviour_writes.watch_writes(services, read_counters), times[-1] - 1000
