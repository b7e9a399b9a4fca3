"""Helpers for writing checks."""

from collections.abc import Iterable, Mapping
from typing import Any, NoReturn

import pytest

from blackstart.checking.accepted_failures import raise_unless_accepted
from blackstart.errors import Found
from blackstart.errors import Unproven as Unproven
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.network.address_findings import (
    AddressCheckResults,
    AddressFinding,
    FindingKind,
    WaivedAddressFinding,
    evaluate_address_book,
)
from blackstart.model.network.address_map import address_map
from blackstart.model.network.address_rows import address_book
from blackstart.model.network.lease_time import lease_to_outlast_s
from blackstart.model.network.maas_facts import MaasFacts
from blackstart.model.results.cause import FindingRootCause as FindingRootCause
from blackstart.model.results.cause import first_cause_if_all_known
from blackstart.model.results.fixes import join_fixes
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts, Observed, SiteFacts
from blackstart.model.snapshots.k3s_facts import K3sFacts
from blackstart.model.values.located import FileLocation
from blackstart.model.values.observed import cache_last_call
from blackstart.runtime.invocation import blackstart_command

BootFactsByHost = Mapping[str, HostBootFacts]
"""The type of the ``host_boot_facts`` fixture: each host's boot facts, by host name."""


def expect(  # noqa: PLR0913 - a keyword each
    holds: bool,
    problem: str,
    *,
    evidence: str | tuple[str, ...],
    fix: str,
    touches: tuple[str, ...] = (),
    harms: tuple[str, ...] | None = None,
    because: FindingRootCause | None = None,
    items: Iterable[str] = (),
) -> None:
    """Fail the check with this problem, evidence and fix, unless ``holds`` is true.

    ``fix`` is a command or an instruction that destroys no data. ``because`` is a root cause that
    several findings share, so that they are reported together. ``items`` must name every unit,
    mount point or container that the problem is about, so that each can be accepted by itself.
    """
    if not holds:
        sources = (evidence,) if isinstance(evidence, str) else evidence
        raise_unless_accepted(
            Found(
                problem,
                evidence=sources,
                fix=fix,
                touches=touches,
                harms=harms,
                because=because,
                items=tuple(dict.fromkeys(items)),
            )
        )


def value_of[T](fact: Observed[T]) -> T:
    """Return the value of a fact. Raises ``Unproven``, citing its source, if it was not read."""
    if fact.value is None:
        raise Unproven(f"{fact.source}: {fact.error or 'no answer'}", because=fact.because)
    return fact.value


def cite_lines(host: str, lines: Iterable[FileLocation]) -> tuple[str, ...]:
    """Format lines of a host's files as evidence, such as ``ssh pve1: /etc/fstab:7``."""
    return tuple(f"ssh {host}: {line.where}" for line in lines)


def guest_facts(facts: SiteFacts, guest: str) -> GuestFacts:
    """Return the facts of a guest. Raises ``Unproven`` if the guest was not inspected."""
    if guest not in facts.guests:
        raise Unproven(f"guest {guest} was not inspected")
    return facts.guests[guest]


def boot_facts(host_boot_facts: Mapping[str, HostBootFacts], host: str) -> HostBootFacts:
    """Return a host's facts about its next boot. Raises ``Unproven`` if it was not inspected."""
    if host not in host_boot_facts:
        raise Unproven(f"host {host} was not inspected")
    return host_boot_facts[host]


def skip_if_container(facts: HostBootFacts) -> None:
    """Skip the check if the host is a container, which gets its kernel, disks, mounts and clock
    from its node.
    """
    kind = facts.container_type
    if value_of(kind):
        pytest.skip(
            f"this is a container ({kind.value}, {kind.source}), so the check applies "
            "to its node (the container's host)"
        )


