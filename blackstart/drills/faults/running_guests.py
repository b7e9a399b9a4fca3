"""List the running guests of a hypervisor, declared or not, with names and MAC addresses.

The node itself is queried. An API may hide guests from a token, and reports a dead node's guests as
running for minutes.
"""

from collections.abc import Iterable
from dataclasses import dataclass

from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.guest_ids import hypervisor_of
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.hypervisors.guest_tools import TOOLS, GuestId, Tool, find_tool
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced

LOOK_TIMEOUT_S = paced(30.0)
"""Timeout for listing guests; Proxmox VE's Perl tools take seconds on a busy node."""


@dataclass(frozen=True, slots=True)
class RunningGuest:
    """A running guest as its node reports it.

    ``ids`` are all its identifiers, ``cards`` its MAC addresses, and ``name`` may be empty. A
    ``transient`` guest is forgotten by its hypervisor when it stops.
    """

    tool: Tool
    ids: tuple[GuestId, ...]
    name: str
    cards: tuple[str, ...]
    transient: bool = False

    @property
    def id(self) -> GuestId:
        """The id that is used to start the guest and to name it in reports."""
        return self.ids[0]

    @property
    def start(self) -> StartGuestStep:
        """The undo action that starts this guest again."""
        return StartGuestStep(vmid=self.id, tool=self.tool, mac=next(iter(self.cards), None))


def running_guests(site: SiteDrivers, node: str) -> tuple[RunningGuest, ...]:
    """Return every guest that is running on a node. Raises ``DriverError``."""
    return list_running_guests(site.inventory, site.runner, node)


def list_running_guests(
    inventory: Inventory, runner: CommandRunner, node: str
) -> tuple[RunningGuest, ...]:
    """Return a node's running guests, given only a connection to it. Raises ``DriverError``."""
    script = hypervisor_of(inventory, node).running
    result = runner.run(node, script, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"the guests on {node} could not be listed: {result.describe_failure()}")
    found: list[tuple[Tool, GuestId, dict[str, str]]] = []
    for line in result.stdout.splitlines():
        first, _, rest = line.partition(" ")
        if first.partition(":/")[0] in TOOLS:
            found.append((first, int(rest) if rest.isdigit() else rest, {}))
        else:
            found[-1][2][first.rstrip(":")] = rest
    return tuple(
        RunningGuest(
            tool=tool,
            ids=(own, *filter(None, [config.get("uuid")])),
            name=config.get("name") or config.get("hostname", ""),
            cards=nic_macs(config),
            transient=config.get("transient") == "yes",
        )
        for tool, own, config in found
    )


def refuse_transient_guests(node: str, guests: Iterable[RunningGuest]) -> None:
    """Raise ``Rejected`` if a guest is transient, and so could not be started again."""
    lost = [guest for guest in guests if guest.transient]
    if lost:
        names = ", ".join(guest.name or str(guest.id) for guest in lost)
        raise Rejected(
            f"{node} has no persistent definition of {names}, so stopping the guest would delete "
            f"it: {find_tool(lost[0].tool).make_persistent}, or stop the guest first"
        )
