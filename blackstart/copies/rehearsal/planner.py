"""Plan a rehearsal: which copies run together, on which host, and in which order.

An isolated network cannot span hosts, so guests that need each other are restored on the same one.
Guests that do not fit at once are split into batches; a guest that a later batch needs is restored
again for it.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count

from blackstart.copies.rehearsal.model import (
    HostRestoreCapacity,
    PlannedGuestCopy,
    RehearsalPlan,
    RestoreBatch,
    RestorePoint,
    UnrestorableGuest,
)
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
from blackstart.model.outages.boot_graph import BootGraph, BootGraphPartKind
from blackstart.model.site.inventory import Inventory, Rehearse
from blackstart.model.values.text import format_gib
from blackstart.predict.graph.outlook import predict_cold_start
from blackstart.runtime.invocation import blackstart_command

CONTENT = {"qemu": "images", "lxc": "rootdir"}


def boot_order(graph: BootGraph, inventory: Inventory) -> tuple[str, ...]:
    """Return all declared guests in cold start order, followed by those that would not start."""
    expected = [
        graph.by_id[item.part] for item in predict_cold_start(graph, inventory, ()).expected()
    ]
    started = [
        part.guest for part in expected if part.kind is BootGraphPartKind.GUEST and part.guest
    ]
    return tuple(dict.fromkeys([*started, *inventory.guests]))


def host_capacities(proxmox: ProxmoxFacts, allowed: Rehearse) -> tuple[HostRestoreCapacity, ...]:
    """Return the capacity for copies on each host whose memory and storage could be read."""
    found = []
    for host, facts in proxmox.hypervisors.items():
        memory, stores = facts.memory.value, facts.storages.value
        if memory is None or stores is None:
            continue
        usable = [
            (store, min(store.available, int(store.total * allowed.share) - store.used))
            for store in stores
            if store.active
            and store.enabled
            and (not allowed.stores or store.name in allowed.stores)
        ]
        found.append(
            HostRestoreCapacity(
                host=host,
                memory=int(memory.total * allowed.share) - memory.used,
                stores={
                    content: {
                        store.name: free for store, free in usable if content in store.content
                    }
                    for content in CONTENT.values()
                },
            )
        )
    return tuple(found)


def capacity_errors(proxmox: ProxmoxFacts) -> dict[str, str]:
    """Return the error for each host whose memory or storage could not be read."""
    asked = {host: (it.memory, it.storages) for host, it in proxmox.hypervisors.items()}
    errors = {
        host: next((seen.error for seen in facts if seen.value is None), None)
        for host, facts in asked.items()
    }
    return {host: error for host, error in errors.items() if error is not None}


def free_ids(proxmox: ProxmoxFacts, start: int) -> Iterator[int]:
    """Yield the ids from ``start`` that no guest and no volume on any readable storage uses."""
    taken = {row.vmid for row in proxmox.guests.value or ()}
    taken |= {
        it.vmid
        for seen in proxmox.volumes_by_storage.values()
        for it in seen.value or ()
        if it.vmid
    }
    return (vmid for vmid in count(start) if vmid not in taken)


def possible_dependencies(graph: BootGraph, guests: Collection[str]) -> frozenset[str]:
    """Return all other guests that these guests depend on, including every alternative."""
    needs = _GuestDependencies(graph)
    return frozenset(
        other for guest in guests for other in needs.transitive_dependencies(guest)
    ) - {*guests}


def points_surviving_host_loss(
    points: Sequence[RestorePoint], host: str
) -> tuple[list[RestorePoint], list[UnrestorableGuest]]:
    """Split restore points into those that survive the loss of ``host``, and refusals."""
    left = {point.guest: tuple(it for it in point.readers if it != host) for point in points}
    refused = [
        UnrestorableGuest(
            guest=point.guest,
            why=f"the newest backup, {point.archive}, can only be read by the lost host {host}",
            remedy="back the guest up to a storage that all hosts can read",
        )
        for point in points
        if not left[point.guest]
    ]
    kept = [
        point.model_copy(update={"readers": left[point.guest]})
        for point in points
        if left[point.guest]
    ]
    return kept, refused


def plan(  # noqa: PLR0913 - the last two are optional
    points: Sequence[RestorePoint],
    graph: BootGraph,
    rooms: Sequence[HostRestoreCapacity],
    ids: Iterator[int],
    silent: Mapping[str, str] = frozendict(),
    *,
    spare: Collection[str] = (),
) -> RehearsalPlan:
    """Divide the guests into batches that each fit on one host. This is a pure function.

    ``points`` are the guests' backups, in start order. Those named in ``spare`` were not requested,
    and are restored only if another guest needs them. ``silent`` has the error of each host whose
    capacity is unknown.
    """
    needs = _GuestDependencies(graph)
    left = {point.guest: point for point in points if point.guest not in spare}
    usable = [it.guest for it in points if it.guest in spare and _fits_alone(it, rooms)]
    along = needs.minimal_dependencies(left, usable) if usable else frozenset()
    whole = {it.guest: it for it in points if it.guest in left or it.guest in along}
    turns: list[RestoreBatch] = []
    # First place each guest together with its dependencies, then the remaining ones alone.
    for group_of in (needs.transitive_dependencies, _no_dependencies):
        while left:
            fillings = [_fill_host(room, left, whole, group_of) for room in rooms]
            best = max(fillings, key=lambda it: it.sort_key(left), default=None)
            if best is None or not best.stores:
                break
            turns.append(_build_batch(best, whole, needs, ids, along))
            left = {name: point for name, point in left.items() if name not in best.stores}
    refused = tuple(_explain_no_capacity(point, rooms, silent) for point in left.values())
    return RehearsalPlan(turns=tuple(turns), refused=refused)


def _no_dependencies(_: str) -> frozenset[str]:
    return frozenset()


def _fits_alone(point: RestorePoint, rooms: Sequence[HostRestoreCapacity]) -> bool:
    only = {point.guest: point}
    return any(_fill_host(room, only, only, _no_dependencies).stores for room in rooms)


class _GuestDependencies:
    """Answers which guests a guest depends on, according to the boot graph."""

    def __init__(self, graph: BootGraph) -> None:
        # A copy is started even if its guest does not start at boot.
        parts = tuple(
            it.model_copy(update={"never": None}) if it.kind is BootGraphPartKind.START else it
            for it in graph.parts
        )
        fields = {name: getattr(graph, name) for name in BootGraph.model_fields}
        self._graph = BootGraph.model_validate(fields | {"parts": parts})
        self._known: dict[str, frozenset[str]] = {}
        self._ready: dict[frozenset[str], frozenset[str]] = {}
        # A copy can only reach DHCP servers that are guests, so other servers are no alternative.
        servers = [it for it in graph.by_id.values() if it.kind is BootGraphPartKind.DHCP]
        outside = [it.id for it in servers if it.guest is None]
        self._unreachable = outside if len(outside) < len(servers) else []

    def transitive_dependencies(self, guest: str) -> frozenset[str]:
        """Return all guests that this guest depends on, directly or indirectly."""
        if guest not in self._known:
            part = f"guest/{guest}"
            found = self._graph.behind(part) if part in self._graph.by_id else frozenset()
            parts = (self._graph.by_id[it] for it in found - {part})
            self._known[guest] = frozenset(
                it.guest for it in parts if it.kind is BootGraphPartKind.GUEST and it.guest
            )
        return self._known[guest]

    def missing_dependencies(self, guest: str, there: Iterable[str]) -> tuple[str, ...]:
        """Return the guests that ``guest`` depends on but that are not in ``there``.

        The result is empty if it would work without them.
        """
        absent = self.transitive_dependencies(guest) - {*there}
        part = f"guest/{guest}"
        if not absent or part not in self._ready_without(frozenset()):
            return ()
        return () if part in self._ready_without(absent) else tuple(sorted(absent))

    def minimal_dependencies(
        self, guests: Collection[str], usable: Sequence[str]
    ) -> frozenset[str]:
        """Return the smallest subset of ``usable`` that ``guests`` need in order to work.

        Among alternatives, those that come earlier in ``usable`` are preferred.
        """
        others = {other for guest in guests for other in self.transitive_dependencies(guest)} - {
            *guests
        }
        for name in (*sorted(others - {*usable}), *reversed(usable)):
            there = {*guests, *others} - {name}
            if not any(self.missing_dependencies(guest, there) for guest in guests):
                others.discard(name)
        return frozenset(others & {*usable})

    def _ready_without(self, guests: frozenset[str]) -> frozenset[str]:
        """Return the boot graph parts that still work while these guests are down.

        What a guest needs only for its start, such as its storage, is ignored: a copy starts from
        newly restored disks.
        """
        if guests not in self._ready:
            gone = [*self._unreachable, *(f"guest/{it}" for it in guests)]
            self._ready[guests] = self._graph.ready(gone=gone, given=[BootGraphPartKind.START])
        return self._ready[guests]


@dataclass
class _CandidateRestoreBatch:
    """A candidate batch: a host's remaining capacity, and the storage chosen for each guest."""

    room: HostRestoreCapacity
    memory: int
    free: dict[str, int]
    stores: dict[str, str] = field(default_factory=dict)

    def sort_key(self, left: Mapping[str, RestorePoint]) -> tuple[bool, int, int]:
        """Rank this batch by the host's consent, its guests, and those on their own node."""
        done = [left[name] for name in self.stores if name in left]
        own = sum(point.node == self.room.host for point in done)
        return bool(done) and self.room.willing, len(done), own

    def add_group_if_it_fits(self, group: Sequence[RestorePoint]) -> None:
        """Add all guests of the group, or none if they do not all fit."""
        memory, free, stores = self.memory, dict(self.free), dict(self.stores)
        for point in group:
            store = _choose_storage(self.room, point, free, {*stores.values()})
            if store is None or point.memory > memory:
                return
            memory -= point.memory
            free[store] -= point.disk
            stores[point.guest] = store
        self.memory, self.free, self.stores = memory, free, stores


