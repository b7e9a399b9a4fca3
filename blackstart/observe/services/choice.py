"""Resolve the names in ``units:``, and decide which services ``all`` stands for.

``all`` does not select a privileged Docker container, or a container that a unit runs. It does
allow such a container to go down together with another service.
"""

from collections.abc import Collection
from dataclasses import dataclass, field
from difflib import get_close_matches

from blackstart.model.faults.parameters import ALL
from blackstart.model.faults.table import kind_of
from blackstart.model.site.inventory import Inventory
from blackstart.observe.services import names
from blackstart.observe.services.model import NAME_PREFIXES, HostService, HostServices, key_of
lazy from blackstart.observe.services.effects import (
    JOB,
    REMOVED,
    stopped_as_unneeded,
    stopped_wants,
    taken_along,
    why_not_restorable,
)
lazy from blackstart.observe.services.protected import (
    holds_containers,
    is_database,
    protected_class,
)

KILL, RESTART, STOP = "service-kill", "service-restart", "service-stop"
UNIDENTIFIED = "not all of its processes could be identified"
EXCLUDED = "in `exclude_units:`"
NO_PROCESS = "no lasting process"
UNLISTED = (NO_PROCESS, names.SYSTEM)
"""The reasons that apply to dozens of units on every host, which reports only count."""


@dataclass(slots=True)
class ServiceSelection:
    """The services of one host that ``units:`` selects for a fault.

    Attributes:
        omitted: The reason for each running service that ``all`` leaves out.
        errors: A message for each name that selects nothing.
    """

    chosen: list[HostService] = field(default_factory=list)
    omitted: dict[HostService, str] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)


def choose(
    services: HostServices, units: Collection[str], fault: str, excluded: Collection[str] = ()
) -> ServiceSelection:
    """Return the services that these names, which may include ``all``, select for a fault."""
    choice, named = ServiceSelection(), []
    # A socket or timer gets no drill of its own, but a scenario may need it to be listed.
    without_drill = {ALL, *(unit.name for unit in services.auxiliary_units)}
    without_drill.update(name for name in units if name.startswith(NAME_PREFIXES))
    for name in (name for name in units if name not in without_drill):
        matching = resolve(services, name)
        if not matching:
            choice.errors[name] = describe_missing(services, name)
        for service in matching:
            if obstacle := find_obstacle(service, fault):
                problem = f"{fault} cannot be drilled on {service.name} of {services.host}"
                has_unit = service.runner and service.is_temporary
                remedy = f"replace it with {service.runner} in" if has_unit else "remove it from"
                choice.errors[name] = f"{problem} ({obstacle}); {remedy} `units:`"
            else:
                named.append(service)
    for service in services.running if ALL in units else ():
        reason = None if service in named else why_omitted(services, service, fault, excluded)
        if reason is None:
            named.append(service)
        else:
            choice.omitted[service] = reason
    choice.chosen = [service for service in services.running if service in named]
    return choice


def resolve(services: HostServices, name: str) -> list[HostService]:
    """Return the running services that a name stands for.

    A container's exact name comes before a unit's name without ``.service``. An umbrella such as
    ``postgresql.service`` stands for its instances.
    """
    key = name.replace(":", " ", 1) if name.startswith(NAME_PREFIXES) else key_of(name, "container")
    if container := services.by_key.get(key):
        return [container]
    for service in services.running:
        if service.kind == "unit" and {name, f"{name}.service"} & {service.name, *service.aliases}:
            return instances_of(services, service) or [service]
    return []


def instances_of(services: HostServices, umbrella: HostService) -> list[HostService]:
    """Return the running instances for which a unit such as ``postgresql.service`` stands."""
    if umbrella.has_main_process:
        return []
    return [
        service
        for service in services.running
        if service.key in umbrella.dependents and service.name.startswith(f"{umbrella.short_name}@")
    ]


def describe_missing(services: HostServices, name: str) -> str:
    """Explain that a name stands for no running service, and suggest others."""
    host = services.host
    unit = services.by_key.get(name) or services.by_key.get(f"{name}.service")
    if unit is not None and not unit.is_running:
        return f"{unit.name} is {unit.state} on {host}; start it, or remove it from `units:`"
    running = [
        services.consent_name(service)
        for service in services.running
        if service.programs and service.manager != "podman"
    ]
    similar = get_close_matches(name.removesuffix(".service"), running, cutoff=0.5)
    usual = [services.consent_name(service) for service in choose(services, [ALL], "").chosen]
    text = f"no service or Docker container named {name} is running on {host}"
    if similar:
        text += f"; did you mean {' or '.join(similar)}?"
    elif usual:
        text += f"; it runs {', '.join(usual)}"
    if any(
        "conmon" in service.programs or service.manager == "podman"
        for service in services.by_key.values()
    ):
        text += " (for a Podman container, name the systemd unit that runs it)"
    return text


