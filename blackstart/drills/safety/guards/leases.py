"""The part of ``own-path`` that keeps an outage of DHCP from preventing its own undo."""

from collections.abc import Iterator

from blackstart.drills.safety.guards.base import SafetyGuardContext
from blackstart.model.site.hosting import maas_hosts
from blackstart.model.snapshots.precondition_facts import LocalMachineFacts
from blackstart.observe.collect.dhcp_clients import read_maas_backends


def refuse_leased_undo(request: SafetyGuardContext, here: LocalMachineFacts) -> str | None:
    """Return a refusal if a machine that the undo needs would lose its lease.

    Raises ``DriverError``.
    """
    plan, inventory = request.plan, request.site.inventory
    if plan.lease_clients is None or request.is_outlook:
        return None
    server = request.facts.dhcp.get(plan.target)
    machines = inventory.nodes | inventory.guests
    names = {str(machine.address): name for name, machine in machines.items()}
    for role, address in _needed_addresses(request, here):
        if address in names:
            is_leased = names[address] in request.lease_clients
        else:
            is_leased = server is not None and bool(server.assigns(address))
        if is_leased:
            return (
                f"the undo needs {role}, whose address {address} is assigned by the DHCP server "
                f"on {plan.target} and may expire first; configure it statically, and if it is "
                "static already, pass --waive own-path=REASON"
            )
    return None


def _needed_addresses(
    request: SafetyGuardContext, here: LocalMachineFacts
) -> Iterator[tuple[str, str]]:
    target, inventory = request.plan.target, request.site.inventory
    yield target, str((inventory.nodes | inventory.guests)[target].address)
    yield from (("this computer", str(address)) for address in here.addresses)
    # A rack controller gets dhcpd's configuration from its region each time it starts.
    controllers = maas_hosts(inventory)
    if target in controllers:
        for host in filter(inventory.ssh_of, controllers):
            yield from read_maas_backends(request.site.runner, host)
