"""Restart or stop whatever serves DNS or DHCP at the addresses that the inventory declares."""

from dataclasses import dataclass, replace
from typing import NoReturn

from blackstart.drills.faults.base import Fault, FaultPlan
from blackstart.drills.faults.dhcp_outage import (
    ContainerDhcpOutageFault,
    DhcpOutageFault,
    UnitDhcpOutageFault,
)
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drills.faults.service import ServiceRestartFault
from blackstart.drills.faults.service_base import ServiceFault
from blackstart.drills.faults.service_container import (
    ContainerRestartFault,
    ContainerStopFault,
    PodmanRestartFault,
)
from blackstart.drills.faults.service_stop import ServiceStopFault
from blackstart.drills.faults.service_target import RETURN_S
from blackstart.drills.faults.service_unit import UnitRestartFault, UnitStopFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Refusal, Rejected, scenario_error
from blackstart.linux.systemd import parse_blocks, quote_units
from blackstart.model.faults.service_target import ServerProtocol, ServiceTarget
from blackstart.model.hosts.service_units import SERVER_UNITS
from blackstart.model.hypervisors.guest_access import service_access_refusal
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.site.hosting import server_addresses
from blackstart.observe.services.roles import units_allowed_by_role
lazy from blackstart.drills.faults.service_pod import PodRestartFault
lazy from blackstart.drills.faults.units import first_active_unit
lazy from blackstart.observe.services.servers import PORTS, NetworkServer, ServerLocator

RESTART = "service-restart"


@dataclass(frozen=True)
class ServerFault(UndoStepReverter):
    """Stands for the fault that fits a server, until the drill has found that server."""

    target: str
    protocol: ServerProtocol
    name: str
    refusal: str = "the server has not been looked for"

    def adapt_to_target(self, site: SiteDrivers) -> Fault:
        """Return the fault for the server, which may be on another host, or one that refuses."""
        title = self.protocol.upper()
        try:
            server = self._find_server(site)
            fault = self._fault_for(site, server)
        except DriverError as error:
            return replace(
                self, refusal=f"cannot drill the {title} server of {self.target}: {error}"
            )
        notice = f"the {title} server is {server}"
        if not site.lists_services:
            notice = (
                f"the simulation assumes that {notice}; a real drill finds the one that answers"
            )
        protocols = {self.protocol, "dhcp"} if server.serves_dhcp else {self.protocol}
        return replace(fault, served_protocols=tuple(sorted(protocols)), choice_notice=notice)

    def _find_server(self, site: SiteDrivers) -> NetworkServer:
        inventory = site.inventory
        if not site.lists_services:
            unit = first_active_unit(site, self.target, SERVER_UNITS[self.protocol])
            return NetworkServer(ServiceTarget(self.target, unit, "unit"))
        machines = {
            name: str(machine.address)
            for name, machine in (inventory.nodes | inventory.guests).items()
        }
        refusals = {name: service_access_refusal(inventory, name) for name in inventory.guests}
        locator = ServerLocator(site.runner, machines, hosts_with_login(inventory), refusals)
        addresses = server_addresses(inventory, self.protocol, self.target)
        return locator.find(self.target, addresses, PORTS[self.protocol])

    def _fault_for(self, site: SiteDrivers, server: NetworkServer) -> ServiceFault:
        """Return the fault for a kind of server. Raises ``Rejected`` if there is none."""
        host = server.service.host
        name = server.service.name
        kind = server.service.kind
        is_dhcp = self.protocol == "dhcp"
        if kind == "unit":
            return self._fault_for_unit(site, server)
        if kind == "container" and self.name == RESTART:
            return ContainerRestartFault(host, name, RETURN_S)
        if kind == "container":
            return (ContainerDhcpOutageFault if is_dhcp else ContainerStopFault)(host, name)
        if self.name != RESTART:
            raise Rejected(f"it is {server}; only a unit or a Docker container can be kept down")
        if server.pod is None:
            return PodmanRestartFault(host, name, RETURN_S)
        if not server.pod.is_always_restarted:
            raise Rejected(
                f"it is {server}, which the kubelet might not start again: no Deployment, "
                "DaemonSet or StatefulSet owns its pod"
            )
        return PodRestartFault(host, server.pod)

    def _fault_for_unit(self, site: SiteDrivers, server: NetworkServer) -> ServiceFault:
        """Return a fault that needs ``units:``, unless the host's role allows the unit."""
        host = server.service.host
        units = (server.service.name,)
        is_dhcp = self.protocol == "dhcp"
        allowed = units_allowed_by_role(site.inventory, host, self.name, units)
        if not allowed.isdisjoint(SERVER_UNITS[self.protocol]) or not site.lists_services:
            stop = DhcpOutageFault if is_dhcp else ServiceStopFault
            return (ServiceRestartFault if self.name == RESTART else stop)(host, units)
        _require_stop_with_unit(site, server)
        listed_stop = UnitDhcpOutageFault if is_dhcp else UnitStopFault
        return (UnitRestartFault if self.name == RESTART else listed_stop)(host, units)

    def plan(self, site: SiteDrivers) -> NoReturn:
        """Raise ``Refusal``, because no server was found."""
        raise Refusal([self.refusal])

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> NoReturn:
        """Raise ``Refusal``, as ``plan`` does."""
        self.plan(site)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> NoReturn:
        """Raise ``Refusal``, as ``plan`` does."""
        self.plan(site)


def _require_stop_with_unit(site: SiteDrivers, server: NetworkServer) -> None:
    """Raise ``Rejected`` if a server would outlive its unit, as those of libvirt and cron do."""
    command = f"systemctl show --property=KillMode,MainPID {quote_units(server.service.name)}"
    result = site.runner.run(server.service.host, command, timeout_s=LOOK_TIMEOUT_S)
    for unit in parse_blocks(result.stdout.splitlines()):
        is_child = unit.get("MainPID") not in {"0", *server.pids}
        if is_child and unit.get("KillMode") == "process":
            raise Rejected(f"it is a child of {server}, whose stop ends only the main process")


def _server_fault(host: str, protocol: ServerProtocol, name: str) -> ServerFault:
    if protocol not in PORTS:
        raise scenario_error(f"{protocol!r} is not a kind of server; write 'dns' or 'dhcp'")
    return ServerFault(host, protocol, name)


def restart_server(host: str, protocol: ServerProtocol) -> Fault:
    """Restart the unit, container or pod that answers as a host's ``dns`` or ``dhcp`` server."""
    return _server_fault(host, protocol, RESTART)


def stop_server(host: str, protocol: ServerProtocol) -> Fault:
    """Stop the unit or container that answers as a host's ``dns`` or ``dhcp`` server.

    By default, a DHCP server stays down until all leases have expired.
    """
    return _server_fault(host, protocol, "service-stop")
