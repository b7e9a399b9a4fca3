"""Decide whether a host, its containers and its guests can resolve names."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

import pytest

from blackstart.checking import BootFactsByHost, boot_facts, expect
from blackstart.checking.accepted_failures import omit_accepted_unless_all
from blackstart.checking.state_gaps import (
    missing_state_error,
    require_guest_states,
    unavailable_part_error,
    with_declared_guests,
)
from blackstart.errors import Unproven
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.clients.model import PART
from blackstart.observe.hoststate.clients.without_dns import find_clients_without_dns
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.model import HostState


class _ClientProblem(NamedTuple):
    item: str
    problem: str
    fix: str


def expect_clients_resolve_names(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """Fail the check if a host, or a container or guest on it, resolves no name."""
    if host not in host_states:
        raise missing_state_error(host, boot_facts(host_boot_facts, host), host_states)
    state = with_declared_guests(host_states[host], host_states)
    machines = {"": state} | {
        guest.declared_as or guest.name or guest.id: state.guest_states[key]
        for key, guest in guests_of(state).items()
        if key in state.guest_states
    }
    problems = omit_accepted_unless_all(
        (problem for guest, inside in machines.items() for problem in _describe(inside, guest)),
        lambda problem: problem.item,
    )
    expect(
        not problems,
        "; ".join(problem.problem for problem in problems),
        evidence=f"ssh {host}: lookups with each client's resolv.conf",
        fix="; ".join(dict.fromkeys(problem.fix for problem in problems)),
        items=(problem.item for problem in problems),
    )
    if error := state.unread.get(PART):
        raise Unproven(f"the lookups could not be tested: {error}")
    if state.clients.value is None:
        raise unavailable_part_error(host, state.clients.error)
    require_guest_states(host, state)
    clients = state.clients.value.clients.values()
    if not any(client.replies for client in clients):
        if any(client.settings.servers or client.error for client in clients):
            fix = "allow requests and port 53 under `compare:`, if they are turned off"
            raise Unproven(f"no DNS query was sent from {host}", fix=fix)
        pytest.skip("neither the host nor a container on it has a name server")


def _describe(state: HostState, guest: str) -> Iterator[_ClientProblem]:
    nat_setting = state.clients.value.docker_nat_disabled_by if state.clients.value else ""
    for client in find_clients_without_dns(state):
        servers = ", ".join(client.servers)
        if client.key == HOST:
            item, label = guest or HOST, f"the guest {guest}" if guest else "the host"
            fix = f"check the name server {servers}, or set another one"
        else:
            item = "/".join(filter(None, (guest, client.key.removeprefix("container "))))
            label = f"{client.key} in {guest}" if guest else client.key
            fix = f"check that containers have NAT, and that the name server {servers} serves them"
            if nat_setting:
                fix += f" (daemon.json sets `{nat_setting}` to false)"
        problem = f"{label} resolves no name with {servers} ({client.name}: {client.error})"
        yield _ClientProblem(item, problem, fix)
