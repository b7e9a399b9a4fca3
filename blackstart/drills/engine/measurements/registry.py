"""The measurements of every drill. To add one, subclass ``Measurement`` and list it here."""

from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.measurements.automounts import AutomountProbeSuspender
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.bystanders import BystanderTimeoutFilter
from blackstart.drills.engine.measurements.consoles import ConsoleRecorder
from blackstart.drills.engine.measurements.dhcp_servers import DhcpServerReporter
from blackstart.drills.engine.measurements.earlier_losses import EarlierLossReporter
from blackstart.drills.engine.measurements.failover import FailoverObserver
from blackstart.drills.engine.measurements.forecast import ForecastRecorder
from blackstart.drills.engine.measurements.leases import DhcpLeaseObserver
from blackstart.drills.engine.measurements.memory import MemorySampler
from blackstart.drills.engine.measurements.monitors import DrillMonitoringReader
from blackstart.drills.engine.measurements.offline.observer import OfflineObserver
from blackstart.drills.engine.measurements.pods import PodOutageTimer
from blackstart.drills.engine.measurements.reboots import RebootTimer
from blackstart.drills.engine.measurements.reservations import RefusedRenewalObserver
from blackstart.drills.engine.measurements.resolvers import DnsOutageTimer
from blackstart.drills.engine.measurements.service_outages import ServiceOutageRecorder
from blackstart.drills.engine.measurements.share_clients import ShareClientCoverage
from blackstart.drills.engine.measurements.still_down import StillDownReporter
from blackstart.drills.engine.measurements.suites import DrillTestSuiteRunner
from blackstart.drills.engine.measurements.workloads import DrillWorkloads


def create_measurements(drill: DrillContext) -> list[Measurement]:
    """Return a drill's measurements. Their hooks run in this order, and ``close`` in reverse."""
    if drill.reboots_own_machine:  # no other measurement can outlive this process
        return [DrillTestSuiteRunner(drill), ForecastRecorder(drill)]
    pods = PodOutageTimer(drill)
    resolvers = DnsOutageTimer(drill)
    service_outages = ServiceOutageRecorder(drill, pods, resolvers)
    return [
        ConsoleRecorder(drill),
        OfflineObserver(drill),
        ShareClientCoverage(drill),
        DhcpServerReporter(drill),
        DhcpLeaseObserver(drill),
        RefusedRenewalObserver(drill),
        service_outages,
        RebootTimer(drill, service_outages),
        DrillMonitoringReader(drill, service_outages),
        DrillTestSuiteRunner(drill),
        AutomountProbeSuspender(drill),  # after the suites, which may trigger a mount
        FailoverObserver(drill),
        MemorySampler(drill),
        pods,
        resolvers,
        DrillWorkloads(drill),
        EarlierLossReporter(drill),
        BystanderTimeoutFilter(drill),  # after everything that judges the samples
        StillDownReporter(drill),  # after the offline observer, which may restart services
        ForecastRecorder(drill),  # last, to score the samples without those of the workloads
    ]
