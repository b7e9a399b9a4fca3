"""The failures that a ``--world`` file can give a simulated site, all seen on real systems."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Annotated, Any, Literal, get_args

from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, WithJsonSchema

from blackstart.drills.faults.steps import step_classes_by_kind
from blackstart.errors import DocumentError
from blackstart.loader.document import UnreadableYamlError, read_yaml
from blackstart.loader.file import (
    format_problems,
    read_text_file,
    validate_document,
    with_line_numbers,
)
from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.site.document import InventoryProblem, did_you_mean
from blackstart.model.site.document import Path as Place
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.sections import InvalidIpAddressError
from blackstart.model.values.durations import parse_duration


def _parse_seconds(given: object) -> object:
    return parse_duration(given) if isinstance(given, str) else given


def _validate_interval(given: tuple[float, float]) -> tuple[float, float]:
    if given[0] > given[1]:
        raise ValueError(
            f"the time interval ends before it begins; write [{given[1]:g}, {given[0]:g}]"
        )
    return given


def _validate_address(given: str) -> str:
    try:
        return str(ip_address(given))
    except ValueError:
        raise InvalidIpAddressError(given) from None


Address = Annotated[str, AfterValidator(_validate_address), WithJsonSchema({"format": "ip"})]
Seconds = Annotated[float, BeforeValidator(_parse_seconds), Field(ge=0)]
"""A duration, as a number of seconds or with a unit: ``90``, ``90s``, ``5m``."""
Interval = Annotated[tuple[Seconds, Seconds], AfterValidator(_validate_interval)]
"""A start and an end time, in seconds since the drill began."""
EXAMPLE = "scenarios/worlds/a-guest-stays-off.yaml"


@dataclass(frozen=True, slots=True)
class InventoryNameAnnotation:
    """Marks a field whose values must be names in the inventory, or names of journal steps."""

    kind: Literal["node", "guest", "host", "subject", "DHCP server", "change", "undo"]


Node = Annotated[str, InventoryNameAnnotation("node")]
Guest = Annotated[str, InventoryNameAnnotation("guest")]
Host = Annotated[str, InventoryNameAnnotation("host")]
Subject = Annotated[str, InventoryNameAnnotation("subject")]
DhcpServer = Annotated[str, InventoryNameAnnotation("DHCP server")]
ChangeKind = Annotated[str, InventoryNameAnnotation("change")]
UndoKind = Annotated[str, InventoryNameAnnotation("undo")]


class SimulatedFailures(BaseModel):
    """The failures of a simulated site; by default it has none.

    Times are seconds since the drill began. The field docstrings appear in
    ``docs/reference/worlds.md``.
    """

    model_config = ConfigDict(extra="forbid", use_attribute_docstrings=True)

    never_returns: frozenset[Guest] = frozenset()
    """Guests that stay off after they go down."""
    never_answers: frozenset[Subject] = frozenset()
    """Probe targets that stop responding after their node reboots: `service/web`, `dns/dns1`."""
    needs_internet: frozenset[Subject] = frozenset()
    """Probe targets that do not respond while their host is cut off from the internet."""
    slow: dict[Guest, Seconds] = {}
    """Guests that take this many seconds to boot, instead of 10."""
    moves: dict[Guest, Address] = {}
    """Guests that come back with this address instead of their own."""
    node_moves: dict[Node, Address] = {}
    """Nodes that come back with this address instead of their own."""
    never_settles: bool = False
    """Whether nodes never finish booting, so that systemd keeps reporting `starting`."""
    guests_die: dict[Guest, Seconds] = {}
    """Guests that crash, and when."""
    partitions: dict[Host, Interval] = {}
    """Hosts that keep running but are unreachable, with the start and end time."""
    mute_ssh: dict[Host, Interval] = {}
    """Hosts that answer pings but not ssh, with the start and end time."""
    no_redeploy: bool = False
    """Whether lost containers are not redeployed at boot."""
    loses_data: Seconds | None = None
    """When every Compose project loses its data, which changes its sentinel file."""

    purged: dict[Guest, Address] = {}
    """Guests whose DHCP host entry is lost when the server restarts, and their new address."""
    no_lease: frozenset[Guest] = frozenset()
    """Guests that no longer get a DHCP lease."""
    gives_no_lease: dict[DhcpServer, Seconds] = {}
    """DHCP servers that still make offers but grant no leases, and from when."""
    maas_refuses: dict[str, Interval] = {}
    """Error messages that MAAS returns, with the start and end time."""
    import_swallowed: bool = False
    """Whether MAAS accepts an image import but never starts it."""
    import_kills: bool = False
    """Whether an image import exhausts the hypervisor's memory."""

    reboot_swallowed: bool = False
    """Whether a node accepts a reboot or shutdown command but ignores it."""
    reboot_refused: bool = False
    """Whether a node rejects a reboot command."""
    guest_reboot_swallowed: bool = False
    """Whether a hypervisor accepts a guest reboot but ignores it."""
    guest_reboot_fails: bool = False
    """Whether a guest reboot fails with an error."""
    power_swallowed: bool = False
    """Whether a BMC accepts a power cycle but ignores it."""
    swallows: frozenset[Node] = frozenset()
    """Nodes whose BMC accepts a timed power cut but ignores it."""
    forgets_timer: frozenset[Node] = frozenset()
    """Nodes whose BMC starts a timed power cut but never switches on again."""
    back_on_by: dict[Node, Literal["timer", "command", "nothing"]] = {}
    """How each node is switched on after a power cut: by its BMC's `timer`, by a `command`, or by
    `nothing`.
    """
    switch_feeds: dict[Node, tuple[Node, ...]] = {}
    """Nodes whose power switch is miswired, and the nodes that it really feeds, if any."""
    unreachable_switches: frozenset[Node] = frozenset()
    """Nodes whose power switch does not respond."""
    stops_in: dict[Node, Seconds] = {}
    """Nodes that take this many seconds to shut down, instead of 20."""
    ignores_alarm: frozenset[Node] = frozenset()
    """Nodes that are not switched on by their real-time clock's wake alarm."""
    ups_flag: frozenset[Node] = frozenset()
    """Nodes with a leftover power-down flag file, whose next shutdown would cut the UPS outlets."""
    restore_policy: dict[Node, Literal["AlwaysOn", "LastState", "AlwaysOff"]] = {}
    """What each node does when its power returns. On a site with a UPS the default is to start."""
    ups_ignores_cut: bool = False
    """Whether the rack's UPS skips cutting its outlets if mains power returns first."""
    history_swallowed: bool = False
    """Whether the rack's UPS accepts a sequence of power events but never plays it."""
    controller_state: Literal["on", "off"] = "on"
    """The power state that every BMC reports before the drill."""

    swallowed: frozenset[ChangeKind] = frozenset()
    """Kinds of changes that are accepted but have no effect: `stop-unit`, `drop-port`."""
    undo_fails: dict[UndoKind, int] = {}
    """Kinds of undo actions, and how many times each fails before it works."""
    undo_swallowed: frozenset[UndoKind] = frozenset()
    """Kinds of undo actions that report success but have no effect."""
    stays_down: frozenset[str] = frozenset()
    """systemd units that do not come back after a restart."""
    watched: frozenset[str] = frozenset()
    """systemd units that a watchdog starts again soon after they are stopped."""
    arm_refused: bool = False
    """Whether arming a dead-man timer fails."""
    arm_swallowed: bool = False
    """Whether arming a dead-man timer reports success but has no effect."""
    deadman_idle: bool = False
    """Whether dead-man timers fire without undoing anything."""

    unreadable: frozenset[Guest] = frozenset()
    """Guests whose configuration cannot be read."""
    replaced: dict[Guest, Seconds] = {}
    """Guests whose id is taken over by another guest, and from when."""
    not_onboot: frozenset[Guest] = frozenset()
    """Guests that are not set to start with their node."""
    config: dict[str, str] = {}
    """Extra settings in every guest's configuration: `{lock: backup}`."""
    blind: frozenset[Subject] = frozenset()
    """Probe targets, such as `service/web`, that are never probed."""
    quorate: bool = True
    """Whether the cluster has quorum before the drill."""
    votes: int | None = None
    """The cluster's total votes. By default each node has one, and a quorum device makes the total
    odd.
    """
    weights: dict[Node, int] = {}
    """Nodes with more than one vote, and how many."""
    quorum_device: Address = "198.51.100.250"
    """The address of the quorum device."""

    wall_jumps: tuple[tuple[Seconds, float], ...] = ()
    """When the clock of the machine running the drill jumps, and by how many seconds."""
    suspended: tuple[Seconds, Seconds] | None = None
    """When the machine running the drill is suspended, and for how many seconds."""


