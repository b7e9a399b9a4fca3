"""Extend the guards to the guests and mounts that the inventory omits."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from blackstart.drills.safety.guards.base import GuardResult, SafetyGuard, SafetyGuardContext
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.outages.impact import with_observed_placement
from blackstart.model.site.census import undeclared_keys, with_census_additions
from blackstart.model.site.consent_hint import tolerate_command
from blackstart.model.snapshots.differences import is_tolerated
from blackstart.model.snapshots.facts import AVAILABLE, GuestFacts


@dataclass
class UndeclaredGuestsGuard:
    """Wraps a guard so that it sees undeclared guests as if they were in the inventory."""

    guard: SafetyGuard
    name: str = ""

    def __post_init__(self) -> None:
        self.name = self.guard.name

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Run the wrapped guard, counting undeclared guests as going down with their node."""
        return self.guard.refuse(with_undeclared_guests(request))


def with_undeclared_guests(request: SafetyGuardContext) -> SafetyGuardContext:
    """Return a guard's input as if the undeclared guests were in the inventory."""
    census, facts = request.facts.undeclared_at_start, request.facts
    if census is None or not facts.undeclared_guests:
        return request
    inventory = with_census_additions(request.site.inventory, census)
    keys = undeclared_keys(inventory)
    guests = facts.guests | {name: facts.undeclared_guests[key] for name, key in keys.items()}
    facts = facts.model_copy(update={"guests": guests})
    site = replace(request.site, inventory=with_observed_placement(inventory, facts))
    return replace(request, site=site, facts=facts)


def undeclared_problems(request: SafetyGuardContext) -> Iterator[str]:
    """Yield a problem for each unhealthy undeclared guest or mount, and each gap in discovery."""
    census = request.facts.undeclared_at_start
    if census is None:
        return
    for gap in census.gaps_of(*request.affected_nodes, *sorted(request.expected_down)):
        yield f"{gap.problem} ({gap.fix})" if gap.fix else gap.problem
    today = datetime.fromtimestamp(request.site.clock.wall(), UTC).date()
    for path, problem in _unhealthy_undeclared(request):
        if not is_tolerated(path, request.site.inventory.tolerate, today):
            yield f"{problem} (repair it, or run: {tolerate_command(path)})"


def _unhealthy_undeclared(request: SafetyGuardContext) -> Iterator[tuple[str, str]]:
    for key, facts in request.facts.undeclared_guests.items():
        if problem := _guest_problem(facts):
            node, _, guest = key.partition("/")
            # Tolerating a missing agent must not also tolerate the loss of the whole guest.
            fact = "/inside/booted" if facts.status.value == "running" else ""
            yield f"undeclared/{key}{fact}", f"undeclared guest {guest} on {node} {problem}"
    for host, seen in request.facts.undeclared_mounts.items():
        for path, state in (seen.value or {}).items():
            if state != AVAILABLE:
                yield f"undeclared/{host}/mounts/{path}", f"{path} on {host} is {state}"


def _guest_problem(facts: GuestFacts) -> str:
    """Describe an undeclared guest's problem, or return an empty string.

    An unknown boot state is no problem, since the guest may have no agent or no network.
    """
    if not facts.status.known:
        return f"could not be read: {facts.status.error}"
    if facts.status.value != "running":
        return f"is {facts.status.value}, although it was running or is set to start at boot"
    if facts.booted.value is False and nic_macs(facts.config.value or {}):
        return "is running, but has not booted or lacks the guest agent that it is configured for"
    return ""
