"""Restart, once, each service that a fault broke and that is still broken.

The cause of a loss is restarted first, and then whatever depends on it and has not followed.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Self

from blackstart.drills.engine.context import DrillComponent, DrillContext
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.faults.reminder import wait_reporter
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.linux.systemd import quote_units
from blackstart.model.faults.service_target import service_label
from blackstart.model.results.fixes import is_repair
from blackstart.model.site.consent_entry import Consent
from blackstart.observe.hoststate.changes import PROCESS_PARTS
from blackstart.observe.hoststate.clients.names import STUCK_RESOLVER
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
    services_of,
)
from blackstart.observe.hoststate.diagnosing.down_services import (
    has_standby,
    is_of_stuck_client,
    needs_restart,
)
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.service_fixes import restart_fix
from blackstart.observe.services.choice import RESTART, is_excluded
from blackstart.observe.services.collect import read_services
from blackstart.observe.services.consent import find_unlisted
from blackstart.observe.services.effects import stopped_wants, taken_along, why_not_restorable
from blackstart.observe.services.model import HostService, HostServices
from blackstart.observe.services.names import MAINTENANCE
from blackstart.observe.services.protected import is_database, protected_class
from blackstart.pace import paced

RESTART_TIMEOUT_S = paced(120.0)
RECOVERY_S = paced(90.0)
"""Seconds to wait after a restart; a service that is visibly starting gets longer."""


@dataclass
class BrokenServiceRestarter(DrillComponent):
    """The last part of a drill's undo.

    Attributes:
        services: What each host runs.
        broken: The host and name of each service that may be restarted if it is still broken.
        started: The host and key of each service that the undo has started already.
    """

    services: Mapping[str, HostServices]
    broken: set[tuple[str, str]]
    started: set[tuple[str, str]]

    def run(self) -> None:
        """Restart the services that a new read still shows as broken, and wait for the result."""
        states, report = self.drill.hosts, wait_reporter(self.drill.clock, self.log.waiting)
        states.reread({host for host, _ in self._find_restarts()}, 0.0, report)
        while restarts := self._find_restarts():
            for (host, service), command in restarts.items():
                self.drill.clock.raise_if_aborted()
                self._restart(host, service, command)
            states.reread({host for host, _ in restarts}, RECOVERY_S, report)

    def _restart(self, host: str, service: HostService, command: str) -> None:
        label = f"{service_label(service.key)} on {host}"
        self.started.add((host, service.key))
        self.log.write("fault.restarting", host=host, service=service.key)
        self.log.waiting(f"restarting {label}, which the fault has broken")
        if service.kind == "unit":  # it may have reached its start limit
            command = f"systemctl reset-failed {quote_units(service.name)}; {command}"
        self.drill.clock.mark_progress(RESTART_TIMEOUT_S)
        with suppress(DriverError):  # the next read shows the result
            if self.drill.hosts.runner_of(host).run(host, command, timeout_s=RESTART_TIMEOUT_S).ok:
                FaultRollbackRunner(self.site, self.log, self.log.note).report_started([label])

    def _find_restarts(self) -> dict[tuple[str, HostService], str]:
        """Return the command of each restart that is needed and safe, by its host and service."""
        restarts = {}
        for result, loss in self._losses_to_repair():
            service = self._find_service(result, loss)
            if service is None or (result.host, service.key) in self.started:
                continue
            owner = service.name if service.kind == "unit" else owner_of(loss.problem)
            fix = restart_fix(owner, result.before, result.after)
            if is_repair(fix) and self._may_restart(result, loss, service):
                restarts[result.host, service] = fix.data.command_line
        return restarts

    def _losses_to_repair(self) -> Iterator[tuple[RecoveryAssessment, CauseWithRegressions]]:
        """Yield the losses of the ``broken`` services. Their consequences count as broken too."""
        for host, result in self.drill.hosts.latest_results().items():
            for loss in result.losses if host in self.services else ():
                is_stuck_resolver = (
                    loss.problem.kind == STUCK_RESOLVER and self.drill.plan.internet_cut
                )
                if is_stuck_resolver or (host, owner_of(loss.problem)) in self.broken:
                    self.broken.update((host, owner_of(other)) for other in loss.consequences)
                    if needs_restart(loss, result.after):
                        yield result, loss

    def _find_service(
        self, result: RecoveryAssessment, loss: CauseWithRegressions
    ) -> HostService | None:
        """Return the service of a loss; for a container that a unit runs, that unit."""
        services, names = self.services[result.host], services_of([loss.problem], result.before)
        kind = "container" if owner_of(loss.problem).startswith("container ") else "unit"
        for service in services.running:
            if service.name in names and service.kind == kind and service.manager != "kubelet":
                return services.find(service.runner) if service.runner else service
        return None

    def _may_restart(
        self, result: RecoveryAssessment, loss: CauseWithRegressions, service: HostService
    ) -> bool:
        """Return whether the undo's exceptions allow a restart, with all that it takes along."""
        host, services = result.host, self.services[result.host]
        restarted = [service, *taken_along(services, service)]
        wanted = (services.by_key[key] for key in stopped_wants(services, restarted))
        lost_names = services_of(loss.consequences, result.before)
        lost = (other for other in services.running if other.name in lost_names)
        affected = (*restarted, *wanted, *lost)
        if any(is_excluded(self.site.inventory, host, other) for other in affected):
            return False
        if has_standby(result.before) and any(map(is_database, restarted)):
            return False
        plans = (plan for plan in self.drill.plans[1:] if plan.target == host)
        consented = {key for plan in plans for key in plan.stopped_services}
        for other in restarted:
            # A protected service that has stopped may be started, but no running one interrupted.
            protection = None if other.key in consented else protected_class(other)
            has_stopped = other is service and loss.problem.part in PROCESS_PARTS
            is_protected = protection == MAINTENANCE or (protection and not has_stopped)
            if is_protected or why_not_restorable(services, other):
                return False
        return True


class StuckClientRestarter(BrokenServiceRestarter):
    """Restarts a client only if its host's consent to ``service-restart`` covers it."""

    @classmethod
    def for_drill(cls, drill: DrillContext) -> Self:
        """Return the restarter for the clients that a drill has left without their servers."""
        services, clients = {}, set[tuple[str, str]]()
        for host, result in drill.hosts.latest_results().items():
            problems = filter(is_of_stuck_client, (loss.problem for loss in result.losses))
            owners = {(host, problem.owner) for problem in problems}
            if owners and _restart_consent(drill.site, host):
                with suppress(DriverError):  # they are listed as still down
                    services[host] = read_services(drill.hosts.runner_of(host), host)
                    clients |= owners
        return cls(drill, services, clients, set())

    def _may_restart(
        self, result: RecoveryAssessment, loss: CauseWithRegressions, service: HostService
    ) -> bool:
        host, consent = result.host, _restart_consent(self.site, result.host)
        if consent is None or not super()._may_restart(result, loss, service):
            return False
        return find_unlisted(self.services[host], consent.units, RESTART, [service], ()) is None


def _restart_consent(site: SiteDrivers, host: str) -> Consent | None:
    inventory, today = site.inventory, datetime.fromtimestamp(site.clock.wall(), UTC).date()
    is_machine = host in inventory.nodes or host in inventory.guests
    consent = inventory.may_break(host).get(RESTART) if is_machine else None
    return consent if consent and today <= consent.until else None
