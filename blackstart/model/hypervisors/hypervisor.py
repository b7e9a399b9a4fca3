"""The description of a hypervisor: its commands for guests, and how it names and starts them.

An id may belong to another guest by now: a vmid is free again once its guest is deleted, and a
restored guest gets another one. So a guest is recognised by the MAC address of one of its NICs,
which stays the same and is in its configuration.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Annotated, Literal, Protocol

from pydantic import AfterValidator, Field

lazy from blackstart.model.values.shell import to_shell

Api = Literal["proxmox", "libvirt", "incus"]
SOCKET_PATH = r"(/[A-Za-z0-9_][A-Za-z0-9._-]*)+"
Tool = Annotated[str, Field(pattern=rf"^(qm|pct|incus|virsh(-lxc)?(:{SOCKET_PATH})?)$")]
"""The name of a tool in journals. ``virsh:PATH`` connects to QEMU's driver through that socket."""
Kind = Literal["qemu", "lxc"]
Vmid = Annotated[int, Field(ge=100, le=999_999_999)]
_DOMAIN = re.compile(r"([A-Za-z_]|[0-9]+[A-Za-z._-])[A-Za-z0-9._-]{0,250}")
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.I)


def _validate_domain_id(text: str) -> str:
    if not _DOMAIN.fullmatch(text):
        raise ValueError(
            f"{text!r} is not a supported libvirt domain name; write its UUID (virsh domuuid)"
        )
    return text.lower() if _UUID.fullmatch(text) else text


DomainId = Annotated[str, AfterValidator(_validate_domain_id)]
"""A libvirt domain name or UUID that is shell-safe, and that virsh(1) cannot mistake for an option
or for the number of a running domain.
"""
GuestId = Vmid | DomainId


def safe_domain_name_or_uuid(name: str, uuid: str) -> str:
    """Return a domain's name if it is safe to pass to virsh and a shell, otherwise its UUID."""
    return name if _DOMAIN.fullmatch(name) else uuid


class GuestCommandTemplate(Protocol):
    """A shell command template for one guest, with the placeholders ``{id}`` and ``{mac}``."""

    def format(self, *, id: GuestId, mac: str = ...) -> str:  # noqa: A002
        """Return the command for the given guest."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestCliTool:
    """A command-line tool, such as qm or virsh, that controls one kind of guest.

    Commands are shell templates with ``{id}`` and ``{mac}``.

    Attributes:
        noun: What reports call a guest's id.
        status: A command that prints ``running`` or ``stopped``.
        starting: A test that succeeds while something else is starting the guest.
        has_card: A test that succeeds if the guest has a NIC with the MAC address.
        card_is_known: A test that succeeds if any guest has that MAC address.
        knows_cards: A test that succeeds if the previous two were able to answer.
        console: A command that opens the guest's console; a virtual machine needs a serial port.
        setting: The name of the autostart setting, and its values for off and on.
        managed_as: The guest's name in high availability.
        agent: The setting that lets the hypervisor query the guest agent.
        waking: The command that resumes a guest from each suspended state, in which a start fails.
        make_persistent: How to keep a guest that would be deleted when it stops.
    """

    name: Tool
    kind: Kind
    noun: str
    start: GuestCommandTemplate
    stop: GuestCommandTemplate
    status: GuestCommandTemplate
    running: str
    stopped: str
    has_card: GuestCommandTemplate
    card_is_known: GuestCommandTemplate
    knows_cards: GuestCommandTemplate
    console: GuestCommandTemplate
    starting: GuestCommandTemplate | None = None
    setting: tuple[str, str, str]
    managed_as: str | None = None
    agent: str
    waking: tuple[tuple[str, GuestCommandTemplate], ...] = ()
    make_persistent: str = ""

    def runs(self, guest: GuestId) -> str:
        """Return a shell test that succeeds if any guest with this id is running."""
        return to_shell(t"{self.status.format(id=guest):raw} | grep -q {self.running}")

    def only_with(self, mac: str | None, guest: GuestId, command: str) -> str:
        """Wrap ``command`` so that it runs only if the guest on this node has the MAC ``mac``.

        Otherwise the result exits with 1 and an error message. Without ``mac``, nothing is
        compared.
        """
        if mac is None:
            return command
        gone = f"this node no longer has a guest {guest} with the MAC {mac}"
        return to_shell(
            t"if {self.has_card.format(id=guest, mac=mac):raw}; then {command:raw}; "
            t"else echo {gone} >&2; false; fi"
        )

    def unless_deleted(self, mac: str | None, guest: GuestId, command: str) -> str:
        """Wrap ``command`` as ``only_with`` does, but succeed if no guest has the MAC any more.

        A guest that the user has deleted needs no undo.
        """
        if mac is None:
            return command
        moved = f"the guest with the MAC {mac} is not guest {guest} of this node"
        return to_shell(
            t"if {self.has_card.format(id=guest, mac=mac):raw}; then {command:raw}; "
            t"elif {self.card_is_known.format(id=guest, mac=mac):raw}; then echo {moved} >&2; "
            t"false; else {self.knows_cards.format(id=guest, mac=mac):raw}; fi"
        )


@dataclass(frozen=True, slots=True)
class StartOrderPosition:
    """A guest's position in its node's start order; the lowest ``place`` starts first.

    ``delay_s`` delays the next guest; ``written`` is the setting, as evidence.
    """

    place: tuple[int | str, ...]
    delay_s: float
    written: str


@dataclass(frozen=True, slots=True, kw_only=True)
class HypervisorKind:
    """The properties of a hypervisor, shared by all nodes with the same ``api:``."""

    api: Api
    title: str
    """The hypervisor's name in messages."""
    tools: tuple[GuestCliTool, ...]
    """One tool for each kind of guest; the first is the default for a guest without ``kind:``."""
    id_key: str
    """The key of a guest in the inventory that holds its id."""
    numeric_name: tuple[str, str] | None = None
    """Why a guest's name cannot be its id when it is a number, and the remedy."""
    units: tuple[str, ...]
    """The services that run on such a node."""
    running: str
    """A script that lists the running guests of a node, declared or not. For each, it prints ``TOOL
    ID``, the configuration lines with its name and NICs, and ``transient: yes`` if it is deleted
    when it stops.
    """
    asked: str
    """The name of the ``running`` script in reports."""
    list_all: str
    """The command with which a user lists all guests of a node."""
    elsewhere: str
    """Advice on how to move a guest to another node or storage."""
    configuration: str
    """A script that prints the configuration of the guest ``$vmid`` and sets ``found=yes``, or does
    nothing.
    """
    start_turn: Callable[[GuestId, Mapping[str, str]], StartOrderPosition | None] = (
        lambda _id, _config: None
    )
    """Returns a guest's position in the start order; ``None`` if the order is undefined."""
    clustered: bool = False
    """Whether nodes form a cluster, in which a guest keeps its id when it moves."""
    numbered: bool = False
    """Whether guests are identified by a vmid."""
    over_ssh: bool = False
    """Whether guests are controlled by a login on the node, and not by an API."""
