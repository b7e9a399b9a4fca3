"""Track the guests and containers that the inventory does not declare through a drill.

Guests on a node that goes down are part of the blast radius, and must be running again afterwards.
They have no probe, so their node is queried before and after the fault.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace

from blackstart.drills.engine.steady_state import make_ha_start_predicate
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.guest_ids import (
    find_declared_guest,
    guest_id_scope,
    hypervisor_of,
    nodes_with_hypervisor_api,
)
from blackstart.model.hypervisors.guest_tools import GuestId
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.differences import guest_boot_signs
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.observe.hoststate.guests.compare import compared_ids, guests_of
from blackstart.observe.hoststate.model import HostState
from blackstart.pace import paced
lazy from blackstart.drills.faults.running_guests import refuse_transient_guests, running_guests

RUNS, DOWN = "runs", "does not run"
BOUND_S = paced(300.0)
"""Seconds that undeclared guests get to come back: the default budget of a guest."""
POLL_S = 5.0


def add_running_guests_to_plan(site: SiteDrivers, plan: FaultPlan) -> FaultPlan:
    """Return the plan with the guests that may go down added to its blast radius.

    These are the running guests of the nodes in ``nodes_down``, and the guests that the undo
    starts. Raises ``DriverError`` if a node cannot be queried, or has a transient guest that would
    be lost.
    """
    inventory = site.inventory
    radius = list(plan.blast_radius)
    undeclared = []
    for action in plan.undo:
        if isinstance(action, StartGuestStep):
            declared = find_declared_guest(inventory, undo_host(plan), action.vmid)
            radius.append(declared or _undeclared_guest_label(action.vmid))
    for node in nodes_with_hypervisor_api(inventory, plan.nodes_down):
        guests = running_guests(site, node)
        refuse_transient_guests(node, guests)
        for guest in guests:
            declared = find_declared_guest(inventory, node, *guest.ids)
            radius.append(declared or _undeclared_guest_label(guest.id, guest.name))
            undeclared += [] if declared else [f"{node}/{guest.id}"]
    plan = replace(plan, blast_radius=tuple(dict.fromkeys(radius)))
    return plan.with_undeclared_guests(undeclared) if undeclared else plan


def with_undeclared_guests_before(
    inventory: Inventory, facts: SiteFacts, plans: Iterable[FaultPlan]
) -> SiteFacts:
    """Return the facts with the running undeclared guests of all nodes recorded."""
    keys = {key for plan in plans for key in plan.undeclared_guests}
    # The guests of other nodes must survive, too.
    keys |= {
        key for key, guest in facts.undeclared_guests.items() if guest.status.value == "running"
    }
    states = {
        key: Observed[str](value=RUNS, source=_guest_list_source(inventory, key))
        for key in sorted(keys)
    }
    return facts.model_copy(update={"undeclared_guest_states": states})


def with_undeclared_guests_after(
    site: SiteDrivers, before: SiteFacts, after: SiteFacts
) -> SiteFacts:
    """Return ``after`` with the current state of the undeclared guests that ran before."""
    if not before.undeclared_guest_states:
        return after
    return after.model_copy(
        update={"undeclared_guest_states": _read_guest_states(site, before.undeclared_guest_states)}
    )


def with_undeclared_containers(
    inventory: Inventory, facts: SiteFacts, states: Mapping[str, HostState | None]
) -> SiteFacts:
    """Return the facts with the containers outside ``compose:`` that each host's state lists."""
    listings = {}
    for host, state in states.items():
        if state is None or state.containers.value is None:
            continue
        declared = {
            (container.service, container.image)
            for name, project in facts.compose.items()
            if inventory.compose[name].host == host
            for container in project.containers.value or ()
        }
        names = [
            container.name
            for key, container in state.containers.value.items()
            if container.status == "running" and not container.temporary
            if not container.name.startswith(f"{key}.")  # a task of Swarm
            if (_compose_service(key), container.image) not in declared
        ]
        listings[host] = Observed(source=state.containers.source, value=tuple(sorted(names)))
    return facts.model_copy(update={"undeclared_containers": listings})


def _compose_service(key: str) -> str:
    """Return the service in a container's key, which is ``PROJECT/SERVICE[/NUMBER]`` or a name."""
    return key.partition("/")[2].partition("/")[0]


def compared_guests(hosts: Mapping[str, HostStatesAroundFault]) -> frozenset[str]:
    """Return the guests that are judged with the state of their host, each as ``NODE/ID``."""
    return frozenset(
        f"{host}/{guest_id}"
        for host, record in hosts.items()
        for guest_id in compared_ids(record.before, record.after)
    )


