"""What a host and its containers can do as clients, which ``observe.hoststate.clients`` judges.

The host's name servers are also listed by the shell script, which needs no Python.
"""

from dataclasses import replace
from functools import partial

from blackstart.drivers.sections import shell_section
from blackstart.linux import resolvers
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.clients.model import NAMES, PART, HostConnectivityState
from blackstart.observe.hoststate.model import NOT_READ, StateReadError
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    UnreadableHostStateError,
)
from blackstart.observe.hoststate.subjects.ports import lasting_listeners
lazy from blackstart.observe.hoststate.clients.internet import attribute_failed_recursion
lazy from blackstart.observe.hoststate.clients.isolation import (
    is_configurable_in_copy,
    restrict_to_copy,
)
lazy from blackstart.observe.hoststate.clients.names import compare_names
lazy from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
lazy from blackstart.observe.hoststate.clients.paths import (
    accept_replaced_routes,
    compare_link_mtus,
    compare_paths,
)
lazy from blackstart.observe.hoststate.clients.servers import (
    compare_servers,
    explain_refused_networks,
)
lazy from blackstart.observe.hoststate.subjects.owners import may_be_stopped

_FIX = (
    "ls -l /etc/resolv.conf  # if the change is not intended, "
    "set the name servers in the network configuration or the DHCP server"
)


def _parse_clients(output: HostScriptOutput) -> HostConnectivityState:
    report = output.agent(PART)
    if not report:
        raise UnreadableHostStateError(NOT_READ)
    if "failed" in report:
        raise UnreadableHostStateError(report["failed"])
    return HostConnectivityState(**report)


def _compare_clients(
    comparison: HostStateChangesBuilder, old: HostConnectivityState, new: HostConnectivityState
) -> None:
    if comparison.rules.isolated:
        new = restrict_to_copy(comparison, old, new)
    host = ConnectivityBeforeAfter(comparison, old, new)
    compare_link_mtus(host)
    accept_replaced_routes(host)
    compare_servers(host, lasting_listeners(comparison.before))
    explain_refused_networks(comparison)
    attribute_failed_recursion(host)
    # The host is first, because its losses explain those of its containers.
    for key in sorted(old.clients.keys() & new.clients, key=lambda key: (key != host.key, key)):
        pair = replace(host, key=key)
        if pair.old.error:
            comparison.add_gap(pair.owner, "lookups and paths", pair.old.error)
        elif pair.new.error:
            text = f"the lookups and paths of {pair.label} could not be tested: {pair.new.error}"
            comparison.unread.append(
                StateRegression(
                    part=PART, text=text, subject=f"{key}/{NAMES}", owner=pair.owner, kind=NAMES
                )
            )
        elif not may_be_stopped(comparison.before, pair.owner):
            compare_paths(pair)
            compare_names(pair)


def _parse_name_servers(output: HostScriptOutput) -> tuple[str, ...]:
    """Return the servers in ``resolv.conf``, and those behind a stub.

    dnsmasq's own address is kept, because the states of version 0.5.0 have only that one.
    """
    read = partial(resolvers.file_in_output, output.lines("name_servers"))
    try:
        servers = resolvers.parse_servers(read(resolvers.RESOLV_CONF))
        servers += resolvers.upstream_servers(read)
    except OSError as error:
        raise UnreadableHostStateError(StateReadError.unavailable(str(error))) from None
    return tuple(server for server in dict.fromkeys(servers) if server != resolvers.RESOLVED_STUB)


def _compare_name_servers(
    comparison: HostStateChangesBuilder, old: tuple[str, ...], new: tuple[str, ...]
) -> None:
    """Warn of a server that is gone. It is not a loss, because its successor may answer too."""
    if comparison.rules.isolated:
        if not comparison.after.clients.known:  # this copy is not offered the host's name servers
            return
        old = tuple(server for server in old if is_configurable_in_copy(comparison, server))
    if any(problem.key == f"{PART}/host/{NAMES}" for problem in comparison.lost):
        return
    # Routers advertise their IPv6 servers late, and with a prefix that may change.
    missing = [server for server in old if server not in new and not (":" in server and new)]
    if missing:
        before, after = ", ".join(missing), ", ".join(new)
        text = f"the host no longer sends its own DNS queries to {before}; "
        text += f"it now uses {after}" if new else "it has no name server"
        comparison.add_warning("name_servers", text, "host", fix=_FIX, before=before, after=after)


CLIENTS = HostStateTopic(
    PART,
    "lookups and paths of clients",
    _compare_clients,
    _parse_clients,
    category=HostStateTopicGroup.NETWORK_SETTINGS,
    traits=HostStateTopicFlag.SECONDARY,
)
NAME_SERVERS = HostStateTopic(
    "name_servers",
    "name servers",
    _compare_name_servers,
    _parse_name_servers,
    (shell_section("name_servers", 20, resolvers.SCRIPT, source=resolvers.RESOLV_CONF),),
    category=HostStateTopicGroup.NETWORK_SETTINGS,
    traits=HostStateTopicFlag.SECONDARY,
)
