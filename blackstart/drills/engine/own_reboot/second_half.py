"""The second half: judge the reboot with the phases of every drill, from the revert on.

It runs no scenario, no guard and none of the owner's fixtures. Its only fault cannot be injected.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from pydantic import TypeAdapter

from blackstart.drills.engine.block_tracking import FaultContextState, FaultContextTracker
from blackstart.drills.engine.clock import InterruptibleClock
from blackstart.drills.engine.context import DrillContext, FaultEnding
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.bystanders import BystanderTimeoutFilter
from blackstart.drills.engine.measurements.dhcp_servers import DhcpServerReporter
from blackstart.drills.engine.measurements.earlier_losses import EarlierLossReporter
from blackstart.drills.engine.measurements.pods import PodOutageTimer
from blackstart.drills.engine.measurements.reboots import RebootTimer
from blackstart.drills.engine.measurements.resolvers import DnsOutageTimer
from blackstart.drills.engine.measurements.service_outages import ServiceOutageRecorder
from blackstart.drills.engine.measurements.still_down import StillDownReporter
from blackstart.drills.engine.measurements.suites import DrillTestSuiteRunner
from blackstart.drills.engine.own_reboot.boot_clock import RebootGap
from blackstart.drills.engine.own_reboot.checkpoint import RebootCheckpoint
from blackstart.drills.engine.own_reboot.logins import LoginComparer
from blackstart.drills.engine.run import DrillExecutor
from blackstart.drills.engine.site_lease import SiteLease
from blackstart.drills.engine.strength import FaultBlockDuration
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.reboot import RebootFault
from blackstart.drills.invariants.default_invariants import default_invariants
from blackstart.drills.safety.journal import ParsedDrillJournal
from blackstart.drills.safety.journal_steps import DrillResumed, FaultInjecting, FaultPlanned
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.outages.impact import impact
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.model.outages.subjects import subject
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.pace import normal_timeouts
from blackstart.predict.forecast.past_boots import BootTimings, ShutdownTimings
from blackstart.runtime.redaction import without_secrets

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
NOT_ORDERLY = (
    "{} has booted, but without the drill's orderly shutdown; it may have lost power or crashed"
)


class FinishedReboot(RebootFault):
    """A reboot that has already happened."""

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:  # noqa: ARG002 - overrides
        """Raise ``Rejected``, so that no mistake can cause a boot loop."""
        raise Rejected("the second half of a drill injects no fault")


@dataclass
class OwnRebootTimer(RebootTimer):
    """Times the reboot by the gap between the halves, and joins the probes' samples across it."""

    gap: RebootGap | None = None
    _network_ready_s: float | None = None

    def _read_journal(self, node: str) -> tuple[ShutdownTimings | None, BootTimings | None]:
        shutdown, boot = super()._read_journal(node)
        if boot is None or self.gap is None or self.gap.shutdown_s is None:
            return None, None
        self._network_ready_s = boot.network_ready_s
        shutdown = shutdown or ShutdownTimings(took_s=0.0)
        return (
            shutdown.model_copy(update={"took_s": self.gap.shutdown_s}),
            boot.model_copy(update={"gap_s": self.gap.firmware_s}),
        )

    def on_probe_wait_end(self) -> None:
        """Stop the probes, and add what is known about the time before they started."""
        probes = self.drill.probes
        stored = (self.log.directory / "samples.json").read_bytes()
        earlier = TypeAdapter(list[ProbeSeries]).validate_json(stored)
        before = {series.probe: series.samples for series in earlier}
        probes.stop()
        probes.series = tuple(
            series.resuming((*before.get(series.probe, ()), *self._inferred_samples(series)))
            for series in probes.series
        )
        probes.save()

    def _inferred_samples(self, series: ProbeSeries) -> Iterator[ProbeSample]:
        """Yield that a subject was down when the boot began, and when the node's network was up."""
        drill, node = self.drill, self.drill.plan.target
        if self.gap is None or not series.samples:
            return
        if impact(drill.plan, self.site.inventory, drill.before).includes(series.subject):
            yield ProbeSample(at=self.gap.boot_began_at, ok=False, detail=f"{node} began to boot")
        if series.subject == subject("node", node) and self._network_ready_s is not None:
            ready_at = self.gap.boot_began_at + self._network_ready_s
            if ready_at < series.samples[0].at and series.samples[0].ok:
                yield ProbeSample(at=ready_at, ok=True, detail="its network was configured")


