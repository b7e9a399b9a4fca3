"""Invariants: conditions that must hold after a drill. Each module has one, as a pure function."""

from blackstart.drills.invariants.addresses_stable import addresses_stable
from blackstart.drills.invariants.alert_fires import alert_fires
from blackstart.drills.invariants.boot_order_as_predicted import boot_order_as_predicted
from blackstart.drills.invariants.containers_run import containers_run
from blackstart.drills.invariants.default_invariants import default_invariants
from blackstart.drills.invariants.dhcp_answers import dhcp_answers
from blackstart.drills.invariants.dns_stays_available import dns_stays_available
from blackstart.drills.invariants.guests_boot import guests_boot
from blackstart.drills.invariants.hosts_without_guests_boot import hosts_without_guests_boot
from blackstart.drills.invariants.k3s_nodes_ready import k3s_nodes_ready
from blackstart.drills.invariants.maas_answers import maas_answers
from blackstart.drills.invariants.mounts_answer import mounts_answer
from blackstart.drills.invariants.names_resolve import names_resolve
from blackstart.drills.invariants.no_oom_kills import no_oom_kills
from blackstart.drills.invariants.nothing_else_changed import nothing_else_changed
from blackstart.drills.invariants.reservations_kept import reservations_kept
from blackstart.drills.invariants.services_answer import services_answer
from blackstart.drills.invariants.virtual_addresses_held import virtual_addresses_held

__all__ = [
    "addresses_stable",
    "alert_fires",
    "boot_order_as_predicted",
    "containers_run",
    "default_invariants",
    "dhcp_answers",
    "dns_stays_available",
    "guests_boot",
    "hosts_without_guests_boot",
    "k3s_nodes_ready",
    "maas_answers",
    "mounts_answer",
    "names_resolve",
    "no_oom_kills",
    "nothing_else_changed",
    "reservations_kept",
    "services_answer",
    "virtual_addresses_held",
]
