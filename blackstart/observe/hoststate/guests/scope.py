"""Decide which of a hypervisor's guests are entered, given what the inventory declares."""

from dataclasses import dataclass
from typing import Any

from blackstart.model.hypervisors.guest_ids import find_declared_guest, libvirt_connection_of
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.site.census import is_undeclared
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.guests.model import GuestState

ENTERING_DISABLED = "`compare.enter_guests` is false"


@dataclass(frozen=True, slots=True)
class GuestInspectionScope:
    """The guests of one node. Unless it ``enters_declared`` ones, those have their own readers."""

    inventory: Inventory
    node: str
    enters_declared: bool = False

    @property
    def libvirt_uri(self) -> str:
        """The node's connection to libvirt, if that uses a socket other than the default one."""
        connection = libvirt_connection_of(self.inventory, self.node)
        return connection.uri if connection.socket else ""

    def annotate(self, guest: GuestState) -> GuestState:
        """Add a guest's declared name, who else reads it, and why it is not entered."""
        inventory, name = self.inventory, self._declared_name(guest)
        logins = hosts_with_login(inventory)
        nodes = (inventory.nodes[host] for host in {*logins} & {*inventory.nodes} - {self.node})
        addresses = guest.activity.addresses or ()
        has_login = name in logins or any(str(node.address) in addresses for node in nodes)
        should_run = not name or inventory.guests[name].running
        update: dict[str, Any] = {
            "declared_as": name,
            "is_temporary": guest.is_temporary or not should_run,
            "has_login": has_login,
            "has_reader": has_login or (bool(name) and not self.enters_declared),
            "not_entered": self._obstacle(guest),
        }
        if guest.manager == "libvirt" and guest.is_vm:
            update["libvirt_uri"] = self.libvirt_uri
        if not inventory.compare.enter_guests and not guest.is_vm:
            update["activity"] = guest.activity.model_copy(update={"ports": None})
        return guest.model_copy(update=update)

    def _declared_name(self, guest: GuestState) -> str:
        if self.node not in self.inventory.nodes:
            return ""
        ids = (int(guest.id),) if guest.manager == "proxmox" else (guest.id, guest.uuid)
        name = find_declared_guest(self.inventory, self.node, *ids)
        return "" if name is None or is_undeclared(self.inventory.guests[name]) else name

    def _obstacle(self, guest: GuestState) -> str:
        if not self.inventory.compare.enter_guests:
            return ENTERING_DISABLED
        if guest.manager == "libvirt" and not guest.is_vm:
            return "a container of libvirt is read only over ssh"
        if guest.is_windows:
            return "it does not run Linux"
        return "it has no guest agent" if guest.is_vm and guest.activity.agent is False else ""
