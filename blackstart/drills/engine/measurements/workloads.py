"""Run a drill's workloads and canaries, from its guards until the site has recovered.

Canaries start before the hosts' baselines, which ignore them, and so write for longer at no cost. A
scenario's workloads start afterwards, because their effects would count as normal activity.
"""

import json
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from functools import partial
from math import inf

from blackstart.drills.engine.context import FaultEnding
from blackstart.drills.engine.measurements.base import Measurement, Recovery
from blackstart.drills.faults.reminder import MessageThrottle
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.safety.journal_steps import CanaryPlanned, CanaryRemoved, WorkloadsMeasured
from blackstart.drills.workloads.canary import TIMEOUT_S, CanaryClient, directory_name
from blackstart.drills.workloads.canary_scope import affected_canaries
from blackstart.drills.workloads.running import POLL_S, RunningWorkload
from blackstart.drivers.time import wait_for
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Refusal
from blackstart.model.results import workloads as results
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.canaries import CanaryLocation
from blackstart.model.values.durations import format_duration, format_time_left
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.drills.workloads.causes import LossExplainer
lazy from blackstart.drills.workloads.judge import FaultWindow
lazy from blackstart.linux.canaries import CANARY_PREFIX

WRITES_FILE = "writes.json"
"""For each workload, its acknowledged writes as ``[KEY, TIME, WHETHER IT WAS MISSING]``."""


