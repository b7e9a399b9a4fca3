"""The runner keeps time, whatever its probes do."""

import asyncio
import gc
from gc import unfreeze
from itertools import count, pairwise

import pytest

from blackstart.drivers.base import ProbeRunnerProtocol
from blackstart.drivers.time import SystemClock
from blackstart.errors import ProbeBroken, UsageError
from blackstart.model.outages.samples import (
    coverage,
    gaps,
    healthy_since,
    longest_silence_s,
    outages,
    why_samples_are_unreliable,
)
from blackstart.observe.probes.base import OnAnswer, ProbeRequestSkippedError, ProbeResult
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.observe.probes.tcp import TcpProbe
from tests.support.common.timing import VirtualTime, until, watch
from tests.support.drills.scripted_probe import Scripted
from tests.support.servers.loopback import LOOPBACK, TcpServer

CLOCK = SystemClock()


class Quick(Scripted):
    """The same without a task of the runner's."""

    def send(self, told: OnAnswer) -> None:
        def over(task: asyncio.Task[ProbeResult]) -> None:
            error = task.exception()
            told(error if isinstance(error, Exception) else task.result())

        asyncio.ensure_future(self.probe_once()).add_done_callback(over)


both = pytest.mark.parametrize("kind", [Scripted, Quick])


async def good() -> ProbeResult:
    return ProbeResult(True)


async def slow() -> ProbeResult:
    await asyncio.sleep(0.9)
    return ProbeResult(False, "slow")


@pytest.mark.extended
async def test_measured_outage_range_contains_the_real_downtime_of_a_tcp_server() -> None:
    server = TcpServer()
    await server.start()
    probe = TcpProbe("tcp web", "service/web", LOOPBACK, server.port, 0.5)
    runner: ProbeRunnerProtocol = (concrete := ProbeRunner([probe], CLOCK, 20.0))
    runner.start()
    await until(lambda: (runner.held("service/web") or 0.0) >= 0.3, bound_s=60.0)
    assert not runner.was_down_since("service/web", CLOCK.monotonic())
    await server.stop()
    fell = CLOCK.monotonic()
    await until(lambda: not concrete._tracks[0].samples[-1].ok, bound_s=60.0)
    assert runner.held("service/web") is None
    assert runner.was_down_since("service/web", CLOCK.monotonic())
    assert not runner.was_down_since("service/web", fell - 1.0)
    await asyncio.sleep(0.5)
    before_back = CLOCK.monotonic()
    await server.start()
    await until(lambda: (runner.held("service/web") or 0.0) >= 0.2, bound_s=60.0)
    (series,) = runner.stop()
    await server.stop()
    (outage,) = outages(series.samples, longest_silence_s(series.period_s))
    assert outage.upper_s is not None
    assert outage.lower_s <= CLOCK.monotonic() - fell
    assert outage.upper_s >= before_back - fell
    assert outage.began_at <= fell
    assert outage.ended_at is not None
    assert outage.ended_at >= before_back
    assert series.broken is None


def test_slow_probe_causes_no_sampling_gaps_in_any_probe() -> None:
    seen = watch([Scripted("quick", good), Scripted("slow", slow)], for_s=2.0)
    for series in seen.values():
        assert coverage(series, series.samples[0].at, series.samples[0].at + 1.9) > 0.8
        assert gaps(series, series.samples[0].at, series.samples[-1].at) == ()
    assert all(sample.latency_s > 0.89 for sample in seen["slow"].samples)


def test_late_probe_request_does_not_shift_the_schedule_of_later_requests() -> None:
    turns, clock = count(), VirtualTime()

    async def busy_every_other_time() -> ProbeResult:
        if next(turns) % 2 == 0:
            clock.sleep(0.65)
        return ProbeResult(True)

    busy = Scripted("busy", busy_every_other_time)
    (series,) = watch([busy], for_s=8.0, rate_hz=2.0, clock=clock).values()
    # On a grid of 0.5 s every second question is 0.15 s late, and none more than that.
    # Counted from the last answer instead, they would wander over the whole period.
    first = series.samples[0].at
    late = [(sample.at - first + 0.1) % 0.5 - 0.1 for sample in series.samples]
    assert max(late) < 0.2
    assert len(late) >= 15


def test_low_rate_probe_takes_the_second_sample_early() -> None:
    probes = [Scripted("mount", good, max_rate_hz=0.1), Scripted("dhcp", good, max_rate_hz=0.5)]
    seen = watch(probes, for_s=24.0, clock=VirtualTime())
    mount, dhcp = (
        [round(other.at - one.at) for one, other in pairwise(seen[name].samples)]
        for name in ("mount", "dhcp")
    )
    assert (mount, {*dhcp}, seen["mount"].skipped) == ([3, 10, 10], {2}, 0)


