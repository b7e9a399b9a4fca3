"""Follow the observed dependencies from a loss to the service and the log line that explain it."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from http import HTTPStatus
from itertools import filterfalse

from blackstart.observe.hoststate.agent.behaviour_processes import generalise
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.behaviour.errors import new_errors
from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour, LoggedError
from blackstart.observe.hoststate.behaviour.templates import digest, message_of, template_digest
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.model import HostState, ServiceProbeRequest

_UPSTREAM = re.compile(r"unix[:/]/*(/[^\s:|]+)|^(.*?):(\d+)")
_MYSQL = r"mysql|mariadb|SQLSTATE\[HY000\] \[2002"
_CLIENT_ERRORS = {
    "MariaDB": _MYSQL,
    "MySQL": _MYSQL,
    "PostgreSQL": "postgres|pgsql|pg_conn|psycopg",
}
"""The words by which a client's error names a database engine, if not only by its name."""
_REJECTION = re.compile(r"(?i)connect|auth|login|denied")


@dataclass(frozen=True, slots=True)
class ServiceFailureChain:
    """The services behind a loss, from the nearest to the one at fault, and that one's error."""

    chain: tuple[str, ...] = ()
    line: str = ""


def peers_of(owner: str, state: HostState) -> list[str]:
    """Return the services on the same host that a service is connected to, or configured for."""
    behaviour = state.behaviour.value
    service = behaviour.services.get(owner) if behaviour else None
    connections = service.connections.values() if service else ()
    peers = [connection.peer for connection in connections if connection.peer]
    containers = {f"container {key}": own for key, own in (state.engines.value or {}).items()}
    named = {*containers[owner].peers} if owner in containers else set()
    return peers + [name for name, other in containers.items() if named & {*other.addresses}]


def question_of(problem: StateRegression, state: HostState) -> ServiceProbeRequest | None:
    """Return the request whose answer was lost."""
    exchange = (state.answers.value or {}).get(problem.subject.partition("#")[0])
    return exchange.question if exchange and problem.part == "answers" else None


def upstream_servers(problem: StateRegression, state: HostState) -> set[str]:
    """Return the names and addresses to which a proxy passed a request that now fails."""
    question = question_of(problem, state)
    return upstream_hosts(question) if question else set()


def upstream_hosts(question: ServiceProbeRequest) -> set[str]:
    """Return the names and addresses to which a proxy passes a request."""
    of_network = filterfalse(re.compile(r"\bunix[:/]").search, question.upstreams)
    endpoints = (upstream.partition("/")[0] for upstream in of_network)
    return {re.sub(r":\d+$", "", endpoint) for endpoint in endpoints} - {""}


def has_only_default_ports(problem: StateRegression, state: HostState) -> bool:
    """Return whether a proxy passed a failing request only to upstreams without a port."""
    question = question_of(problem, state)
    upstreams = question.upstreams if question else ()
    return bool(upstreams) and not any(map(_UPSTREAM.search, upstreams))


def backends_of(problem: StateRegression, state: HostState) -> list[str]:
    """Return the services on the same host to which a proxy passed a request that now fails."""
    question = question_of(problem, state)
    upstreams = filter(None, map(_UPSTREAM.search, question.upstreams if question else ()))
    places = [match.groups("") for match in upstreams]
    places = places or [("", server, "") for server in sorted(upstream_servers(problem, state))]
    owners = (owner for place in places for owner in _listening_at(state, *place))
    return [] if problem.external else [o for o in dict.fromkeys(owners) if o != problem.owner]


def _listening_at(state: HostState, path: str, host: str, port: str) -> Iterator[str]:
    containers = (state.engines.value or {}).items()
    for key, container in containers:
        if host in (container.name, key.rpartition("/")[2], *container.addresses):
            yield f"container {key}"
            return
    for key, container in containers:
        published = container.published.values()
        if port in (str(host_port) for bindings in published for _, host_port in bindings):
            yield f"container {key}"
            return
    wanted = generalise(path).replace("/var/run/", "/run/") or f"{port}/tcp"
    for owner, service in (state.behaviour.value.services if state.behaviour.value else {}).items():
        if wanted in service.listeners and not owner.startswith("container "):
            yield owner


def databases_behind(
    problem: StateRegression, before: HostState, after: HostState
) -> tuple[str, ...]:
    """Return the database servers that the new errors of a service and of its backends name.

    A connection that lasts for one request, as PHP's, is never observed.
    """
    old, new = before.behaviour.value, after.behaviour.value
    if old is None or new is None:
        return ()
    owners = (problem.owner, *backends_of(problem, before))
    log = "\n".join(error.line for own in owners for error in new_errors(old, new, own).values())
    return tuple(
        server.owner
        for server in (before.databases.value or {}).values()
        if re.search(
            _CLIENT_ERRORS.get(server.engine, re.escape(server.engine)), log, re.IGNORECASE
        )
    )


