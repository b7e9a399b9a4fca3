"""A sign that a service has lost something, and the two reads in which signs are sought."""

from collections.abc import Container, Mapping
from dataclasses import dataclass
from enum import IntEnum

from blackstart.observe.hoststate.behaviour.model import (
    HostServiceBehaviour,
    LoggedError,
    ServiceBehaviour,
    ServiceRuntimeResource,
)
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import ListeningPort
lazy from blackstart.observe.hoststate.agent.behaviour_roles import ON_DEMAND

START_S = 60
"""What a service does this soon after its start belongs to the start."""
LASTING_S = 600
"""What has lasted for this long is no leftover of the start, and no single request."""
RECENT_S = 3600
"""Between states that are further apart, other machines and the use of a service have changed."""


class EvidenceStrength(IntEnum):
    """How well a sign shows a loss.

    Attributes:
        WEAK: Ordinary use explains it.
        MODERATE: The service started differently, which may be harmless.
        STRONG: The service no longer does something that it did by itself.
    """

    WEAK = 1
    MODERATE = 2
    STRONG = 3


@dataclass(frozen=True, slots=True)
class ServiceBehaviourChange:
    """One difference in the behaviour of a service.

    Attributes:
        kind: With ``item``, its name in ``tolerate:``, such as ``connections``.
        text: What follows the service's name in a finding.
        holder: The program that had the item.
        names: The paths, addresses and ports by which an error may refer to the item.
        categories: The categories of the errors that would explain it.
        needs: The other losses that would explain it, as in ``StateRegression``.
        is_essential: Whether it keeps its strength when the program has a new version.
        is_final: Whether only a restart of the service can undo it.
        has_ended: Whether its ``error`` is no longer being logged.
        needs_request: Whether only a client's request can show if it is a loss.
        due_s: Within how many seconds a later read can decide whether it lasts.
        fix: Its remedy, if the service's log is not the place to start.
    """

    kind: str
    item: str
    strength: EvidenceStrength
    text: str
    before: str = ""
    after: str = ""
    holder: str = ""
    names: tuple[str, ...] = ()
    categories: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()
    is_essential: bool = False
    is_final: bool = False
    error: LoggedError | None = None
    has_ended: bool = False
    needs_request: bool = False
    due_s: float = 0.0
    fix: str = ""


@dataclass(frozen=True, slots=True)
class ServiceBeforeAfter:
    """One service in the two states of a comparison.

    Attributes:
        lasting: The units and containers that are meant to keep running.
        host_ports: The ports that the comparison of the host's ports covers.
    """

    comparison: HostStateChangesBuilder
    owner: str
    old: HostServiceBehaviour
    new: HostServiceBehaviour
    lasting: Container[str]
    host_ports: Mapping[str, ListeningPort]

    @property
    def was(self) -> ServiceBehaviour:
        """Return the service in the earlier state."""
        return self.old.services[self.owner]

    @property
    def now(self) -> ServiceBehaviour:
        """Return the service in the later state."""
        return self.new.services[self.owner]

    @property
    def earlier_age_s(self) -> float:
        """Return for how long it had run in the earlier state."""
        return self.old.now - self.was.start

    @property
    def age_s(self) -> float:
        """Return for how long it has run in the later state."""
        return self.new.now - self.now.start

    @property
    def restarted(self) -> bool:
        """Return whether it has started anew between the states."""
        return self.comparison.rebooted or not self.now.is_same_run(self.was)

    @property
    def is_recent(self) -> bool:
        """Return whether the states are close in time."""
        return abs(self.comparison.after.taken_at - self.comparison.before.taken_at) < RECENT_S

    @property
    def has_new_version(self) -> bool:
        """Return whether its program, its image or a package may have changed its behaviour."""
        states = self.comparison.before, self.comparison.after
        key = self.owner.removeprefix("container ")
        old, new = ((state.containers.value or {}).get(key) for state in states)
        if old and new:
            return old.image_id != new.image_id
        had, has = (state.packages.value for state in states)
        is_upgraded = bool(had and has and had.versions != has.versions)
        return self.restarted and (is_upgraded or self.was.version != self.now.version)

    def is_of_first_process(self, item: ServiceRuntimeResource) -> bool:
        """Return whether an item lasted, in a program that had run since the service's start."""
        program = self.was.processes.get(item.holder)
        if program is None or program.is_fleeting or item.is_fleeting or program.role == ON_DEMAND:
            return False
        return program.delay_s <= min(START_S, 2 + self.earlier_age_s / 4)

    def is_long_held(self, held_s: float) -> bool:
        """Return whether a socket of this age was open for most of the run, or for a day."""
        return held_s >= min(self.earlier_age_s / 2, 86400)
