"""Lists the guests that run on a hypervisor, declared or not, with names and cards.

From the node itself: an API may show a token only the guests that it may see, and a dead node's as
running for minutes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from blackstart.drivers.base import Site
from blackstart.errors import Rejected
from blackstart.model.guest_ids import hypervisor_of
from blackstart.model.guest_network import cards
from blackstart.model.guest_tools import TOOLS, GuestId, Tool
from blackstart.model.undo import StartGuest
from blackstart.pace import paced

LOOK_TIMEOUT_S = paced(30.0)
"""The lists of Proxmox VE come from Perl programs, which take seconds on a busy node."""


@dataclass(frozen=True, slots=True)
class RunningGuest:
    """One guest as its node has it; ``name`` may be empty. ``ids`` are all by which it is known.

    ``transient``: its hypervisor forgets it when it stops.
    """

    tool: Tool
    ids: tuple[GuestId, ...]
    name: str
    cards: tuple[str, ...]
    transient: bool = False

    @property
    def id(self) -> GuestId:
        """The id by which it is started, and called in reports."""
        return self.ids[0]

    @property
    def start(self) -> StartGuest:
        """The action that starts this guest again."""
        return StartGuest(vmid=self.id, tool=self.tool, mac=next(iter(self.cards), None))


def running_guests(site: Site, node: str) -> tuple[RunningGuest, ...]:
    """Every guest that runs on a node now. Raises ``DriverError``."""
    script = hypervisor_of(site.inventory, node).running
    result = site.runner.run(node, script, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"the guests on {node} could not be listed: {result.stderr.strip()}")
    found: list[tuple[Tool, GuestId, dict[str, str]]] = []
    for line in result.stdout.splitlines():
        first, _, rest = line.partition(" ")
        if first in TOOLS:
            found.append((first, int(rest) if rest.isdigit() else rest, {}))
        else:
            found[-1][2][first.rstrip(":")] = rest
    return tuple(
        RunningGuest(
            tool=tool,
            ids=(own, *filter(None, [config.get("uuid")])),
            name=config.get("name") or config.get("hostname", ""),
            cards=cards(config),
            transient=config.get("transient") == "yes",
        )
        for tool, own, config in found
    )


def refuse_transient_guests(node: str, guests: Iterable[RunningGuest]) -> None:
    """Raises ``Rejected`` for guests that nothing could start again once they have stopped."""
    lost = [guest for guest in guests if guest.transient]
    if lost:
        names = ", ".join(guest.name or str(guest.id) for guest in lost)
        raise Rejected(
            f"{node} has no persistent definition of {names}, so stopping the guest would delete "
            f"it: {TOOLS[lost[0].tool].make_persistent}, or stop it first"
        )
