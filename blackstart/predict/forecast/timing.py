"""Find the boot graph parts that an operation takes down, and calculate when each is back.

A part's *own time* is how long it takes to start once its dependencies are ready.
"""

import heapq
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, hypervisor_of
from blackstart.model.hypervisors.guest_volumes import parse_property_string
from blackstart.model.hypervisors.hypervisor import StartOrderPosition
from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependencyKind,
    BootGraph,
    BootGraphPartKind,
    StartabilitySolver,
)
from blackstart.model.outages.impact import SimpleDisruptiveOperation, impact
from blackstart.model.outages.operation import COLD_START, REBOOT
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.predict.forecast.model import SETTINGS, ForecastOperation

BOOTS_NODES = (REBOOT, "power-cut", "hard-reset", COLD_START, "ups-shutdown")
BOOTS_A_GUEST = ("guest-stop", "guest-reboot")
ORDERLY = (REBOOT, "guest-reboot")
"""The faults that begin with an orderly shutdown."""
ANY_OF = (BootGraphPartKind.QUORUM, BootGraphPartKind.LEASE, BootGraphPartKind.NAME)
STOP = "stop/"
"""Key prefix for a node or guest: its shutdown, as a separate step."""
VM_PAUSE_S = 3.0
"""Proxmox VE's pause after starting a virtual machine that has no ``up`` setting."""
DOWN_S = 180
"""Proxmox VE's shutdown timeout for a guest that has no ``down`` setting."""

Settings = Mapping[str, Mapping[str, str]]


class StartOrderEntry(NamedTuple):
    """A guest's place in the start order: it starts after the guest ``after``.

    The wait between the two is the configured ``delay_s``, plus ``pause_s``, the time that starting
    the earlier guest takes.
    """

    after: str
    delay_s: float
    pause_s: float
    written: str


@dataclass
class BootGraphIndex:
    """A site's boot graph, indexed by host and guest.

    ``start_s`` is the time that a node takes to launch each guest, where known. HA moves the
    ``migrating`` guests away when their node shuts down.
    """

    inventory: Inventory
    graph: BootGraph
    facts: SiteFacts
    start_s: Mapping[str, float] = field(default_factory=dict)
    migrating: frozenset[str] = frozenset()

    def __post_init__(self) -> None:
        self.on_host: dict[str, list[BootComponent]] = {}
        self.in_guest: dict[str, list[BootComponent]] = {}
        self.needed_by: dict[str, list[BootComponent]] = {}
        for part in self.graph.parts:
            if part.guest is not None and not self.inventory.guests[part.guest].running:
                continue
            self.on_host.setdefault(part.host or "", []).append(part)
            self.in_guest.setdefault(part.guest or "", []).append(part)
            for link in self.graph.needs[part.id]:
                self.needed_by.setdefault(link.before, []).append(part)

    @cached_property
    def guest_boot_settings(self) -> Settings:
        """Return the current boot-related settings of each guest that could be read."""
        configs = {name: facts.config.value for name, facts in self.facts.guests.items()}
        return {
            name: {key: config[key] for key in SETTINGS if key in config}
            for name, config in configs.items()
            if config is not None
        }

    @cached_property
    def guests_in_start_order(self) -> frozenset[str]:
        """Return the guests that are part of their node's start order."""
        links = (link for link in self.graph.links if link.kind is BootDependencyKind.AFTER)
        return frozenset(name_of(end) for link in links for end in (link.before, link.after))

    @cached_property
    def unreadable_parts(self) -> frozenset[str]:
        """Return the parts for which something could not be read."""
        return frozenset(item.part for item in self.graph.unknown)

    def start_order(self, node: str, settings: Settings) -> dict[str, StartOrderPosition]:
        """Return a node's guests in start order, omitting those without settings."""
        hypervisor, turns = hypervisor_of(self.inventory, node), {}
        for part in self.on_host.get(node, ()):
            name = part.label
            if (
                part.kind is BootGraphPartKind.START
                and name in self.guests_in_start_order
                and name in settings
            ):
                turn = hypervisor.start_turn(
                    guest_id_and_tool(self.inventory, name).id, settings[name]
                )
                if turn is not None:
                    turns[name] = turn
        return dict(sorted(turns.items(), key=lambda item: item[1].place))

    def pause_s(self, guest: str, settings: Settings) -> float:
        """Return how long starting a guest delays the next one, excluding a configured delay."""
        is_vm = guest_id_and_tool(self.inventory, guest).tool.name == "qm"
        waits = is_vm and "up" not in parse_startup_options(settings[guest])
        return self.start_s.get(guest, 0.0) + (VM_PAUSE_S if waits else 0.0)


def name_of(part: str) -> str:
    """Return the name in a part id: ``maas`` for ``guest/maas``."""
    return part.partition("/")[2]


