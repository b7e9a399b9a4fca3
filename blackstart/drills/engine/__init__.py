"""The ``drill`` fixture's API: inject a fault around a block and declare what must recover.

    with drill.fault(reboot("pve1")):
        drill.recovers(guests_boot("pve1"), names_resolve())

Follow-up faults are injected after the first, each as soon as the services that it needs respond
again. ``blackstart.drills.engine.run`` implements the phases.
"""

import math
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from blackstart.drills.engine.block_tracking import (
    DrillFailed,
    DrillUnproven,
    FaultContextState,
    FaultContextTracker,
    raise_unless_passed,
)
from blackstart.drills.engine.clock import DrillAborted, InterruptibleClock
from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.forecasting import RecoveryForecaster
from blackstart.drills.engine.last_reads import PreviousDrillFactsCache
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.preflight import DrillPreflight, with_present_placement
from blackstart.drills.engine.progress import with_progress_marks
from blackstart.drills.engine.run import DrillExecutor
from blackstart.drills.engine.scenario_errors import describe_in_plan, is_failure
from blackstart.drills.engine.scenario_lint import (
    LATE,
    LATE_WORKLOAD,
    NESTED,
    FaultBlockLinter,
    condition_error,
    find_fault_block_at,
    has_custom_code,
    invariant_argument_errors,
    seconds_error,
    wrong_faults,
)
from blackstart.drills.engine.scenario_result import PendingDrill, ScenarioResult
from blackstart.drills.engine.site_lease import SiteLease
from blackstart.drills.engine.source import ScenarioVariableScope
from blackstart.drills.engine.strength import FaultBlockDuration
from blackstart.drills.faults.base import Fault, FaultPlan, adapt_to_target
from blackstart.drills.invariants.base import Invariant
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.invariants.rows import explain_nothing_to_judge, hosts_in_row
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.open_faults import unregister_closed_drills
from blackstart.drills.safety.options import (
    DrillObserver,
    DrillOptions,
    ProgressMessage,
    ProgressMessageKind,
    unused_path,
)
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.workloads.definitions import Workload, define_requests, define_writes
from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.errors import BlackstartError, Refusal, ScenarioError, calling_line, scenario_error
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.text import join_first
from blackstart.observe.suites.model import PytestSuite
from blackstart.pace import paced
from blackstart.runtime.shipped import shipped_module_name
lazy from blackstart.drills.engine.own_reboot.first_half import FirstHalfExecutor
lazy from blackstart.drivers import testinfra_host
lazy from blackstart.drivers.testinfra_host import TestinfraHost

__all__ = ["Drill", "DrillFailed", "DrillUnproven"]
EARLY = "call drill.{} inside the `with drill.fault(...)` block"
STALE = (
    "this `drill` belongs to a test that has ended; do not keep it, and fix any teardown that "
    "failed above"
)
NOT_ASSERTED = "the block ended at a failed assertion"


