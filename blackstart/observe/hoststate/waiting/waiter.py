"""Read one host again and again, for as long as the rule in ``wait_policy`` asks for it."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from math import inf
from typing import NamedTuple

from blackstart.errors import DriverError
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.k3s_facts import KUBERNETES
from blackstart.model.values.durations import format_time_left
from blackstart.observe.hoststate.changes import RecoveryPendingReason, join_first_names
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.diagnosing.boot_causes import read_causes, with_diagnoses
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.waiting.outage_times import TimedHostRead
from blackstart.observe.hoststate.waiting.wait_policy import (
    PollAgainDecision,
    RecoverySample,
    RecoveryWaitPolicy,
    StopPollingDecision,
    certain_losses,
    next_step,
)
lazy from blackstart.observe.hoststate.losses.grouping import owner_of
lazy from blackstart.observe.hoststate.waiting.early_stop import idle_s_of

LOGIN = "login"
"""The item that is missing in a read that failed altogether."""
AGE_RESOLUTION_S = 1.0
"""Hosts report whole seconds, so a later read may date a service's start this much later."""


def boot_budget_s(inventory: Inventory, host: str) -> float:
    """Return the time within which a node or guest must be back; for a cluster, the longest."""
    if host == KUBERNETES:
        return max(boot_budget_s(inventory, name) for name in (*inventory.nodes, *inventory.guests))
    node = inventory.nodes.get(host)
    return node.boot_budget if node else inventory.guests[host].budget


def longest_wait_s(inventory: Inventory) -> float:
    """Return the longest that a wait for any host of a site can last, without its reads."""
    budgets = (boot_budget_s(inventory, host) for host in (*inventory.nodes, *inventory.guests))
    policy = RecoveryWaitPolicy(max(budgets, default=0.0), inventory.hold, inventory.settle)
    return policy.deadline + policy.overtime_s


class LoginLost(DriverError):
    """A host could be read at first, and then not again before the end of the wait."""


class TimestampedHostState(NamedTuple):
    """A state, with the start and the end of its read."""

    began: float
    state: HostState
    at: float


def sample_of(
    result: RecoveryAssessment, began: float, at: float, *, has_retried: bool
) -> RecoverySample:
    """Return an assessment as one read of a wait."""
    tolerated = {problem.key for problem, _ in result.tolerated}
    return RecoverySample(
        began,
        at,
        {problem.key: status for problem, status in reversed(result.awaited)},
        {key: age_s for key, age_s in result.changes.ages.items() if key not in tolerated},
        {problem.key: problem.due_s for problem, _ in result.awaited if problem.due_s},
        has_retried,
        {loss.problem.key: wait_s for loss in result.losses if (wait_s := idle_s_of(loss, result))},
        frozenset(
            loss.problem.key
            for loss in result.losses
            if loss.problem.is_doubt
            or all(problem.is_unconfirmed for problem in (loss.problem, *loss.consequences))
        ),
    )


