"""What the model knows of a hypervisor: its commands for guests, and how it names and starts them.

An id may belong to another guest by now: a vmid is free again once its guest is deleted, and a
restored guest gets another one. So a guest is recognised by the MAC of one of its cards, which
stays the same and is in its configuration.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Annotated, Literal, Protocol

from pydantic import AfterValidator, Field

Api = Literal["proxmox", "libvirt", "incus"]
Tool = Literal["qm", "pct", "virsh", "virsh-lxc", "incus"]
Kind = Literal["qemu", "lxc"]
Vmid = Annotated[int, Field(ge=100, le=999_999_999)]
_DOMAIN = re.compile(r"([A-Za-z_]|[0-9]+[A-Za-z._-])[A-Za-z0-9._-]{0,250}")
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.I)


def _domain(text: str) -> str:
    if not _DOMAIN.fullmatch(text):
        raise ValueError(
            f"{text!r} is not a supported libvirt domain name; write its UUID (virsh domuuid)"
        )
    return text.lower() if _UUID.fullmatch(text) else text


DomainId = Annotated[str, AfterValidator(_domain)]
"""A name or UUID that no shell expands, and that virsh(1) takes neither for an option nor for the
number of a running domain."""
GuestId = Vmid | DomainId


def domain_id(name: str, uuid: str) -> str:
    """The name of a domain where virsh and a shell take it as it is, else its UUID."""
    return name if _DOMAIN.fullmatch(name) else uuid


class Line(Protocol):
    """Shell text about one guest: a ``str`` with ``{id}`` and ``{mac}``, or an object like it."""

    def format(self, *, id: GuestId, mac: str = ...) -> str:  # noqa: A002
        """The text for this guest."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestTool:
    """One tool, which controls guests of one kind.

    Lines are shell text with ``{id}`` and ``{mac}``. ``status`` prints ``running`` or ``stopped``.
    The others exit with 0: ``starting`` while somebody else starts the guest, ``has_card`` when the
    guest has the card, ``card_is_known`` when any guest has it, ``knows_cards`` when the two before
    could tell. ``setting`` is what makes a node start its guests, with its values for no and yes;
    ``noun`` is an id in reports, ``managed_as`` the guest's name in high availability, ``agent``
    what lets the hypervisor ask the agent inside. ``console`` opens a terminal in the guest; in a
    virtual machine that takes a serial port. ``waking`` has the line for each state in which a
    guest is on and stands still, so that a start is refused. ``make_persistent`` tells a person
    how to keep a guest that would be deleted when it stops.
    """

    name: Tool
    kind: Kind
    noun: str
    start: Line
    stop: Line
    status: Line
    running: str
    stopped: str
    has_card: Line
    card_is_known: Line
    knows_cards: Line
    console: Line
    starting: Line | None = None
    setting: tuple[str, str, str]
    managed_as: str | None = None
    agent: str
    waking: tuple[tuple[str, Line], ...] = ()
    make_persistent: str = ""

    def runs(self, guest: GuestId) -> str:
        """Exits with 0 when a guest with this id runs, even another one."""
        return f"{self.status.format(id=guest)} | grep -q '{self.running}'"

    def only_with(self, mac: str | None, guest: GuestId, command: str) -> str:
        """``command``, run only while the guest of this node has the card ``mac``.

        Otherwise it exits with 1 and an error message. Without ``mac`` nothing is compared.
        """
        if mac is None:
            return command
        gone = f"this node no longer has a guest {guest} with the MAC {mac}"
        return (
            f"if {self.has_card.format(id=guest, mac=mac)}; then {command}; "
            f"else echo '{gone}' >&2; false; fi"
        )

    def unless_deleted(self, mac: str | None, guest: GuestId, command: str) -> str:
        """The same, but exits with 0 when no guest has the card any more.

        A guest that its owner deleted needs no undo.
        """
        if mac is None:
            return command
        return (
            f"if {self.has_card.format(id=guest, mac=mac)}; then {command}; "
            f"elif {self.card_is_known.format(id=guest, mac=mac)}; then "
            f"echo 'the guest with the MAC {mac} is not guest {guest} of this node' >&2; "
            f"false; else {self.knows_cards.format(id=guest, mac=mac)}; fi"
        )


@dataclass(frozen=True, slots=True)
class StartTurn:
    """A guest's place in the order in which its node starts guests: the lowest ``place`` first.

    ``delay_s`` delays the next guest; ``written`` is the setting, as evidence.
    """

    place: tuple[int | str, ...]
    delay_s: float
    written: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Hypervisor:
    """What all nodes with the same ``api:`` have in common."""

    api: Api
    title: str
    """Its name in messages."""
    tools: tuple[GuestTool, ...]
    """One for each kind of guest; the first is that of a guest without ``kind:``."""
    id_key: str
    """The key of a guest in the inventory that holds its id."""
    numeric_name: tuple[str, str] | None = None
    """Why a guest's name cannot be its id when it is a number, and the remedy."""
    units: tuple[str, ...]
    """The services that run on such a node."""
    running: str
    """A script that lists the guests that run on a node, declared or not: a line ``TOOL ID``, then
    lines of its configuration with name and network cards, and ``transient: yes`` for one that is
    deleted when it stops."""
    asked: str
    """That script's name in reports."""
    list_all: str
    """How a person lists all guests of a node."""
    elsewhere: str
    """What moves a guest to another node or store."""
    configuration: str
    """A script that prints that of the guest ``$vmid`` and sets ``found=yes``, or does nothing."""
    start_turn: Callable[[GuestId, Mapping[str, str]], StartTurn | None] = lambda _id, _config: None
    """A guest's turn by its configuration; ``None`` where it starts in no known order."""
    clustered: bool = False
    """Whether nodes vote, and a guest may move between them with its id."""
    numbered: bool = False
    """Whether an id is a vmid."""
    over_ssh: bool = False
    """Whether guests are controlled by a login on the node, and not by an API."""
