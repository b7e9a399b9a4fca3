"""Every difference after a drill must be declared: by the act, as volatile, or as tolerated.

The other invariants check specific facts; this one compares all of them.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import date

from blackstart.invariants.base import Evidence
from blackstart.invariants.findings import Findings
from blackstart.model.closed import is_seen_by_clients
from blackstart.model.differences import Difference, compare, expired, undeclared, unread
from blackstart.model.fault_table import kind_of
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import subject
from blackstart.model.verdict import Judgement
from blackstart.model.virtual_addresses import without_virtual


@dataclass(frozen=True, slots=True)
class NothingElseChanged:
    """For the whole site; ``today`` decides which tolerances are in force."""

    today: date
    name: str = "nothing-else-changed"

    def judge(self, evidence: Evidence) -> tuple[Judgement, ...]:
        """One judgement, for the site."""
        inventory = evidence.inventory
        findings = Findings(self.name, inventory.site)
        found = changes(evidence)
        found = tuple(item for item in found if not _of_one_meant_off(item.path, inventory))
        for item in undeclared(found, inventory.tolerate, self.today):
            findings.failed(f"{item}{_remedy(item)}{self._expiry(item, inventory)}")
        closed = _without_login(evidence)
        for line in unread(inventory, evidence.before, evidence.after):
            path = line.split()[0]
            if path.startswith(tuple(f"hosts/{name}/" for name in closed)):
                findings.seen(f"could not be read: {line}")
            elif not _of_one_meant_off(path, inventory):
                findings.unproven(line)
        declared = [item for item in found if item.klass != "volatile" and not item.unread]
        for item in declared:
            findings.seen(f"{item.klass}: {item}")
        good = f"no unexpected changes (expected or tolerated changes: {len(declared)})"
        if closed:
            good += f"; not inspected: {', '.join(closed)} (`ssh: none`)"
        if others := len(evidence.before.undeclared):
            good += f"; undeclared guests compared: {others}"
        return (findings.judgement(good),)

    def _expiry(self, item: Difference, inventory: Inventory) -> str:
        gone = expired(item.path, inventory.tolerate, self.today)
        return f" (tolerated until {gone.until})" if gone is not None else ""


def rebooted(evidence: Evidence) -> frozenset[str]:
    """The hosts that the faults reboot."""
    if not kind_of(evidence.fault).reboots:
        return evidence.rebooted
    return frozenset(name for name in evidence.blast_radius if name in evidence.inventory.nodes)


def filled(evidence: Evidence) -> frozenset[str]:
    """The hosts whose kernel the fault causes to kill a guest."""
    killing = kind_of(evidence.fault).kills and evidence.target in evidence.inventory.nodes
    others = set(evidence.blast_radius) - {evidence.target}
    return frozenset({evidence.target}) if killing and others else frozenset()


def changes(evidence: Evidence) -> tuple[Difference, ...]:
    """Every difference after the drill, with the expected effects of the fault marked."""
    was, now = (
        without_virtual(evidence.inventory, facts) for facts in (evidence.before, evidence.after)
    )
    return compare(was, now, rebooted=rebooted(evidence), filled=filled(evidence))


def _without_login(evidence: Evidence) -> tuple[str, ...]:
    """Every NAS that the fault left alone and that only its clients show."""
    inventory, hit = evidence.inventory, {evidence.target, *evidence.blast_radius}
    closed = (name for name in inventory.nodes if is_seen_by_clients(inventory, name))
    return tuple(name for name in closed if hit.isdisjoint({name, subject("node", name)}))


def _of_one_meant_off(path: str, inventory: Inventory) -> bool:
    """Whether a path is about the inside of a guest that is meant to be off."""
    steps = path.split("/")
    if len(steps) < 3 or steps[0] != "guests" or steps[2] not in {"booted", "interfaces"}:
        return False
    guest = inventory.guests.get(steps[1])
    return guest is not None and not guest.running


def _remedy(item: Difference) -> str:
    """Return the remedy for something undeclared that did not come back."""
    if not item.path.startswith("undeclared/"):
        return ""
    if item.path.count("/") > 2:
        return f"; repair it, or accept it with `tolerate: [{{path: '{item.path}', ...}}]`"
    return (
        "; start the guest and make it start at boot (onboot, autostart), declare it in "
        f"`guests:`, or accept the change with `tolerate: [{{path: {item.path}, ...}}]`"
    )


def nothing_else_changed(today: date) -> NothingElseChanged:
    """No undeclared change anywhere on the site."""
    return NothingElseChanged(today)
