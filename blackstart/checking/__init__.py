"""Helpers with which checks are written."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NoReturn, TypeVar

import pytest

from blackstart.errors import Found, Unproven
from blackstart.invocation import command_line
from blackstart.model.address_findings import Finding, FindingKind, Judged, Waived, findings
from blackstart.model.address_rows import address_book
from blackstart.model.cause import Cause, common
from blackstart.model.facts import GuestFacts, Observed, SiteFacts
from blackstart.model.host_boot import HostBootFacts
from blackstart.model.inventory import Inventory
from blackstart.model.k3s_facts import K3sFacts
from blackstart.model.located import Located
from blackstart.model.maas_facts import MaasFacts
from blackstart.model.observed import remembered
from blackstart.model.quantities import format_duration

LONGEST_S = 3600
"""The longest lease whose end a drill waits for, in seconds."""

T = TypeVar("T")
HostBoots = Mapping[str, HostBootFacts]
"""The type of the fixture ``host_boots``."""


def expect(  # noqa: PLR0913 - a keyword each
    holds: bool,
    problem: str,
    *,
    evidence: str | tuple[str, ...],
    fix: str,
    touches: tuple[str, ...] = (),
    harms: tuple[str, ...] | None = None,
    because: Cause | None = None,
) -> None:
    """State a claim. When it does not hold, the check ends with this problem, evidence and fix.

    ``fix`` is a command or an instruction that destroys no data. ``because`` is what is behind it,
    if that makes other claims fail, too: they are then reported together.
    """
    if not holds:
        sources = (evidence,) if isinstance(evidence, str) else evidence
        raise Found(
            problem, evidence=sources, fix=fix, touches=touches, harms=harms, because=because
        )


def value_of(fact: Observed[T]) -> T:
    """The value of a fact. Raises ``Unproven`` with its source when it was not read."""
    if fact.value is None:
        raise Unproven(f"{fact.source}: {fact.error or 'no answer'}", because=fact.because)
    return fact.value


known = value_of
"""Its name in earlier versions."""


def cited(host: str, lines: Iterable[Located]) -> tuple[str, ...]:
    """Lines of a host's files as evidence: ``ssh pve1: /etc/fstab:7``."""
    return tuple(f"ssh {host}: {line.where}" for line in lines)


def guest_facts(facts: SiteFacts, guest: str) -> GuestFacts:
    """The facts of a guest. Raises ``Unproven`` when it was not read."""
    if guest not in facts.guests:
        raise Unproven(f"guest {guest} was not inspected")
    return facts.guests[guest]


def boot_facts(host_boots: Mapping[str, HostBootFacts], host: str) -> HostBootFacts:
    """A host's facts about its next boot. Raises ``Unproven`` when it was not read."""
    if host not in host_boots:
        raise Unproven(f"host {host} was not inspected")
    return host_boots[host]


def has_own_kernel(facts: HostBootFacts) -> None:
    """Skip a check of what a container gets from its node: kernel, disks, mounts, clock."""
    kind = facts.container
    if value_of(kind):
        pytest.skip(
            f"this is a container ({kind.value}, {kind.source}), so the check applies to its node"
        )


