"""Journal the outage of each compared service, from the hosts' reads and from probes."""

from dataclasses import dataclass

from blackstart.drills.engine.measurements.base import Measurement, Recovery
from blackstart.drills.engine.measurements.pods import PodOutageTimer
from blackstart.drills.engine.measurements.resolvers import DnsOutageTimer
from blackstart.drills.faults.base import FaultReversibility
from blackstart.drills.safety.journal_steps import ResolversTimed, ServicesTimed
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.service_outages import HostOutages
from blackstart.observe.hoststate.changes_builder import display_name


@dataclass
class ServiceOutageRecorder(Measurement):
    """Combines the times from the hosts' reads with those of the pods and the resolvers."""

    pods: PodOutageTimer
    resolvers: DnsOutageTimer
    last_return_s: float = 0.0
    """The seconds from the injection until the last service was back."""
    outages: tuple[HostOutages, ...] = ()
    _active_s: float | None = None

    def on_fault_active(self) -> None:
        """Note when a fault that lasts until its undo had stopped its services."""
        plan = self.drill.plan
        if plan.reversibility is FaultReversibility.REVERSIBLE and not kind_of(plan.fault).kills:
            self._active_s = round(self.site.clock.monotonic() - self.drill.began_at, 1)

    def _with_proven_stop(self, host: HostOutages) -> HostOutages:
        """Let the outage of each stopped service begin no later than the fault's proof."""
        plan = self.drill.plan
        if self._active_s is None or host.host != plan.target:
            return host
        stopped = {*map(display_name, plan.targeted_services)}
        services = tuple(
            outage.model_copy(update={"down_s": min(outage.down_s, self._active_s)})
            if outage.service in stopped
            else outage
            for outage in host.services
        )
        return host.model_copy(update={"services": services})

    def wait(self, recovery: Recovery) -> None:
        """Wait for the resolvers, and journal all outages. The timing of twins means nothing."""
        drill = self.drill
        if self.site.twin:
            return
        self.resolvers.wait_until_back(recovery.machine_deadlines)
        read_outages = drill.hosts.timer.outages(
            {drill.plan.target, *drill.blast_radius},
            drill.began_at,
            drill.downtime_s,
            drill.plan.extra_downtime_s,
            drill.follow_ups.dhcp_clients,
            interrupted={drill.plan.target: drill.plan.targeted_services},
        )
        outages = [
            *self.resolvers.add_to(self.pods.refine(map(self._with_proven_stop, read_outages)))
        ]
        self.outages = tuple(outages)
        times = (service.upper_s or 0.0 for host in outages for service in host.services)
        self.last_return_s = max(times, default=0.0)
        if outages:
            ServicesTimed(hosts=outages).write_to(self.log)
        if resolvers := [*self.resolvers.outages(outages)]:
            ResolversTimed(resolvers=resolvers).write_to(self.log)
