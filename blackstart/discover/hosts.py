"""Nodes of a site from hosts that were read by ssh, beside what an API shows or without one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import count
from typing import Any

from blackstart.discover.naming import MOST, dumped, label, one_line
from blackstart.model.families import family
from blackstart.model.guest_tools import HYPERVISORS, Hypervisor
from blackstart.model.host_survey import Domains, HostSurvey, Kind
from blackstart.model.inventory import SshAccess
from blackstart.model.observed import Observed
from blackstart.model.survey import Survey

NOT_ASKED = Domains(source="ssh", error="not queried")
_CARRIERS: frozenset[Kind] = frozenset({*HYPERVISORS, "k3s-server", "k3s-agent"})


@dataclass(frozen=True, slots=True)
class HostFound:
    """A host that was read. ``called`` is the name it was asked by, or its address.

    ``resolves`` has the addresses that its DNS server gives for names; ``None`` where none answers.
    ``domains`` are its guests, read over ssh. ``here``: it is this machine, read without ssh.
    ``cluster``: what pvesh shows there, if it was asked.
    """

    called: str
    address: str
    access: SshAccess
    seen: HostSurvey
    resolves: Mapping[str, tuple[str, ...]] | None = None
    domains: Domains = NOT_ASKED
    here: bool = False
    cluster: Observed[Survey] | None = None

    @property
    def addresses(self) -> frozenset[str]:
        """Every address that it has."""
        cards = self.seen.cards.value or ()
        return frozenset({self.address, *(it for card in cards for it in card.addresses)})

    @property
    def name(self) -> str:
        """Its own name as an inventory can have it, else the one it was asked by."""
        own = self.seen.own_name.value
        plain = f"host-{self.called.replace('.', '-')}" if family(self.called) else self.called
        asked = label(plain, "host")
        found = label(own.name if own else "", asked)
        return asked if found == "localhost" else found

    def runs(self, *kinds: Kind) -> bool:
        """Whether it is one of these."""
        return not {*kinds}.isdisjoint(self.seen.kinds.value or ())

    def listens(self, port: int) -> bool:
        """Whether the address that it was reached at accepts connections to a port."""
        listeners = self.seen.listeners.value or ()
        return any(it.port == port and it.address in ("", self.address) for it in listeners)


@dataclass(frozen=True, slots=True)
class HostPlaced:
    """A host, by its name in the inventory. ``section`` is ``nodes`` or ``guests`` of an API, or
    empty for a node that no API shows.
    """

    name: str
    host: HostFound
    section: str = ""


@dataclass(frozen=True)
class Hosts:
    """What was read, and why the others were not.

    ``files_only`` are hosts that let us in and run no script, by address with the name they were
    asked by: many a NAS.
    """

    found: tuple[HostFound, ...] = ()
    left_out: tuple[str, ...] = ()
    files_only: Mapping[str, str] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.found)

    @cached_property
    def access(self) -> SshAccess:
        """The ssh access of most of them: that of the site. An alias is one host's own."""
        ways = [it.access.model_copy(update={"host_key_alias": None}) for it in self.found]
        return max(ways, key=ways.count)

    @property
    def cluster(self) -> Survey | None:
        """The Proxmox VE cluster that pvesh has shown, if no host belongs to another one."""
        seen = next((it.cluster.value for it in self.found if it.cluster is not None), None)
        members = {node.name for node in seen.nodes} if seen is not None else set()
        named = {host.name for host in self.found if host.runs("proxmox")}
        return seen if named <= members else None

    @property
    def domain(self) -> Observed[str]:
        """The domain that most of them search names in, or have in their own name."""
        found: Counter[str] = Counter()
        for host in self.found:
            own = host.seen.own_name.value
            found[host.seen.domain.value or (own.name.partition(".")[2] if own else "")] += 1
        del found[""]
        if not found:
            return Observed(source="ssh", error="no host has a search domain")
        return Observed(source="ssh", value=found.most_common(1)[0][0])

    def place(self, nodes: Mapping[str, str], guests: Mapping[str, str]) -> HostPlacement:
        """Each host once; ``nodes`` and ``guests`` of an API by name, with their addresses.

        One with the same address or the same name as a node is that node. Of two other hosts with
        one name, the second gets the name it was asked by, or a number.
        """
        placed: list[HostPlaced] = []
        left_out = list(self.left_out)
        taken = {*nodes, *guests}
        for host in self.found:
            twin = next((it for it in placed if _same(it.host, host)), None)
            if twin is not None:
                by_port = host.address == twin.host.address and host.name != twin.host.name
                what = "it has the same address as" if by_port else "it is the same machine as"
                if by_port or host.called != twin.host.called:
                    left_out.append(f"{host.called} ({host.name}): {what} {twin.name}")
                continue
            known = _known(host, nodes, guests)
            if known is not None and known.name in {it.name for it in placed}:
                left_out.append(f"{host.called}: another host is already declared as {known.name}")
                continue
            if known is None:
                name = _free(host, taken)
                taken.add(name)
                known = HostPlaced(name, host)
            placed.append(known)
        return HostPlacement(tuple(placed), tuple(left_out), self)


