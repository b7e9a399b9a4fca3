"""Reconciles the checks of guests with the comparison of their hypervisor's states."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.results.finding import LEFT_STOPPED, Finding
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.census import to_label
from blackstart.model.site.inventory import Inventory

_STOPPED_CHECKS = ("guest_is_running", "guests_that_ran_run_again")
_ADDRESS_CHECK = "every_source_agrees"


def reconcile_guest_findings(
    checked: Iterable[Finding],
    compared: Iterable[Finding],
    inventory: Inventory,
    *,
    is_discovered: bool,
) -> Iterator[Finding]:
    """Yield the findings of checks, except those that only repeat that a guest is down.

    If the inventory ``is_discovered`` for this run, nobody has declared its addresses, so one that
    cannot be confirmed does not make the run unproven.
    """
    down = {*_guests_reported_down(compared)}
    for finding in checked:
        check = "" if finding.own else finding.check
        if check == _ADDRESS_CHECK and finding.verdict is Verdict.UNPROVEN:
            if is_discovered:
                reason = f"no inventory declares an address for {finding.target}"
                update = {"verdict": Verdict.PASS, "problem": "", "fix": "", "because": None}
                yield finding.model_copy(update={**update, "not_applicable": reason})
            elif down.isdisjoint(_keys_of(finding.target, inventory)):
                yield finding
        elif check in _STOPPED_CHECKS and finding.verdict is Verdict.FAIL:
            if not _repeats_comparison(finding, down, inventory):
                yield finding
        else:
            yield finding


def _guests_reported_down(compared: Iterable[Finding]) -> Iterator[tuple[str, str]]:
    """Yield the node and label of each guest that was lost as a whole, or stopped on purpose.

    The finding about a guest that has moved ``touches`` its new node.
    """
    for finding in compared:
        for item in finding.items if finding.verdict is Verdict.FAIL else ():
            is_lost = finding.path == f"hosts/{finding.target}/guests/{item}"
            if "/" not in item and (is_lost or finding.check == LEFT_STOPPED):
                yield from ((node, to_label(item)) for node in (finding.target, *finding.touches))


def _keys_of(name: str, inventory: Inventory) -> set[tuple[str, str]]:
    """Return a guest's node with each label that the comparison may use for it."""
    if name not in inventory.guests:
        return set()
    labels = (name, str(guest_id_and_tool(inventory, name).id))
    return {(inventory.guests[name].node, to_label(label)) for label in labels}


def _repeats_comparison(finding: Finding, down: set[tuple[str, str]], inventory: Inventory) -> bool:
    if finding.items:
        return all((finding.target, to_label(item)) in down for item in finding.items)
    return not down.isdisjoint(_keys_of(finding.target, inventory))
