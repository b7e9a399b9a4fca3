"""Select all the invariants that apply to an inventory.

An invariant without a target proves nothing, so it is left out here. A scenario that names such an
invariant explicitly gets an unproven result.
"""

from blackstart.drills.invariants.addresses_stable import addresses_stable
from blackstart.drills.invariants.base import Invariant
from blackstart.drills.invariants.containers_run import containers_run
from blackstart.drills.invariants.dhcp_answers import dhcp_answers
from blackstart.drills.invariants.guests_boot import guests_boot
from blackstart.drills.invariants.hosts_without_guests_boot import (
    hosts_without_guests_boot,
    plain_hosts,
)
from blackstart.drills.invariants.k3s_nodes_ready import k3s_nodes_ready
from blackstart.drills.invariants.maas_answers import maas_answers
from blackstart.drills.invariants.mounts_answer import mounts_answer
from blackstart.drills.invariants.names_resolve import names_resolve
from blackstart.drills.invariants.reservations_kept import reservations_kept
from blackstart.drills.invariants.services_answer import services_answer
from blackstart.drills.invariants.virtual_addresses_held import virtual_addresses_held
from blackstart.errors import scenario_error
from blackstart.model.network.maas_names import may_query_maas_names
from blackstart.model.site.inventory import Inventory

USAGE = "pass the inventory: default_invariants(drill.inventory)"


def default_invariants(inventory: Inventory) -> tuple[Invariant, ...]:
    """Return every standard invariant for which the inventory declares a target.

    Raises ``ScenarioError`` if the argument is not an inventory.
    """
    given: object = inventory
    if not isinstance(given, Inventory):
        shown = type(given).__name__
        raise scenario_error(f"default_invariants was given a {shown}; {USAGE}")
    declared: tuple[tuple[object, Invariant], ...] = (
        (any(guest.running for guest in inventory.guests.values()), guests_boot()),
        (plain_hosts(inventory), hosts_without_guests_boot()),
        (inventory.dns or may_query_maas_names(inventory), names_resolve()),
        (inventory.dhcp, dhcp_answers()),
        (reservations_kept().targets(inventory), reservations_kept()),
        (inventory.maas, maas_answers()),
        (inventory.mounts, mounts_answer()),
        (inventory.compose, containers_run()),
        (inventory.guests or addresses_stable().targets(inventory), addresses_stable()),
        (
            any(it.held_by for it in inventory.virtual_addresses.values()),
            virtual_addresses_held(),
        ),
        (inventory.services, services_answer()),
        (inventory.k3s, k3s_nodes_ready()),
    )
    return tuple(promise for something, promise in declared if something)
