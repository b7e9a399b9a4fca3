"""Summarise what the clients of a host know about the site."""

from collections.abc import Iterator

from blackstart.linux.networks import TUNNEL, is_in_site, is_loopback
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.clients.model import MTU, NAMES, PART, ClientConnectivity
from blackstart.observe.hoststate.model import HostState


def container_at(state: HostState, address: str) -> str:
    """Return ``container KEY`` for the address of one of the host's containers, or nothing."""
    containers = (state.engines.value or {}).items()
    return next((f"container {key}" for key, own in containers if address in own.addresses), "")


def is_on_host(state: HostState, address: str) -> bool:
    """Return whether an address belongs to the host or to one of its containers."""
    own = (text.partition("/")[0] for text in state.addresses.value or ())
    return is_loopback(address) or address in own or bool(container_at(state, address))


def is_site_address(state: HostState, client: ClientConnectivity, address: str) -> bool:
    """Return whether a client reaches an address without the internet, which a tunnel needs."""
    path = client.paths.get(address)
    is_tunnelled = path is not None and TUNNEL.match(path.interface) is not None
    return not is_tunnelled and is_in_site(address, state.addresses.value or ())


def site_resolvers(state: HostState) -> dict[str, str]:
    """Return the site's other machines that answered a client's query, with a name for each.

    That is a name of the site if the resolver knew one, else the outside name, else empty.
    """
    survey = state.clients.value
    if survey is None:
        return {}
    names: dict[str, list[str]] = {}
    for client in survey.clients.values():
        for server in filter(client.is_answered_by, client.replies):
            if is_site_address(state, client, server) and not is_on_host(state, server):
                names.setdefault(server, []).extend(client.resolved_by(server))
    return {
        server: min(resolved, key=lambda name: name == survey.outside_name, default="")
        for server, resolved in names.items()
    }


def is_set_once(problem: StateRegression, before: HostState, after: HostState) -> bool:
    """Return whether a client has lost a setting that no daemon, lease or tunnel will bring."""
    old, new = before.clients.value, after.clients.value
    if problem.part != PART or old is None or new is None:
        return False
    if problem.kind == MTU:
        link = new.links.get(problem.subject.rpartition("/")[2])
        return bool(problem.owner) or (link is not None and link.method in ("static", "manual"))
    if problem.kind != NAMES:
        return False
    if problem.owner:  # an engine writes resolv.conf when it starts the container
        was, now = (survey.clients[problem.owner] for survey in (old, new))
        servers = now.settings.upstreams or now.settings.servers
        has_settled = all(now.resolved_by(server) for server in servers)
        return was.settings != now.settings and has_settled
    links = (
        new.links.get(path.interface)
        for path in map(old.host.paths.get, old.host.settings.all_servers)
        if path
    )
    is_leased = any(link.dynamic for link in (before.addresses.value or {}).values())
    is_static = {link.method if link else "" for link in links} == {"static"} and not is_leased
    return is_static and not new.host.settings.servers


def compared_lookups(before: HostState, after: HostState) -> Iterator[str]:
    """Yield each client that resolved a name through DNS, and has resolved one again."""
    old, new = before.clients.value, after.clients.value
    if old is None or new is None:
        return
    for key, client in old.clients.items():
        later = new.clients.get(key, ClientConnectivity()).lookups
        worked = (
            name for name, was in client.lookups.items() if was.addresses and not was.is_from_file
        )
        is_repeated = any(name in later and later[name].addresses for name in worked)
        if is_repeated and f"{PART}/{key}/{NAMES}" not in before.varying:
            yield key
