"""Check that every DNS server resolves the declared names, and that its clients resolve names."""

from collections.abc import Mapping

import pytest

from blackstart.checking import BootFactsByHost, FindingRootCause, Unproven, expect, value_of
from blackstart.facts import HostState, Inventory, Observed, SiteFacts
from blackstart.helpers.findings import first_cause_if_all_known
from blackstart.helpers.network import expect_clients_resolve_names

pytestmark = pytest.mark.check

BLOCK_ADDRESSES = {"0.0.0.0", "::"}


@pytest.mark.claim(severity="critical", breaks="boot")
def test_name_server_gives_every_declared_name(
    name_server: str, facts: SiteFacts, inventory: Inventory
) -> None:
    """Every DNS server resolves each declared name to exactly its declared addresses.

    A secondary with an outdated zone goes unnoticed until the other server reboots. A blocked name
    is declared with the address 0.0.0.0, and a server may also block it by returning no address.
    """
    names = inventory.dns.names if inventory.dns else {}
    if not names:
        raise Unproven("the inventory declares no DNS name to query (dns.names)")
    wrong: list[str] = []
    sources: list[str] = []
    unreadable: dict[str, FindingRootCause | None] = {}
    for name, declared in names.items():
        seen = facts.dns_answers.get(f"{name_server}/{name}")
        right = {str(address) for address in declared.addresses}
        if seen is None:
            unreadable[f"{name_server} was not queried for {name}"] = None
        elif seen.value is None:
            unreadable[f"{seen.source}: {seen.error}"] = seen.because
        elif {*value_of(seen)} != right and not _is_blocked_as_declared(right, seen):
            given = ", ".join(value_of(seen)) or "no address"
            wrong.append(f"{name} to {given} instead of {', '.join(sorted(right))}")
            sources.append(seen.source)
    server = inventory.dns.servers[name_server] if inventory.dns else None
    expect(
        not wrong,
        f"DNS server {name_server} resolves {'; '.join(wrong)}",
        evidence=tuple(sources),
        fix="correct the record on the DNS server, or dns.names in the inventory; a secondary "
        "may need a new zone transfer",
        touches=(server.host,) if server and server.host else (),
    )
    if unreadable:
        raise Unproven("; ".join(unreadable), because=first_cause_if_all_known(unreadable.values()))


def _is_blocked_as_declared(right: set[str], seen: Observed[tuple[str, ...]]) -> bool:
    """Return whether a name declared as blocked got ``NXDOMAIN``, ``NODATA`` or ``REFUSED``.

    These are blocking modes of Pi-hole and AdGuard.
    """
    return right <= BLOCK_ADDRESSES and not seen.value and "SERVFAIL" not in seen.source


@pytest.mark.claim(severity="warning", breaks="address")
def test_clients_resolve_names(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """The host, its containers and its guests resolve names, if they have name servers.

    A client that resolves nothing has no DNS to lose, so a drill cannot test it.

    Notes: A client without a default route, or only on internal Docker networks, is isolated on
    purpose. If a name server answers, another client must have resolved a name that this one lacks.
    """
    expect_clients_resolve_names(host, host_boot_facts, host_states)
