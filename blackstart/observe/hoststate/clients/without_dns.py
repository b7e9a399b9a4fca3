"""Find the clients in one state that have name servers, and resolve no name."""

from collections.abc import Iterator
from typing import NamedTuple

from blackstart.observe.hoststate.agent.client_network import LOCAL_NAME, NOT_SENT
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.agent.clients import INTERNET, INTERNET_6
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.clients.model import ClientConnectivity, HostConnectivityState
from blackstart.observe.hoststate.clients.site import container_at
from blackstart.observe.hoststate.model import HostState

_NULL_SERVERS = {"0.0.0.0", "::", "127.0.0.1", "::1"}  # noqa: S104
"""A container's definition turns DNS off with one of these name servers."""


class ClientWithoutDns(NamedTuple):
    """The client ``host`` or ``container KEY``, and the ``error`` of its lookup of ``name``."""

    key: str
    servers: tuple[str, ...]
    name: str
    error: str


def find_clients_without_dns(state: HostState) -> Iterator[ClientWithoutDns]:
    """Yield each client that should resolve names, and resolves none.

    A failed lookup alone proves nothing, because the name may not exist or the site may be offline.
    Another client of the machine must have resolved that name, or no name server may answer at all.
    """
    survey = state.clients.value
    if survey is None:
        return
    resolved = {key: _resolved_names(state, client) for key, client in survey.clients.items()}
    known_names = set[str]().union(*resolved.values())
    for key, client in survey.clients.items():
        if resolved[key] or not client.settings.servers or _is_isolated(survey, key):
            continue
        errors = {
            name: lookup.error
            for name, lookup in client.lookups.items()
            if lookup.error not in ("", NOT_SENT)
        }
        # A resolver on the internet rightly denies that the site's names exist.
        missed = [
            name
            for name, error in errors.items()
            if name in known_names and (error != "NXDOMAIN" or name == survey.outside_name)
        ]
        if missed or (errors and _has_only_silent_servers(client)):
            name = (missed or [*errors])[0]
            servers = client.settings.upstreams or client.settings.servers
            yield ClientWithoutDns(key, servers, name, errors[name])


def _resolved_names(state: HostState, client: ClientConnectivity) -> set[str]:
    """Return the names that a client got from DNS. Its engine itself resolves other containers."""
    siblings = {
        name
        for name, lookup in client.lookups.items()
        if client.networks and lookup.addresses and container_at(state, lookup.addresses[0])
    }
    names = {
        name
        for name, lookup in client.lookups.items()
        if lookup.addresses and not lookup.is_from_file
    }
    names.update(name for server in client.settings.servers for name in client.resolved_by(server))
    return {name for name in names if name.partition(".")[0] not in siblings} - siblings


def _is_isolated(survey: HostConnectivityState, key: str) -> bool:
    """Return whether a client has no default route, or was defined without access to DNS."""
    client = survey.clients[key]
    servers = client.settings.upstreams or client.settings.servers
    if client.is_internal or (client.has_own_servers and {*servers} <= _NULL_SERVERS):
        return True
    # A container in the host's network namespace has no paths of its own.
    paths = client.paths or survey.clients[HOST].paths
    return not any(peer in paths and paths[peer].interface for peer in (INTERNET, INTERNET_6))


def _has_only_silent_servers(client: ClientConnectivity) -> bool:
    """Return whether each name server, or each one behind a stub, gave no reply at all."""
    queried = [server for server in client.settings.upstreams if server in client.replies]
    return all(_is_silent(client, server) for server in queried or client.settings.servers)


def _is_silent(client: ClientConnectivity, server: str) -> bool:
    replies = client.replies.get(server, {})
    errors = {*replies.values()} - {NOT_SENT}
    if not errors or client.is_answered_by(server):
        return False
    # A working resolver may wait for its upstream, but not for the local name.
    return errors != {TIMED_OUT} or replies.get(LOCAL_NAME) == TIMED_OUT