def find_obstacle(service: HostService, fault: str) -> str | None:
    """Return why a fault cannot be drilled on a service, even if that is named."""
    if service.is_temporary:
        return REMOVED
    if service.name.startswith("blackstart-"):
        return names.SYSTEM
    if _kills(fault) and not (service.programs or (fault == KILL and service.has_main_process)):
        return NO_PROCESS
    if _kills(fault) and service.starts_on_demand:
        return "starts on demand"
    if not _kills(fault) and service.refuses_stop:
        return "refuses a manual stop"
    return None


def why_omitted(
    services: HostServices, service: HostService, fault: str, excluded: Collection[str] = ()
) -> str | None:
    """Return why ``all`` does not include a running service for a fault, or ``None`` if it does."""
    if not service.programs and service.kind == "unit":
        return NO_PROCESS
    if service.controller:
        return f"controlled by the cluster manager {service.controller}"
    if service.runner:
        return f"controlled by {service.runner}"
    if reason := protected_class(service) or find_obstacle(service, fault):
        return reason
    if reason := why_excluded(services, service, fault, excluded):
        return reason
    reasons = {
        "no main process": fault == KILL and not service.has_main_process,
        "Podman container without a unit": service.manager == "podman",
        UNIDENTIFIED: service.has_unknown_container or not service.programs,
        "oneshot": service.is_oneshot,
        JOB: service.is_job,
        "privileged container": service.is_privileged,
        "holds containers, which may be databases": _kills(fault) and holds_containers(service),
        "database": _kills(fault) and is_database(service),
    }
    if fault == STOP:
        paths = (name for name in service.triggers if name.endswith(".path"))
        reasons["started by a path unit"] = any(paths)
    for other in taken_along(services, service, worst_case=True):
        label = _why_spared(services, other, fault)
        reasons[f"takes down {other.short_name}: {label}"] = label is not None
    for name in stopped_wants(services, (service, *taken_along(services, service))):
        reasons[f"would start the stopped {name}"] = True
    return next((reason for reason, applies in reasons.items() if applies), None)


def _why_spared(services: HostServices, service: HostService, fault: str) -> str | None:
    """Return why ``all`` does not allow a service to go down together with another."""
    reasons = {
        REMOVED: service.is_temporary and service.manager == "docker",
        UNIDENTIFIED: service.has_unknown_container,
        "privileged container": service.is_privileged and service.manager == "podman",
        "database": _kills(fault) and (is_database(service) or holds_containers(service)),
    }
    return (
        protected_class(service)
        or why_not_restorable(services, service)
        or next((reason for reason, applies in reasons.items() if applies), None)
    )


def why_excluded(
    services: HostServices,
    service: HostService,
    fault: str,
    excluded: Collection[str],
    other_targets: Collection[HostService] = (),
) -> str | None:
    """Return how ``exclude_units:`` spares a service, or one that goes down with it."""
    # A unit with a pending restart job still needs its dependencies.
    stopped = () if fault == RESTART and service.kind == "unit" else (service, *other_targets)
    for name in excluded:
        matching = find_excluded(services, name)
        if service in matching:
            return EXCLUDED
        # A plain name that only matches a Compose label may be a misspelling of another service.
        is_certain = matching if "/" in name else _find_by_own_name(services, name)
        spellings = (service.name, service.short_name, *(() if matching else service.other_names))
        if not is_certain and get_close_matches(name, spellings, cutoff=0.8):
            remark = "" if matching else ", which matches nothing"
            return f"similar to the excluded name {name}{remark}"
        for other in taken_along(services, service):
            if other in matching:
                return f"takes down {other.short_name}: {EXCLUDED}"
        for other in stopped_as_unneeded(services, stopped, is_kill=_kills(fault)):
            if other in matching:
                return f"takes down {other.short_name} through StopWhenUnneeded=: {EXCLUDED}"
    return None


def find_excluded(services: HostServices, name: str) -> list[HostService]:
    """Return every unit and container that a name in ``exclude_units:`` could mean.

    That includes the instances of a template, and the sockets and timers that start a match.
    """
    matching = _find_by_own_name(services, name)
    matching += (service for service in services.by_key.values() if name in service.other_names)
    triggers = (services.by_key.get(key) for service in matching for key in service.triggers)
    return [*matching, *filter(None, triggers)]


def is_excluded(inventory: Inventory, host: str, service: HostService) -> bool:
    """Return whether any consent of a host, even an expired one, excludes a service."""
    services, consents = HostServices.of(host, [service]), inventory.may_break(host).values()
    excluded = (name for consent in consents for name in consent.exclude_units)
    return any(
        find_excluded(services, name) or {name, f"{name}.service"} & {*service.aliases}
        for name in excluded
    )


def _find_by_own_name(services: HostServices, name: str) -> list[HostService]:
    template = f"{name.removesuffix('.service').removesuffix('@')}@"
    matching = [
        service
        for service in services.by_key.values()
        if name in (service.name, service.short_name) or service.name.startswith(template)
    ]
    return [*matching, *resolve(services, name), *resolve(services, f"{name}.service")]


def _kills(fault: str) -> bool:
    return fault == KILL or kind_of(fault).kills
