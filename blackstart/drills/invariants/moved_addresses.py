"""Report a machine that has lost its DHCP address once, with the commands that reserve it.

``addresses-stable`` reports the loss. The other failures that it causes are marked as symptoms.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime

from blackstart.drills.invariants.addresses_stable import AddressesStableInvariant
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.nothing_else_changed import differences_after_drill
from blackstart.model.network.dhcp_assignments import LostDhcpReservation, lost_addresses
from blackstart.model.network.moved_nodes import new_address_of
from blackstart.model.results.fixes import Fix
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.model.results.invariant_names import ADDRESSES_RETURN, CAME_BACK
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.snapshots.differences import unexpected_differences
lazy from blackstart.model.network.address_reservations import reservation_fix

_INVARIANT = AddressesStableInvariant()
_OF_MACHINE = (ADDRESSES_RETURN, "guests-boot", "hosts-return", EngineVerdictReason.NOT_HEALED)
_OF_NETWORK = re.compile(r"$|hosts/[^/]+/(addresses|routes|clients)/")
"""Matches the paths of the ``came-back`` losses that a move causes; a lost login has no path."""


@dataclass(frozen=True, slots=True)
class AddressLoss:
    """A machine's lost reservation. ``address`` is its new one, or empty until its lease ends."""

    reservation: LostDhcpReservation
    address: str
    fix: str


@dataclass(frozen=True)
class AddressLosses:
    """The machines that lost their reservations, and the site-wide failures that this explains."""

    machines: Mapping[str, AddressLoss] = field(default_factory=dict)
    explained: Collection[str] = ()

    def attribute(self, judgement: Judgement) -> Judgement:
        """Return a failure with its cause and fix, or marked as a symptom of a lost address."""
        name, loss = judgement.name, self.machines.get(judgement.target)
        if judgement.verdict is not Verdict.FAIL:
            return judgement
        if loss and name == _INVARIANT.name:
            moved = loss.reservation.describe(judgement.target, moved_to=loss.address)
            reason = moved if loss.address else judgement.reason
            return judgement.model_copy(update={"reason": reason}).with_fix(loss.fix)
        is_own = name in _OF_MACHINE or (name == CAME_BACK and _OF_NETWORK.match(judgement.path))
        if name in self.explained or (loss and loss.address and is_own):
            return judgement.model_copy(update={"caused_by": _INVARIANT.name})
        return judgement

    def without_warnings(self, table: HostStateDiff) -> HostStateDiff:
        """Return a host's comparison without the warnings that its new address has caused."""
        if table.host not in self.machines:
            return table
        rows = (
            row for row in table.rows if row.result != "warning" or not _OF_NETWORK.match(row.path)
        )
        return table.model_copy(update={"rows": tuple(rows)})


def find_address_losses(evidence: DrillEvidence) -> AddressLosses:
    """Find the declared machines that fail ``addresses-stable`` for a lost reservation."""
    inventory, before, after = evidence.inventory, evidence.before, evidence.after
    lost = [loss for host in before.dhcp for loss in lost_addresses(before, after, host)]
    results = _INVARIANT.judge(evidence) if lost else ()
    failed = {result.target for result in results if result.verdict is Verdict.FAIL}
    machines = {
        name: AddressLoss(
            loss,
            new_address_of(after, loss.client, str(machine.address), before.taken_at),
            reservation_fix(inventory, after, name, loss.client)
            or Fix.advice(f"reserve {machine.address} for {loss.client} on the DHCP server"),
        )
        for name, machine in (inventory.nodes | inventory.guests).items()
        for loss in lost
        if name in failed and str(machine.address) in loss.lost
    }
    if not machines:
        return AddressLosses()
    words = {
        word
        for name, loss in machines.items()
        for word in (loss.reservation.client, *([name, loss.address] if loss.address else []))
    }
    today = datetime.fromtimestamp(after.taken_at, UTC).date()
    changes = unexpected_differences(differences_after_drill(evidence), inventory.tolerate, today)
    explained = ["reservations-kept"] * (len(machines) == len(lost))
    if all(words.intersection(re.split("[/ ]", change.path)) for change in changes):
        explained.append("nothing-else-changed")
    return AddressLosses(machines, explained)
