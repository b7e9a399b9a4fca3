"""Decide which losses count while a host has no internet.

Local names must resolve, and local services must answer. Public names, public peers and outbound
work, such as tunnels and update jobs, are expected losses.
"""

from collections.abc import Iterator, Sequence

from blackstart.linux.dns_zones import is_stock_name
from blackstart.linux.networks import TUNNEL, is_address, is_loopback
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.observe.hoststate.behaviour.connections import is_remote
from blackstart.observe.hoststate.changes import (
    PROCESS_PARTS,
    SERVED_PARTS,
    SERVICE_PARTS,
    StateRegression,
    join_first_names,
)
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, OfflineScope
from blackstart.observe.hoststate.clients.model import NAMES
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.answers import BAD_GATEWAY, SERVER_ERROR
from blackstart.observe.hoststate.subjects.ports import lasting_listeners
lazy from blackstart.observe.hoststate.agent.client_network import NOT_SENT
lazy from blackstart.observe.hoststate.agent.client_plan import HOST
lazy from blackstart.observe.hoststate.agent.client_targets import is_site_name
lazy from blackstart.observe.hoststate.behaviour.blame import question_of, upstream_servers
lazy from blackstart.observe.hoststate.losses.grouping import group_by_cause, owner_of

EXPECTED = "expected offline"
"""The kind of the warning that replaces an expected loss."""
EXPECTED_REQUEST = "request expected offline"
"""The kind of the warning that names the public upstreams of a failed request."""
_COMPARED = (*SERVICE_PARTS, "clients", "mounts", "guests", "workloads")


def excuse_expected_losses(comparison: HostStateChangesBuilder) -> None:
    """Turn the expected losses into warnings, and drop the parts that serve no client."""
    if (scope := comparison.rules.offline) is None:
        return
    before = comparison.before
    _attribute_removed_containers(comparison, scope)
    problems = [*comparison.lost, *comparison.pending]
    expected = {problem.key for problem in problems if _is_public(problem, comparison, scope)}
    for problem in problems:
        if problem.key in expected and (servers := _proxy_targets(problem, before)):
            text = f"requests to {join_first_names(sorted(servers))}"
            update = {"kind": EXPECTED_REQUEST, "text": text, "fix": ""}
            comparison.warnings.append(problem.model_copy(update=update))
    for cause in group_by_cause([item for item in problems if item.key not in expected], before):
        group = (cause.problem, *cause.consequences)
        if _is_outbound_work(group, before, scope):
            expected.update(problem.key for problem in group)
            if cause.problem.part in SERVICE_PARTS:
                update = {"kind": EXPECTED, "fix": ""}
                comparison.warnings.append(cause.problem.model_copy(update=update))

    def kept(problems: Sequence[StateRegression]) -> list[StateRegression]:
        compared = (problem for problem in problems if problem.part in _COMPARED)
        return [
            _with_local_names(problem, comparison, scope)
            for problem in compared
            if problem.key not in expected
        ]

    comparison.lost, comparison.pending = kept(comparison.lost), kept(comparison.pending)
    comparison.unread = [item for item in comparison.unread if item.part in _COMPARED]


def _attribute_removed_containers(comparison: HostStateChangesBuilder, scope: OfflineScope) -> None:
    """Let a restarted unit explain the containers that are gone, as after ``compose down``."""
    present = comparison.after.containers.value or {}
    for problems in (comparison.lost, comparison.pending):
        for index, problem in enumerate(problems):
            if problem.part == "containers" and problem.subject not in present:
                needs = (*problem.needs, *sorted(scope.restarted))
                problems[index] = problem.model_copy(update={"needs": needs})


def _is_public(
    problem: StateRegression, comparison: HostStateChangesBuilder, scope: OfflineScope
) -> bool:
    """Return whether a lost lookup, response or mount came from outside the site."""
    before = comparison.before
    if problem.part == "clients":
        return problem.kind != NAMES or not any(_lost_local_names(problem, comparison, scope.cut))
    if problem.part == "mounts":
        return problem.subject in scope.cut.remote_mounts
    question = question_of(problem, before)
    if question is None:
        return False
    if question.protocol == "dns":
        is_forwarded = bool(question.upstreams) and not _is_local(question.name, before, scope)
        return is_forwarded or question.name == "." or is_stock_name(question.name)
    servers = _proxy_targets(problem, before)
    return bool(servers) and not any(_is_local(server, before, scope) for server in servers)


