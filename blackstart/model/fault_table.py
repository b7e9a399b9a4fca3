"""The table of faults: what each applies to, and its effects on the rest of the site.

Guards, judgements and the inventory ask this table and never compare names. A new fault is its own
file and its row here; an owner's own fault registers its row.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import AfterValidator
from pydantic_core import PydanticKnownError

Kind = Literal["nodes", "guests"]
Need = Literal["out-of-band", "mounts", "shares", "compose", "ssh"]
"""What the inventory must declare of a target before a fault can be done to it."""


@dataclass(frozen=True, slots=True)
class FaultKind:
    """One row of the table.

    ``module`` is the full name of its module, if that has ``CHANGES`` of its own: a journal may
    contain these and their undo. ``steps`` names further classes of changes and undo actions.

    ``reboots``: the machines that it takes down boot again. ``takes_all_down``: every machine of
    the site goes down, each with its own consent. ``stays_off``: only the harness is sure to switch
    its node on again, so a person must attend. ``kills``: on a node, the kernel kills a guest
    for want of memory. ``beside``: it breaks nothing, and restores beside the running site.
    ``cuts_network``: its changes always do, so a node without a controller needs a waiver.
    ``fencing``: whether high availability may respond by resetting the node; with ``orderly`` the
    node closes its watchdog first. ``reverted_by`` names the function that reverts it for a target;
    without one, the actions of its plan do. ``runs`` is what an owner's own fault runs.
    ``stops_guest``: its target is a guest that is shut down or rebooted.
    """

    applies_to: tuple[Kind, ...]
    module: str | None = None
    steps: tuple[str, ...] = ()
    needs: Need | None = None
    reboots: bool = False
    takes_all_down: bool = False
    kills: bool = False
    beside: bool = False
    cuts_network: bool = False
    fencing: Literal["possible", "orderly", "never"] = "possible"
    reverted_by: str | None = None
    runs: str = ""
    stays_off: bool = False
    stops_guest: bool = False


_NODE: tuple[Kind, ...] = ("nodes",)
_GUEST: tuple[Kind, ...] = ("guests",)
_HOST: tuple[Kind, ...] = ("nodes", "guests")

SHIPPED: Mapping[str, FaultKind] = {
    "reboot": FaultKind(
        _NODE, reboots=True, fencing="orderly", reverted_by="blackstart.faults.reboot:reboot"
    ),
    "power-cut": FaultKind(
        _NODE, needs="out-of-band", reboots=True, reverted_by="blackstart.faults.reboot:power_cut"
    ),
    "cold-start": FaultKind(
        _NODE,
        needs="out-of-band",
        reboots=True,
        takes_all_down=True,
        reverted_by="blackstart.faults.cold_start:cold_start",
    ),
    "ups-shutdown": FaultKind(
        _NODE,
        needs="out-of-band",
        reboots=True,
        stays_off=True,
        fencing="orderly",
        reverted_by="blackstart.power.ups_shutdown:ups_shutdown",
    ),
    "power-history": FaultKind(
        _NODE,
        needs="out-of-band",
        reboots=True,
        takes_all_down=True,
        reverted_by="blackstart.power.faults:PowerHistory",
    ),
    "nas-stop": FaultKind(_NODE, module="blackstart.faults.nas", needs="mounts", fencing="never"),
    "nas-block": FaultKind(_NODE, module="blackstart.faults.nas", needs="mounts", fencing="never"),
    "nas-stale": FaultKind(_NODE, module="blackstart.faults.nas", needs="mounts", fencing="never"),
    "memory": FaultKind(_HOST, module="blackstart.faults.memory", kills=True),
    "service-restart": FaultKind(_HOST),
    "service-stop": FaultKind(_HOST),
    "guest-stop": FaultKind(_GUEST, stops_guest=True, fencing="never"),
    "containers-lost": FaultKind(_GUEST, needs="compose", stops_guest=True, fencing="never"),
    "guest-reboot": FaultKind(
        _GUEST,
        stops_guest=True,
        fencing="never",
        reverted_by="blackstart.faults.guest_reboot:reboot_guest",
    ),
    "lease-renewal": FaultKind(
        _GUEST,
        needs="ssh",
        fencing="never",
        reverted_by="blackstart.faults.lease_renewal:renew_lease",
    ),
    # With memory pressure it also fills a node's memory.
    "image-sync": FaultKind(_HOST, reverted_by="blackstart.faults.image_sync:sync_images"),
    "disk-fill": FaultKind(_HOST, module="blackstart.faults.disk"),
    "clock-step": FaultKind(_NODE, module="blackstart.faults.clock"),
    "service-kill": FaultKind(_HOST, module="blackstart.faults.service_kill"),
    "cpu-load": FaultKind(_HOST, module="blackstart.faults.cpu_load"),
    "packet-loss": FaultKind(_NODE, module="blackstart.faults.packet_loss", cuts_network=True),
    "nas-cut-off": FaultKind(
        _HOST, module="blackstart.faults.nas_cut_off", needs="shares", fencing="never"
    ),
    "rehearsal": FaultKind(
        _NODE,
        beside=True,
        fencing="never",
        steps=(
            "blackstart.rehearsal.steps:IsolateNetwork",
            "blackstart.rehearsal.undo:RemoveNetwork",
            "blackstart.rehearsal.steps:RestoreCopy",
            "blackstart.rehearsal.steps:StartCopy",
            "blackstart.rehearsal.undo:DestroyCopy",
        ),
    ),
    "restore": FaultKind(
        _HOST,
        beside=True,
        fencing="never",
        steps=(
            "blackstart.rehearsal.file_steps:RestoreFiles",
            "blackstart.rehearsal.file_steps:RemoveFiles",
        ),
    ),
}
UNKNOWN = FaultKind(_HOST)
"""The row of an unknown fault: a journal may name one of another version."""

YIELDING = frozenset(
    {"service-kill", "cpu-load", "packet-loss", "nas-cut-off", "ups-shutdown", "power-history"}
)
"""Owners could give these names to their own faults before we did; theirs takes the place."""

_own: dict[str, FaultKind] = {}


def faults() -> Mapping[str, FaultKind]:
    """Every fault by name: the shipped ones, then the owner's."""
    return {**SHIPPED, **_own}


def kind_of(name: str) -> FaultKind:
    """The row of a fault; the most cautious one for an unknown name."""
    return faults().get(name, UNKNOWN)


def add(name: str, kind: FaultKind) -> None:
    """Add the row of an owner's own fault. Raises ``ValueError`` for a name that is taken.

    The same fault may come again: a module can be imported under two names.
    """
    if name in SHIPPED and name not in YIELDING:
        raise ValueError(f"'{name}' is a fault that blackstart ships; give yours another name")
    if _own.get(name, UNKNOWN) not in (UNKNOWN, kind):
        raise ValueError(f"two faults are called '{name}'; give one of them another name")
    _own[name] = kind


def _known(name: str) -> str:
    known = faults()
    if name not in known:
        raise PydanticKnownError("literal_error", {"expected": ", ".join(map(repr, known))})
    return name


FaultName = Annotated[str, AfterValidator(_known)]