class SecondHalfExecutor(DrillExecutor):
    """Runs the phases of a drill whose reboot is over."""

    def __init__(
        self, drill: DrillContext, measurements: list[Measurement], gap: RebootGap
    ) -> None:
        super().__init__(drill, measurements)
        self._gap = gap

    def _arm(self) -> None:
        """Start the probes; the first half has recorded the plan."""
        self._fault_context.enter_context(normal_timeouts())
        self._needs_rollback = True
        self.drill.ending = FaultEnding.ABORTED
        self.drill.probes.start()

    def _inject(self) -> bool:
        """Record the evidence of the reboot. Return false, so that no follow-up fault runs."""
        node = self.drill.plan.target
        old_id, new_id = self.drill.plan.boot_id_before, BOOT_ID.read_text().strip()
        has_booted = new_id != old_id
        if has_booted and self._gap.shutdown_s is None:
            self.log.record_unproven(
                EngineVerdictReason.INTERRUPTED, node, NOT_ORDERLY.format(node)
            )
        else:
            change = f"became {new_id}" if has_booted else "has not changed"
            self._proofs.record_effect(FaultConfirmation(has_booted, f"boot ID {old_id} {change}"))
        return False


def run_second_half(  # noqa: PLR0913
    site: SiteDrivers,
    options: DrillOptions,
    log: DrillLogWriter,
    *,
    journal: ParsedDrillJournal,
    before: SiteFacts,
    checkpoint: RebootCheckpoint,
    gap: RebootGap,
) -> None:
    """Judge the drill that ``journal`` has so far, and write its verdict. The site is locked."""
    DrillResumed(shutdown_s=gap.shutdown_s, firmware_s=gap.firmware_s).write_to(log)
    clock, read_facts = InterruptibleClock(site.clock), site.facts
    drill = DrillContext(
        replace(site, clock=clock, report_wait=log.waiting, facts=lambda: _as_stored(read_facts())),
        options,
        log,
        clock,
        SiteLease(site, options, log),
        (FinishedReboot(checkpoint.node),),
        FaultBlockDuration(),
        plans=(journal.all(FaultPlanned)[0].plan.parse(),),
    )
    injection = journal.all(FaultInjecting)[0]
    drill.before, drill.began_at, drill.began_wall = before, injection.at, injection.wall
    drill.hosts.restore(checkpoint.hosts)
    outages = ServiceOutageRecorder(drill, PodOutageTimer(drill), DnsOutageTimer(drill))
    measurements = [
        DhcpServerReporter(drill),
        outages,
        DrillTestSuiteRunner(drill, dict(checkpoint.suites)),
        LoginComparer(drill, checkpoint.logins),
        EarlierLossReporter(drill),
        BystanderTimeoutFilter(drill),
        StillDownReporter(drill),
        OwnRebootTimer(drill, outages, gap=gap),  # last, because it stops the probes
    ]
    executor = SecondHalfExecutor(drill, measurements, gap)
    block = FaultContextState(options.test, has_custom_code=False)
    try:
        for _ in executor.run(FaultContextTracker(), block, default_invariants(site.inventory)):
            pass
    finally:
        executor.ensure_reverted()


def _as_stored(facts: SiteFacts) -> SiteFacts:
    """Mask the facts like the stored ones, so that a masked secret is not seen as a change."""
    document = facts.model_dump(mode="json")
    masked = without_secrets(document)
    return facts if masked == document else SiteFacts.model_validate(masked)
