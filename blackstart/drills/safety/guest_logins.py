"""Refuse a fault that would change a guest without a login. No waiver allows it.

The exception is a service fault or an OOM kill in a container that its node can enter.
"""

from blackstart.drills.faults.base import Fault, FaultPlan
from blackstart.drills.faults.on_host import HostFault
from blackstart.drills.faults.oom_kill import OomKillFault
from blackstart.drills.faults.service_base import ServiceFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Refusal
from blackstart.model.hypervisors.guest_access import login_advice, service_access_refusal
from blackstart.model.site.inventory import Inventory


def describe_missing_login(inventory: Inventory, fault: str, host: str, *, is_service: bool) -> str:
    """Return why a fault cannot make its changes on ``host``, or an empty string if it can."""
    guest = inventory.guests.get(host)
    if is_service or guest is None or guest.ssh:
        return service_access_refusal(inventory, host)
    return f"{fault} runs inside {host}, which has no ssh login; {login_advice(host)}"


def plan_with_login(site: SiteDrivers, fault: Fault) -> FaultPlan:
    """Plan a fault. Raises ``Refusal`` if it needs a login that its guest lacks.

    A simulation needs none; there, the guard ``no-login`` warns.
    """
    is_service = isinstance(fault, ServiceFault | OomKillFault)

    def require_login(host: str) -> None:
        refusal = describe_missing_login(site.inventory, fault.name, host, is_service=is_service)
        if refusal and not site.simulated:
            raise Refusal([refusal])

    if is_service or isinstance(fault, HostFault):
        require_login(fault.host(site) if isinstance(fault, HostFault) else fault.target)
    plan = fault.plan(site)
    require_login(plan.undo_host or "")
    return plan