def test_samples_are_ordered_by_request_time_rather_than_response_time() -> None:
    waits = iter([0.5, 0.0] * 100)

    async def uneven() -> ProbeResult:
        await asyncio.sleep(next(waits))
        return ProbeResult(True)

    (series,) = watch([Scripted("uneven", uneven)], for_s=1.0).values()
    assert all(one.at < other.at for one, other in pairwise(series.samples))


def test_requests_beyond_the_concurrency_limit_are_skipped_and_counted() -> None:
    probe = Scripted("stuck", slow, timeout_s=0.2)
    (series,) = watch([probe], for_s=1.5, rate_hz=20.0).values()
    # Five fit into the timeout at 20 Hz; each stays open for 0.9 s.
    assert probe.asked <= 5 * 2
    assert series.skipped >= 15
    assert probe.closed


def test_pause_of_the_local_machine_does_not_mark_a_probe_as_broken() -> None:
    """All bounds run out at once then; the questions are withdrawn, and leave a gap."""
    asked, clock = 0, VirtualTime()

    async def waits() -> ProbeResult:
        nonlocal asked
        asked += 1
        if asked == 3:
            clock.sleep(2.0)
        await asyncio.sleep(0.05)
        return ProbeResult(True)

    probe = Scripted("waits", waits, timeout_s=0.1)
    (series,) = watch([probe], for_s=4.0, rate_hz=5.0, clock=clock).values()
    assert series.broken is None
    assert series.asked == len(series.samples)
    assert series.skipped > 0
    assert all(sample.ok for sample in series.samples)
    assert gaps(series, series.samples[0].at, series.samples[-1].at)


@both
def test_timeout_caused_by_a_pause_of_the_local_machine_is_discarded(kind: type[Scripted]) -> None:
    """The answer was there all the while; the timeout ended before it could be read."""
    asked, clock = 0, VirtualTime()

    async def bounded() -> ProbeResult:
        nonlocal asked
        asked += 1
        try:
            async with asyncio.timeout(0.3):
                if asked == 3:
                    clock.sleep(1.0)
                await asyncio.sleep(0.05)
        except TimeoutError:
            return ProbeResult(False, "no answer within 0.3 s")
        return ProbeResult(True)

    probe = kind("paused", bounded, timeout_s=0.3)
    (series,) = watch([probe], for_s=3.0, rate_hz=5.0, clock=clock).values()
    assert series.asked == len(series.samples)
    assert series.skipped > 0
    assert all(sample.ok for sample in series.samples)


def test_probe_that_overruns_its_own_timeout_is_marked_as_broken() -> None:
    async def endless() -> ProbeResult:
        await asyncio.sleep(60)
        return ProbeResult(False)

    (series,) = watch([Scripted("endless", endless, timeout_s=0.1)], for_s=1.5).values()
    assert series.broken == "the probe overran its own timeout of 0.1 s"
    assert series.samples == ()


@both
@pytest.mark.parametrize(
    ("error", "shown"),
    [(ProbeBroken("no route"), "no route"), (KeyError("oops"), "KeyError: 'oops'")],
)
def test_probe_that_raises_is_marked_as_broken_and_is_not_run_again(
    error: Exception, shown: str, kind: type[Scripted]
) -> None:
    async def raising() -> ProbeResult:
        raise error

    broken, quick = kind("broken", raising), Scripted("quick", good)
    seen = watch([broken, quick], for_s=0.6)
    assert seen["broken"].broken == shown
    assert seen["broken"].samples == ()
    assert (
        why_samples_are_unreliable(seen["broken"], 0.0, 1.0)
        == f"probe broken could not run: {shown}"
    )
    assert broken.asked <= 2
    assert len(seen["quick"].samples) >= 8


@pytest.mark.parametrize(("pause_s", "failures"), [(1.0, 1), (3.0, 0)])
def test_only_a_pause_that_is_long_for_the_timeout_discards_a_failure(pause_s, failures):
    requests, clock = count(), VirtualTime()

    async def time_out_once():
        if next(requests) != 5:
            return ProbeResult(True)
        clock.sleep(pause_s)
        await asyncio.sleep(8.01 - pause_s)
        return ProbeResult(False, "no reply")

    probe = Scripted("slow", time_out_once, timeout_s=8.0)
    (series,) = watch([probe], for_s=12.0, clock=clock).values()
    assert sum(not sample.ok for sample in series.samples) == failures