@dataclass(frozen=True, slots=True)
class HostPlacement:
    """Hosts by their names in the inventory, and the reasons for what is left out."""

    placed: tuple[HostPlaced, ...] = ()
    left_out: tuple[str, ...] = ()
    hosts: Hosts = field(default_factory=Hosts)

    def body(self, name: str) -> dict[str, Any]:
        """What stands at a node or guest of an API beside what the API shows."""
        if not self.hosts:
            return {}
        for item in self.placed:
            if item.name == name:
                own = _access(item.host, self.hosts)
                return ({} if own else {"ssh": True}) if item.section == "guests" else own
        return {}

    def closed(self, name: str) -> dict[str, Any]:
        """The same for a node; one that was not asked has no login."""
        asked = not self.hosts or any(item.name == name for item in self.placed)
        return self.body(name) if asked else {"ssh": "none"}

    def written(self) -> Iterator[str]:
        """Lines below ``nodes:`` for the hosts that no API shows, and for what was left out."""
        for item in self.placed:
            host = item.host
            if item.section:
                continue
            own = host.seen.own_name.value
            if own is not None and own.name.partition(".")[0].lower() != item.name:
                yield f"  # The host name of {item.name} is {one_line(own.name) or 'empty'}."
            others = sorted(_others(host))
            if others:
                also = one_line(", ".join(others))
                yield f"  # decide: {item.name} also has {also}; which address is the fixed one?"
            body: dict[str, Any] = {"address": host.address}
            rows = ssh_hypervisors(host.seen)
            if is_nas(host):
                body["role"] = "nas"
            elif rows:
                body["api"] = rows[0].api
                for row in rows[1:]:
                    yield f"  # decide: {item.name} also runs {row.title}; `api:` takes only one."
            elif host.seen.kinds.known and not host.runs("proxmox"):
                body["role"] = "host"
            yield dumped({item.name: {**body, **_access(host, self.hosts)}}, 2)
        for why in self.left_out:
            yield f"  # left out: {one_line(why)}"


NO_HOSTS = HostPlacement()


def is_nas(host: HostFound) -> bool:
    """Whether it is a storage server above all: it exports, and carries nothing else."""
    docker = host.seen.docker.value
    carries = host.runs(*_CARRIERS) or (docker is not None and bool(docker.containers))
    return host.runs("nas") or (bool(host.seen.exports.value) and not carries)


def ssh_hypervisors(seen: HostSurvey) -> list[Hypervisor]:
    """Its hypervisors that are asked over ssh; none beside one with an API of its own.

    A node has one ``api:``, so only the first is declared.
    """
    rows = [row for api, row in HYPERVISORS.items() if api in (seen.kinds.value or ())]
    return rows if all(row.over_ssh for row in rows) else []


def ssh_section(access: SshAccess) -> dict[str, Any]:
    """``ssh:`` of the inventory, without what is so anyway."""
    section = {"user": access.user, **access.model_dump(mode="json", exclude_defaults=True)}
    if access.jump:
        section["jump"] = [{"address": hop["address"], **hop} for hop in section["jump"]]
    return section


def _access(host: HostFound, hosts: Hosts) -> dict[str, Any]:
    return {} if host.access == hosts.access else {"ssh": ssh_section(host.access)}


def _same(one: HostFound, other: HostFound) -> bool:
    """Whether both are one machine: reached at an address that the other has."""
    return one.address in other.addresses or other.address in one.addresses


def _known(
    host: HostFound, nodes: Mapping[str, str], guests: Mapping[str, str]
) -> HostPlaced | None:
    """The node or guest of an API that it is."""
    for section, known in (("nodes", nodes), ("guests", guests)):
        for name, address in known.items():
            if address in host.addresses:
                return HostPlaced(name, host, section)
    return HostPlaced(host.name, host, "nodes") if host.name in nodes else None


def _free(host: HostFound, taken: Collection[str]) -> str:
    """A name for it that no other has."""
    asked = "" if family(host.called) else label(host.called, "")
    offered: Iterable[str] = (name for name in (host.name, asked) if name)
    for name in offered:
        if name not in taken:
            return name
    numbered = (f"{host.name[: MOST - 5].rstrip('-')}-{number}" for number in count(2))
    return next(name for name in numbered if name not in taken)


def _others(host: HostFound) -> Iterator[str]:
    """Its other addresses of that family, on cards, bonds and VLANs."""
    for card in host.seen.cards.value or ():
        if card.kind in ("", "vlan", "bond") and card.up:
            yield from (
                it
                for it in card.addresses
                if family(it) == family(host.address) and it != host.address
                if not it.startswith("fe80:")
            )
