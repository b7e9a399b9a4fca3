"""Propose the commands that end a race, without creating an ordering cycle."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from shlex import join, quote

from blackstart.checking.fixes import DAEMON_RELOAD_COMMAND
from blackstart.copies.twin.races.model import (
    DependencyProviderKind,
    DependentServiceFailure,
    ServiceDependencyGraph,
    StartupRaceFix,
)
from blackstart.model.hosts.races import NETWORK

UNITS = "/etc/systemd/system"
ONLINE = "network-online.target"
TARGET = "multi-user.target"


def propose_fixes(
    topology: ServiceDependencyGraph, consumer: str, provider: str, failure: DependentServiceFailure
) -> tuple[StartupRaceFix, ...]:
    """Return the fixes to try, the best first."""
    unit = topology.managers.get(consumer, consumer)
    earlier = topology.predecessors(_unit_of(topology, provider))
    earlier |= topology.predecessors("basic.target")
    fixes = []
    if unit not in earlier:
        fixes.append(_order(topology, consumer, provider))
    is_system_service = unit == consumer and unit.endswith(".service")
    if is_system_service and failure.gave_up_s is not None:
        fixes.append(_restart_on_exit(topology, consumer))
    elif (is_system_service or consumer in topology.containers) and TARGET not in earlier:
        fixes.append(_restart_once_ready(topology, consumer, provider))
    return tuple(fixes)


def waiting_unit(provider: str) -> str:
    """Return the name of the unit with which a fix waits for a provider or an address."""
    return f"wait-for-{_slug(provider)}.service"


def address_test(address: str) -> str:
    """Return a command that succeeds once an address can be bound."""
    return f"ip -o address show to {address} -tentative | grep -q ."


def _order(topology: ServiceDependencyGraph, consumer: str, provider: str) -> StartupRaceFix:
    unit, awaited = topology.managers.get(consumer, consumer), _unit_of(topology, provider)
    files = {}
    if _ready_test(topology, consumer, provider):
        # An ExecStartPre= would run in the consumer's sandbox, and after its own checks.
        address = topology.addresses.get(consumer) if provider == NETWORK else None
        awaited = waiting_unit(address or provider)
        files[f"{UNITS}/{awaited}"] = _wait(topology, consumer, provider)
    # One missing disk must not stop all containers.
    is_essential = (
        topology.providers[provider].kind is DependencyProviderKind.MOUNT and unit == consumer
    )
    settings = [
        "[Unit]",
        f"{'Requires' if is_essential else 'Wants'}={awaited}",
        f"After={awaited}",
    ]
    files[f"{UNITS}/{unit}.d/after-{_slug(awaited).removeprefix('wait-for-')}.conf"] = settings
    orderings = ((unit, provider), (unit, _unit_of(topology, provider)))
    return StartupRaceFix(f"{_write(files)} && {DAEMON_RELOAD_COMMAND}", tuple(files), orderings)


def _restart_on_exit(topology: ServiceDependencyGraph, unit: str) -> StartupRaceFix:
    policy = "on-failure" if unit in topology.oneshots else "always"
    settings = ["[Unit]", "StartLimitIntervalSec=0", "[Service]", f"Restart={policy}"]
    files = {f"{UNITS}/{unit}.d/keep-restarting.conf": [*settings, "RestartSec=15"]}
    return StartupRaceFix(f"{_write(files)} && {DAEMON_RELOAD_COMMAND}", tuple(files))


def _restart_once_ready(
    topology: ServiceDependencyGraph, consumer: str, provider: str
) -> StartupRaceFix:
    name = f"restart-{_slug(consumer)}-after-{_slug(provider)}.service"
    separator = "-- " if consumer.startswith("-") else ""
    command = f"systemctl --no-block restart {separator}" + consumer.replace("\\", "\\\\")
    if consumer in topology.containers:
        command = f"docker restart {topology.containers[consumer]}"
    lines = _wait(topology, consumer, provider, topology.managers.get(consumer, consumer))
    files = {f"{UNITS}/{name}": [*lines, f"ExecStart={command}", "[Install]", f"WantedBy={TARGET}"]}
    link = f"{UNITS}/{TARGET}.wants/{name}"
    return StartupRaceFix(f"{_write(files)} && systemctl enable {name}", (*files, link))


def _wait(topology: ServiceDependencyGraph, consumer: str, provider: str, *after: str) -> list[str]:
    """Return the lines of a one-shot unit that waits until a provider is usable."""
    unit = _unit_of(topology, provider)
    lines = ["[Unit]", f"Wants={unit}", f"After={' '.join(dict.fromkeys((unit, *after)))}"]
    lines += ["[Service]", "Type=oneshot", "TimeoutStartSec=10min"]
    if test := _ready_test(topology, consumer, provider).replace("$", "$$"):
        lines.append(f'ExecStart=/bin/sh -c "until {test}; do sleep 2; done"')
    return lines


def _ready_test(topology: ServiceDependencyGraph, consumer: str, provider: str) -> str:
    if provider == NETWORK and consumer in topology.addresses:
        return address_test(topology.addresses[consumer])
    return topology.providers[provider].ready_test


def _unit_of(topology: ServiceDependencyGraph, provider: str) -> str:
    return ONLINE if provider == NETWORK else topology.managers.get(provider, provider)


def _write(files: Mapping[str, Sequence[str]]) -> str:
    commands = []
    for file, lines in files.items():
        if (directory := str(PurePosixPath(file).parent)) != UNITS:
            commands.append(f"mkdir -p {quote(directory)}")
        commands.append(f"printf '%s\\n' {join(lines)} >{quote(file)}")
    return " && ".join(commands)


def _slug(name: str) -> str:
    return re.sub(r"[^A-Za-z0-9_.]+", "-", re.sub(r"^the |\.(service|mount)$", "", name))
