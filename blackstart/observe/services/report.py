"""The lines that say which services get a drill, and which do not."""

from collections.abc import Collection, Iterable, Iterator

from blackstart.model.faults.parameters import ALL
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.services import names
from blackstart.observe.services.choice import UNLISTED, ServiceSelection, choose
from blackstart.observe.services.clients import Clients, count_dependents
from blackstart.observe.services.model import HostService, HostServices
from blackstart.observe.services.protected import protected_class


def describe_choice(
    services: HostServices, fault: str, choice: ServiceSelection, clients: Clients
) -> Iterator[str]:
    """Yield a line with the chosen services, and one with those that ``all`` omits."""
    host = services.host
    yield f"{fault} on {host}: {_with_clients(host, choice.chosen, clients) or 'none'}"
    by_reason: dict[str, list[str]] = {}
    for service, reason in choice.omitted.items():
        by_reason.setdefault(reason, []).append(service.short_name)
    parts = [
        f"{', '.join(omitted)} ({reason})"
        for reason, omitted in sorted(by_reason.items())
        if reason not in UNLISTED
    ]
    if count := sum(len(by_reason.get(reason, ())) for reason in UNLISTED):
        parts.append(f"{count} more ({' or '.join(UNLISTED)})")
    if parts:
        yield f"`all` omits: {'; '.join(parts)}"


def describe_undrilled(
    services: HostServices, fault: str, drilled: Collection[HostService], clients: Clients
) -> Iterator[str]:
    """Yield a line with the services that ``all`` would add to the drilled ones."""
    host = services.host
    others = (item for item in choose(services, [ALL], fault).chosen if item not in drilled)
    if listed := _with_clients(host, others, clients):
        yield f"`units:` selects no {fault} drill on {host} for: {listed}"


def proposed_units(services: HostServices, fault: str, clients: Clients) -> tuple[str, ...]:
    """Return the safe services that have clients, or else ``all`` if it would choose any."""
    chosen = choose(services, [ALL], fault).chosen
    ranked = _ranked(services.host, chosen, clients)
    used = [service for service in ranked if (services.host, service.key) in clients]
    return tuple(map(services.consent_name, used)) or ((ALL,) if chosen else ())


def untried_services(services: HostServices, tried: Collection[ServiceTarget]) -> list[str]:
    """Return the names of a host's services that could be drilled, and are not in ``tried``."""
    return [
        service.short_name
        for service in services.running
        if service.programs
        and not service.runner
        and protected_class(service) != names.SYSTEM
        and service.target_on(services.host) not in tried
    ]


def _ranked(host: str, services: Iterable[HostService], clients: Clients) -> list[HostService]:
    return sorted(services, key=lambda service: -count_dependents(clients, host, service.key))


def _with_clients(host: str, services: Iterable[HostService], clients: Clients) -> str:
    """List services with their clients, those with the most first."""
    ranked = _ranked(host, services, clients)
    rows = [(service, clients.get((host, service.key), [])) for service in ranked]
    return ", ".join(
        service.short_name + (f" (used by {join_first_names(users, 3)})" if users else "")
        for service, users in rows
    )
