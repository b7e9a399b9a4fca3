"""Join what the clients of a resolver have lost with the loss of that resolver's machine."""

from collections.abc import Iterable, Iterator

from blackstart.model.site.census import to_label
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.clients import model as clients
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
lazy from blackstart.observe.hoststate.agent.client_plan import HOST
lazy from blackstart.observe.hoststate.clients.site import site_resolvers
lazy from blackstart.observe.hoststate.diagnosing.verdict_rows import lost_resolver


class DnsRegression(Record):
    """A loss of ``host`` that would stop DNS on the machine ``server``, or shows that it has."""

    host: str
    path: str
    server: str
    is_symptom: bool


def dns_losses(result: RecoveryAssessment) -> Iterator[DnsRegression]:
    """Yield a host's lost resolvers, and its losses that could explain those of other hosts."""
    for loss in result.losses:
        if address := lost_resolver(loss.problem) or _resolver_without_names(loss.problem, result):
            servers = {result.peers.get(address, address)}
        else:
            problems = (loss.problem, *loss.consequences)
            servers = {_stopped_server(problem, result) for problem in problems} - {""}
        for server in sorted(servers):
            yield DnsRegression(
                host=result.host, path=loss.path, server=server, is_symptom=bool(address)
            )


def _resolver_without_names(problem: StateRegression, result: RecoveryAssessment) -> str:
    """Return the resolver that still answers a host, but has lost the names of its lookups."""
    before, after = result.before.clients.value, result.after.clients.value
    if problem.key != f"{clients.PART}/{HOST}/{clients.NAMES}" or not (before and after):
        return ""
    old, new = before.host, after.host
    for server in site_resolvers(result.before) if old.settings == new.settings else ():
        if new.is_answered_by(server) and {*old.resolved_by(server)} - {*new.resolved_by(server)}:
            return server
    return ""


def _stopped_server(problem: StateRegression, result: RecoveryAssessment) -> str:
    """Return the machine that cannot serve DNS because of a problem, if there is one."""
    own = problem.inner or problem
    is_of_dns_port = own.port == "53/udp" or (own.kind == clients.RESOLVER and not own.external)
    if not problem.guest_names:
        return result.host if is_of_dns_port else ""
    name, _, item = problem.subject.partition("/")
    is_down = item in ("", "signs", "ports/53/tcp") or item.startswith("addresses/")
    return to_label(name) if is_down or is_of_dns_port else ""


def group_symptoms(losses: Iterable[DnsRegression]) -> dict[str, list[DnsRegression]]:
    """Map the path of each loss that is reported to the symptoms that need no finding of their own.

    If nothing explains a lost resolver, the first of its clients reports it.
    """
    causes: dict[str, str] = {}
    groups: dict[str, list[DnsRegression]] = {}
    for loss in sorted(losses, key=lambda loss: loss.is_symptom):
        cause = causes.setdefault(loss.server, loss.path)
        if loss.is_symptom and cause != loss.path:
            groups.setdefault(cause, []).append(loss)
    return groups


def describe_symptoms(symptoms: Iterable[DnsRegression]) -> str:
    """Return the end of the sentence about a cause, which names the other affected hosts."""
    hosts = sorted({symptom.host for symptom in symptoms})
    return f"; DNS clients on {join_first_names(hosts)} are affected too" if hosts else ""
