"""Read the units, containers and processes of a host in one round trip."""

import shlex
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.linux.cgroups import CgroupOwner, locate
from blackstart.linux.systemd import listed_units, parse_blocks, show_arguments
from blackstart.model.faults.service_target import service_key
from blackstart.model.faults.undo import ENGINE_RUNS
from blackstart.model.hosts.boot_commands import BootCommand
from blackstart.model.hosts.container_commands import (
    commands_of_unit,
    find_compose_targets,
    has_command_for,
)
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.observe.collect.host.boot_commands import ACTS, parse_boot_commands
from blackstart.observe.services.containers import (
    ContainerInspectRow,
    describe_container,
    inspect_template,
    parse_containers,
)
from blackstart.observe.services.model import HostService, HostServices
from blackstart.observe.services.processes import ServiceProcess, login_relays, parse_processes
from blackstart.pace import paced

READ_S = paced(180.0)
_SHELL = sections.ShellScriptFile(__file__)
_ENGINE_PATHS = ("/run/docker.sock", "/run/libpod")
_DEPENDENTS = ("RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo")
_NEEDED_BY = ("RequiredBy", "RequisiteOf", "BoundBy", "WantedBy", "UpheldBy")
_ACTIONS = ("FailureAction", "SuccessAction", "StartLimitAction")
_RESTARTS_AFTER_KILL = ("always", "on-failure", "on-abnormal", "on-abort")
_PROPERTIES = (
    *("Id", "Names", "ActiveState", "Type", "MainPID", "ControlGroup", "Transient", "Restart"),
    *("TriggeredBy", "RefuseManualStop", "RefuseManualStart", "UnitFileState"),
    *("WantedBy", "ExecStop", "DropInPaths", "Wants", "ConditionResult"),
    *("StopWhenUnneeded", "UpheldBy", "FragmentPath"),
    *_DEPENDENTS,
    *_ACTIONS,
)
_UNIT_TYPES = (
    "service",
    "socket",
    "timer",
    "path",
    "target",
    "mount",
    "automount",
    "swap",
    "scope",
)


def script() -> tuple[sections.ScriptSection, ...]:
    """Return the sections that ``parse_services`` understands."""
    containers = _SHELL(
        "containers",
        ENGINE_RUNS=ENGINE_RUNS,
        DOCKER_FORMAT=shlex.quote(inspect_template("docker")),
        PODMAN_FORMAT=shlex.quote(inspect_template("podman")),
    )
    patterns = shlex.join(f"*.{name}" for name in _UNIT_TYPES)
    units = _SHELL("units", SHOW=shlex.join(show_arguments(_PROPERTIES, ())), PATTERNS=patterns)
    connections = sections.program_section("connections", 10, "ss", "-Htnp")
    return (
        sections.shell_section("units", 60, units),
        sections.shell_section("processes", 40, _SHELL("processes")),
        sections.shell_section("containers", 40, containers),
        sections.only_if_installed(connections, "ss", ":"),
        *(sections.only_if_path_exists(acts, *_ENGINE_PATHS) for acts in ACTS.sections),
    )


def read_services(runner: CommandRunner, host: str) -> HostServices:
    """Read what a host runs. Raises ``DriverError`` unless all of the evidence was read."""
    answers = sections.run(runner, host, script(), timeout_s=READ_S)
    try:
        return parse_services(host, sections.require_outputs(answers))
    except (Rejected, ValueError) as error:
        raise Rejected(f"{host}: {error}") from None


def services_of(site: SiteDrivers, host: str) -> HostServices:
    """Return what a host runs, from a recent read if there is one. Raises ``DriverError``."""
    read: Callable[[str], HostServices] = site.recent_services or partial(
        read_services, site.runner
    )
    return read(host)


