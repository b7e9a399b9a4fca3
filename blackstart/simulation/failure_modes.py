"""What a simulated site can do wrong: each is something a real system once did."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Annotated, Any, Literal, get_args

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, WithJsonSchema

from blackstart.errors import DocumentError
from blackstart.faults.steps import kinds
from blackstart.loader.document import NotReadable, read_yaml
from blackstart.loader.file import at_line, text_of, told, understood
from blackstart.model.document import Path as Place
from blackstart.model.document import Problem, did_you_mean
from blackstart.model.inventory import Inventory
from blackstart.model.parts import NoAddress
from blackstart.model.quantities import parse_duration
from blackstart.model.steps import Change, Undo
from blackstart.model.subjects import subjects_of


def _seconds(given: object) -> object:
    return parse_duration(given) if isinstance(given, str) else given


def _in_order(given: tuple[float, float]) -> tuple[float, float]:
    if given[0] > given[1]:
        raise ValueError(f"the interval ends before it begins; write [{given[1]:g}, {given[0]:g}]")
    return given


def _address(given: str) -> str:
    try:
        return str(ip_address(given))
    except ValueError:
        raise NoAddress(given) from None


Address = Annotated[str, AfterValidator(_address), WithJsonSchema({"format": "ip"})]
Seconds = Annotated[float, BeforeValidator(_seconds), Field(ge=0)]
"""As a number, or with a unit: ``90``, ``90s``, ``5m``."""
Interval = Annotated[tuple[Seconds, Seconds], AfterValidator(_in_order)]
"""From and until, since the drill began."""
EXAMPLE = "scenarios/worlds/a-guest-stays-off.yaml"


@dataclass(frozen=True, slots=True)
class Named:
    """Marks names that must be known: of the inventory, or of steps in a journal."""

    kind: Literal["node", "guest", "host", "subject", "DHCP server", "change", "undo"]


Node = Annotated[str, Named("node")]
Guest = Annotated[str, Named("guest")]
Host = Annotated[str, Named("host")]
Subject = Annotated[str, Named("subject")]
DhcpServer = Annotated[str, Named("DHCP server")]
ChangeKind = Annotated[str, Named("change")]
UndoKind = Annotated[str, Named("undo")]


class Lies(BaseModel):
    """What this world does wrong; nothing, by default. Times in seconds since the drill began.

    The texts below each field are those of ``docs/simulated.md``.
    """

    model_config = ConfigDict(extra="forbid", use_attribute_docstrings=True)

    never_returns: frozenset[Guest] = frozenset()
    """Guests that stay off once they went down."""
    never_answers: frozenset[Subject] = frozenset()
    """What does not answer any more after its node has booted: `service/web`, `dns/dns1`."""
    slow: dict[Guest, Seconds] = {}
    """Guests that take so many seconds to boot, in place of 10."""
    moves: dict[Guest, Address] = {}
    """Guests that boot with another address."""
    node_moves: dict[Node, Address] = {}
    """Nodes that boot with another address."""
    never_settles: bool = False
    """Whether the boot of a node never ends: systemd says `starting`."""
    guests_die: dict[Guest, Seconds] = {}
    """Guests that end by themselves, and when."""
    partitions: dict[Host, Interval] = {}
    """Hosts that live on and that the drill cannot reach, from and until."""
    mute_ssh: dict[Host, Interval] = {}
    """Hosts that answer a ping and no login, from and until."""
    no_redeploy: bool = False
    """Whether lost containers are not deployed again at boot."""
    loses_data: Seconds | None = None
    """When the data of every Compose project is lost: its sentinel is another file then."""

    purged: dict[Guest, Address] = {}
    """Guests whose host entry the next start of DHCP loses, and the address they get then."""
    no_lease: frozenset[Guest] = frozenset()
    """Guests to which DHCP gives nothing any more."""
    gives_no_lease: dict[DhcpServer, Seconds] = {}
    """DHCP servers that from then on offer addresses and give none."""
    maas_refuses: dict[str, Interval] = {}
    """Reasons for which MAAS gives no answer, from and until."""
    import_swallowed: bool = False
    """Whether MAAS accepts an import of images and begins none."""
    import_kills: bool = False
    """Whether an import takes more memory than the hypervisor has."""

    reboot_swallowed: bool = False
    """Whether a reboot or a shutdown is accepted and does nothing."""
    reboot_refused: bool = False
    """Whether a reboot is refused."""
    guest_reboot_swallowed: bool = False
    """The same for a guest that its hypervisor reboots: accepted, and nothing happens."""
    guest_reboot_fails: bool = False
    """Whether the reboot of a guest fails."""
    power_swallowed: bool = False
    """Whether a controller accepts a power cycle and does nothing."""
    swallows: frozenset[Node] = frozenset()
    """Nodes whose controller accepts a power cut for a time and does nothing."""
    forgets_timer: frozenset[Node] = frozenset()
    """Nodes whose controller cuts the power for a time and never switches on again."""
    back_on_by: dict[Node, Literal["timer", "command", "nothing"]] = {}
    """What switches a node on after a power cut: the `timer` of its controller, a `command`, or
    `nothing`."""
    stops_in: dict[Node, Seconds] = {}
    """Nodes that take so many seconds from a shutdown command until they are off, not 20."""
    ignores_alarm: frozenset[Node] = frozenset()
    """Nodes that the wake alarm of their clock does not switch on."""
    ups_flag: frozenset[Node] = frozenset()
    """Nodes with a flag file, for which their next shutdown would cut the outlets of the UPS."""
    restore_policy: dict[Node, Literal["AlwaysOn", "LastState", "AlwaysOff"]] = {}
    """What nodes do when their power returns; on a site with a UPS they all start, by default."""
    ups_ignores_cut: bool = False
    """Whether the rack's UPS leaves its outlets on when the mains are back before it cuts them."""
    history_swallowed: bool = False
    """Whether the rack's UPS accepts a power history and plays nothing."""
    controller_state: Literal["on", "off"] = "on"
    """What every controller says of its node before the drill."""

    swallowed: frozenset[ChangeKind] = frozenset()
    """Kinds of changes that are accepted and do nothing: `stop-unit`, `drop-port`."""
    undo_fails: dict[UndoKind, int] = {}
    """Kinds of undo, and how often each fails first."""
    undo_swallowed: frozenset[UndoKind] = frozenset()
    """Kinds of undo that report success and do nothing."""
    stays_down: frozenset[str] = frozenset()
    """Units that do not come back after a restart."""
    watched: frozenset[str] = frozenset()
    """Units that somebody starts again soon after they were stopped."""
    arm_refused: bool = False
    """Whether no dead-man can be armed."""
    arm_swallowed: bool = False
    """Whether arming a dead-man reports success and does nothing."""
    deadman_idle: bool = False
    """Whether dead-men undo nothing."""

    unreadable: frozenset[Guest] = frozenset()
    """Guests whose configuration cannot be read."""
    replaced: dict[Guest, Seconds] = {}
    """Guests whose id belongs to another guest from then on."""
    not_onboot: frozenset[Guest] = frozenset()
    """Guests that are not set to start with their node."""
    config: dict[str, str] = {}
    """What else is in every guest's configuration: `{lock: backup}`."""
    blind: frozenset[Subject] = frozenset()
    """What nobody probes."""
    quorate: bool = True
    """Whether the cluster has quorum before the drill."""
    votes: int | None = None
    """Votes of the cluster; without it each node has one, and a quorum device makes them odd."""
    weights: dict[Node, int] = {}
    """Nodes with more than one vote."""
    quorum_device: Address = "198.51.100.250"
    """The address of the quorum device."""

    wall_jumps: tuple[tuple[Seconds, float], ...] = ()
    """When the clock of the drill's machine jumps, and by how many seconds."""
    suspended: tuple[Seconds, Seconds] | None = None
    """When the drill's machine sleeps, and for how many seconds."""


