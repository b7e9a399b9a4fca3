"""The base classes of the faults that restart, stop or kill a service."""

from abc import abstractmethod
from dataclasses import dataclass, field, replace

from blackstart.drills.faults.base import SERVED_PROTOCOLS, SERVICE, FaultPlan
from blackstart.drills.faults.on_host import HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.service_target import ServiceTarget
lazy from blackstart.drills.faults.restore.plan import with_side_effects
lazy from blackstart.observe.services.network import may_cut_network


@dataclass(frozen=True, eq=False)
class ServiceFault(HostFault):
    """A fault whose plan and undo include whatever goes down with its service.

    Attributes:
        served_protocols: What the service serves, if it was chosen for that.
        choice_notice: The sentence that says why it was chosen.
    """

    served_protocols: tuple[str, ...] = field(default=(), kw_only=True)
    choice_notice: str = field(default="", kw_only=True)

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the target, which stays up although its services may fail."""
        return (self.target,)

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Return the plan with its side effects. Raises ``DriverError``."""
        plan = super().plan(site)
        if self.served_protocols:
            plan = plan.with_parameters({SERVED_PROTOCOLS: [*self.served_protocols]})
            plan = plan.with_notice(self.choice_notice)
        return with_side_effects(site, plan, self.stopped_units(site))

    def stopped_units(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the units that the real event stops and starts. Raises ``DriverError``."""
        return ()


class SingleServiceFault(ServiceFault):
    """Declares its service in the plan, for the guards ``consent`` and ``out-of-band``."""

    @property
    @abstractmethod
    def service(self) -> ServiceTarget:
        """The unit or container to break."""

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Return the plan with its service. Raises ``DriverError``."""
        plan = super().plan(site)
        plan = plan.with_parameters({SERVICE: self.service.as_parameter()})
        if plan.needs_out_of_band:
            return plan
        cuts_network = may_cut_network(site, self.target, plan.stopped_services)
        return replace(plan, needs_out_of_band=cuts_network)
