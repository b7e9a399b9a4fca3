"""Time a node's shutdown and boot, and report a slow one as the cause of what it made late.

Budgets count from the fault. The drill waits longer by the time that a slow shutdown or boot took,
so that it can tell what is late from what is lost.

A shutdown is slow if a guest was stopped by force, or if it took a fifth of the node's
``boot_budget``. A boot is slow if it took half of that budget.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from blackstart.drills.engine.context import FaultEnding
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.service_outages import ServiceOutageRecorder
from blackstart.drills.engine.reboot_delays import (
    RebootDelay,
    find_boot_delays,
    find_shutdown_delays,
    read_stop_log,
)
from blackstart.drills.faults.reboot import RebootFault
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.safety.journal_steps import RebootTimed
from blackstart.model.outages.reboot_times import RebootTimes
from blackstart.model.results.fixes import Fix, join_fixes
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.text import join_first
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.predict.forecast.past_boots import BootTimings, ShutdownTimings
lazy from blackstart.model.repairs.display import append_fix
lazy from blackstart.model.results.sudo import for_login_of
lazy from blackstart.predict.forecast.read_boots import past_boots

SLOW_SHUTDOWN_SHARE = 0.2
"""The share of a node's boot budget from which its shutdown is slow."""
SLOW_BOOT_SHARE = 0.5
MAX_NAMES = 5


@dataclass
class RebootTimer(Measurement):
    """Times a reboot or power cut of a node with a login; for other faults, it does nothing."""

    judged_endings = (FaultEnding.COMPLETED, FaultEnding.ASSERTION_FAILED, FaultEnding.ABORTED)

    service_outages: ServiceOutageRecorder
    _login_s: float | None = None
    _times: RebootTimes | None = None
    _delays: list[RebootDelay] = field(default_factory=list)

    def on_fault_active(self) -> None:
        """Note when the node accepted a login again."""
        self._login_s = self.site.clock.monotonic() - self.drill.began_at - self.drill.downtime_s

    def on_reverted(self) -> None:
        """Read the times from the node's journal, and extend the wait by any delay."""
        drill = self.drill
        if self.site.twin or not isinstance(drill.fault, RebootFault):
            return
        node = drill.plan.target
        if drill.ending.awaits_recovery:
            self._times = self._measure(node)
            drill.reboot_delay_s = self._times.delay_s
            if self._times.delay_s:
                self.log.notice(self._describe(self._times))
        elif self._has_missed_boot(node) and drill.fault.has_rebooted(self.site, drill.plan):
            self._times = self._measure(node)

    def _has_missed_boot(self, node: str) -> bool:
        """Return whether the drill gave up waiting for a node whose journal it can read."""
        names = {judgement.name for judgement in self.log.verdicts}
        has_given_up = self._login_s is None and EngineVerdictReason.NO_EFFECT in names
        return has_given_up and node in self.drill.hosts.baselines

    def _measure(self, node: str) -> RebootTimes:
        budget_s = self.site.inventory.nodes[node].boot_budget
        shutdown, boot = self._read_journal(node)
        shutdown_s = shutdown.took_s if shutdown else 0.0
        logged_boot_s = (boot.gap_s or 0.0) + (boot.finished_s or 0.0) if boot else 0.0
        boot_s = max((self._login_s or 0.0) - shutdown_s, logged_boot_s)
        delay_s = 0.0
        if shutdown is not None:
            guests = [*guests_of(self.drill.hosts.baselines[node]).values()]
            stop_log = read_stop_log(self.site.runner, node) if guests else ""
            delays = find_shutdown_delays(shutdown, guests, stop_log)
            has_forced_stop = any(delay.is_forced_stop for delay in delays)
            if has_forced_stop or shutdown_s >= SLOW_SHUTDOWN_SHARE * budget_s:
                self._delays += delays
                delay_s += shutdown_s
        if boot_s >= SLOW_BOOT_SHARE * budget_s:
            self._delays += find_boot_delays(boot, boot_s) if boot else []
            delay_s += boot_s
        return RebootTimes(
            node=node,
            shutdown_s=shutdown_s if shutdown else None,
            boot_s=round(boot_s, 2),
            delay_s=round(delay_s, 2),
        )

    def _read_journal(self, node: str) -> tuple[ShutdownTimings | None, BootTimings | None]:
        """Return the node's last shutdown and its current boot, as far as they were logged."""
        if node not in self.drill.hosts.baselines:
            return None, None
        journal = past_boots(self.site, [node])[node].value
        boots = journal.boots if journal else ()
        shutdown = boots[-2].shutdown if len(boots) > 1 else None
        return shutdown, boots[-1] if boots else None

    def add_evidence(self, evidence: DrillEvidence) -> DrillEvidence:
        """Return the evidence with the times, from which invariants attribute a late recovery."""
        return replace(evidence, reboot=self._times)

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Fail once for everything that the reboot made late, and journal the times."""
        times = self._times
        if times is None:
            return
        warnings = []
        if late := [*dict.fromkeys(self._find_late(times))]:
            yield Judgement(
                name=EngineVerdictReason.SLOW_REBOOT,
                target=times.node,
                verdict=Verdict.FAIL,
                reason=f"{self._describe(times)}; back, but late: {join_first(late, MAX_NAMES)}",
                evidence=tuple(f"late: {name}" for name in late),
            ).with_fix(self._fix(self._delays))
        else:
            forced = (delay for delay in self._delays if delay.is_forced_stop)
            warnings = [append_fix(delay.text, self._fix([delay])) for delay in forced]
        if times.delay_s or times.shutdown_s is not None:
            RebootTimed(times=times.model_copy(update={"warnings": (*warnings,)})).write_to(
                self.log
            )

    def _find_late(self, times: RebootTimes) -> Iterator[str]:
        """Yield the names of what would have met its budget without the delay."""
        budget_s = self.site.inventory.nodes[times.node].boot_budget
        total_s = (times.shutdown_s or 0.0) + times.boot_s
        if self._login_s is None and times.explains(total_s, budget_s):
            yield times.node
        for judgement in self.log.verdicts:
            if judgement.caused_by == EngineVerdictReason.SLOW_REBOOT:
                yield judgement.target
        for host in self.service_outages.outages:
            for outage in host.services:
                if host.is_late_because_of(outage, times):
                    noun, _, name = outage.service.partition(" ")
                    yield name if noun == "guest" else f"{outage.service} on {host.host}"

    def _describe(self, times: RebootTimes) -> str:
        causes = ", and ".join(delay.text for delay in self._delays)
        return f"{times.describe()}: {causes}" if causes else times.describe()

    def _fix(self, delays: list[RebootDelay]) -> str:
        node = self.drill.plan.target
        fix = join_fixes(delay.fix for delay in delays) or Fix.advice(
            "", "journalctl -b -1 -n 50", "systemd-analyze critical-chain"
        )
        return for_login_of(node, self.site.inventory, Fix.parse(fix).on(node))