def read_lies(path: Path, inventory: Inventory) -> Lies:
    """What the site of an inventory does wrong, from a file that a person writes.

    Raises ``DocumentError`` with one line ``FILE:LINE: what is wrong; remedy`` for each problem.
    """
    try:
        document = read_yaml(text_of(path, f"name a file such as {EXAMPLE}"))
    except NotReadable as error:
        raise DocumentError(told(str(path), [error.problem])) from None
    document.data = {} if document.data is None else document.data
    lies, found = understood(document, Lies)
    if isinstance(document.data, dict):
        found += (at_line(document, it) for it in _unknown(document.data, inventory))
    if lies is None or found:
        raise DocumentError(told(str(path), found))
    return lies


def _unknown(document: Mapping[str, Any], inventory: Inventory) -> Iterator[Problem]:
    """Names that this site does not have."""
    known = _known(inventory)
    for key, given in document.items():
        field = Lies.model_fields.get(key)
        kind = _kind_of(field.annotation) if field is not None else None
        if kind is None or not isinstance(given, dict | list):
            continue
        for number, name in enumerate(given):
            if isinstance(name, str) and name not in known[kind]:
                place: Place = (key, name if isinstance(given, dict) else number)
                what = f"there is no {kind} '{name}'"
                yield Problem(place, what, did_you_mean(name, known[kind]))


def _known(inventory: Inventory) -> Mapping[str, tuple[str, ...]]:
    return {
        "node": tuple(inventory.nodes),
        "guest": tuple(inventory.guests),
        "host": (*inventory.nodes, *inventory.guests),
        "subject": tuple(item.name for item in subjects_of(inventory)),
        "DHCP server": tuple(inventory.dhcp),
        "change": tuple(kinds(Change)),
        "undo": tuple(kinds(Undo)),
    }


def _kind_of(annotation: Any) -> str | None:
    """The kind of names in a set, or of the keys of a mapping."""
    first = next(iter(get_args(annotation)), None)
    return next((it.kind for it in get_args(first) if isinstance(it, Named)), None)