def parse_startup_options(settings: Mapping[str, str]) -> dict[str, str]:
    """Return those of ``order``, ``up`` and ``down`` that a Proxmox VE guest has set."""
    given = parse_property_string(settings.get("startup", ""), "order")
    return {key: given[key] for key in ("order", "up", "down") if given.get(key, "").isdecimal()}


def stop_timeout_s(settings: Mapping[str, str]) -> float:
    """Return how long Proxmox VE waits for a guest to shut down before killing it."""
    return float(parse_startup_options(settings).get("down", DOWN_S))


class ComponentStartDuration(NamedTuple):
    """How long one part of the boot graph takes to start, not counting its dependencies.

    The part is up ``seconds`` after the machine that it runs on, and at least ``lag_s`` after each
    other dependency. The two overlap: a guest keeps booting while it waits for its DHCP lease.
    """

    seconds: float
    lag_s: float = 0.0


class ComponentReadyTime(NamedTuple):
    """When one part of the boot graph is back (``at_s``), and what it waited for.

    - ``waited``: all dependencies that it waited for.
    - ``by``: the dependency that was ready last.
    - ``turn``: set if that last wait was for the guest start order.
    - ``fixed_s``: how much of the time consists of configured delays.
    """

    at_s: float
    fixed_s: float
    by: str | None
    turn: StartOrderEntry | None
    waited: tuple[str, ...]


OwnOf = Callable[[str, float, float | None], ComponentStartDuration]
"""Returns a part's own time, given when its carrier and its other dependencies were back."""
Walk = dict[str, ComponentReadyTime]


