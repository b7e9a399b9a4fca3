"""Compare the forwarders of each DNS server on a host.

Only a server's first three general forwarders are compared, and only those that use plain DNS on
port 53 of another machine.
"""

from collections.abc import Sequence

from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.clients.model import HostConnectivityState
from blackstart.observe.hoststate.model import ServiceProbeExchange
lazy from blackstart.model.repairs.maas import set_upstream_dns
lazy from blackstart.observe.hoststate.agent.client_network import NOT_SENT
lazy from blackstart.observe.hoststate.agent.dns_bind import MAAS
lazy from blackstart.observe.hoststate.behaviour.supervised import describe_server


def compare_forwarders(comparison: HostStateChangesBuilder) -> None:
    """Report changed forwarders: as the cause if outside names fail, and otherwise as a warning.

    A server that had no known forwarder is skipped, because earlier versions did not find all.
    """
    old, new = comparison.before.clients.value, comparison.after.clients.value
    if old is None or new is None or comparison.rules.isolated:
        return
    later = (comparison.after.answers.value or {}).values()
    running = {exchange.question.owner for exchange in later if exchange.question.protocol == "dns"}
    root_queries: dict[str, list[ServiceProbeExchange]] = {}  # one for each listener
    for exchange in (comparison.before.answers.value or {}).values():
        if (exchange.question.protocol, exchange.question.name) == ("dns", "."):
            root_queries.setdefault(exchange.question.owner, []).append(exchange)
    for owner, earlier in old.forwarders.items():
        is_changed = bool(earlier) and _lasting(earlier) != _lasting(new.forwarders.get(owner, ()))
        is_read = f"the configuration of {owner}" not in comparison.after.failures
        if is_changed and is_read and owner in running and owner in root_queries:
            _report_change(comparison, root_queries[owner], old, new)


def _lasting(servers: Sequence[str]) -> set[str]:
    """Omit IPv6 servers beside others, because routers advertise them late and renumber them."""
    return {server for server in servers if ":" not in server} or {*servers}


def _report_change(
    comparison: HostStateChangesBuilder,
    root_queries: Sequence[ServiceProbeExchange],
    old: HostConnectivityState,
    new: HostConnectivityState,
) -> None:
    root_query = max(root_queries, key=lambda query: query.answer.result == "NOERROR")
    question = root_query.question
    earlier, later = (state.forwarders.get(question.owner, ()) for state in (old, new))
    before, after = ", ".join(earlier), ", ".join(later)
    text = f"{describe_server(question, comparison.before)} forwarded DNS queries to {before}, "
    text += f"and now forwards them to {after}" if later else "and now has no forwarder"
    fields = {"owner": question.owner, "port": question.host_port, "before": before, "after": after}
    failing = [server for server in later if _resolves(new, server) is False]
    if not _has_lost_recursion(comparison, root_query, old, new):
        text += f"; {', '.join(failing)} cannot resolve {new.outside_name}" * bool(failing)
        fix = _advice(question.manager, earlier, "if that is not intended, ")
        comparison.add_warning("answers", text, f"{question.id}#forwarders", fix=fix, **fields)
        return
    # This replaces the failed query, under whose key the losses of the clients are grouped.
    needs: tuple[str, ...] = ()
    for problems in (comparison.lost, comparison.pending):
        for problem in [own for own in problems if own.key == f"answers/{question.id}"]:
            problems.remove(problem)
            needs = problem.needs
    text += ", so outside names no longer resolve"
    fix = _advice(question.manager, earlier, "")
    explains = tuple(f"answers/{query.question.id}" for query in root_queries)
    comparison.add_missing(
        "answers", text, fix, question.id, needs=needs, explains=explains, **fields
    )


def _resolves(state: HostConnectivityState, server: str) -> bool | None:
    """Return whether a server resolved the outside name; ``None`` if it was not queried."""
    result = state.host.replies.get(server, {}).get(state.outside_name, NOT_SENT)
    return None if result == NOT_SENT else result == "NOERROR"


def _has_lost_recursion(
    comparison: HostStateChangesBuilder,
    root_query: ServiceProbeExchange,
    old: HostConnectivityState,
    new: HostConnectivityState,
) -> bool:
    """Return whether outside names fail, and the change of the forwarders accounts for that."""
    owner = root_query.question.owner
    earlier, later = old.forwarders[owner], new.forwarders.get(owner, ())
    is_outage = all(_resolves(new, server) is False for server in earlier)
    if is_outage or any(_resolves(new, server) for server in later):
        return False
    repeated = (comparison.after.answers.value or {}).get(root_query.question.id)
    if root_query.answer.result == "NOERROR" and repeated and not repeated.answer.skipped:
        return repeated.answer.result != "NOERROR"
    worked = any(_resolves(old, server) for server in earlier)
    return worked and {_resolves(new, server) for server in later} == {False}


def _advice(manager: str, forwarders: Sequence[str], condition: str) -> Fix:
    if manager != MAAS:
        return Fix.advice(f"{condition}restore the forwarders in the server's configuration")
    note = f"{condition}correct this setting, from which MAAS rewrites named's files"
    return set_upstream_dns(forwarders).with_note(note)
