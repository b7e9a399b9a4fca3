"""Recognise an outage of the internet, which is not a failure of the site."""

from blackstart.observe.hoststate.agent.client_network import NOT_SENT
from blackstart.observe.hoststate.agent.clients import INTERNET
from blackstart.observe.hoststate.clients.model import PART, HostConnectivityState
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.clients.site import is_on_host


def is_internet_up(pair: ConnectivityBeforeAfter) -> bool:
    """Return whether something beyond the site has answered. A resolver in the site has a cache."""
    had, has = (_working_public_resolvers(pair, survey) for survey in (pair.earlier, pair.later))
    return bool(has or (pair.later.reaches_mirror and not had & pair.later.host.replies.keys()))


def _working_public_resolvers(
    pair: ConnectivityBeforeAfter, survey: HostConnectivityState
) -> set[str]:
    return {
        server
        for client in survey.clients.values()
        for server in client.replies
        if client.resolved_by(server) and not pair.is_private_resolver(server)
    }


def has_lost_upstream(host: ConnectivityBeforeAfter, server: str) -> bool:
    """Return whether another machine resolved the outside name, and fails for no local reason."""
    name, path = host.earlier.outside_name, host.new.paths.get(INTERNET)
    worked = any(name in client.resolved_by(server) for client in host.earlier.clients.values())
    result = host.new.replies.get(server, {}).get(name, NOT_SENT)
    if not worked or result in ("NOERROR", NOT_SENT) or is_on_host(host.comparison.before, server):
        return False
    if host.is_in_site(server):
        return host.new.is_answered_by(server)
    return bool(path and path.interface) and not host.is_newly_filtered(INTERNET)


def attribute_failed_recursion(host: ConnectivityBeforeAfter) -> None:
    """Explain why a DNS server on the host fails on outside names, or excuse it."""
    comparison, is_up = host.comparison, is_internet_up(host)
    path = host.new.paths.get(INTERNET)
    may_be_outage = not (is_up or (path and path.works is False))  # only a new route is tested
    exchanges = comparison.after.answers.value or {}
    for problems in (comparison.lost, comparison.pending):
        for problem in [*problems]:
            exchange = exchanges.get(problem.subject) if problem.part == "answers" else None
            if exchange is None or exchange.question.name != ".":
                continue
            forwarders = host.later.forwarders.get(problem.owner, ())
            # A server that refuses has no upstream at all.
            witnesses = () if exchange.answer.refused else forwarders or host.new.replies
            needs = (
                f"{PART}/host/path/{INTERNET}",
                *(f"{PART}/host/resolver/{server}" for server in forwarders),
            )
            index, text = problems.index(problem), problem.text
            is_cut_off = bool(witnesses) and host.later.reaches_mirror is False and not forwarders
            if may_be_outage and (
                is_cut_off or any(has_lost_upstream(host, own) for own in witnesses)
            ):
                del problems[index]
                comparison.add_gap(problem.owner, "outside names", "the internet seems to be down")
                continue
            if forwarders and all(
                server in host.new.replies and not host.new.resolved_by(server)
                for server in forwarders
            ):
                text += f": it forwards to {', '.join(forwarders)}, where the query fails too"
            problems[index] = problem.model_copy(
                update={"text": text, "needs": (*problem.needs, *needs)}
            )
