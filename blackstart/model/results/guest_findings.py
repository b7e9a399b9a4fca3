"""Reconciles the checks of guests with the comparison of their hypervisor's states."""

from collections.abc import Iterable, Iterator

from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.results.finding import CAME_BACK, LEFT_STOPPED, Finding, GoNoGoDecision
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.census import to_label
from blackstart.model.site.inventory import Inventory

GUEST_STORAGE_CHECKS = (
    "every_store_of_the_guest_is_usable",
    "uefi_guest_has_its_efi_disk",
    "every_volume_is_on_its_store",
    "host_paths_of_the_guest_are_there",
)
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
    compared = tuple(compared)
    without_mount = {*_guests_without_a_mount(compared)}
    down = {*_guests_reported_down(compared), *without_mount}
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
        elif check in GUEST_STORAGE_CHECKS and finding.verdict is not Verdict.PASS:
            # Its disks are probably intact, so advice to restore them would do harm.
            if without_mount.isdisjoint(_keys_of(finding.target, inventory)):
                yield finding
        else:
            yield finding


def without_repeated_predictions(
    findings: Iterable[Finding], decision: GoNoGoDecision, inventory: Inventory
) -> list[Finding]:
    """Omit each failed check whose problem and fix a lost guest has repeated."""
    repeated = {
        (check, key)
        for loss in decision.blockers
        for key in _guests_reported_down([loss])
        for check in loss.predicted_by
    }
    of_nodes = {(check, node) for check, (node, _) in repeated}

    def is_repeated(finding: Finding) -> bool:
        keys = _keys_of(finding.target, inventory)
        is_of_node = finding.key in of_nodes and not finding.items
        return is_of_node or any((finding.check, key) in repeated for key in keys)

    return [
        finding
        for finding in findings
        if finding.verdict is not Verdict.FAIL or not is_repeated(finding)
    ]


def _guests_without_a_mount(compared: Iterable[Finding]) -> Iterator[tuple[str, str]]:
    """Yield the node and label of each guest whose start has failed because of a lost mount."""
    for finding in compared:
        if finding.check == CAME_BACK and finding.verdict is Verdict.FAIL:
            yield from ((finding.target, to_label(name)) for name in finding.touches)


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