@dataclass
class Drill:
    """Runs a fault around a ``with`` block and checks the declared invariants afterwards."""

    site: SiteDrivers
    """The site's drivers. ``site.facts()`` reads the current state, and ``site.runner.run(host,
    command, timeout_s=10)`` runs a command on a host.
    """
    options: DrillOptions
    """The options of this run, such as ``budget_s`` and the drill's ``directory``."""
    observer: DrillObserver
    _invariants: list[Invariant] = field(default_factory=list)
    _workloads: dict[str, Workload] = field(default_factory=dict)
    _executor: DrillExecutor | None = None
    _runner: CommandRunner | None = None
    _before: SiteFacts | None = None
    _started: bool = False
    blocks: FaultContextTracker = field(default_factory=FaultContextTracker)
    _forecaster: RecoveryForecaster | None = None
    _suites: tuple[PytestSuite, ...] = ()
    _last_reads: PreviousDrillFactsCache = field(default_factory=PreviousDrillFactsCache)
    _result: ScenarioResult | None = None
    """The result of the test. Without one, a drill's verdict is final when its block ends."""
    _foreseen: tuple[Invariant, ...] = ()
    """All invariants of the running block, if they are known before its fault."""

    def __repr__(self) -> str:
        """Omit the fields, because pytest puts this text into a failed assertion's message."""
        return f"<Drill on {self.inventory.site}>"

    @property
    def begun(self) -> bool:
        """Whether the scenario has started a drill; a loop over zero targets starts none."""
        return self._started

    @property
    def is_real(self) -> bool:
        """Whether faults hit the real site; false in a plan, a simulation and a twin drill."""
        return self.site.kind is SiteKind.REAL and not self.options.plan_only

    @property
    def inventory(self) -> Inventory:
        """The site's inventory."""
        return self.site.inventory

    @property
    def runner(self) -> CommandRunner:
        """A command runner like ``site.runner``, for use inside the ``fault`` block.

        There each command counts as progress, which keeps the dead-man timer from mistaking a long
        command for a hung drill.
        """
        return self._runner if self._executor is not None and self._runner else self.site.runner

    def host(self, name: str, *, timeout_s: float = 30) -> TestinfraHost:
        """Return the testinfra host of a node or guest. It runs each command with ``drill.runner``
        for at most ``timeout_s`` seconds, and stays valid after a reboot.

        Raises ``ScenarioError`` for a name that is not in the inventory.
        """
        machines = [*self.inventory.nodes, *self.inventory.guests]
        if name not in machines:
            raise scenario_error(
                f"drill.host: {name!r} is not a node or guest in the inventory; use one of "
                + join_first(machines, 8)
            )
        runner = testinfra_host.DelegatingCommandRunner(lambda: self.runner)
        return testinfra_host.as_testinfra(runner, name, timeout_s=paced(timeout_s))

    def recovers(self, *invariants: Invariant) -> None:
        """Declare invariants to check after recovery. Call this inside the ``fault`` block.

        Raises ``ScenarioError`` if an argument is not an invariant.
        """
        with self._recording_errors():
            if self.blocks.have_all_ended:
                raise scenario_error(LATE.format("recovers"))
            errors = list(invariant_argument_errors(invariants, self.inventory))
            if errors:
                raise scenario_error("; ".join(errors))
        for invariant in invariants:
            if not any(_is_same_invariant(invariant, other) for other in self._invariants):
                self._invariants.append(invariant)
        if self.blocks.running_block is not None:
            self.blocks.running_block.reached.append(sys._getframe(1).f_lineno)

    def writes(  # noqa: PLR0913
        self,
        name: str,
        write: Callable[[str], object],
        read: Callable[[], Iterable[str | bytes]],
        *,
        max_data_loss: str | float = "0s",
        interval: str | float = "1s",
        timeout: str | float = "5s",
    ) -> None:
        """Call ``write(key)`` with unique keys throughout the following drills. After each
        recovery, ``read()`` must return every key whose write returned. Call this before the
        ``fault`` block.

        Raises ``ScenarioError`` for an invalid argument.
        """
        durations = {"max_data_loss": max_data_loss, "interval": interval, "timeout": timeout}
        self._add_workload("writes", partial(define_writes, name, write, read, **durations))

    def requests(
        self,
        name: str,
        request: Callable[[], object],
        *,
        max_outage: str | float | None = None,
        interval: str | float = "1s",
        timeout: str | float = "5s",
    ) -> None:
        """Call ``request()`` throughout the following drills, and measure its outage. It fails if
        it raises, times out or returns ``False``. Call this before the ``fault`` block.

        Raises ``ScenarioError`` for an invalid argument.
        """
        durations = {"interval": interval, "timeout": timeout}
        self._add_workload(
            "requests", partial(define_requests, name, request, max_outage, **durations)
        )

    def _add_workload(self, method: str, define: Callable[[], Workload]) -> None:
        """Add a workload, or replace one of the same name that an earlier drill has used."""
        with self._recording_errors():
            if self.blocks.running_block is not None:
                raise scenario_error(LATE_WORKLOAD.format(method))
            try:
                workload = define()
            except ValueError as error:
                raise scenario_error(f"drill.{method}: {error}") from None
            if workload.name in (*self.blocks.unused_workloads, *self.inventory.canaries):
                raise scenario_error(
                    f"drill.{method}: another workload or a canary is named {workload.name!r}; "
                    "choose another name"
                )
        self._workloads[workload.name] = workload
        self.blocks.unused_workloads[workload.name] = calling_line()

    def hold(self, seconds: float) -> None:
        """Keep the fault active for ``seconds``. Call this inside the ``fault`` block.

        Raises ``DrillAborted`` if the drill must end early.
        """
        with self._recording_errors():
            executor = self._require_open_block("hold", seconds_error(seconds))
            if executor is not None:
                executor.hold(seconds)

    def hold_until(self, condition: Callable[[], bool], seconds: float) -> None:
        """Keep the fault active until ``condition()`` is true, for at most ``seconds``. Call this
        inside the ``fault`` block.

        Raises ``DrillAborted`` if the drill must end early. The condition's exceptions propagate.
        """
        with self._recording_errors():
            executor = self._require_open_block(
                "hold_until", condition_error(condition) or seconds_error(seconds)
            )
            if executor is not None:
                executor.hold_until(condition, seconds)

    def note(self, text: str, /, **data: object) -> None:
        """Write a message to the drill's log and journal, with plain values as keywords:
        ``drill.note("queue drained", jobs=3)``. Call this inside the ``fault`` block.
        """
        with self._recording_errors():
            executor = self._require_open_block("note", "")
            if executor is not None:
                executor.note(text, data)

    @property
    def before(self) -> SiteFacts:
        """The site's state before the fault; available once the ``fault`` block has started."""
        if self._before is None:
            raise scenario_error(
                "drill.before is not available until the `with drill.fault(...)` block starts"
            )
        return self._before

    def _require_open_block(self, method: str, argument_error: str) -> DrillExecutor | None:
        """Check that ``method`` is called inside the ``fault`` block, and return the executor.

        Returns ``None`` if the drill is only being planned. Raises ``ScenarioError`` outside the
        block, or if ``argument_error``, the error message about the call's arguments, is not empty.
        """
        if self.blocks.running_block is None:
            raise scenario_error((LATE if self.blocks.have_all_ended else EARLY).format(method))
        if argument_error:
            raise scenario_error(f"drill.{method}: {argument_error}")
        return self._executor

    @contextmanager
    def _recording_errors(self) -> Iterator[None]:
        """Record errors that must fail the drill even if the scenario catches them."""
        try:
            yield
        except (ScenarioError, DrillAborted, KeyboardInterrupt) as error:
            self.blocks.caught_error = self.blocks.caught_error or error
            raise

    def fault(self, fault: Fault, *then: Fault) -> AbstractContextManager[FaultPlan]:
        """Run a whole drill around a ``with`` block, which starts once the fault has taken
        effect. A reboot's block therefore runs after the boot.

        The ``then`` faults are injected before the block starts, and must end by themselves. Raises
        ``ScenarioError`` or ``Refusal`` before anything is changed, and ``DrillFailed`` or
        ``DrillUnproven`` after the rollback.
        """
        with self._recording_errors():
            if self.blocks.running_block is not None:
                raise scenario_error(NESTED)
        caller = sys._getframe(1)
        place = ScenarioVariableScope(
            caller.f_code, caller.f_lineno, {**caller.f_globals, **caller.f_locals}
        )
        block = FaultContextState(str(place))
        self.blocks.all.append(block)
        self.blocks.unused_workloads.clear()
        block.manager = self._run_block(block, place, (fault, *then))
        return block.manager

    @contextmanager
    def _run_block(
        self, block: FaultContextState, place: ScenarioVariableScope, faults: tuple[Fault, ...]
    ) -> Iterator[FaultPlan]:
        """Lint and run one drill, and record in ``block`` how it ended."""
        try:
            if self._result is not None and self._result.is_closed:
                raise scenario_error(STALE, at=block.at)
            holds = self._lint_block(block, place, faults)
            block.state = "open"
            with self._run_phases(block, faults, holds) as plan:
                yield plan
        except BaseException as error:
            block.escaped_error = error
            # A scenario may catch errors that arise because its fault was only planned.
            if not self.options.plan_only or isinstance(error, BlackstartError):
                block.ended_by = error
            raise
        finally:
            block.state = "over"
            self.blocks.caught_error = None
            self._executor = None
            self._invariants = []
            self._foreseen = ()

    def _lint_block(
        self, block: FaultContextState, place: ScenarioVariableScope, faults: tuple[Fault, ...]
    ) -> FaultBlockDuration:
        """Lint the block's source before injecting, and return how long it holds the fault.

        Raises ``ScenarioError`` or ``Refusal``.
        """
        errors = [f"{block.at}: {error}" for error in wrong_faults(faults, self.inventory)]
        source = find_fault_block_at(place)
        linter = None
        if source is not None:
            linter = FaultBlockLinter(place, source, self, type(self), self.inventory)
            errors += linter.mistakes(promised=bool(self._invariants))
            block.certain = linter.certain
            is_custom = shipped_module_name(Path(place.code.co_filename)) is None
            block.has_custom_code = is_custom and has_custom_code(source.block.body)
        if errors:
            raise ScenarioError(errors)
        if linter is not None and linter.complete:
            self._foreseen = (*self._invariants, *linter.invariants)
            self._require_targets(block, self._foreseen, faults[0])
        if linter is None:
            return FaultBlockDuration()
        certain = [max(seconds, 0.0) for seconds in linter.holds_s if seconds is not None]
        has_length = linter.complete or bool(certain) or self.options.duration is not None
        is_open = not has_length or len(faults) > 1 or None in linter.holds_s
        if math.inf in certain:  # until the drill is halted
            return FaultBlockDuration()
        return FaultBlockDuration(float(sum(certain)), is_open)

    def _require_targets(
        self,
        block: FaultContextState,
        invariants: Sequence[Invariant],
        fault: Fault,
        baselines: Mapping[str, HostStatesAroundFault] | None = None,
    ) -> None:
        """Raise ``Refusal`` if none of the invariants has a target on this site.

        Until the ``baselines`` are read, any host may have undeclared targets. A simulation reads
        none.
        """
        hosts = self.inventory.nodes if self.site.simulated else self.site.state_readers or ()
        is_unread = baselines is None or self.site.simulated
        if is_unread and any(hosts_in_row(invariant, hosts) for invariant in invariants):
            return
        reason = explain_nothing_to_judge(invariants, self.inventory, fault.target, baselines or {})
        if reason:
            raise Refusal([f"{block.at}: {reason}"])

    @contextmanager
    def _run_phases(
        self, block: FaultContextState, faults: tuple[Fault, ...], holds: FaultBlockDuration
    ) -> Iterator[FaultPlan]:
        """Lock the site and run the phases of one drill, yielding while the fault is active."""
        name = self.site.qualified_name
        clock = self.site.clock
        with ExitStack() as stack:
            leases = self.options.leases
            stop = "press Ctrl-C in its terminal" if self.site.twin else ""
            stack.enter_context(
                hold_site_lock(name, self.options.scenario, clock, leases, stop=stop)
            )
            stack.callback(unregister_closed_drills, leases, name, self.site.made_at)
            if self._started:  # each further drill of a test gets its own directory
                self.options = replace(self.options, directory=unused_path(self.options.directory))
            log = stack.enter_context(self._logging(faults))
            drill_clock = InterruptibleClock(clock)
            self.site = with_present_placement(self.site)
            site = replace(with_progress_marks(self.site, drill_clock), report_wait=log.waiting)
            self._started = True
            faults = tuple(adapt_to_target(fault, site) for fault in faults)
            drill = DrillContext(
                site,
                self.options,
                log,
                drill_clock,
                stack.enter_context(closing(SiteLease(self.site, self.options, log))),
                faults,
                holds,
                [*self._workloads.values()],
                self._suites,
                None if site.twin else self._forecaster,  # twins say nothing about timing
            )
            check_baselines = partial(self._require_targets, block, self._foreseen, faults[0])
            preflight = DrillPreflight(drill, self._last_reads.take(), check_baselines)
            if self.options.plan_only:
                preflight.plan()
                self._before = drill.before
                with self._tolerating_failed_assertions():
                    yield drill.plan
                self.blocks.reraise_swallowed_error()
                self._require_targets(block, self._invariants, faults[0])
                return
            preflight.admit()
            self._before = drill.before
            executor = FirstHalfExecutor if drill.reboots_own_machine else DrillExecutor
            self._executor = executor(drill, preflight.measurements)
            self._runner = site.runner
            stack.callback(drill.follow_ups.stop_renewals)
            stack.callback(self._executor.ensure_reverted)
            yield from self._executor.run(self.blocks, block, self._invariants)
            drill.share_last_reads(self._last_reads)
        raise_unless_passed(tuple(log.verdicts))

    @contextmanager
    def _logging(self, faults: tuple[Fault, ...]) -> Iterator[DrillLogWriter]:
        """Keep a drill's journal open, and add the drill to the test's result."""
        directory = self.options.directory
        journal = DrillJournal(directory, self.site.clock)
        log = DrillLogWriter(journal, self.observer, directory, twin=self.site.twin)
        if self._result is not None:
            log.awaits_test = True
            targets = tuple(dict.fromkeys(fault.target for fault in faults))
            self._result.drills.append(
                PendingDrill(log, faults[0].name, targets, self.site.clock, self.options.leases)
            )
        try:
            yield log
        finally:
            log.end()
            if self._result is not None:
                self._result.on_block_end(directory)

    @contextmanager
    def _tolerating_failed_assertions(self) -> Iterator[None]:
        """End a planned block at a failed assertion, which may depend on the fault."""
        try:
            yield
        except BaseException as error:
            if not is_failure(error):
                raise
            text = describe_in_plan(error, NOT_ASSERTED)
            self.observer.note(ProgressMessage(text, ProgressMessageKind.NOTICE))


def _is_same_invariant(first: Invariant, second: Invariant) -> bool:
    """Return whether two invariants are duplicates.

    Unhashable invariants may change later, so they are compared by identity only.
    """
    try:
        return first is second or (hash(first) == hash(second) and first == second)
    except TypeError:
        return False
