"""Keep the guests that leave a node for its reboot in the verdict on that reboot."""

from blackstart.model.hypervisors.guest_ids import find_declared_guest
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.placement import declared_node, with_placement
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.guests.model import HypervisorState
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.verify.verification.observation import HostObservationRequest


def with_former_guests(
    inventory: Inventory, node: str, request: HostObservationRequest | None
) -> Inventory:
    """Return the inventory with the guests on a node that are declared there, or ran there."""
    names = [name for name, guest in inventory.guests.items() if declared_node(guest) == node]
    if request is not None and (memory := request.memories.get(node)):
        for snapshot in filter(None, (memory.latest, *(good.snapshot for good in memory.good))):
            guests = guests_of(snapshot.state).values()
            vmids = (int(guest.id) for guest in guests if guest.manager == "proxmox")
            names += filter(None, (find_declared_guest(inventory, node, vmid) for vmid in vmids))
    return with_placement(inventory, dict.fromkeys(names, node))


def with_departed_guests(
    state: HostState, earlier: HostState, reader: HostStateReader
) -> HostState:
    """Add to a state the guests that have moved away since an earlier one, as they were then.

    Otherwise a run between ``--before`` and the reboot would discard the only state of a guest from
    before its migration. Raises ``DriverError``.
    """
    before = earlier.hypervisor.value
    if before is None or not (missing := before.guests.keys() - guests_of(state).keys()):
        return state
    located = guests_of(reader.read(earlier))
    departed = {key: before.guests[key] for key in missing if key in located and located[key].node}
    if not departed:
        return state
    present = state.hypervisor.value or HypervisorState()
    hypervisor = present.model_copy(update={"guests": present.guests | departed})
    inside = {key: own for key, own in earlier.guest_states.items() if key in departed}
    varying = (key for key in earlier.varying if key.startswith("guests/"))
    return state.model_copy(
        update={
            "hypervisor": Observed[HypervisorState](
                source=earlier.hypervisor.source, value=hypervisor
            ),
            "guest_states": state.guest_states | inside,
            "varying": tuple(sorted({*state.varying, *varying})),
        }
    )