class AffectedComponents:
    """The parts of the boot graph that one operation takes down.

    There are none for a fault that boots nothing. ``nodes`` are the machines that boot, and
    ``returning`` the parts that come back by themselves. The ``migrating`` parts leave a node
    before it reboots, so they do not wait for it.
    """

    def __init__(self, layout: BootGraphIndex, occasion: ForecastOperation) -> None:
        self.layout, self.occasion = layout, occasion
        self.nodes: Collection[str] = ()
        self._roots: dict[str, str] = {}
        self.migrating: dict[str, BootComponent] = {}
        parts: list[BootComponent] = []
        if occasion.fault in BOOTS_NODES:
            named = layout.inventory.nodes if occasion.fault == COLD_START else (occasion.target,)
            booting = SimpleDisruptiveOperation(occasion.nodes_down or (*named,))
            self.nodes = dict.fromkeys(impact(booting, layout.inventory, layout.facts).nodes)
            parts = [part for node in self.nodes for part in layout.on_host.get(node, ())]
            if occasion.fault == REBOOT:
                self.migrating = {part.id: part for part in parts if part.guest in layout.migrating}
                parts = [part for part in parts if part.id not in self.migrating]
            self._roots = {f"node/{node}": f"node/{node}" for node in self.nodes}
        elif occasion.fault in BOOTS_A_GUEST:
            parts = layout.in_guest.get(occasion.target, [])
            self._roots = {f"start/{occasion.target}": f"guest/{occasion.target}"}
        self.down = self._with_dependent_mounts(parts)
        self._needs = {
            part: tuple(it.before for it in layout.graph.needs[part] if it.before in self.down)
            for part in self.down
        }
        self._enough = {
            name: self._count_awaited_needs(part)
            for name, part in self.down.items()
            if not self.why_not_started(part)
        }
        self.returning = StartabilitySolver(self._needs, self._enough).parts
        self._leads_to: dict[str, list[str]] = {part: [] for part in self.down}
        for part, needs in self._needs.items():
            for need in needs if part in self.returning else ():
                self._leads_to[need].append(part)

    def _with_dependent_mounts(self, parts: Iterable[BootComponent]) -> dict[str, BootComponent]:
        """Extend the parts that go down with the mounts that they serve.

        Also add the quorum, DHCP leases and DNS names that these parts need in order to start.
        Parts that stay up are not affected by those: a running guest keeps its lease, and a node
        keeps running without quorum.
        """
        graph, down = self.layout.graph, {part.id: part for part in parts}
        for server in [*down]:
            clients = self.layout.needed_by.get(server, ())
            down |= {it.id: it for it in clients if it.kind is BootGraphPartKind.MOUNT}
        needs = [graph.by_id[link.before] for part in down for link in graph.needs[part]]
        return down | {part.id: part for part in needs if part.kind in ANY_OF}

    def _count_awaited_needs(self, part: BootComponent) -> int:
        """Return how many of a part's dependencies must come back before it can start."""
        graph = self.layout.graph
        needs = [graph.by_id[link.before] for link in graph.needs[part.id]]
        up = sum(it.id not in self.down and not _is_stopped_guest(it) for it in needs)
        return (len(needs) if part.at_least is None else part.at_least) - up

    def why_not_started(self, part: BootComponent) -> str | None:
        """Return why a part would not start even if its dependencies did, or ``None``.

        A guest that is the target of a drill is started by the drill.
        """
        if part.host not in self.nodes:
            return None
        if part.kind is BootGraphPartKind.START and part.id in self.layout.graph.too_early:
            return f"{part.label} is started before a guest that it depends on"
        return part.never and f"{part.label}: {part.never}"

    @cached_property
    def shutdown_step_ids(self) -> Mapping[str, str]:
        """Map each node or guest that the fault reboots to the id of its shutdown step.

        The result is empty unless the fault begins with an orderly shutdown.
        """
        orderly = self.occasion.fault in ORDERLY
        return {part: STOP + what for part, what in self._roots.items() if orderly}

    def start_order_positions(self, settings: Settings) -> dict[str, StartOrderEntry]:
        """Return, for each guest but the first on its node, its place in the start order."""
        turns = {}
        for node in self.nodes:
            order = self.layout.start_order(node, settings)
            for one, other in pairwise(it for it in order if f"start/{it}" in self.returning):
                pause_s = self.layout.pause_s(one, settings)
                turns[f"start/{other}"] = StartOrderEntry(
                    one, order[one].delay_s, pause_s, order[one].written
                )
        return turns

    def compute_recovery_times(self, turns: Mapping[str, StartOrderEntry], own_of: OwnOf) -> Walk:
        """Calculate when each shutdown ends and each returning part is back again."""
        there: Walk = {
            stop: ComponentReadyTime(own_of(stop, 0.0, None).seconds, 0.0, None, None, ())
            for stop in self.shutdown_step_ids.values()
        }
        lacking = {part: self._enough[part] for part in self.down if part in self.returning}
        next_of = {f"start/{turn.after}": part for part, turn in turns.items()}
        queue: list[tuple[float, str, ComponentReadyTime]] = []

        def schedule_if_ready(part: str, *, in_turn: bool = True) -> None:
            turn = turns.get(part)
            if turn is not None and f"start/{turn.after}" not in there:
                if in_turn:
                    return
                turn = None
            if lacking.get(part, 1) <= 0:
                del lacking[part]
                reached = self._calculate_ready_time(part, turn, there, own_of)
                heapq.heappush(queue, (reached.at_s, part, reached))

        for part in [*lacking]:
            schedule_if_ready(part)
        while queue:
            _, part, there[part] = heapq.heappop(queue)
            for later in self._leads_to[part]:
                if later in lacking:
                    lacking[later] -= 1
                    schedule_if_ready(later)
            if part in next_of:
                schedule_if_ready(next_of[part])
            for stuck in [] if queue else [*lacking]:  # two nodes' orders wait for each other
                schedule_if_ready(stuck, in_turn=False)
        return there

    def _calculate_ready_time(
        self, part: str, turn: StartOrderEntry | None, there: Walk, own_of: OwnOf
    ) -> ComponentReadyTime:
        met = [need for need in self._needs[part] if need in there]
        if self.down[part].at_least is not None:
            met = met if self._enough[part] > 0 else []
        if part in self.shutdown_step_ids:
            met = [self.shutdown_step_ids[part]]
        carriers, others = met, []
        if self.down[part].at_least is None and met[:1] == [self._runs_on(part)]:
            carriers, others = met[:1], met[1:]
        by, other = (
            max(it, key=lambda n: there[n].at_s, default=None) for it in (carriers, others)
        )
        later_s = self.occasion.later_s.get(part, 0.0) if part in self._roots else 0.0
        since_s, fixed_s = (there[by].at_s, there[by].fixed_s) if by else (later_s, later_s)
        if turn is not None:
            before = f"start/{turn.after}"
            met = [*met, before]
            turn_s = there[before].at_s + turn.delay_s + turn.pause_s
            if turn_s >= since_s:
                by, since_s, fixed_s = before, turn_s, there[before].fixed_s + turn.delay_s
            else:
                turn = None
        own = own_of(part, since_s, there[other].at_s if other else None)
        if other and (at_s := there[other].at_s + own.lag_s) > since_s + own.seconds:
            return ComponentReadyTime(at_s, there[other].fixed_s, other, None, tuple(met))
        return ComponentReadyTime(since_s + own.seconds, fixed_s, by, turn, tuple(met))

    def _runs_on(self, part: str) -> str | None:
        """Return the part that this part runs on, which is its first dependency."""
        return next((link.before for link in self.layout.graph.needs[part]), None)


def _is_stopped_guest(part: BootComponent) -> bool:
    return part.kind is BootGraphPartKind.GUEST and part.never is not None
