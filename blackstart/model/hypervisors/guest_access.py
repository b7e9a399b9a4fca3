"""Decide which guests without a login can be entered through their node."""

from blackstart.model.faults.parameters import UNITS
from blackstart.model.faults.table import kind_of
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, hypervisor_of
from blackstart.model.site.census import is_undeclared
from blackstart.model.site.inventory import Inventory


def entry_obstacle(inventory: Inventory, name: str) -> str:
    """Return why a guest's node cannot run commands in it, or an empty string if it can."""
    guest = inventory.guests[name]
    if not inventory.compare.enter_guests:
        return "`compare.enter_guests` is false"
    if hypervisor_of(inventory, guest.node).api == "libvirt" and _is_container(inventory, name):
        return "blackstart cannot enter a container through libvirt"
    if inventory.ssh_of(guest.node) is None:
        return f"neither has {guest.node}"
    return "" if guest.agent else "no guest agent"


def enterable_containers(inventory: Inventory) -> tuple[str, ...]:
    """Return the running container guests that have no login, but that their node can enter."""
    return tuple(
        name
        for name, guest in inventory.guests.items()
        if guest.running and not guest.ssh and not is_undeclared(guest)
        if _is_container(inventory, name) and not entry_obstacle(inventory, name)
    )


def consenting_containers(inventory: Inventory) -> tuple[str, ...]:
    """Return the enterable containers that consent to a fault of their services."""
    return tuple(
        name
        for name in enterable_containers(inventory)
        if any(UNITS in kind_of(fault).parameters for fault in inventory.may_break(name))
    )


def service_access_refusal(inventory: Inventory, host: str) -> str:
    """Return why a host's services cannot be drilled, if it is a guest that needs a login."""
    guest = inventory.guests.get(host)
    if guest is None or guest.ssh or host in enterable_containers(inventory):
        return ""
    is_container = _is_container(inventory, host)
    obstacle = entry_obstacle(inventory, host) if is_container else "is a virtual machine"
    return f"{host} has no ssh login, and {obstacle or 'is declared off'}; {login_advice(host)}"


def login_advice(guest: str) -> str:
    """Return the two ways to drill a guest that has no login."""
    return f"add `ssh: true` to guests.{guest}, or drill its reboot with test_guest_reboot[{guest}]"


def _is_container(inventory: Inventory, name: str) -> bool:
    return guest_id_and_tool(inventory, name).tool.kind == "lxc"
