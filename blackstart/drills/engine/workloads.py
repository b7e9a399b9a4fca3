"""Run a drill's workloads and canaries, from its guards until the site has recovered.

Canaries start before the hosts' baselines, which ignore them, and so write for longer at no cost. A
scenario's workloads start afterwards, because their effects would count as normal activity.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Sequence
from functools import partial
from math import inf

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.reminder import MessageThrottle
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.open_canaries import PLANNED, REMOVED, CanaryLocation
from blackstart.drills.safety.options import DrillOptions, ProgressMessage, ProgressMessageKind
from blackstart.drills.workloads.canary import TIMEOUT_S, CanaryClient, directory_name
from blackstart.drills.workloads.canary_scope import affected_canaries
from blackstart.drills.workloads.causes import LossExplainer
from blackstart.drills.workloads.definitions import Workload
from blackstart.drills.workloads.judge import FaultWindow
from blackstart.drills.workloads.running import POLL_S, RunningWorkload
from blackstart.drivers.base import Clock, SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Refusal
from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.results import workloads as results
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.durations import format_duration, format_time_left
from blackstart.runtime.invocation import blackstart_command

WRITES_FILE = "writes.json"
"""For each workload, its acknowledged writes as ``[KEY, TIME, WHETHER IT WAS MISSING]``."""


class DrillWorkloads:
    """The workloads of one drill. ``site`` has the drill's clock, and ``clock`` the plain one."""

    def __init__(
        self,
        site: SiteDrivers,
        options: DrillOptions,
        log: DrillLogWriter,
        clock: Clock,
        declared: Sequence[Workload] = (),
    ) -> None:
        self.declared = declared
        self._site = site
        self._options = options
        self._log = log
        self._clock = clock
        self._plans: Sequence[FaultPlan] = ()
        self._canaries: dict[str, CanaryClient] = {}
        self._to_remove: list[str] = []
        self._running: list[RunningWorkload] = []

    def select(self, plans: Sequence[FaultPlan]) -> None:
        """Find the canaries that the faults affect, and say what is going to run. Only reads."""
        self._plans = plans
        site = self._site
        texts = [f"workload {item.name}: {item.kind} throughout" for item in self.declared]
        for name, canary in affected_canaries(site, plans).items():
            directory = directory_name(name, site.inventory.site, self._options.leases)
            location = CanaryLocation(
                name=name, host=canary.host, path=canary.path, directory=directory
            )
            self._canaries[name] = CanaryClient(site, location)
            texts.append(
                f"canary {name}: writes to {location}, and removes that afterwards; backups and "
                f"synchronisation will see these files unless they exclude {CANARY_PREFIX}*"
            )
        if site.simulated and texts:
            names = ", ".join([*(workload.name for workload in self.declared), *self._canaries])
            texts = [f"a simulation runs no workload or canary: {names}"]
            self.declared = ()
            self._canaries = {}
        kind = ProgressMessageKind.NOTICE if site.simulated else ProgressMessageKind.DETAIL
        for text in texts:
            self._log.note(ProgressMessage(text, kind))

    def start_canaries(self) -> None:
        """Journal each canary's directory, and start writing. Raises ``Refusal``."""
        if errors := self._call_canaries(CanaryClient.locate, self._canaries):
            raise Refusal([self._refusal(name, str(error)) for name, error in errors.items()])
        for name, canary in self._canaries.items():
            self._log.write(PLANNED, **canary.location.model_dump())
            self._to_remove.append(name)
            workload = canary.workload(self._site.inventory.canaries[name].max_data_loss)
            self._running.append(RunningWorkload(workload, self._clock))

    def start_and_require_steady_state(self) -> None:
        """Start the scenario's workloads, and wait until all work. Raises ``Refusal``."""
        self._running += (RunningWorkload(workload, self._clock) for workload in self.declared)
        for running in self._running:
            if problem := running.wait_until_steady(self._site.clock):
                raise Refusal([self._refusal(running.name, problem)])
        for running in self._running:
            if left_s := running.seconds_until_ready():
                text = f"{running.name} writes for {format_duration(left_s)} more"
                self._note(f"{text}, to outlast its max_data_loss", ProgressMessageKind.WAITING)
                self._site.clock.sleep(left_s)

    def _refusal(self, name: str, problem: str) -> str:
        if (canary := self._canaries.get(name)) is None:
            return f"workload: {name} does not work before the fault: {problem}"
        return (
            f"workload: the canary {name} cannot use {canary.location.path} on "
            f"{canary.location.host}: {problem}; fix that, or remove it from `canaries:`"
        )

    def wait_and_judge(self, window: FaultWindow, *, has_site_failed: bool) -> list[Judgement]:
        """Wait until the workloads work again, stop them, and read their writes back.

        If the site has failed already, a workload or read that still fails is not awaited.
        """
        if not self._running:
            return []
        give_up_at = self._clock.monotonic() if has_site_failed else window.deadline
        self._wait("to work", lambda item: item.is_recovering(window, give_up_at), give_up_at)
        stopped_at = self._clock.monotonic()
        for running in self._running:
            running.start_final_read()
        goal = "to return every acknowledged write"
        self._wait(goal, lambda item: item.is_reading(window, give_up_at), window.deadline)
        judged = [running.judge(window, stopped_at) for running in self._running]
        measured = [result.model_dump(mode="json") for _, result in judged]
        self._log.write(results.STEP, workloads=measured)
        explainer = LossExplainer(self._site, self._plans)
        return [
            explainer.explain(judgement, self._canaries.get(judgement.target))
            if (judgement.name, judgement.verdict) == (results.DATA_SURVIVES, Verdict.FAIL)
            else judgement
            for judgements, _ in judged
            for judgement in judgements
        ]

    def _wait(
        self, goal: str, is_pending: Callable[[RunningWorkload], bool], deadline: float
    ) -> None:
        remind = MessageThrottle(self._clock, partial(self._note, kind=ProgressMessageKind.WAITING))

        def poll_is_done() -> bool | None:
            pending = [running.name for running in self._running if is_pending(running)]
            if pending:
                left = format_time_left(deadline - self._clock.monotonic())
                remind(f"still waiting for {', '.join(pending)} {goal} ({left})")
            return not pending or None

        wait_for(self._site.clock, poll_is_done, bound_s=inf, poll_s=POLL_S)

    def abandon(self) -> None:
        """Leave the canaries' directories to ``recover``, because the user is forcing an exit."""
        self._to_remove = []

    def close(self) -> list[ProbeSeries]:
        """Stop all calls, remove the canaries' directories, and return the samples once."""
        stopped, self._running = self._running, []
        for running in stopped:
            running.loop.update()
            running.stop()
        names, self._to_remove = self._to_remove, []
        errors = self._call_canaries(CanaryClient.remove, names)
        for name in names:
            if name in errors:
                text = f"cannot remove {self._canaries[name].location}: {errors[name]}; later, run"
                self._note(f"{text}: {blackstart_command('recover')}", ProgressMessageKind.NOTICE)
            else:
                self._log.write(REMOVED, name=name)
        for canary in self._canaries.values():
            canary.close()
        self._save_writes([running for running in stopped if running.acknowledged])
        return [running.series() for running in stopped]

    def _save_writes(self, workloads: Sequence[RunningWorkload]) -> None:
        document = {}
        for running in workloads:
            missing = running.read.missing if running.read else None
            document[running.name] = [
                (key, round(at, 3), None if missing is None else key in missing)
                for key, at in running.acknowledged
            ]
        if document:
            self._log.save(WRITES_FILE, json.dumps(document))

    def _call_canaries(
        self, method: Callable[[CanaryClient], None], names: Collection[str]
    ) -> dict[str, DriverError]:
        """Call a method of these canaries in parallel, and return the errors."""
        calls = {name: partial(method, self._canaries[name]) for name in names}
        outcomes = gather(calls, workers=len(calls), timeout_s=6 * TIMEOUT_S)
        return {name: error for name, error in outcomes.items() if error is not None}

    def _note(self, text: str, kind: ProgressMessageKind) -> None:
        self._log.note(ProgressMessage(text, kind))
