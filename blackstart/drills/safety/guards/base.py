"""The ``SafetyGuard`` protocol, its input and result types, and helpers that guards share."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.journal import IN_MEMORY
from blackstart.drills.safety.options import DrillOptions, GateResult
from blackstart.drivers.base import SiteDrivers
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.outages.impact import OperationImpact, impact
from blackstart.model.snapshots.cluster import Cluster, MachineClusterReport
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.observe.clusters.merge import merge
lazy from blackstart.observe.clusters.read import read_with_peers


@dataclass(frozen=True, slots=True)
class SafetyGuardContext:
    """The input of a guard: the site, the run's options, the fault's plan and the current facts."""

    site: SiteDrivers
    terms: DrillOptions
    plan: FaultPlan
    facts: SiteFacts
    views: dict[str, MachineClusterReport] = field(default_factory=dict)
    """The machines' views of their clusters, which the guards of one run share."""
    is_follow_up: bool = False
    """Whether the fault is injected after another one."""
    is_outlook: bool = False
    """Whether the drill is a later one, so that the site's present state must not refuse it."""
    host_reads: dict[tuple[str, str], Any] = field(default_factory=dict, compare=False)
    """The results of ``read_hosts``, by guard and host."""
    gate: GateResult = field(default_factory=GateResult)
    """The result of the drill's gate, which covers its follow-up faults too."""

    def for_follow_up(self, plan: FaultPlan) -> SafetyGuardContext:
        """Return the input for a follow-up fault, which reuses the reads for the first fault."""
        return replace(self, plan=plan, is_follow_up=True, gate=GateResult())

    def read_hosts[T](
        self, guard: str, read: Callable[[Iterable[str]], Mapping[str, T]], hosts: Sequence[str]
    ) -> dict[str, T]:
        """Read these hosts for a guard. A follow-up fault reads only those that are new."""
        known = self.host_reads if self.is_follow_up else {}
        results = read([host for host in hosts if (guard, host) not in known])
        self.host_reads.update({(guard, host): result for host, result in results.items()})
        return {host: known[guard, host] for host in hosts if (guard, host) in known} | {**results}

    @property
    def impact(self) -> OperationImpact:
        """What the fault takes down, with each guest on the node where it runs now."""
        return impact(self.plan, self.site.inventory, self.facts)

    @property
    def expected_down(self) -> frozenset[str]:
        """The nodes and guests that are expected to go down, without ``node/`` or ``guest/``."""
        return frozenset(self.impact.hosts)

    @property
    def lease_clients(self) -> tuple[str, ...]:
        """The hosts that keep running, but lose their addresses during an outage of DHCP."""
        return self.plan.lease_clients or ()

    @property
    def clusters(self) -> tuple[Cluster, ...]:
        """The site's clusters. Other machines are read only if an affected one may be a member."""
        reader, views = self.site.cluster_views, self.views
        if reader is None:
            return merge(self.site.inventory, {}, facts=self.facts)
        machines = {*self.expected_down, self.plan.target}
        if self.affected_nodes_without_login:  # only their peers can say whether they are members
            machines.update(reader.machines)
        read_with_peers(reader, views, machines, self.plan.stopped_services)
        return merge(reader.inventory, views, facts=self.facts)

    @property
    def affected_nodes(self) -> tuple[str, ...]:
        """The nodes that the fault or its undo affects, in inventory order."""
        guests = self.impact.inventory.guests
        concerned = {
            *self.plan.nodes_down,
            *self.expected_down,
            self.plan.target,
            self.plan.undo_host,
        }
        hosted = concerned - ({*self.lease_clients} - {self.plan.target})
        concerned |= {guests[name].node for name in guests if name in hosted}
        return tuple(name for name in self.site.inventory.nodes if name in concerned)

    @property
    def affected_nodes_with_login(self) -> tuple[str, ...]:
        """The affected nodes that can be read."""
        inventory = self.site.inventory
        return tuple(name for name in self.affected_nodes if inventory.ssh_of(name) is not None)

    @property
    def affected_nodes_without_login(self) -> tuple[str, ...]:
        """The affected nodes that have ``ssh: none``."""
        inventory = self.site.inventory
        return tuple(name for name in self.affected_nodes if inventory.ssh_of(name) is None)

    @property
    def members_down(self) -> tuple[str, ...]:
        """The cluster members that the fault takes down, or off the network."""
        leased = (name for name in self.lease_clients if name in self.site.inventory.nodes)
        return proxmox_cluster_members(self.site.inventory, (*self.plan.nodes_down, *leased))


@dataclass(frozen=True, slots=True)
class SafetyGuardApproval:
    """A guard's approval, with its evidence or, if ``is_unproven``, with why there is none."""

    because: str
    is_unproven: bool = False


class PermissionRefusalMessage(str):
    """A refusal that only the user can lift, by giving permission.

    A simulated drill reports such a refusal, but runs anyway.
    """

    __slots__ = ()


GuardResult = str | SafetyGuardApproval | None
"""A guard's result: a refusal message, an approval with evidence, or ``None`` to approve."""


class SafetyGuard(Protocol):
    """A precondition of a drill."""

    name: str

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Return a refusal message with its fix, or an approval. May raise ``DriverError``."""


@dataclass(frozen=True, slots=True)
class SafetyGuardResult:
    """The recorded result of one guard; ``refusal`` is ``None`` if it passed.

    ``waived`` is the user's reason for overriding the refusal in this run, and ``because`` is the
    evidence for a pass. ``is_unproven`` means that the guard admits the drill without evidence.
    """

    guard: str
    refusal: str | None
    waived: str | None = None
    because: str = ""
    is_unproven: bool = False

    @property
    def is_warning(self) -> bool:
        """Whether the guard was waived, or has no evidence for its approval."""
        return self.refusal is not None or self.is_unproven

    @property
    def blocks_drill(self) -> bool:
        """Whether the guard refused and was not waived, which prevents the drill."""
        return self.refusal is not None and self.waived is None

    @property
    def display_text(self) -> str:
        """The result as it is shown to the user."""
        if self.is_unproven:
            return self.because
        if self.refusal is None:
            return f"passed: {self.because}" if self.because else "passed"
        if self.waived == IN_MEMORY:
            return f"{self.refusal} (ignored in a simulated drill)"
        return f"{self.refusal}" + (f" (waived: {self.waived})" if self.waived else "")


def unreadable_refusal(what: str, seen: Observed[Any]) -> str:
    """Return the refusal message for a fact that could not be read."""
    return f"could not determine {what} ({seen.source}: {seen.error or 'no value'})"


def skipped_hosts_note(what: str, hosts: tuple[str, ...]) -> str:
    """Return a suffix that names the hosts skipped for lack of a login, or an empty string."""
    return f"; not checked: {what} {', '.join(hosts)} (`ssh: none`)" if hosts else ""