@dataclass
class DrillWorkloads(Measurement):
    """The workloads of one drill. Their threads use the clock that raises no ``DrillAborted``."""

    judged_endings = (FaultEnding.COMPLETED, FaultEnding.ASSERTION_FAILED)

    _canaries: dict[str, CanaryClient] = field(default_factory=dict)
    _to_remove: list[str] = field(default_factory=list)
    _running: list[RunningWorkload] = field(default_factory=list)
    _judgements: list[Judgement] = field(default_factory=list)

    def on_planned(self) -> None:
        """Find the canaries that the faults affect, and say what is going to run."""
        site = self.site
        declared = self.drill.workloads
        texts = [f"workload {workload.name}: {workload.kind} throughout" for workload in declared]
        for name, canary in affected_canaries(site, self.drill.plans).items():
            directory = directory_name(name, site.inventory.site, self.drill.options.leases)
            location = CanaryLocation(
                name=name, host=canary.host, path=canary.path, directory=directory
            )
            self._canaries[name] = CanaryClient(site, location)
            texts.append(
                f"canary {name}: writes to {location}, and removes that afterwards; backups and "
                f"synchronisation will see these files unless they exclude {CANARY_PREFIX}*"
            )
        names = ", ".join([*(workload.name for workload in declared), *self._canaries])
        if site.simulated and texts:
            texts = [f"a simulation runs no workload or canary: {names}"]
            self._canaries = {}
        elif self.drill.options.plan_only and texts:
            texts.append(f"a plan runs no workload or canary: {names}")
        show = self.log.notice if site.simulated else self.log.note
        for text in texts:
            show(text)

    def before_baselines(self) -> None:
        """Journal each canary's directory, and start writing. Raises ``Refusal``."""
        if errors := self._call_canaries(CanaryClient.locate, self._canaries):
            raise Refusal([self._refusal(name, str(error)) for name, error in errors.items()])
        for name, canary in self._canaries.items():
            CanaryPlanned(location=canary.location).write_to(self.log)
            self._to_remove.append(name)
            workload = canary.workload(self.site.inventory.canaries[name].max_data_loss)
            self._running.append(RunningWorkload(workload, self.drill.clock.inner))

    def require_steady_state(self) -> None:
        """Start the scenario's workloads, and wait until all work. Raises ``Refusal``."""
        for workload in () if self.site.simulated else self.drill.workloads:
            self._running.append(RunningWorkload(workload, self.drill.clock.inner))
        for running in self._running:
            if problem := running.wait_until_steady(self.site.clock):
                raise Refusal([self._refusal(running.name, problem)])
        for running in self._running:
            if left_s := running.seconds_until_ready():
                text = f"{running.name} writes for {format_duration(left_s)} more"
                self.log.waiting(f"{text}, to outlast its max_data_loss")
                self.site.clock.sleep(left_s)

    def _refusal(self, name: str, problem: str) -> str:
        if (canary := self._canaries.get(name)) is None:
            return f"workload: {name} does not work before the fault: {problem}"
        return (
            f"workload: the canary {name} cannot use {canary.location.path} on "
            f"{canary.location.host}: {problem}; fix that, or remove it from `canaries:`"
        )

    def wait(self, recovery: Recovery) -> None:
        """Wait until the workloads work again, stop them, and read their writes back.

        If the site has losses already, a workload or read that still fails is not awaited.
        """
        if not self._running:
            return
        drill = self.drill
        extra_downtime_s = max(drill.plan.extra_downtime_s.values(), default=0.0)
        window = FaultWindow(
            began_at=drill.began_at,
            ended_at=drill.reverted_at,
            counted_from=recovery.counted_from + extra_downtime_s,
            budget_s=drill.options.budget_s,
            hold_s=self.site.inventory.hold,
            is_timed=not self.site.twin,
        )
        give_up_at = self.site.clock.monotonic() if recovery.has_losses else window.deadline
        self._wait("to work", lambda running: running.is_recovering(window, give_up_at), give_up_at)
        stopped_at = self.site.clock.monotonic()
        for running in self._running:
            running.start_final_read()
        goal = "to return every acknowledged write"
        self._wait(goal, lambda running: running.is_reading(window, give_up_at), window.deadline)
        judged = [running.judge(window, stopped_at) for running in self._running]
        WorkloadsMeasured(workloads=[result for _, result in judged]).write_to(self.log)
        explainer = LossExplainer(self.site, drill.plans)
        self._judgements = [
            explainer.explain(judgement, self._canaries.get(judgement.target))
            if (judgement.name, judgement.verdict) == (results.DATA_SURVIVES, Verdict.FAIL)
            else judgement
            for judgements, _ in judged
            for judgement in judgements
        ]

    def judge(self, evidence: DrillEvidence) -> list[Judgement]:
        """Return the results of the wait."""
        return self._judgements

    def _wait(
        self, goal: str, is_pending: Callable[[RunningWorkload], bool], deadline: float
    ) -> None:
        remind = MessageThrottle(self.site.clock, self.log.waiting)

        def poll_is_done() -> bool | None:
            pending = [running.name for running in self._running if is_pending(running)]
            if pending:
                left = format_time_left(deadline - self.site.clock.monotonic())
                remind(f"still waiting for {', '.join(pending)} {goal} ({left})")
            return not pending or None

        wait_for(self.site.clock, poll_is_done, bound_s=inf, poll_s=POLL_S)

    def close(self) -> None:
        """Stop all calls, remove the canaries' directories, and save the samples.

        A forced exit leaves the directories to ``recover``.
        """
        for running in self._running:
            running.loop.update()
            running.stop()
        names = [] if self.drill.ending is FaultEnding.ABANDONED else self._to_remove
        errors = self._call_canaries(CanaryClient.remove, names)
        for name in names:
            if name in errors:
                text = f"cannot remove {self._canaries[name].location}: {errors[name]}; later, run"
                self.log.notice(f"{text}: {blackstart_command('recover')}")
            else:
                CanaryRemoved(name=name).write_to(self.log)
        for canary in self._canaries.values():
            canary.close()
        self._save_writes([running for running in self._running if running.acknowledged])
        if self._running and self.drill.probes.stopped:
            self.drill.probes.save([running.series() for running in self._running])

    def _save_writes(self, workloads: Sequence[RunningWorkload]) -> None:
        document = {}
        for running in workloads:
            missing = running.read.missing if running.read else None
            document[running.name] = [
                (key, round(at, 3), None if missing is None else key in missing)
                for key, at in running.acknowledged
            ]
        if document:
            self.log.save(WRITES_FILE, json.dumps(document))

    def _call_canaries(
        self, method: Callable[[CanaryClient], None], names: Collection[str]
    ) -> dict[str, DriverError]:
        """Call a method of these canaries in parallel, and return the errors."""
        calls = {name: partial(method, self._canaries[name]) for name in names}
        outcomes = gather(calls, workers=len(calls), timeout_s=6 * TIMEOUT_S)
        return {name: error for name, error in outcomes.items() if error is not None}