def migrated_guests(hosts: Mapping[str, HostStatesAroundFault]) -> frozenset[str]:
    """Return the declared guests that were migrated live, and so may have had no outage."""
    states = (record.after for record in hosts.values() if record.after is not None)
    guests = (guest for state in states for guest in guests_of(state).values())
    return frozenset(
        guest.declared_as
        for guest in guests
        if guest.declared_as and guest.activity.resumed and guest.manager == "proxmox"
    )


def wait_for_undeclared(
    site: SiteDrivers,
    before: SiteFacts,
    report: Callable[[str], None] = lambda _: None,
    compared: Collection[str] = (),
) -> None:
    """Wait up to 300 s for the guests that the inventory omits to start and boot again.

    A stopped guest is no longer awaited once its node has finished starting guests or does not
    respond, unless high availability may still start it. At each poll, ``report`` is called with a
    message that names the missing guests. The ``compared`` ones were awaited with their hosts.
    """
    awaited = [key for key in before.undeclared_guest_states if key not in compared]
    if not awaited:
        return

    def poll_guests_running() -> bool | None:
        down = [
            key for key, state in _read_guest_states(site, awaited).items() if state.value == DOWN
        ]
        if down:
            report(f"undeclared guests to start again (not in the inventory): {', '.join(down)}")
        nodes = dict.fromkeys(_split_guest_key(key)[0] for key in down)
        if any(_is_starting_guests(site, node, before.taken_at) for node in nodes):
            return None
        comes_later = make_ha_start_predicate(site)
        return None if any(comes_later(*_split_guest_key(key)) for key in down) else True

    def poll_guests_booted() -> bool | None:
        late = [key for key in _still_booting(before, site.facts()) if key not in compared]
        if late:
            report(f"undeclared guests to boot: {', '.join(late)}")
        return None if late else True

    deadline = site.clock.monotonic() + BOUND_S
    wait_for(site.clock, poll_guests_running, bound_s=BOUND_S, poll_s=POLL_S)
    if before.undeclared_guests:
        left_s = max(deadline - site.clock.monotonic(), 0.0)
        wait_for(site.clock, poll_guests_booted, bound_s=left_s, poll_s=POLL_S)


def _still_booting(before: SiteFacts, now: SiteFacts) -> list[str]:
    """Return the running guests that do not yet report everything they reported before."""
    return [
        key
        for key, guest in now.undeclared_guests.items()
        if guest.status.value == "running"
        and guest_boot_signs(before.undeclared_guests[key]).keys() - guest_boot_signs(guest).keys()
    ]


def _is_starting_guests(site: SiteDrivers, node: str, since_wall: float) -> bool:
    """Return whether a node is still starting its guests; assume so if its API is down."""
    try:
        return not site.guests.has_finished_autostart(node, since_wall)
    except DriverError:
        return True


def _read_guest_states(site: SiteDrivers, keys: Iterable[str]) -> Mapping[str, Observed[str]]:
    """Return whether each guest runs on any node of its cluster, since HA may have moved it."""
    inventory = site.inventory
    running: set[tuple[str, str]] = set()
    silent: dict[str, list[str]] = {}
    for node in nodes_with_hypervisor_api(inventory, inventory.nodes):
        where = guest_id_scope(inventory, node)
        try:
            running |= {(where, str(guest.id)) for guest in running_guests(site, node)}
        except DriverError as error:
            site.runner.forget(node)
            silent.setdefault(where, []).append(str(error))

    def guest_state(key: str) -> Observed[str]:
        (node, guest), source = _split_guest_key(key), _guest_list_source(inventory, key)
        where = guest_id_scope(inventory, node)
        if (where, guest) in running:
            return Observed[str](value=RUNS, source=source)
        if where in silent:
            return Observed[str](source=source, error="; ".join(silent[where]))
        return Observed[str](value=DOWN, source=source)

    return {key: guest_state(key) for key in keys}


def _split_guest_key(key: str) -> tuple[str, str]:
    """Split a ``NODE/ID`` key into the node and the guest id."""
    node, _, guest = key.partition("/")
    return node, guest


def _guest_list_source(inventory: Inventory, key: str) -> str:
    return hypervisor_of(inventory, _split_guest_key(key)[0]).asked


def _undeclared_guest_label(guest: GuestId, name: str = "") -> str:
    named = f" {name}" if name not in ("", guest) else ""
    return f"undeclared guest {guest}{named}"
