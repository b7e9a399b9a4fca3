"""Run all probes repeatedly and on schedule, in a background thread.

Every probe has its own schedule on a monotonic clock, counted from the start and not from the last
reply, so that a slow reply delays no other request. If a request is due while as many are pending
as fit into one timeout, it is skipped and counted, never queued. After a pause of this machine
there are missing samples (``blackstart.model.outages.samples.gaps``), not a burst of late ones.
"""

import asyncio
import gc
import math
import threading
from bisect import bisect_left, insort
from collections.abc import Callable, Collection, Coroutine, Sequence
from dataclasses import dataclass, field
from heapq import heapify, heapreplace
from typing import Any

from blackstart.drivers.base import Clock
from blackstart.errors import ProbeBroken, UsageError
from blackstart.model.outages.samples import (
    ProbeSample,
    ProbeSeries,
    certain_downtime_periods,
    healthy_since,
    longest_silence_s,
)
from blackstart.observe.probes.base import (
    CallbackProbe,
    OnAnswer,
    Probe,
    ProbeRequestSkippedError,
    ProbeResult,
    ProbeSendError,
)
from blackstart.pace import paced
lazy from blackstart.observe.probes.icmp import IcmpProbe

OWN_BOUND_S = paced(1.0)
"""The seconds by which a probe may overrun its own timeout before it counts as broken."""
SPREAD_S = 2.0
"""The longest period over which first requests are spread; steady state waits for them all."""
SECOND_S = 3.0
"""The longest time from a probe's first request to its second; steady state needs both."""
BREATH_S = 0.001
"""The shortest sleep of the scheduler, so that requests to many targets are batched."""
RETRY_PAUSES_S = (0.0, 1.0, 2.0)
BEAT_S = 0.1
STALL_S = 0.5
"""The heartbeat delay in seconds from which this machine counts as having been paused."""
STALL_SHARE = 0.25
"""The share of a probe's timeout that a pause must exceed before that timeout proves nothing."""


@dataclass(slots=True)
class _ProbeWithSamples:
    """One probe and its samples. Guarded by the runner's lock."""

    probe: Probe
    period_s: float
    most_open: int
    send: Callable[[OnAnswer], None] | None
    samples: list[ProbeSample] = field(default_factory=list)
    open: list[float] = field(default_factory=list)
    skipped: int = 0
    asked: int = 0
    last_sent_at: float = -math.inf
    broken: str | None = None
    stalled_at: float = -math.inf
    unsendable_at: float = -math.inf
    unsendable: str | None = None
    """Why requests cannot be sent at present. They leave a gap, and are tried again."""
    substitute: ProbeResult | None = None
    """The result to record instead of sending a request."""

    def series(self) -> ProbeSeries:
        probe = self.probe
        return ProbeSeries(
            probe=probe.name,
            kind=probe.kind,
            subject=probe.subject,
            period_s=self.period_s,
            samples=tuple(self.samples),
            broken=self.broken or self.unsendable,
            skipped=self.skipped,
            asked=self.asked,
        )

    def add(self, sample: ProbeSample) -> None:
        """Insert a sample, keeping the samples in the order in which they were requested."""
        self.unsendable = None if sample.at > self.unsendable_at else self.unsendable
        if self.samples and self.samples[-1].at > sample.at:
            insort(self.samples, sample, key=_sample_time)
        else:
            self.samples.append(sample)

    def finalised_samples(self) -> list[ProbeSample]:
        """Return the samples that are in their final order: those before any pending request."""
        if not self.open:
            return self.samples
        return self.samples[: bisect_left(self.samples, min(self.open), key=_sample_time)]

    def seconds_healthy(self, now: float) -> float | None:
        """Return the seconds of continuous success; ``None`` if down, silent or broken."""
        settled = self.finalised_samples()
        silence_s = longest_silence_s(self.period_s)
        since = healthy_since(settled, silence_s)
        if self.broken is not None or since is None:
            return None
        last = settled[-1].at
        if now - last > silence_s + self.probe.timeout_s:
            return None
        return last - since

    def has_failed_since(self, at: float) -> bool:
        """Return whether a request that was sent at ``at`` or later has failed."""
        first = bisect_left(self.samples, at, key=_sample_time)
        return not all(sample.ok for sample in self.samples[first:])

    def failing(self, since: float, now: float) -> bool:
        """Return whether the probe works and has failed without a gap since ``since``."""
        settled = self.finalised_samples()
        if self.broken is not None or not settled or settled[-1].ok:
            return False
        silence_s = longest_silence_s(self.period_s)
        if now - settled[-1].at > silence_s + self.probe.timeout_s:
            return False
        return certain_downtime_periods(settled, silence_s)[-1][0] <= since


def _sample_time(sample: ProbeSample) -> float:
    return sample.at