def load_world_file(path: Path, inventory: Inventory) -> SimulatedFailures:
    """Load the failures of a simulated site from a ``--world`` file.

    Raises ``DocumentError`` with a line ``FILE:LINE: problem; fix`` for each problem.
    """
    try:
        document = read_yaml(read_text_file(path, f"name a file such as {EXAMPLE}"))
    except UnreadableYamlError as error:
        raise DocumentError(format_problems(str(path), [error.problem])) from None
    document.data = {} if document.data is None else document.data
    lies, found = validate_document(document, SimulatedFailures)
    if isinstance(document.data, dict):
        found += (
            with_line_numbers(document, it)
            for it in _unknown_name_problems(document.data, inventory)
        )
    if lies is None or found:
        raise DocumentError(format_problems(str(path), found))
    return lies


def _unknown_name_problems(
    document: Mapping[str, Any], inventory: Inventory
) -> Iterator[InventoryProblem]:
    """Yield a problem for each name in a world file that the site does not have."""
    known = _valid_names_by_kind(inventory)
    for key, given in document.items():
        field = SimulatedFailures.model_fields.get(key)
        kind = _name_kind_of_field(field.annotation) if field is not None else None
        if kind is None or not isinstance(given, dict | list):
            continue
        for number, name in enumerate(given):
            if isinstance(name, str) and name not in known[kind]:
                place: Place = (key, name if isinstance(given, dict) else number)
                what = f"there is no {kind} '{name}'"
                yield InventoryProblem(place, what, did_you_mean(name, known[kind]))


def _valid_names_by_kind(inventory: Inventory) -> Mapping[str, tuple[str, ...]]:
    return {
        "node": tuple(inventory.nodes),
        "guest": tuple(inventory.guests),
        "host": (*inventory.nodes, *inventory.guests),
        "subject": tuple(item.name for item in subjects_of(inventory)),
        "DHCP server": tuple(inventory.dhcp),
        "change": tuple(step_classes_by_kind(FaultStep)),
        "undo": tuple(step_classes_by_kind(UndoStep)),
    }


def _name_kind_of_field(annotation: Any) -> str | None:
    """Return the kind of name that a set holds, or that a mapping uses as keys."""
    first = next(iter(get_args(annotation)), None)
    return next(
        (it.kind for it in get_args(first) if isinstance(it, InventoryNameAnnotation)), None
    )
