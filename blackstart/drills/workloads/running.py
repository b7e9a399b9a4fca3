"""One workload in one drill: its calls, its acknowledged writes, and its result."""

import inspect
import threading
import uuid
from collections.abc import Sequence
from math import inf

from blackstart.drills.workloads.definitions import CallSchedule, Workload, WriteWorkload
from blackstart.drivers.base import Clock
from blackstart.drivers.time import wait_for
from blackstart.errors import Rejected
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.results import workloads as results
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.results.workloads import DataLoss, WorkloadResult
from blackstart.pace import paced
lazy from blackstart.drills.workloads.calls import CallLoop
lazy from blackstart.drills.workloads.judge import (
    Acknowledgement,
    FaultWindow,
    Outcome,
    judge_data,
    judge_outage,
    judge_recovery,
    outage_bounds,
)

POLL_S = 0.1
ATTEMPTS = 3
"""The successes in a row that make a workload steady, and the failures that end a wait for it."""
READ_TIMEOUT_S = paced(60.0)
FIRST_READ_S = paced(20.0)
"""How long a replica may take to return the first key before the fault."""


class RepeatedRead:
    """Reads a workload's keys once a second. ``missing`` is the result of the best read so far."""

    def __init__(self, workload: WriteWorkload, keys: Sequence[str], clock: Clock) -> None:
        self.missing: frozenset[str] | None = None
        self.workload = workload
        self._keys = keys
        self._lock = threading.Lock()
        timeout_s = max(READ_TIMEOUT_S, workload.schedule.timeout_s)
        schedule = CallSchedule(1.0, timeout_s, min(workload.schedule.max_pending, ATTEMPTS))
        self.loop = CallLoop(workload.name, self._read, schedule, clock)
        self.loop.start()

    def _read(self, _number: int) -> None:
        missing = frozenset(self._keys).difference(self.workload.read(self._keys))
        with self._lock:
            if self.missing is None or len(missing) < len(self.missing):
                self.missing = missing


