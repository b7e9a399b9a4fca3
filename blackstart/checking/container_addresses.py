"""Find what names a container by an address that its engine has chosen."""

import re
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from blackstart.observe.hoststate.model import HostState

_IPV4 = re.compile(r"\d+\.\d+\.\d+\.\d+")
_DNAT_TARGET = re.compile(r"(?i)dnat\b.*?(\d+\.\d+\.\d+\.\d+)")
_GENERATORS = re.compile("nginx-proxy(?!-manager)|docker-gen|caddy-docker-proxy|dokku|coolify")
"""Matches the images and units that write containers' addresses into a proxy's configuration."""


class DynamicAddressUse(NamedTuple):
    """A ``user`` of a container's address; ``item`` is the name under which it can be accepted.

    ``doubt`` is what would prevent a loss, to follow "unless".
    """

    user: str
    item: str
    container: str
    address: str
    doubt: str = ""


def find_dynamic_address_uses(state: HostState) -> list[DynamicAddressUse]:
    """Return the uses of the addresses that may belong to other containers after a boot."""
    containers = [
        container
        for container in (state.engines.value or {}).values()
        if container.engine in ("docker", "podman")
    ]
    dynamic = {
        address: container.name
        for container in containers
        for address in container.addresses
        if address not in container.fixed_addresses
    }
    members = Counter(address.rpartition(".")[0] for address in dynamic)
    uses = []
    for user, item, address in _named_addresses(state):
        if address not in dynamic or item == dynamic[address]:
            continue
        network, _, number = address.rpartition(".")
        is_alone = members[network] == 1
        if is_alone and number == "2":
            continue
        name, doubt = dynamic[address], _generator_doubt(state)
        # Behind macvlan, or in a part of a subnet, the first address is not known.
        if is_alone and not any(
            key.startswith(f"{network}.1/") for key in state.addresses.value or ()
        ):
            doubt = "it is the first of its network's range"
        uses.append(DynamicAddressUse(user, item or name, name, address, doubt))
    return list(dict.fromkeys(uses))


def _generator_doubt(state: HostState) -> str:
    names = [container.image for container in (state.engines.value or {}).values()]
    names += state.units.value.units if state.units.value else ()
    matches = filter(None, map(_GENERATORS.search, names))
    return next((f"{match[0]} updates it" for match in matches), "")


def _named_addresses(state: HostState) -> Iterator[tuple[str, str, str]]:
    containers = {f"container {key}": value for key, value in (state.engines.value or {}).items()}
    for owner, container in containers.items():
        yield from ((owner, container.name, address) for address in container.peers)
    for exchange in (state.answers.value or {}).values():
        owner = exchange.question.owner
        item = containers[owner].name if owner in containers else owner
        for address in _IPV4.findall(" ".join(exchange.question.upstreams)):
            yield owner, item, address
    for chain, rules in state.firewall.value.chains.items() if state.firewall.value else ():
        for address in _DNAT_TARGET.findall("\n".join(rules)):
            yield f"a NAT rule of {chain}", "", address