@dataclass
class HostRecoveryWaiter:
    """The wait for one host to return to the state ``before``.

    Attributes:
        assess: Compares a state with ``before``.
        now: Returns the time on the clock of ``policy``.
        readings: The reads that succeeded, from which ``outage_times`` computes outages.
        outcome: The assessment of the latest read, or its error.
        announce: Receives the text and the fix of each loss that is certain before the wait ends.
        announced: The keys of the losses that it has received.
    """

    reader: HostStateReader
    before: HostState
    assess: Callable[[HostState], RecoveryAssessment]
    policy: RecoveryWaitPolicy
    now: Callable[[], float]
    samples: list[RecoverySample] = field(default_factory=list)
    readings: list[TimedHostRead] = field(default_factory=list)
    step: PollAgainDecision | StopPollingDecision = field(default=PollAgainDecision(-inf, -inf))
    outcome: RecoveryAssessment | DriverError = field(
        default_factory=lambda: DriverError("not read yet")
    )
    announce: Callable[[str, str], None] | None = None
    announced: set[str] = field(default_factory=set)

    def run(
        self, sleep: Callable[[float], None], report: Callable[[str], None]
    ) -> RecoveryAssessment:
        """Wait for the result. Raises ``DriverError`` if the first read fails, or ``LoginLost``."""
        self.add(self.read())
        while isinstance(self.step, PollAgainDecision):
            # Each read reports again, because the latest report may be that of another host.
            report(f"waiting for {self.describe(with_time_left=False)}")
            sleep(max(self.step.at - self.now(), 0.0))
            try:
                self.add(self.read())
            except DriverError as error:
                self.add(error)
        if isinstance(self.outcome, DriverError):
            raise LoginLost(str(self.outcome)) from self.outcome
        return self.outcome

    def postpone_first_read(self, earlier: TimedHostRead) -> None:
        """Schedule the first read for the end of the hold time, if ``earlier`` had no problem."""
        sample = sample_of(earlier.result, earlier.began, earlier.at, has_retried=False)
        step = next_step([sample], self.policy)
        if isinstance(step, PollAgainDecision) and not sample.problems:
            self.step = replace(step, at=step.at + AGE_RESOLUTION_S)

    def read(self) -> TimestampedHostState:
        """Make the next read, for ``add``. Raises ``DriverError``."""
        return TimestampedHostState(
            self.now(), self.reader.read(self.before, last=self._retries), self.now()
        )

    def add(self, read: TimestampedHostState | DriverError) -> None:
        """Record the result of a read, and plan the next one."""
        if isinstance(read, DriverError):
            self.reader.runner.forget(self.reader.host)
            self.outcome, now = read, self.now()
            sample = RecoverySample(
                now, now, {LOGIN: RecoveryPendingReason.MISSING}, has_retried=self._retries
            )
        else:
            self.outcome = self.assess(read.state)
            sample = sample_of(self.outcome, read.began, read.at, has_retried=self._retries)
        self.samples.append(sample)
        self.step = next_step(self.samples, self.policy)
        if (
            isinstance(self.step, StopPollingDecision)
            and self.step.restarting
            and isinstance(read, TimestampedHostState)
        ):
            self.outcome = self.assess(read.state.with_restarting(self.step.restarting))
        if isinstance(self.outcome, RecoveryAssessment):
            self.readings.append(TimedHostRead(sample.began, sample.at, self.outcome))
            if isinstance(self.step, PollAgainDecision):
                self.announce_losses(self.outcome, certain_losses(self.samples, self.policy))

    def announce_losses(self, result: RecoveryAssessment, keys: set[str]) -> None:
        """Announce the losses with these keys, each only once."""
        new = keys - self.announced
        self.announced |= new
        if self.announce is None or not new:
            return
        losses = tuple(loss for loss in result.losses if loss.problem.key in new)
        result = replace(result, losses=losses)
        has_fixes = all(loss.problem.has_remedy for loss in losses)
        result = with_diagnoses(result) if has_fixes else read_causes(self.reader.runner, result)
        for loss in result.losses:
            self.announce(f"lost on {result.host}: {loss.explanation}", loss.problem.fix)

    def is_due(self, now: float) -> bool:
        """Return whether the next read is due."""
        return isinstance(self.step, PollAgainDecision) and self.step.at <= now

    @property
    def _retries(self) -> bool:
        return isinstance(self.step, PollAgainDecision) and self.step.retries

    def describe(self, *, with_time_left: bool = True) -> str:
        """Return what is awaited, to follow the words "waiting for"; nothing once it is decided."""
        if isinstance(self.step, StopPollingDecision):
            return ""
        host = self.reader.host
        left = f" ({format_time_left(self.step.until - self.now())})" if with_time_left else ""
        holding = f"{host} to stay healthy for the hold time{left}"
        if not self.samples:  # the first read was postponed
            return holding
        if isinstance(self.outcome, DriverError):
            return f"a login to {host}{left}: {self.outcome}"
        certain = certain_losses(self.samples, self.policy)
        unnamed = certain | self.samples[-1].unconfirmed
        if awaited := [
            problem for problem, _ in self.outcome.awaited if problem.key not in unnamed
        ]:
            items = dict.fromkeys(owner_of(problem) or problem.key for problem in awaited)
            return f"{join_first_names(items, 3)} on {host}{left}: {awaited[0].text}"
        if certain:
            return f"the other services on {host} to stay healthy{left}"
        return f"another read of {host}{left}" if unnamed else holding
