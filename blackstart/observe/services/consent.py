"""Decide whether ``units:`` and ``exclude_units:`` allow a fault on the services of a host."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from blackstart.model.faults.parameters import ALL
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.observe.services.choice import (
    describe_missing,
    find_excluded,
    find_obstacle,
    instances_of,
    resolve,
    why_excluded,
    why_omitted,
)
from blackstart.observe.services.effects import taken_along
from blackstart.observe.services.model import HostService, HostServices
from blackstart.observe.services.protected import protected_class


class MissingConsent(NamedTuple):
    """Why a consent does not allow a fault, and the names to add to ``units:``, if any would do."""

    problem: str
    names: tuple[str, ...] = ()


def missing_consent(
    services: HostServices,
    units: Collection[str],
    fault: str,
    target: ServiceTarget,
    excluded: Collection[str] = (),
) -> MissingConsent | None:
    """Return what a consent lacks to give a service a drill of its own."""
    service = services.by_key.get(target.key)
    if service is None or not service.is_running:
        return MissingConsent(describe_missing(services, target.name))
    if obstacle := find_obstacle(service, fault):
        return MissingConsent(f"{fault} cannot be drilled on {service.name} ({obstacle})")
    return find_exclusion(services, [service], fault, excluded) or _check_listed(
        services, units, fault, service, services.running
    )


def find_exclusion(
    services: HostServices, targets: Sequence[HostService], fault: str, excluded: Collection[str]
) -> MissingConsent | None:
    """Return the problem if a target, or anything that goes down with one, is excluded."""
    for service in targets:
        if reason := why_excluded(services, service, fault, excluded, targets):
            return MissingConsent(f"it would break {service.name} ({reason})")
    return None


def find_excluded_victim(
    services: HostServices, excluded: Collection[str]
) -> MissingConsent | None:
    """Return the problem if an excluded service runs while the kernel may kill any process."""
    for name in excluded:
        for service in find_excluded(services, name):
            if service in services.running:
                return MissingConsent(
                    f"the kernel may kill any service, and {service.name} is in `exclude_units:`"
                )
    return None


def find_unlisted(
    services: HostServices,
    units: Collection[str],
    fault: str,
    targets: Sequence[HostService],
    exempt: Collection[HostService],
) -> MissingConsent | None:
    """Return what ``units`` lacks for the units and containers on which a plan acts.

    A target needs no name if it is ``exempt``, or if it stops with a target that is allowed.
    """
    missing = {
        service: None if service in exempt else _check_target(services, units, fault, service)
        for service in targets
    }
    effects = {service: _keys_stopped_with(services, service) for service in targets}
    covered = {key for service in targets if missing[service] is None for key in effects[service]}
    problems: list[MissingConsent] = []
    # A stop lists its dependents first and its triggers last; the refusal names the service itself.
    ranked = sorted(targets, key=lambda item: (len(effects[item]), item.name.endswith(".service")))
    for service in reversed(ranked):
        if service.key not in covered and (problem := missing[service]):
            problems.append(problem)
            covered |= effects[service]
    return _combine(problems)


def _keys_stopped_with(services: HostServices, service: HostService) -> set[str]:
    stopped = (service, *taken_along(services, service))
    return {key for other in stopped for key in (other.key, *other.triggers)}


def _combine(problems: Sequence[MissingConsent]) -> MissingConsent | None:
    if not problems:
        return None
    if unfixable := [problem for problem in problems if not problem.names]:
        return unfixable[0]
    names = dict.fromkeys(name for problem in problems for name in problem.names)
    return MissingConsent(problems[0].problem, tuple(names))


def _check_target(
    services: HostServices, units: Collection[str], fault: str, service: HostService
) -> MissingConsent | None:
    """Check a unit of any type. An umbrella unit is allowed if all of its instances are."""
    nameable = [*services.running, *services.auxiliary_units, service]
    instances = instances_of(services, service)
    checks = (_check_listed(services, units, fault, item, nameable) for item in instances)
    return _combine([problem for problem in checks if problem]) or _check_listed(
        services, units, fault, service, nameable, is_listed=bool(instances)
    )


def _check_listed(  # noqa: PLR0913
    services: HostServices,
    units: Collection[str],
    fault: str,
    service: HostService,
    nameable: Collection[HostService],
    *,
    is_listed: bool = False,
) -> MissingConsent | None:
    """Check that ``units`` lists a service, and each protected one of another class that it takes
    down. Only the ``nameable`` services can be listed.
    """
    named = [match for name in units if name != ALL for match in resolve(services, name)]
    running = services.running
    named += (
        unit for unit in nameable if unit not in running and {unit.name, unit.short_name} & {*units}
    )
    is_listed = is_listed or service in named
    # Naming a unit includes the Podman containers that it runs, which cannot be named themselves.
    runners = (service, *named)
    named += (
        other
        for other in running
        if other.manager == "podman" and any(other.key in unit.dependents for unit in runners)
    )
    unnamed = [
        other
        for other in taken_along(services, service, worst_case=True)
        if protected_class(other) not in (None, protected_class(service)) and other not in named
    ]
    needed = tuple(services.consent_name(other) for other in unnamed if other in nameable)
    if not is_listed:
        reason = why_omitted(services, service, fault) if ALL in units else ""
        if reason is None:
            return None
        omitted = f"`units: all` omits {service.name} ({protected_class(service) or reason})"
        name = services.consent_name(service)
        return MissingConsent(
            omitted if reason else f"{service.name} needs `units: [{name}]`", (name, *needed)
        )
    if not unnamed:
        return None
    others = ", ".join(f"{other.name} ({protected_class(other)})" for other in unnamed)
    return MissingConsent(
        f"{service.name} would take down {others}", needed if len(needed) == len(unnamed) else ()
    )