def is_known(line: str, owner: str, before: HostState) -> bool:
    """Return whether a service logged such a line before; it may begin with its program's name."""
    behaviour = before.behaviour.value
    if behaviour is None or owner not in behaviour.services:
        return False
    digests = {template_digest(message_of(text)) for text in (line, line.partition(": ")[2])}
    return not digests.isdisjoint(behaviour.services[owner].errors)


def blame(problem: StateRegression, before: HostState, after: HostState) -> ServiceFailureChain:
    """Explain the loss of a service that still runs, with errors that are new and belong to it."""
    old, new = before.behaviour.value, after.behaviour.value
    if old is None or new is None:
        return ServiceFailureChain()
    if question := question_of(problem, before):
        exchange = (after.answers.value or {}).get(question.id)
        status = exchange.answer.final if exchange else 0
        if exchange and TIMED_OUT in exchange.answer.error and not question.outside:
            status = HTTPStatus.GATEWAY_TIMEOUT  # the proxy is still waiting for its backend
        return _blame_for_answer(problem, question, status, before, (old, new))
    errors = new_errors(old, new, problem.owner)
    if problem.kind == "errors" and problem.part == "behaviour":
        return ServiceFailureChain(
            line=_best(e for key, e in errors.items() if problem.subject.endswith(key))
        )
    names = {digest(generalise(need[5:])) for need in problem.needs if need.startswith("path ")}
    names |= {digest(need.partition("/")[0]) for need in (*problem.needs, problem.port)}
    line = _best(error for error in errors.values() if names.intersection(error.mentions))
    if problem.part in ("behaviour", "directories", "databases"):
        own = [error for error in errors.values() if not error.is_of_client]
        # A network error that does not name the lost item is about something else.
        fitting = (e for e in own if e.category != "network" or problem.kind == "connections")
        line = line or _best(error for error in fitting if error.is_severe or error.category)
    return ServiceFailureChain(line=line)


def first_new_error(owner: str, before: HostState, after: HostState) -> str:
    """Return the line that best describes a service's first new error, or ``""``."""
    old, new = before.behaviour.value, after.behaviour.value
    errors = new_errors(old, new, owner).values() if old and new else ()
    return _best(error for error in errors if not error.is_of_client)


def _blame_for_answer(
    problem: StateRegression,
    question: ServiceProbeRequest,
    status: int,
    before: HostState,
    reads: tuple[HostServiceBehaviour, HostServiceBehaviour],
) -> ServiceFailureChain:
    old, new = reads

    def provoked(owner: str) -> list[LoggedError]:
        """Return the new errors that came with the latest requests."""
        start, end = new.requests[-1] if new.requests else (0, 0)
        errors = new_errors(old, new, owner).values()
        return [error for error in errors if start - 1 <= error.times[-1] <= end + 1]

    backends = tuple(backends_of(problem, before)[:1]) if status >= 500 else ()
    serving = backends[0] if backends else problem.owner
    # A connection for a single request is never seen, but a database logs that it refused one.
    databases = [server.owner for server in (before.databases.value or {}).values()]
    for owner in (*peers_of(serving, before), *databases) if status in (500, 503) else ():
        if line := _best(error for error in provoked(owner) if _REJECTION.search(error.line)):
            return ServiceFailureChain((*backends, owner), line)
    if backends and (line := _best(provoked(serving))):
        return ServiceFailureChain(backends, line)
    errors = provoked(problem.owner)
    if question.protocol == "dns":
        errors = [error for error in errors if _mentions_dns_name(error.line, question.name)]
    elif question.upstreams or question.roots or question.name:
        targets = [*question.upstreams, *question.roots, question.name]
        targets += [f":{need.partition('/')[0]}" for need in problem.needs]
        errors = [e for e in errors if any(target and target in e.line for target in targets)]
    else:
        errors = errors or [
            e
            for e in new_errors(old, new, serving).values()
            if e.is_severe and not e.is_of_client and e.category != "network"
        ]
    return ServiceFailureChain(backends if not errors else (), _best(errors))


def _mentions_dns_name(line: str, name: str) -> bool:
    """Return whether a line has a name as a word, and not as a part of a path or a longer name."""
    return re.search(rf"(?<![\w./-]){re.escape(name)}(?![\w-])", line) is not None


def _best(errors: Iterable[LoggedError]) -> str:
    """Return the most specific line of the first failure; later errors often follow from it."""
    candidates = [*errors]
    candidates = [error for error in candidates if error.is_severe] or candidates
    first = (error for error in candidates if error.first_at < candidates[0].first_at + 0.5)
    best = max(first, key=lambda error: (bool(error.category), len(error.line)), default=None)
    return best.line if best else ""
