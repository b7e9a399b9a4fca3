"""The registry of hypervisor drivers, and one ``GuestControl`` for all hypervisors of a site."""

from collections.abc import Mapping

from blackstart.drivers.agentless import AgentlessGuestControl
from blackstart.drivers.base import GuestControl
from blackstart.drivers.hypervisor import (
    DriverDependencies,
    HypervisorDriver,
    HypervisorDriverSet,
    SshHypervisorDriver,
)
from blackstart.drivers.incus.driver import IncusDriver
from blackstart.drivers.libvirt.driver import LibvirtDriver
from blackstart.drivers.null_drivers import NullGuestControl
from blackstart.drivers.proxmox.hypervisor import ProxmoxDriver
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.hypervisors.guest_ids import guests_on_hypervisor, hypervisor_of
from blackstart.model.hypervisors.guest_tools import WITHOUT_API, Api
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts, unknown_record
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.model.values.observed import Record
from blackstart.pace import paced

DRIVERS: Mapping[Api, HypervisorDriver] = {
    it.api: it for it in (ProxmoxDriver(), LibvirtDriver(), IncusDriver())
}
OVER_SSH: Mapping[Api, SshHypervisorDriver[Record]] = {
    api: it for api, it in DRIVERS.items() if isinstance(it, SshHypervisorDriver)
}
OBSERVE_S = paced(45.0)
"""The timeout for observing all guests; longer than that of any single driver."""


def ssh_driver_of(inventory: Inventory, host: str) -> SshHypervisorDriver[Record] | None:
    """Return the driver of a node whose hypervisor is managed over ssh, else ``None``."""
    return OVER_SSH.get(hypervisor_of(inventory, host).api)


def connect_all(wires: DriverDependencies) -> HypervisorDriverSet:
    """Combine all hypervisors of a site. Guests that none of them controls get unknown facts."""
    inventory = wires.inventory
    connected = {api: it for api, driver in DRIVERS.items() if (it := driver.connect(wires))}
    absent = NullGuestControl(guests_on_hypervisor(inventory, WITHOUT_API))
    if not connected:
        return HypervisorDriverSet(absent)
    controls = {WITHOUT_API: absent, **{api: it.guests for api, it in connected.items()}}
    guests = GuestControlRouter(inventory, controls) if len(controls) > 1 else controls[WITHOUT_API]
    cluster = next((it.cluster for it in connected.values() if it.cluster), None)
    return HypervisorDriverSet(AgentlessGuestControl(inventory, guests, wires.runner), cluster)


class GuestControlRouter:
    """A ``GuestControl`` that routes each call to the driver of the node's hypervisor."""

    def __init__(self, inventory: Inventory, controls: Mapping[Api, GuestControl]) -> None:
        self._inventory = inventory
        self._controls = controls

    def observe(self) -> Mapping[str, GuestFacts]:
        """Return the facts of every declared guest, querying all hypervisors in parallel."""
        looks = {api: control.observe for api, control in self._controls.items()}
        answers = gather(looks, workers=len(looks), timeout_s=OBSERVE_S)
        found: dict[str, GuestFacts] = {}
        for name, guest in self._inventory.guests.items():
            answer = answers[hypervisor_of(self._inventory, guest.node).api]
            found[name] = (
                unknown_record(GuestFacts, "hypervisor", answer)
                if isinstance(answer, DriverError)
                else answer[name]
            )
        return found

    def status(self, guest: str) -> str:
        """Return the guest's status from its hypervisor. Raises ``DriverError``."""
        return self._control_for_guest(guest).status(guest)

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Return the guest's uptime and memory from its hypervisor. Raises ``DriverError``."""
        return self._control_for_guest(guest).uptime_and_memory(guest)

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Reboot the guest through its hypervisor. Raises ``DriverError``."""
        return self._control_for_guest(guest).reboot(guest, timeout_s=timeout_s)

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Ask the node's hypervisor whether it has started its guests. Raises ``DriverError``."""
        return self._control_for_node(node).has_finished_autostart(node, since_wall)

    def _control_for_guest(self, guest: str) -> GuestControl:
        declared = self._inventory.guests.get(guest)
        return self._control_for_node(declared.node if declared is not None else "")

    def _control_for_node(self, node: str) -> GuestControl:
        return self._controls[hypervisor_of(self._inventory, node).api]