class HostBootView:
    """A view of one host's boot facts as plain values, such as ``boot.units`` or ``boot.fstab``.

    Accessing a fact that could not be read raises ``Unproven``. The view records which facts a
    check used and cites them as evidence. ``facts`` gives the raw facts, whose use is not recorded.
    """

    def __init__(self, host_boot_facts: BootFactsByHost, host: str) -> None:
        self.host = host
        self.facts = boot_facts(host_boot_facts, host)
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
        lines: Iterable[FileLocation] = (),
        touches: tuple[str, ...] = (),
        harms: tuple[str, ...] | None = None,
        items: Iterable[str] = (),
    ) -> None:
        """Fail the check with ``problem`` and ``fix`` unless ``holds`` is true.

        The evidence cites ``lines``, and the source of every other fact that the check has read.
        ``touches``, ``harms`` and ``items`` are passed on to ``Found``.
        """
        if holds:
            return
        lines = tuple(lines)
        sources = dict.fromkeys(
            fact.source
            for fact in self._read.values()
            if not (isinstance(fact.value, tuple) and any(line in fact.value for line in lines))
        )
        evidence = (*cite_lines(self.host, lines), *sources)
        expect(
            False, problem, evidence=evidence, fix=fix, touches=touches, harms=harms, items=items
        )

    def skip(self, reason: str) -> NoReturn:
        """Skip a check that does not apply, citing the source of the last fact used."""
        pytest.skip(f"{reason} ({self._last_source})" if self._read else reason)

    def skip_in_container(self) -> None:
        """Skip the check if the host is a container, which gets its kernel, disks, mounts and clock
        from its node.
        """
        skip_if_container(self.facts)


def has_independent_resolver(facts: HostBootFacts, inventory: Inventory, host: str) -> bool:
    """Return whether the host has a DNS resolver that stays up while only this host reboots.

    That is a resolver other than the host and its guests. Returns False if the resolvers could not
    be read.
    """
    own = {address for card in facts.nics.value or () for address in card.addresses}
    machines = address_map(inventory)
    own = own.union(*map(machines.addresses_of, inventory.guests_of(host)))
    others = [item for item in facts.resolvers.value or () if item not in own]
    return any(not item.startswith(("127.", "::1")) for item in others)


def k3s_facts(facts: SiteFacts, server: str) -> K3sFacts:
    """Return the facts of the k3s cluster. Raises ``Unproven`` if ``server`` was not inspected."""
    if facts.k3s is None or server not in facts.k3s.servers:
        raise Unproven(f"k3s server {server} was not inspected")
    return facts.k3s


def maas_facts(facts: SiteFacts) -> MaasFacts:
    """Return the facts from MAAS. Raises ``Unproven`` if MAAS was not queried."""
    if facts.maas is None:
        raise Unproven("MAAS was not queried")
    return facts.maas


def longest_lease_s(facts: SiteFacts, guest: str) -> int:
    """Return the longest default lease time, in seconds, of the DHCP server in a guest.

    Raises ``Unproven`` if it could not be read, or if it exceeds an hour, because no drill blocks
    DHCP for that long.
    """
    try:
        return lease_to_outlast_s(facts, guest)
    except ValueError as error:
        because = facts.dhcp[guest].lease_s.because if guest in facts.dhcp else None
        raise Unproven(str(error), because=because) from None


@cache_last_call
def _address_findings(inventory: Inventory, facts: SiteFacts) -> AddressCheckResults:
    """Compute the address findings of the whole site, cached for the checks of all guests."""
    return evaluate_address_book(address_book(inventory, facts))


def expect_no_address_findings(
    inventory: Inventory, facts: SiteFacts, kind: FindingKind, guest: str | None = None
) -> None:
    """Fail the check if there is an address finding of this kind, for one machine or for all.

    Raises ``Found`` with all such findings. If there are none but a required source could not be
    read, raises ``Unproven``.
    """
    judged = _address_findings(inventory, facts)
    wrong: list[AddressFinding | WaivedAddressFinding] = [*judged.findings, *judged.waived]
    found = [item for item in wrong if item.kind == kind and guest in (None, item.subject)]
    gaps = [item for item in judged.gaps if item.kind == kind and guest in (None, item.subject)]
    if gaps and not found:
        because = first_cause_if_all_known(item.because for item in gaps)
        raise Unproven("; ".join(item.text for item in gaps), because=because)
    affected = [_nodes_affecting_address(inventory, item.subject, kind) for item in found]
    nodes = sorted(set().union(*affected))
    expect(
        not found,
        "; ".join(item.text for item in found),
        evidence=blackstart_command("addresses"),
        fix=join_fixes(item.fix for item in found),
        touches=tuple(nodes),
        harms=("cold-start", *(f"reboot:{node}" for node in nodes)) if all(affected) else None,
    )


def _nodes_affecting_address(inventory: Inventory, name: str, kind: FindingKind) -> list[str]:
    """Return the nodes whose reboot exposes a machine's address finding; none for the site's."""
    if name in inventory.guests:
        return [inventory.guests[name].node]
    if name not in inventory.nodes:
        return []
    maas_host = inventory.maas.host if inventory.maas is not None and kind == "moves" else None
    return [name, address_map(inventory).node_of(maas_host)] if maas_host else [name]