class RunningWorkload:
    """A workload whose calls have begun. Any thread must be able to use ``clock``."""

    def __init__(self, workload: Workload, clock: Clock) -> None:
        self.name = workload.name
        self.acknowledged: list[Acknowledgement] = []
        self.read: RepeatedRead | None = None
        self._workload = workload
        self._clock = clock
        self._prefix = f"blackstart-{uuid.uuid4().hex[:12]}-"
        self.loop = CallLoop(workload.name, self._call, workload.schedule, clock, self._acknowledge)
        self.loop.start()

    def _call(self, number: int) -> None:
        workload = self._workload
        if isinstance(workload, WriteWorkload):
            result = workload.write(f"{self._prefix}{min(number, workload.max_keys)}")
        elif (result := workload.request()) is False:
            raise Rejected("the request returned False")
        if inspect.iscoroutine(result) or inspect.isgenerator(result):
            result.close()
            raise TypeError(f"the function returned a {type(result).__name__}, which never ran")

    def _acknowledge(self, number: int, at: float) -> None:
        if isinstance(self._workload, WriteWorkload) and number < self._workload.max_keys:
            self.acknowledged.append(Acknowledgement(f"{self._prefix}{number}", at))

    def series(self) -> ProbeSeries:
        """Return the samples in the form of a probe's."""
        return ProbeSeries(
            probe=f"{self._workload.kind} {self.name}",
            kind=self._workload.kind,
            subject=results.SUBJECT + self.name,
            period_s=self._workload.schedule.interval_s,
            samples=tuple(self.loop.samples),
        )

    def stop(self) -> None:
        """Stop calling the workload's functions."""
        self.loop.stop()
        if self.read is not None:
            self.read.loop.stop()

    # -- before the fault -----------------------------------------------------------

    def wait_until_steady(self, clock: Clock) -> str:
        """Wait until the workload works, reading included; return the problem if it does not."""
        loop = self.loop
        loop.update()
        earlier_failures = loop.failed - sum(not sample.ok for sample in loop.samples[-ATTEMPTS:])

        def poll_problem() -> str | None:
            loop.update()
            if sum(sample.ok for sample in loop.samples[-ATTEMPTS:]) >= ATTEMPTS:
                return ""
            if loop.failed >= max(earlier_failures, 0) + ATTEMPTS:
                return loop.last_error or "its calls fail"
            return None

        problem = wait_for(clock, poll_problem, bound_s=inf, poll_s=POLL_S) or ""
        if problem or not isinstance(self._workload, WriteWorkload):
            return problem
        return self._wait_for_first_read(self._workload, clock)

    def _wait_for_first_read(self, workload: WriteWorkload, clock: Clock) -> str:
        key = self.acknowledged[0].key
        read = self.read = RepeatedRead(workload, [key], self._clock)
        deadline = clock.monotonic() + FIRST_READ_S

        def poll_problem() -> str | None:
            read.loop.update()
            if read.missing == frozenset():
                return ""
            if read.loop.failed >= ATTEMPTS:
                return f"the read failed: {read.loop.last_error}"
            if read.missing and clock.monotonic() > deadline:
                return f"read() does not return the key {key!r}, which write() has accepted"
            return None

        if problem := wait_for(clock, poll_problem, bound_s=inf, poll_s=POLL_S):
            return problem
        read.loop.stop()
        self.read = None
        return ""

    def seconds_until_ready(self) -> float:
        """Return how much longer it must write, so that losing everything exceeds its limit."""
        workload = self._workload
        if not isinstance(workload, WriteWorkload):
            return 0.0
        needed_s = workload.max_data_loss_s + workload.schedule.interval_s
        return max(self.acknowledged[0].at + needed_s - self._clock.monotonic(), 0.0)

    # -- after the fault ------------------------------------------------------------

    def is_recovering(self, window: FaultWindow, give_up_at: float) -> bool:
        """Return whether the calls have yet to succeed for the hold time, and still may."""
        loop, now = self.loop, self._clock.monotonic()
        loop.update()
        healthy_s = loop.healthy_s(window.began_at)
        if healthy_s is None:
            return now < give_up_at
        if healthy_s >= window.hold_s and loop.samples[-1].at >= window.ended_at:
            return False
        return now < give_up_at + window.hold_s + loop.schedule.interval_s + loop.schedule.timeout_s

    def start_final_read(self) -> None:
        """Stop the calls, and begin to read the acknowledged writes."""
        self.loop.stop()
        if isinstance(self._workload, WriteWorkload):
            keys = [write.key for write in self.acknowledged]
            self.read = RepeatedRead(self._workload, keys, self._clock)

    def is_reading(self, window: FaultWindow, give_up_at: float) -> bool:
        """Return whether a further read may change the result; if not, stop reading."""
        read, now = self.read, self._clock.monotonic()
        if read is None:
            return False
        read.loop.update()
        if read.missing is None:
            is_pending = now < give_up_at or read.loop.calls < ATTEMPTS
        else:
            may_improve = read.workload.may_lag and now < window.deadline
            is_pending = may_improve and self._judge_data(read, window)[0].verdict is Verdict.FAIL
        if not is_pending:
            read.loop.stop()
        return is_pending

    def _judge_data(
        self, read: RepeatedRead, window: FaultWindow
    ) -> tuple[Outcome, DataLoss | None]:
        if read.missing is None:
            return Outcome(Verdict.UNPROVEN, f"the final read failed: {read.loop.last_error}"), None
        return judge_data(read.workload, self.acknowledged, read.missing, self.loop.samples, window)

    def judge(
        self, window: FaultWindow, stopped_at: float
    ) -> tuple[list[Judgement], WorkloadResult]:
        """Return the judgements and the figures, once the calls and the final read have ended."""
        workload, loop, series = self._workload, self.loop, self.series()
        recovery = judge_recovery(series, window, stopped_at)
        data = None
        if isinstance(workload, WriteWorkload):
            assert self.read is not None
            outcome, data = self._judge_data(self.read, window)
            resumed = Outcome(recovery.verdict, f"writes {recovery.text or 'succeed again'}")
            outcomes = {results.DATA_SURVIVES: outcome, results.WRITES_RESUME: resumed}
            text = f"{outcome.text}; {resumed.text}" if recovery.text else outcome.text
        else:
            outage = judge_outage(workload, series, window)
            text = f"{loop.failed} of {loop.calls} requests failed, {outage.text}"
            text += f"; {recovery.text}" if recovery.text else ""
            verdict = worst((outage.verdict, recovery.verdict))
            outcomes = {results.REQUESTS_SUCCEED: Outcome(verdict, text)}
        judgements = [
            Judgement(name=name, target=self.name, verdict=verdict, reason=reason)
            for name, (verdict, reason) in outcomes.items()
        ]
        return judgements, WorkloadResult(
            name=self.name,
            kind=workload.kind,
            verdict=worst(judgement.verdict for judgement in judgements),
            text=text,
            calls=loop.calls,
            failed=loop.failed,
            outage_s=outage_bounds(series, window.began_at)[1],
            data=data,
        )