def test_pause_of_the_local_machine_leaves_a_sampling_gap_without_a_catch_up_burst() -> None:
    asked, clock = iter(range(1000)), VirtualTime()

    async def stalls_once() -> ProbeResult:
        if next(asked) == 10:
            clock.sleep(1.5)
        return ProbeResult(True)

    (series,) = watch([Scripted("stalled", stalls_once)], for_s=3.0, clock=clock).values()
    (gap,) = gaps(series, series.samples[0].at, series.samples[-1].at)
    assert gap.ended_at - gap.began_at == pytest.approx(1.5, abs=0.1)
    assert series.skipped >= 25
    spacing = [other.at - one.at for one, other in pairwise(series.samples)]
    assert sum(1 for seconds in spacing if seconds < 0.01) <= 1
    since = healthy_since(series.samples, longest_silence_s(series.period_s))
    assert since is not None
    assert since >= gap.ended_at


@both
def test_request_that_could_not_be_sent_is_skipped_and_not_counted_as_an_outage(
    kind: type[Scripted],
) -> None:
    turns = count()

    async def full_every_third_time() -> ProbeResult:
        if next(turns) % 3 == 0:
            raise ProbeRequestSkippedError("the buffer is full")
        return ProbeResult(True)

    (series,) = watch([kind("crowded", full_every_third_time)], for_s=3.0).values()
    assert series.broken is None
    assert series.skipped == pytest.approx(20, abs=1)
    assert series.asked == len(series.samples) == pytest.approx(40, abs=2)
    assert all(sample.ok for sample in series.samples)


@pytest.mark.extended(keep=1)
@both
def test_three_hundred_targets_are_probed_at_even_intervals(kind: type[Scripted]) -> None:
    """One loop asks all; none of them is forgotten, or asked twice in a period."""
    seen = watch([kind(f"probe {number}", good) for number in range(300)], for_s=2.0)
    for series in seen.values():
        assert len(series.samples) == pytest.approx(40, abs=1)
        steps = [other.at - one.at for one, other in pairwise(series.samples)]
        assert steps == pytest.approx([0.05] * len(steps), abs=0.002)
        assert series.skipped == 0
    firsts = sorted(series.samples[0].at for series in seen.values())
    assert firsts[-1] - firsts[0] == pytest.approx(0.05, abs=0.002)


def test_target_does_not_count_as_up_while_one_of_its_probes_fails() -> None:
    async def failing() -> ProbeResult:
        return ProbeResult(False, "down")

    one, other = Scripted("same", good), Scripted("same", failing)
    other.name = "second"
    pair: list[Scripted] = [one, _on_subject(other, "guest/same")]
    runner = ProbeRunner(pair, CLOCK, 20.0)
    runner.start()
    CLOCK.sleep(0.5)
    assert runner.subjects() == {"guest/same"}
    assert runner.held("guest/same") is None
    runner.stop()


def test_target_with_a_broken_probe_counts_as_neither_up_nor_down() -> None:
    async def broken() -> ProbeResult:
        raise ProbeBroken("no permission")

    runner = ProbeRunner([Scripted("blind", broken)], CLOCK, 20.0)
    assert not runner.was_down_since("guest/blind", CLOCK.monotonic())
    runner.start()
    CLOCK.sleep(0.5)
    assert runner.held("guest/blind") is None
    assert not runner.was_down_since("guest/blind", CLOCK.monotonic())
    runner.stop()


def _on_subject(probe: Scripted, subject: str) -> Scripted:
    class Elsewhere(Scripted):
        @property
        def subject(self) -> str:
            return subject

    return Elsewhere(probe.name, probe.behave)


def test_querying_an_unprobed_target_raises_key_error() -> None:
    with pytest.raises(KeyError):
        ProbeRunner([], CLOCK, 1.0).held("guest/unknown")


def test_duplicate_probe_names_raise_a_usage_error() -> None:
    with pytest.raises(UsageError, match="same name"):
        ProbeRunner([Scripted("a", good), Scripted("a", good)], CLOCK, 1.0)


@pytest.mark.extended
def test_runner_freezes_existing_objects_for_the_garbage_collector_until_stopped(monkeypatch):
    monkeypatch.setattr(gc, "unfreeze", unfreeze)  # tests/conftest.py disables it
    before, made = gc.get_freeze_count(), [[] for _ in range(2000)]
    runner = ProbeRunner([Scripted("quick", good)], CLOCK, 20.0)
    runner.start()
    assert gc.get_freeze_count() > before + len(made) / 2
    runner.stop()
    assert gc.get_freeze_count() <= before


def test_stopping_the_runner_twice_returns_the_same_samples() -> None:
    runner = ProbeRunner([Scripted("quick", good)], CLOCK, 20.0)
    runner.start()
    CLOCK.sleep(0.2)
    assert runner.stop() == runner.stop()