def _choose_storage(
    room: HostRestoreCapacity, point: RestorePoint, free: Mapping[str, int], used: Collection[str]
) -> str | None:
    """Choose a copy's storage: one that is already in use, or else the one with most free space.

    Return ``None`` if the copy does not fit.
    """
    if room.host not in point.readers:
        return None
    fitting = [it for it in room.stores.get(CONTENT[point.kind], {}) if free[it] >= point.disk]
    return max(fitting, key=lambda name: (name in used, free[name]), default=None)


def _fill_host(
    room: HostRestoreCapacity,
    left: Mapping[str, RestorePoint],
    whole: Mapping[str, RestorePoint],
    group_of: Callable[[str], frozenset[str]],
) -> _CandidateRestoreBatch:
    """Fill a host with as many guests as fit, each with its dependencies, in start order."""
    free = {name: size for stores in room.stores.values() for name, size in stores.items()}
    filling = _CandidateRestoreBatch(room=room, memory=room.memory, free=free)
    for guest in left:
        group = ({*group_of(guest), guest} & whole.keys()) - filling.stores.keys()
        filling.add_group_if_it_fits([whole[name] for name in sorted(group)])
    return filling


def _build_batch(
    filling: _CandidateRestoreBatch,
    whole: Mapping[str, RestorePoint],
    needs: _GuestDependencies,
    ids: Iterator[int],
    along: Collection[str],
) -> RestoreBatch:
    asked = [name for name in filling.stores if name not in along]
    copies = (
        PlannedGuestCopy(
            point=point,
            vmid=next(ids),
            store=filling.stores[name],
            without=needs.missing_dependencies(name, filling.stores),
            needed_by=tuple(
                it for it in asked if name in along and name in needs.transitive_dependencies(it)
            ),
        )
        for name, point in whole.items()
        if name in filling.stores
    )
    return RestoreBatch(host=filling.room.host, copies=tuple(copies))