def _proxy_targets(problem: StateRegression, before: HostState) -> set[str]:
    """Return the upstreams that may have caused a server error.

    Directives such as ``auth_request /sso`` are listed among the upstreams, but name no server.
    """
    if problem.kind not in (BAD_GATEWAY, SERVER_ERROR):
        return set()
    return {server for server in upstream_servers(problem, before) if " " not in server}


def _is_local(server: str, state: HostState, scope: OfflineScope) -> bool:
    """Return whether an address or name is known to belong to the site. A variable is not."""
    name = server.strip("[]").lower()
    if is_address(name):
        return scope.cut.allows(name)
    clients = state.clients.value.clients.values() if state.clients.value else ()
    for lookup in filter(None, (client.lookups.get(name) for client in clients)):
        if lookup.addresses:
            return all(map(scope.cut.allows, lookup.addresses))
    return name in ("localhost", *scope.local_names) or is_site_name(name, scope.domains)


def _lost_local_names(
    problem: StateRegression, comparison: HostStateChangesBuilder, cut: InternetCut
) -> Iterator[str]:
    """Yield the local names that a client cannot resolve during the cut."""
    old, new = comparison.before.clients.value, comparison.after.clients.value
    key = problem.owner or HOST
    for name, lookup in old.clients[key].lookups.items() if old and new else ():
        now = new.clients[key].lookups.get(name) if new else None
        is_local = bool(lookup.addresses) and all(map(cut.allows, lookup.addresses))
        if is_local and now is not None and now.error not in ("", NOT_SENT):
            yield f"{name} ({now.error})"


def _with_local_names(
    problem: StateRegression, comparison: HostStateChangesBuilder, scope: OfflineScope
) -> StateRegression:
    """Rewrite a problem about lookups, so that it lists no public name."""
    if problem.part != "clients":
        return problem
    names = join_first_names(_lost_local_names(problem, comparison, scope.cut), 3)
    text = f"{problem.owner or 'the host'} cannot resolve {names}"
    return problem.model_copy(update={"text": text})


def _is_outbound_work(
    group: Sequence[StateRegression], before: HostState, scope: OfflineScope
) -> bool:
    """Return whether a cause and its consequences concern only a tunnel or a job."""
    if any(map(_is_of_tunnel, group)):
        return all(problem.part != "answers" for problem in group)
    if any(problem.part in ("clients", "mounts", "guests", "workloads") for problem in group):
        return False
    owners = {*map(owner_of, group)}
    services = before.behaviour.value.services if before.behaviour.value else {}
    connections = [
        connection
        for owner in owners & services.keys()
        for connection in services[owner].connections.values()
    ]
    served = [problem for problem in group if problem.part in SERVED_PARTS]
    if any(is_remote(peer) and not scope.cut.allows(peer.address) for peer in connections):
        # A tunnel may have a port for its metrics on the loopback interface.
        return not any(_serves_network(problem, before) for problem in served)
    has_local_peer = any(connection.port for connection in connections)
    has_process = any(problem.part in PROCESS_PARTS for problem in group)
    return not (served or (has_process and (has_local_peer or owners & scope.restarted)))


def _is_of_tunnel(problem: StateRegression) -> bool:
    return problem.part == "wireguard" or (
        problem.part == "addresses" and TUNNEL.match(problem.subject) is not None
    )


def _serves_network(problem: StateRegression, before: HostState) -> bool:
    """Return whether other machines, or the clients of a proxy, used what was lost."""
    if question := question_of(problem, before):
        return bool(question.upstreams) or not all(map(is_loopback, question.listens_on))
    listener = lasting_listeners(before).get(problem.port)
    return problem.part == "shares" or (listener is not None and not listener.loopback)
