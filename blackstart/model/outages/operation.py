"""The operation that a user plans (a reboot, a cold start or an upgrade)."""

from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record

REBOOT, COLD_START, UPGRADE = "reboot", "cold-start", "upgrade"
CHANGE = "change"
"""The operation in the result of a change that was tried on a twin."""
ACTS = f"{REBOOT}:NODE, {COLD_START} or {UPGRADE}"


class PlannedOperation(Record):
    """A planned operation: a ``reboot`` of one node, or a ``cold-start`` or ``upgrade`` of the
    site.

    An upgrade reboots the nodes one after another, so it affects all of them.
    """

    kind: str
    node: str | None = None

    def __str__(self) -> str:
        return f"{self.kind}:{self.node}" if self.node else self.kind

    def is_harmed(self, harms: tuple[str, ...]) -> bool:
        """Return whether this operation is among the ``harms`` of a finding.

        ``harms`` has entries such as ``cold-start``, ``reboot`` or ``reboot:NODE``; an empty list
        means every operation. An upgrade includes reboots, so whatever harms a reboot harms it too.
        """
        if self.kind == UPGRADE and any(act.startswith(REBOOT) for act in harms):
            return True
        return not harms or not {self.kind, str(self)}.isdisjoint(harms)


def parse_act(text: str, inventory: Inventory) -> PlannedOperation:
    """Parse ``reboot:pve1``, ``cold-start`` or ``upgrade``. Raises ``ValueError`` otherwise."""
    kind, _, node = text.partition(":")
    if kind == REBOOT and node in inventory.nodes:
        return PlannedOperation(kind=kind, node=node)
    if kind == REBOOT:
        problem = f"there is no node {node!r}" if node else "the node is missing"
        raise ValueError(
            f"{text!r}: {problem}; write {REBOOT}: and one of {', '.join(inventory.nodes)}"
        )
    if text in (COLD_START, UPGRADE):
        return PlannedOperation(kind=kind)
    raise ValueError(f"{text!r} is not a known operation; write {ACTS}")