class HostView:
    """One host's facts as plain values, for one check: ``boot.units``, ``boot.fstab``.

    Reading a fact that the host did not give raises ``Unproven``. The view remembers what was read
    and cites it as evidence. ``facts`` has the facts themselves; reading those is not remembered.
    """

    def __init__(self, host_boots: HostBoots, host: str) -> None:
        self.host = host
        self.facts = boot_facts(host_boots, host)
        self._read: dict[str, Observed[Any]] = {}
        self._last_source = ""

    def __getattr__(self, name: str) -> Any:
        if name not in HostBootFacts.model_fields:
            raise AttributeError(f"a host has no fact {name!r}")
        fact = getattr(self.facts, name)
        value = value_of(fact)
        self._read.setdefault(name, fact)
        self._last_source = fact.source
        return value

    def expect(  # noqa: PLR0913 - a keyword each
        self,
        holds: bool,
        problem: str,
        *,
        fix: str,
        lines: Iterable[Located] = (),
        touches: tuple[str, ...] = (),
        harms: tuple[str, ...] | None = None,
    ) -> None:
        """State a claim. The evidence is ``lines``, then the source of each other fact read."""
        if holds:
            return
        lines = tuple(lines)
        sources = dict.fromkeys(
            fact.source
            for fact in self._read.values()
            if not (isinstance(fact.value, tuple) and any(line in fact.value for line in lines))
        )
        evidence = (*cited(self.host, lines), *sources)
        raise Found(problem, evidence=evidence, fix=fix, touches=touches, harms=harms)

    def skip(self, reason: str) -> NoReturn:
        """End a check that does not apply, citing the fact that was read last."""
        pytest.skip(f"{reason} ({self._last_source})" if self._read else reason)

    def skip_in_container(self) -> None:
        """Skip a check of what a container gets from its node: kernel, disks, mounts, clock."""
        has_own_kernel(self.facts)


def resolves_meanwhile(facts: HostBootFacts, inventory: Inventory, host: str) -> bool:
    """Whether one of a host's resolvers is neither itself nor its guest, so that it is up while the
    host alone reboots. False when that was not read.
    """
    own = {address for card in facts.cards.value or () for address in card.addresses}
    own |= {str(guest.address) for guest in inventory.guests_of(host).values()}
    others = [item for item in facts.resolvers.value or () if item not in own]
    return any(not item.startswith(("127.", "::1")) for item in others)


def k3s_facts(facts: SiteFacts, server: str) -> K3sFacts:
    """The facts of the k3s cluster. Raises ``Unproven`` when ``server`` was not read."""
    if facts.k3s is None or server not in facts.k3s.servers:
        raise Unproven(f"k3s server {server} was not inspected")
    return facts.k3s


def maas_facts(facts: SiteFacts) -> MaasFacts:
    """The facts from MAAS. Raises ``Unproven`` when it was not read."""
    if facts.maas is None:
        raise Unproven("MAAS was not queried")
    return facts.maas


def longest_lease_s(facts: SiteFacts, guest: str) -> int:
    """Seconds of the longest lease that the DHCP server in a guest gives by default.

    Raises ``Unproven`` when that was not read, and for more than an hour: no drill withholds DHCP
    for that long.
    """
    if guest not in facts.dhcp:
        raise Unproven(f"the DHCP server in {guest} was not inspected")
    seen = facts.dhcp[guest].lease_s
    longest_s = value_of(seen)
    if longest_s > LONGEST_S:
        raise Unproven(
            f"a DHCP lease lasts {format_duration(longest_s)} ({seen.source}), but a drill blocks "
            f"DHCP for at most {format_duration(LONGEST_S)}"
        )
    return longest_s


@remembered
def _judged(inventory: Inventory, facts: SiteFacts) -> Judged:
    """The findings of the whole address book, made once for the checks of all guests."""
    return findings(address_book(inventory, facts))


def addresses_are_well(
    inventory: Inventory, facts: SiteFacts, kind: FindingKind, guest: str | None = None
) -> None:
    """State that the address book has no finding of a kind, for one guest or for all.

    Raises ``Found`` with every finding, ``Unproven`` without any when something needed was not
    read.
    """
    judged = _judged(inventory, facts)
    wrong: list[Finding | Waived] = [*judged.findings, *judged.waived]
    found = [item for item in wrong if item.kind == kind and guest in (None, item.subject)]
    gaps = [item for item in judged.gaps if item.kind == kind and guest in (None, item.subject)]
    if gaps and not found:
        because = common(item.because for item in gaps)
        raise Unproven("; ".join(item.text for item in gaps), because=because)
    fixes = dict.fromkeys(item.fix for item in found)
    owners = [inventory.guests.get(item.subject) for item in found]
    reboots = sorted({f"reboot:{owner.node}" for owner in owners if owner is not None})
    expect(
        not found,
        "; ".join(item.text for item in found),
        evidence=command_line("addresses"),
        fix="; ".join(fixes),
        harms=("cold-start", *reboots) if all(owners) else None,
    )
