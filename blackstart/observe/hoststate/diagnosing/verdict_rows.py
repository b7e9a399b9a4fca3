"""Assign the items of a host's state to the owner's questions, by the category of their subject."""

from collections.abc import Iterable, Iterator, Mapping

from blackstart.model.results.questions import RESOLVER, UnrecoveredItem, VerdictCategory
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.agent.client_network import NOT_SENT
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.clients import model as clients
from blackstart.observe.hoststate.clients.site import compared_lookups, site_resolvers
from blackstart.observe.hoststate.clients.without_dns import find_clients_without_dns
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subject_base import HostStateTopicGroup
from blackstart.observe.hoststate.subjects import SUBJECTS
from blackstart.observe.hoststate.subjects.answers import proves_resolution
from blackstart.observe.hoststate.subjects.categories import category_of
from blackstart.observe.hoststate.subjects.owners import may_be_stopped

_BY_CATEGORY = {
    HostStateTopicGroup.GUESTS: VerdictCategory.GUESTS,
    HostStateTopicGroup.CONTAINERS: VerdictCategory.CONTAINERS,
    HostStateTopicGroup.MOUNTS: VerdictCategory.MOUNTS,
}


def question_of_part(part: str) -> VerdictCategory:
    """Return the question that a part of the state answers. A route is not an address."""
    if part == "addresses":
        return VerdictCategory.ADDRESSES
    return _BY_CATEGORY.get(category_of(part), VerdictCategory.OTHER)


def question_of_kind(kind: str) -> VerdictCategory:
    """Return the question for a noun that a comparison counts, such as ``container``."""
    if kind == "guest":
        return VerdictCategory.GUESTS
    parts = (subject.name for subject in SUBJECTS if subject.counts and subject.counts[0] == kind)
    return question_of_part(next(parts, ""))


def dns_servers(before: HostState, after: HostState, peers: Mapping[str, str]) -> Iterator[str]:
    """Yield the services of a host and its guests that resolved a name, and were queried again.

    A server that has stopped is included, because the comparison reports its answers as lost.
    So are the site's resolvers on other machines, which ``peers`` names by address.
    """
    queried = {
        server
        for client in (after.clients.value.clients.values() if after.clients.value else ())
        for server, results in client.replies.items()
        if {*results.values()} - {NOT_SENT}
    }
    for address in site_resolvers(before):
        is_varying = any(key.endswith(f"/{clients.RESOLVER}/{address}") for key in before.varying)
        if address in queried and not is_varying:
            yield RESOLVER + peers.get(address, address)
    if after.answers.value is not None:
        for key, exchange in (before.answers.value or {}).items():
            if not proves_resolution(exchange):
                continue
            owner, later = exchange.question.owner, after.answers.value.get(key)
            is_skipped = bool(later.answer.skipped) if later else may_be_stopped(before, owner)
            if not is_skipped and key not in before.varying:
                yield display_name(owner)
    for guest, old, new in _entered_guests(before, after):
        for name in dns_servers(old, new, peers):
            yield name if name.startswith(RESOLVER) else f"{name} in {guest}"


def dns_clients(before: HostState, after: HostState) -> Iterator[str]:
    """Yield an item for the host, and each container and guest, whose lookups work again."""
    without_dns = {client.key for client in find_clients_without_dns(before)}
    yield from (
        lookups_of(key) for key in compared_lookups(before, after) if key not in without_dns
    )
    for guest, old, new in _entered_guests(before, after):
        yield from (f"{name} in {guest}" for name in dns_clients(old, new))


def lookups_of(client: str) -> str:
    """Return the name of a client's item in the DNS row."""
    return "lookups" if client == HOST else f"lookups of {client.removeprefix('container ')}"


def _entered_guests(
    before: HostState, after: HostState
) -> Iterator[tuple[str, HostState, HostState]]:
    for key, guest in guests_of(before).items():
        if key in before.guest_states and key in after.guest_states:
            name = guest.declared_as or guest.name or guest.id
            yield name, before.guest_states[key], after.guest_states[key]


def missing_items(
    problems: Iterable[tuple[StateRegression, Verdict]], before: HostState, peers: Mapping[str, str]
) -> tuple[UnrecoveredItem, ...]:
    """Return one entry for each item that has problems, with the verdict of its first problem."""
    queries = {
        key
        for state in (before, *before.guest_states.values())
        for key, exchange in (state.answers.value or {}).items()
        if exchange.question.protocol == "dns"
    }
    clusters = before.clusters.value.clusters if before.clusters.value else ()
    titles = {cluster.key: cluster.title for cluster in clusters}
    items: dict[tuple[VerdictCategory, str, str], Verdict] = {}
    for problem, verdict in problems:
        guest, own = _split_guest(problem)
        question, name = _identify(own, queries)
        if own.part == "clusters" and own.kind in titles:
            question, name = VerdictCategory.CLUSTERS, titles[own.kind]
        elif address := lost_resolver(own):
            question, name, guest = VerdictCategory.DNS, RESOLVER + peers.get(address, address), ""
        elif own.part == clients.PART and own.kind in (clients.NAMES, clients.RESOLVER):
            question, name = (
                VerdictCategory.DNS,
                lookups_of(own.subject.rpartition(f"/{own.kind}")[0]),
            )
        elif own.part == clients.PART and not own.subject:
            question, name = VerdictCategory.DNS, ""
        items.setdefault((question, name, guest), verdict)
        if own.part == "answers" and not own.subject and queries:
            items.setdefault((VerdictCategory.DNS, "", guest), verdict)
    return tuple(
        UnrecoveredItem(question=question, name=name, verdict=verdict, guest=guest)
        for (question, name, guest), verdict in items.items()
    )


def lost_resolver(problem: StateRegression) -> str:
    """Return the address of the resolver on another machine that a problem is about, if any."""
    own = problem.inner or problem
    is_resolver = (own.part, own.kind) == (clients.PART, clients.RESOLVER)
    return own.subject.rpartition("/")[2] if is_resolver and own.external else ""


def _split_guest(problem: StateRegression) -> tuple[str, StateRegression]:
    """Return the guest in which a problem lies, if any, and the problem as that guest has it."""
    if problem.part != "guests":
        return "", problem
    name, _, item = problem.subject.partition("/")
    guest = problem.guest_names[1] if len(problem.guest_names) > 1 else name
    if item in ("", "boot"):
        return "", problem.model_copy(update={"subject": guest})
    part, _, subject = item.partition("/")
    return guest, problem.inner or StateRegression(part=part, subject=subject, text=problem.text)


def _identify(problem: StateRegression, dns_queries: set[str]) -> tuple[VerdictCategory, str]:
    """Return the question and the name of the item that has a problem."""
    question, subject = question_of_part(problem.part), problem.subject.partition("#")[0]
    if not subject:
        return question, problem.part if question is VerdictCategory.OTHER else ""
    owner = owner_of(problem)
    if problem.part == "answers" and subject in dns_queries:
        return VerdictCategory.DNS, display_name(owner)
    if problem.part == clients.PART and problem.kind in (clients.MTU, clients.PATH) and not owner:
        noun = "MTU of" if problem.kind == clients.MTU else "path to"
        return VerdictCategory.ADDRESSES, f"{noun} {subject.split('/', 2)[2]}"
    if question not in (VerdictCategory.OTHER, VerdictCategory.CONTAINERS):
        return question, subject
    if owner.startswith("container "):
        return VerdictCategory.CONTAINERS, owner.removeprefix("container ").partition("#")[0]
    name = display_name(owner) if owner else f"{problem.part}/{subject}"
    return question, subject if question is VerdictCategory.CONTAINERS else name