def _explain_no_capacity(
    point: RestorePoint, rooms: Sequence[HostRestoreCapacity], silent: Mapping[str, str]
) -> UnrestorableGuest:
    """Explain why a guest fits on no host, even alone."""
    reading = [room for room in rooms if room.host in point.readers]
    if not reading:
        hosts = ", ".join(point.readers)
        errors = [f" ({silent[host]})" for host in point.readers if host in silent]
        return UnrestorableGuest(
            guest=point.guest,
            why=f"only {hosts} can read {point.archive}, and its free capacity could not be read"
            + "".join(errors[:1]),
            remedy=f"find out why {hosts} does not respond: {blackstart_command('doctor')}",
            known=False,
        )
    kind = CONTENT[point.kind]
    most = max(reading, key=lambda room: room.memory)
    if most.memory < point.memory:
        return UnrestorableGuest(
            guest=point.guest,
            why=f"the guest needs {format_gib(point.memory)} of memory, but only "
            f"{format_gib(max(most.memory, 0))} is available for copies on {most.host}",
            remedy="shut down unneeded guests there, or raise `rehearse: {share: ...}`",
        )
    stores = [item for room in reading for item in room.stores.get(kind, {}).items()]
    store, free = max(stores, key=lambda item: item[1], default=(None, 0))
    if store is None:
        return UnrestorableGuest(
            guest=point.guest,
            why=f"no active storage on {', '.join(it.host for it in reading)} accepts {kind}",
            remedy=(
                f"allow the content type {kind} on a storage, in the Proxmox VE web "
                "interface: Datacenter, Storage, Edit, Content"
            ),
        )
    if free >= point.disk:
        return UnrestorableGuest(
            guest=point.guest,
            why=f"no single host has {format_gib(point.memory)} of memory and "
            f"{format_gib(point.disk)} of disk",
            remedy="shut down unneeded guests, or raise `rehearse: {share: ...}`",
        )
    return UnrestorableGuest(
        guest=point.guest,
        why=f"the guest's disks need {format_gib(point.disk)}, but only "
        f"{format_gib(max(free, 0))} is "
        f"available for copies on {store}",
        remedy=(
            "free up space on that storage, or name a larger storage in `rehearse: {stores: [...]}`"
        ),
    )