def read_hosts(runner: CommandRunner, hosts: Collection[str]) -> dict[str, HostServices | str]:
    """Read several hosts at once. The result for a host that cannot be read is the reason."""
    reads = {host: partial(read_services, runner, host) for host in hosts}
    results = gather(reads, workers=AT_ONCE, timeout_s=READ_S * (len(hosts) // AT_ONCE + 2))
    return {
        host: str(result) if isinstance(result, DriverError) else result
        for host, result in results.items()
    }


def parse_services(host: str, output: Mapping[str, Sequence[str]]) -> HostServices:
    """Parse the lines of each section. Raises ``ValueError`` for unexpected output."""
    units = {unit["Id"]: unit for unit in parse_blocks(output["units"]) if "Id" in unit}
    if not units:
        raise ValueError("systemd lists no unit")
    containers = parse_containers(output["containers"])
    processes = parse_processes(output["processes"])
    root = units.get("init.scope", {}).get("ControlGroup", "").removesuffix("/init.scope")
    locations = {pid: locate(process.cgroup, root) for pid, process in processes.items()}
    owned: defaultdict[str, list[ServiceProcess]] = defaultdict(list)
    for pid, process in processes.items():
        owned[_owner_of(process, locations[pid], containers)].append(process)
    if not any(owned):
        raise ValueError("no process could be attributed to a unit")
    relays = login_relays(output["connections"])
    monitors = {str(container.conmon) for container in containers}

    def with_processes(service: HostService) -> HostService:
        own = owned[service.key]
        places = [locations[process.pid] for process in own]
        unlisted = [item for item in own if item.program == "conmon" and item.pid not in monitors]
        return replace(
            service,
            programs=frozenset(filter(None, (process.program for process in own))),
            pids=frozenset(process.pid for process in own),
            files=service.files.union(*(process.files for process in own)),
            carries_login=any(process.pid in relays for process in own),
            hosts_guests=any(place.is_foreign for place in places),
            has_unknown_container=len(unlisted) > len({place.container for place in places} - {""}),
        )

    described = (
        *map(_unit, units.values()),
        *(describe_container(container, containers) for container in containers),
    )
    services = {service.key: with_processes(service) for service in described}
    for container in containers:
        for _, parent in services[container.key].joins:
            _add_dependent(services, service_key(parent, container.engine), container.key)
        for name, unit in units.items():
            _link_to_unit(services, container, unit, owned[name])
    commands = parse_boot_commands(tuple(output["acts"]))
    for name, unit in units.items():
        if services[name].is_running and not services[name].is_job:
            for key in _find_controlled(unit, containers, commands):
                _add_dependent(services, name, key)
    return HostServices(host, services)


def _find_controlled(
    unit: Mapping[str, str],
    containers: Sequence[ContainerInspectRow],
    boot_commands: Sequence[BootCommand],
) -> list[str]:
    """Return the keys of the containers that a unit's commands may stop or replace.

    Even a plain ``compose up -d`` replaces a container whose image or definition has changed.
    """
    commands = commands_of_unit(unit["Id"], unit.get("FragmentPath", ""), boot_commands)
    if not commands:
        return []
    candidates = [container.as_compose_container() for container in containers]
    targets = find_compose_targets(candidates, {"up", "down", "stop", "rm"}, commands)
    return [
        container.key
        for container in containers
        if container.key in targets or has_command_for(container.name, ("stop", "rm"), commands)
    ]


def _owner_of(
    process: ServiceProcess, location: CgroupOwner, containers: Sequence[ContainerInspectRow]
) -> str:
    """Return the key of the container or unit to which a process belongs, or an empty string."""
    if "libpod-conmon-" not in process.cgroup:
        # The ID also finds a container that has a cgroup parent of its own.
        for container in containers:
            if container.id in process.cgroup:
                return container.key
    return location.unit


def _link_to_unit(
    services: dict[str, HostService],
    container: ContainerInspectRow,
    unit: Mapping[str, str],
    processes: Sequence[ServiceProcess],
) -> None:
    """Record how a container depends on a unit that has its ``conmon`` or its attached client."""
    name, key = unit["Id"], container.key
    for process in processes:
        is_client = container.is_called(process.attached_to, process.program)
        if not is_client and process.pid != str(container.conmon):
            continue
        _add_dependent(services, name, key)
        if unit.get("MainPID") in (process.pid, process.parent) and not services[name].is_job:
            _add_dependent(services, key, name)
            services[key] = replace(services[key], runner=name)
        elif is_client:  # a script or a person waits for it to end
            services[key] = replace(services[key], is_job=True)


def _add_dependent(services: dict[str, HostService], key: str, dependent: str) -> None:
    dependents = dict.fromkeys((*services[key].dependents, dependent))
    services[key] = replace(services[key], dependents=tuple(dependents))


def _unit(properties: Mapping[str, str]) -> HostService:
    names = partial(listed_units, properties)
    is_oneshot = properties.get("Type") == "oneshot"
    # An active oneshot unit stands for a service if a boot starts it, or if it can be stopped.
    stands_for_service = properties.get("ActiveState") != "activating" and any(
        map(properties.get, ("ExecStop", "WantedBy", *_DEPENDENTS))
    )
    triggers = names("TriggeredBy")
    has_socket = any(name.endswith(".socket") for name in triggers)
    is_bus_activated = (properties.get("Type"), properties.get("UnitFileState")) == (
        "dbus",
        "static",
    )
    return HostService(
        name=properties["Id"],
        state=properties.get("ActiveState", ""),
        aliases=names("Names"),
        dependents=names(*_DEPENDENTS),
        triggers=triggers,
        wants=tuple(name for name in names("Wants") if name.endswith(".service")),
        needed_by=names(*_NEEDED_BY) if properties.get("StopWhenUnneeded") == "yes" else (),
        restarts_after_kill=properties.get("Restart") in _RESTARTS_AFTER_KILL,
        was_stopped=names("ActiveState", "ConditionResult") == ("inactive", "yes")
        and not (is_oneshot or has_socket or is_bus_activated),
        has_main_process=properties.get("MainPID", "0") != "0",
        is_oneshot=is_oneshot,
        is_job=is_oneshot and not stands_for_service,
        controller="Pacemaker" if "/50-pacemaker.conf" in properties.get("DropInPaths", "") else "",
        is_temporary=properties.get("Transient") == "yes",
        starts_on_demand=(has_socket or is_bus_activated) and properties.get("Restart") == "no",
        refuses_stop="yes" in names("RefuseManualStop", "RefuseManualStart"),
        ends_host=bool({*names(*_ACTIONS)} - {"none"}),
    )