class ProbeRunner:
    """A scheduler that runs probes between ``start`` and ``stop``; any thread may read results.

    Each target gets ``rate_hz`` requests a second, or fewer if its probe has a lower limit.
    """

    def __init__(self, probes: Sequence[Probe], clock: Clock, rate_hz: float) -> None:
        names = [probe.name for probe in probes]
        if len(set(names)) != len(names):
            raise UsageError("two probes of one drill have the same name")
        self._clock = clock
        self._lock = threading.Lock()
        self._finished = threading.Condition(self._lock)
        self._tracks = [_new_track(probe, rate_hz) for probe in probes]
        self._by_subject: dict[str, list[_ProbeWithSamples]] = {}
        for track in self._tracks:
            self._by_subject.setdefault(track.probe.subject, []).append(track)
        self._tasks: list[tuple[float, asyncio.Task[None]]] = []
        """The tasks of pending and just finished requests, each with its deadline."""
        self._loop: asyncio.AbstractEventLoop | None = None
        self._ended = asyncio.Event()
        self._ready = threading.Event()
        self._thread = threading.Thread(target=self._thread_main, name="probes", daemon=True)

    def start(self) -> None:
        """Start probing in the background. A runner can be started only once."""
        # A full garbage collection scans everything imported, and would stall requests for 20 to 50
        # ms.
        gc.freeze()
        self._thread.start()
        self._ready.wait()

    def stop(self) -> tuple[ProbeSeries, ...]:
        """Stop probing, wait up to one timeout for pending requests, and return all samples."""
        if self._loop is not None and self._thread.is_alive():
            self._loop.call_soon_threadsafe(self._ended.set)
            longest_s = max((track.probe.timeout_s for track in self._tracks), default=0.0)
            self._thread.join(longest_s + 2 * OWN_BOUND_S + 5.0)
        gc.unfreeze()
        with self._lock:
            return tuple(track.series() for track in self._tracks)

    def ask_once(self, subjects: Collection[str]) -> dict[str, ProbeResult | Exception]:
        """Probe these subjects without starting the schedule; a failure is retried twice."""

        async def ask(probe: Probe) -> ProbeResult | Exception:
            outcome: ProbeResult | Exception
            for pause_s in RETRY_PAUSES_S:
                await asyncio.sleep(pause_s)
                try:
                    outcome = await asyncio.wait_for(
                        probe.probe_once(), probe.timeout_s + OWN_BOUND_S
                    )
                except (ProbeRequestSkippedError, ProbeBroken, TimeoutError) as error:
                    outcome = error
                if isinstance(outcome, ProbeResult) and outcome.ok:
                    break
            await probe.close()
            return outcome

        async def ask_all() -> list[ProbeResult | Exception]:
            return await asyncio.gather(*(ask(self._by_subject[it][0].probe) for it in subjects))

        return dict(zip(subjects, asyncio.run(ask_all()), strict=True))

    def local_errors(self) -> list[str]:
        """Describe the probes that this computer has not been able to send at all."""
        with self._lock:
            errors = {
                it.broken or it.unsendable: it.probe.name for it in self._tracks if not it.samples
            }
        return [
            f"the probe {name} cannot run on this computer: {why}"
            for why, name in errors.items()
            if why
        ]

    def substitute(self, subject: str, answer: ProbeResult | None) -> None:
        """Record ``answer`` instead of sending requests to a subject; ``None`` resumes them."""
        for track in self._by_subject[subject]:
            track.substitute = answer

    @property
    def only_pings(self) -> bool:
        """Whether every probe is a ping, which the kernel answers without involving a service."""
        return all(isinstance(track.probe, IcmpProbe) for track in self._tracks)

    def keep_last(self, seconds: float) -> None:
        """Discard the samples that are not needed to cover the last ``seconds``."""
        since = self._clock.monotonic() - seconds
        with self._lock:
            for track in self._tracks:
                count = bisect_left(track.samples, since - 2 * track.period_s, key=_sample_time)
                del track.samples[:count]
                track.asked -= count

    def subjects(self) -> frozenset[str]:
        """Return the full names of all probed subjects."""
        return frozenset(self._by_subject)

    def held(self, subject: str) -> float | None:
        """Return for how many seconds every probe of ``subject`` has succeeded continuously.

        Returns ``None`` while one of them fails, is broken or has no sample. Raises ``KeyError``
        for an unknown subject.
        """
        tracks, now = self._by_subject[subject], self._clock.monotonic()
        with self._lock:
            held = [track.seconds_healthy(now) for track in tracks]
        shortest = math.inf
        for seconds in held:
            if seconds is None:
                return None
            shortest = min(shortest, seconds)
        return shortest

    def samples(self, subject: str) -> tuple[ProbeSample, ...]:
        """Return the samples that the first probe of ``subject`` has taken so far."""
        with self._lock:
            return tuple(self._by_subject[subject][0].finalised_samples())

    def unprobed_since(self, at: float) -> set[str]:
        """Return the subjects with a working probe that has sent no request at ``at`` or later."""
        with self._lock:
            working = (track for track in self._tracks if not track.broken)
            return {track.probe.subject for track in working if track.last_sent_at < at}

    def flush(self) -> set[str]:
        """Wait for the requests that are pending now, and return the subjects of failed ones."""
        longest_s = max((track.probe.timeout_s for track in self._tracks), default=0.0)
        with self._finished:
            pending = [(track, at) for track in self._tracks for at in track.open]
            self._finished.wait_for(
                lambda: not any(at in track.open for track, at in pending),
                longest_s + 2 * OWN_BOUND_S,
            )
            return {track.probe.subject for track, at in pending if track.has_failed_since(at)}

    def was_down_since(self, subject: str, since: float) -> bool:
        """Return whether a working probe of ``subject`` has failed continuously since ``since``.

        Raises ``KeyError`` for an unknown subject.
        """
        tracks, now = self._by_subject[subject], self._clock.monotonic()
        with self._lock:
            return any(track.failing(since, now) for track in tracks)

    # The methods below run in the probe thread.

    def _thread_main(self) -> None:
        try:
            asyncio.run(self._run_until_stopped())
        except Exception as error:  # after any error, no probe's samples can be trusted
            with self._lock:
                for track in self._tracks:
                    track.broken = track.broken or f"the probe thread crashed: {error!r}"
        finally:
            self._ready.set()

    async def _run_until_stopped(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._ready.set()
        beating = asyncio.create_task(self._run_heartbeat())
        asking = asyncio.create_task(self._run_schedule(self._loop.time()))
        ended = asyncio.create_task(self._ended.wait())
        await asyncio.wait([ended, asking], return_when=asyncio.FIRST_COMPLETED)
        died = asking.done()
        for task in (ended, asking):
            task.cancel()
        await asyncio.gather(ended, asking, return_exceptions=True)
        await self._wait_for_pending()
        beating.cancel()
        for track in self._tracks:
            await track.probe.close()
        if died:
            asking.result()

    async def _run_heartbeat(self) -> None:
        """Wake up regularly to cancel overdue requests, and to notice if this process was paused.

        A timeout during such a pause says nothing about the target. One loop for all requests is
        cheaper than an ``asyncio.timeout`` for each.
        """
        loop = asyncio.get_running_loop()
        while True:
            due = loop.time() + BEAT_S
            await asyncio.sleep(BEAT_S)
            if (pause_s := loop.time() - due) > STALL_S:
                self._record_pause(pause_s)
            now = loop.time()
            self._tasks = [each for each in self._tasks if not each[1].done()]
            for until, task in self._tasks:
                if until <= now:
                    task.cancel()

    async def _wait_for_pending(self) -> None:
        """Wait until no request is pending, and cancel those that overrun their timeout."""
        loop = asyncio.get_running_loop()
        longest_s = max((track.probe.timeout_s for track in self._tracks), default=0.0)
        until = loop.time() + longest_s + OWN_BOUND_S
        while any(track.open for track in self._tracks) and loop.time() < until:
            await asyncio.sleep(BREATH_S)
        for _, task in self._tasks:
            task.cancel()

    async def _run_schedule(self, began: float) -> None:
        """Send every request when it is due, from a single task, which is cheaper than one each."""
        loop = asyncio.get_running_loop()
        # Spread the first requests over the period, since a burst would distort the latencies.
        firsts = [
            began + min(track.period_s, SPREAD_S) * place / len(self._tracks)
            for place, track in enumerate(self._tracks)
        ]
        turns = [0] * len(firsts)
        due = [(first, place) for place, first in enumerate(firsts)]
        heapify(due)
        grids = [
            first - max(0.0, track.period_s - SECOND_S)
            for first, track in zip(firsts, self._tracks, strict=True)
        ]
        while due:
            await asyncio.sleep(max(BREATH_S, due[0][0] - loop.time()))
            while due[0][0] <= (now := loop.time()):
                place = due[0][1]
                track, first = self._tracks[place], grids[place]
                missed = max(0, int((now - first) / track.period_s) - turns[place])
                turns[place] += missed + 1
                heapreplace(due, (first + turns[place] * track.period_s, place))
                if track.broken is None:
                    track.skipped += missed
                    self._dispatch_request(track, now)
        await self._ended.wait()

    def _dispatch_request(self, track: _ProbeWithSamples, now: float) -> None:
        if len(track.open) >= track.most_open:
            track.skipped += 1
        elif track.send is not None and track.substitute is None:
            self._send_without_task(track, track.send, now)
        else:
            self._spawn_task(track, now, self._await_request(track))

    def _spawn_task(
        self, track: _ProbeWithSamples, now: float, work: Coroutine[Any, Any, None]
    ) -> None:
        until = now + track.probe.timeout_s + OWN_BOUND_S
        self._tasks.append((until, asyncio.create_task(work)))

    def _send_without_task(
        self, track: _ProbeWithSamples, send: Callable[[OnAnswer], None], now: float
    ) -> None:
        """Send a ``CallbackProbe``'s request; an asyncio task is created only if it fails."""
        at = self._register_request(track)

        def on_result(outcome: ProbeResult | Exception) -> None:
            latency_s = self._clock.monotonic() - at
            if isinstance(outcome, ProbeResult) and outcome.ok:
                self._finish_request(track, at, ProbeSample(at=at, ok=True, latency_s=latency_s))
            else:
                self._spawn_task(
                    track, now + latency_s, self._record_outcome(track, at, latency_s, outcome)
                )

        try:
            send(on_result)
        except Exception as error:
            on_result(error)

    async def _await_request(self, track: _ProbeWithSamples) -> None:
        at = self._register_request(track)
        outcome: ProbeResult | BaseException
        try:
            outcome = track.substitute or await track.probe.probe_once()
        except (Exception, asyncio.CancelledError) as error:
            outcome = error
        await self._record_outcome(track, at, self._clock.monotonic() - at, outcome)

    def _register_request(self, track: _ProbeWithSamples) -> float:
        at = self._clock.monotonic()
        with self._lock:
            track.open.append(at)
            track.asked += 1
            track.last_sent_at = at
        return at

    def _finish_request(
        self,
        track: _ProbeWithSamples,
        at: float,
        sample: ProbeSample | None = None,
        trouble: str | None = None,
    ) -> None:
        with self._lock:
            track.open.remove(at)
            self._finished.notify_all()
            track.broken = track.broken or trouble
            if sample is not None:
                track.add(sample)

    async def _record_outcome(
        self,
        track: _ProbeWithSamples,
        at: float,
        latency_s: float,
        outcome: ProbeResult | BaseException,
    ) -> None:
        """Record a request's outcome as a sample; an error of the probe itself is not an outage."""
        sample: ProbeSample | None = None
        trouble: str | None = None
        bound_s = track.probe.timeout_s
        try:
            if isinstance(outcome, ProbeResult):
                late = not outcome.ok and latency_s >= bound_s
                if late and (track.unsendable_at >= at or await self._stalled_since(track, at)):
                    self._count_as_skipped(track)
                else:
                    sample = ProbeSample(
                        at=at,
                        ok=outcome.ok,
                        latency_s=latency_s,
                        detail=outcome.detail,
                        from_cache=outcome.from_cache,
                    )
            elif isinstance(outcome, ProbeRequestSkippedError):
                self._count_as_skipped(track)
            elif isinstance(outcome, ProbeSendError):
                track.unsendable, track.unsendable_at = str(outcome), at
                self._count_as_skipped(track)
            elif isinstance(outcome, ProbeBroken):
                trouble = str(outcome)
            elif isinstance(outcome, TimeoutError | asyncio.CancelledError):
                if await self._stalled_since(track, at):
                    self._count_as_skipped(track)
                else:
                    trouble = f"the probe overran its own timeout of {bound_s:g} s"
            else:
                trouble = f"{type(outcome).__name__}: {outcome}"
        finally:
            self._finish_request(track, at, sample, trouble)

    def _record_pause(self, pause_s: float) -> None:
        """Record a pause of this machine for each probe whose reply it may have hidden."""
        now = self._clock.monotonic()
        for track in self._tracks:
            if pause_s > STALL_SHARE * track.probe.timeout_s:
                track.stalled_at = now

    async def _stalled_since(self, track: _ProbeWithSamples, at: float) -> bool:
        """Return whether this machine was paused after ``at``, so that a timeout proves nothing."""
        await asyncio.sleep(0)  # a late heartbeat is processed first
        return track.stalled_at >= at

    def _count_as_skipped(self, track: _ProbeWithSamples) -> None:
        """Count a request as skipped, because its result says nothing about its target."""
        with self._lock:
            track.asked -= 1
            track.skipped += 1


def _new_track(probe: Probe, rate_hz: float) -> _ProbeWithSamples:
    rate = rate_hz if probe.max_rate_hz is None else min(rate_hz, probe.max_rate_hz)
    period_s = 1.0 / rate
    most_open = math.ceil(probe.timeout_s / period_s) + 1
    return _ProbeWithSamples(
        probe, period_s, most_open, probe.send if isinstance(probe, CallbackProbe) else None
    )
