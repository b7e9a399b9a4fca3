"""The ``nothing-else-changed`` invariant: a drill leaves no unexpected change behind.

Every difference must be an expected effect of the fault, known to be volatile, or tolerated in the
inventory. The other invariants check specific facts; this one compares all of them.
"""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import date

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.drills.invariants.host_facts import host_differences
from blackstart.model.faults.table import kind_of
from blackstart.model.network.maas_health import without_probed_maas_states
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.virtual_addresses import without_virtual
from blackstart.model.site.without_ssh import nodes_without_login
from blackstart.model.snapshots.differences import (
    FactDifference,
    compare,
    describe_uncompared_facts,
    find_expired_tolerance,
    unexpected_differences,
)
from blackstart.model.snapshots.facts import SiteFacts


@dataclass(frozen=True, slots=True)
class NoOtherChangesInvariant:
    """Compares all facts before and after a drill; ``today`` decides which tolerances apply."""

    today: date
    name: str = "nothing-else-changed"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return a single judgement for the whole site."""
        inventory = evidence.inventory
        findings = TargetFindingCollector(self.name, inventory.site)
        differences = differences_after_drill(evidence)
        differences = tuple(
            item for item in differences if not _is_inside_stopped_guest(item.path, inventory)
        )
        for item in unexpected_differences(differences, inventory.tolerate, self.today):
            findings.failed(
                f"{item}{_fix_hint(item)}{self._expired_tolerance_hint(item, inventory)}"
            )
        closed = nodes_without_login(inventory)
        for line in describe_uncompared_facts(inventory, evidence.before, evidence.after):
            path = line.split()[0]
            if path.startswith(tuple(f"hosts/{name}/" for name in closed)):
                findings.seen(f"could not be read: {line}")
            elif not _is_inside_stopped_guest(path, inventory):
                findings.unproven(line)
        declared = [item for item in differences if item.klass != "volatile" and not item.unread]
        for item in declared:
            findings.seen(f"{item.klass}: {item}")
        good = f"no unexpected changes (expected or tolerated changes: {len(declared)})"
        if closed:
            good += f"; not inspected: {', '.join(closed)} (`ssh: none`)"
        if others := len(evidence.before.undeclared_guest_states):
            good += f"; undeclared guests compared: {others}"
        return (findings.judgement(good),)

    def _expired_tolerance_hint(self, item: FactDifference, inventory: Inventory) -> str:
        gone = find_expired_tolerance(item.path, inventory.tolerate, self.today)
        return f" (tolerated until {gone.until})" if gone is not None else ""


def rebooted_hosts(evidence: DrillEvidence) -> frozenset[str]:
    """Return the hosts that the drill's faults rebooted."""
    if not kind_of(evidence.fault).reboots:
        return evidence.rebooted_by_follow_ups
    return frozenset(name for name in evidence.blast_radius if name in evidence.inventory.nodes)


def hosts_with_expected_oom_kill(evidence: DrillEvidence) -> frozenset[str]:
    """Return the hosts on which the fault deliberately causes an OOM kill."""
    killing = kind_of(evidence.fault).kills
    others = set(evidence.blast_radius) - {evidence.target}
    return frozenset({evidence.target}) if killing and others else frozenset()


def comparable_facts(inventory: Inventory, facts: SiteFacts) -> SiteFacts:
    """Return the facts without what other invariants judge by probes."""
    return without_probed_maas_states(inventory, without_virtual(inventory, facts))


def differences_after_drill(evidence: DrillEvidence) -> tuple[FactDifference, ...]:
    """Return every difference after the drill, with the fault's expected effects marked."""
    was, now = (
        comparable_facts(evidence.inventory, facts) for facts in (evidence.before, evidence.after)
    )
    rebooted = rebooted_hosts(evidence)
    differences = compare(
        was, now, rebooted=rebooted, filled=hosts_with_expected_oom_kill(evidence)
    )
    for host in sorted((was.hosts.keys() & now.hosts.keys()) - evidence.compared_hosts):
        differences += tuple(host_differences(host, was.hosts[host], now.hosts[host]))
    # ``came-back`` judges these, and knows which of their changes are harmless.
    judged = (
        *(f"hosts/{host}/system_state" for host in evidence.compared_hosts),
        *(f"hosts/{host}/kernel" for host in evidence.compared_hosts & rebooted),
    )
    return tuple(
        difference
        for difference in differences
        if not difference.path.startswith(judged)
        and not is_start_of_guest(difference.path, evidence.compared_guests)
    )


def is_start_of_guest(path: str, guests: Collection[str]) -> bool:
    """Return whether a fact says that one of these undeclared guests runs, or has booted."""
    return path.removeprefix("undeclared/").removesuffix("/inside/booted") in guests


def _is_inside_stopped_guest(path: str, inventory: Inventory) -> bool:
    """Return whether a fact path describes the inside of a guest that is declared as off."""
    steps = path.split("/")
    if len(steps) < 3 or steps[0] != "guests" or steps[2] not in {"booted", "interfaces"}:
        return False
    guest = inventory.guests.get(steps[1])
    return guest is not None and not guest.running


def _fix_hint(item: FactDifference) -> str:
    """Return the suggested fix for an undeclared guest or mount that did not come back."""
    if not item.path.startswith("undeclared/"):
        return ""
    if item.path.count("/") > 2:
        return f"; repair it, or accept it with `tolerate: [{{path: '{item.path}', ...}}]`"
    return (
        "; start the guest and make it start at boot (onboot, autostart), declare it in "
        f"`guests:`, or accept the change with `tolerate: [{{path: {item.path}, ...}}]`"
    )


def nothing_else_changed(today: date) -> NoOtherChangesInvariant:
    """Require that nothing on the site changes except what is expected or tolerated."""
    return NoOtherChangesInvariant(today)
