"""What a host shows of itself before there is an inventory."""

from __future__ import annotations

from typing import Literal

from blackstart.model.facts import GuestFacts
from blackstart.model.guest_tools import Api
from blackstart.model.guest_tools import Kind as GuestKind
from blackstart.model.host_boot import FstabLine
from blackstart.model.host_docker import DockerFacts
from blackstart.model.host_network import Card, OwnName
from blackstart.model.host_power import HostPower
from blackstart.model.host_storage import Mounted
from blackstart.model.observed import Observed, Record

Kind = Literal[Api, "k3s-server", "k3s-agent", "nas"]


class DomainSeen(Record):
    """A guest of a hypervisor that is asked over ssh. ``id`` is as the inventory has it.

    ``outside``: its addresses by MAC, as its host knows them.
    """

    name: str
    id: str
    facts: GuestFacts
    outside: dict[str, tuple[str, ...]]
    kind: GuestKind = "qemu"


Domains = Observed[tuple[DomainSeen, ...]]


class Listener(Record):
    """A TCP port that accepts connections; ``address`` is empty when it does on every address."""

    address: str
    port: int


class HostSurvey(Record):
    """What a first inventory can say of a host. ``exports``: directories that it serves by NFS.

    ``container`` as in ``HostBootFacts``.
    """

    own_name: Observed[OwnName]
    domain: Observed[str]
    kinds: Observed[tuple[Kind, ...]]
    listeners: Observed[tuple[Listener, ...]]
    cards: Observed[tuple[Card, ...]]
    mounted: Observed[tuple[Mounted, ...]]
    fstab: Observed[tuple[FstabLine, ...]]
    exports: Observed[tuple[str, ...]]
    docker: Observed[DockerFacts]
    container: Observed[str]
    power: Observed[HostPower] = Observed(source="ssh", error="not asked")
