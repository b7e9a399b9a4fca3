"""Name, query, start and stop the units and containers of a twin."""

import json
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import accumulate
from typing import Any

from blackstart.copies.twin.blame.missing_resources import servers_behind, upstream_sockets
from blackstart.drivers import sections
from blackstart.linux.systemd import parse_blocks
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.model import HostState

SH = sections.ShellScriptFile(__file__)
_COMMANDS = ("ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost")
_PROPERTIES = (
    *("Id", "ActiveState", "SubState", "Job", "Result", "NRestarts", "Slice", "ExecMainCode"),
    *("ExecMainStatus", "InactiveExitTimestampMonotonic", "ExecMainExitTimestampMonotonic"),
    *("TasksCurrent", *_COMMANDS),
)
_FIELDS = (
    *(".State.Status", ".State.StartedAt", ".State.FinishedAt", ".State.Error", ".State.ExitCode"),
    *(".State.OOMKilled", ".RestartCount", ".HostConfig.Devices"),
)
_ENGINE_FIELDS = {
    "docker": (".Id", *_FIELDS, ".HostConfig.DeviceRequests", ".HostConfig.Runtime"),
    "podman": (".ID", *_FIELDS),
}
_ENGINE = re.compile(r"path=\S*/(docker|podman)(-compose)? ")
_KILLED_BY_SIGILL = (("2", "4"), ("3", "4"))
_EXIT_SIGILL = 128 + 4


@dataclass(frozen=True, slots=True, order=True)
class UnitOrContainer:
    """A unit or a container. ``manager`` is ``systemd``, ``docker`` or ``podman``."""

    name: str
    manager: str = "systemd"
    user: str = ""

    @property
    def holder(self) -> str:
        """Return its key in ``HostResourcesInUse.held``."""
        return self.name if self.manager == "systemd" else f"container {self.name}"

    def command(self, verb: str) -> str:
        """Return the command that runs ``start`` or ``stop``; a start may end in the background."""
        name = shlex.quote(self.name)
        if self.manager != "systemd":
            return f"{self.manager} {verb} {'-t 5 ' * (verb == 'stop')}-- {name}"
        systemctl = "systemctl"
        if self.user:
            systemctl += f" --user -M {shlex.quote(f'{self.user}@')}"
        if verb == "stop":
            # The units that depend on this one keep running.
            return f"{systemctl} stop --job-mode=ignore-dependencies -- {name}"
        return f"{systemctl} reset-failed -- {name}; {systemctl} start --no-block -- {name}"


def services_behind(
    problem: StateRegression, before: HostState, sockets: Mapping[str, str]
) -> list[UnitOrContainer]:
    """Return the services that may have caused a problem; for a proxy, its local upstreams.

    ``sockets`` has the unit that listens on each Unix socket.
    """
    user = problem.subject.partition("/")[0] if problem.part == "user_units" else ""
    owners = servers_behind(problem, before) if problem.part == "answers" else {owner_of(problem)}
    owners |= {sockets[it] for it in upstream_sockets(problem, before) if it in sockets}
    found = []
    for owner in sorted(owners):
        key = owner.removeprefix("container ")
        if docker := (before.containers.value or {}).get(key):
            found.append(UnitOrContainer(docker.name, "docker"))
        elif key != owner:
            known = (before.engines.value or {}).get(key)
            found.append(UnitOrContainer(known.name if known else key, "podman"))
        elif owner.endswith(".service"):
            found.append(UnitOrContainer(owner, user=user))
    return found


@dataclass(frozen=True, slots=True)
class TwinServiceStatus:
    """A service in a twin, as its manager reports it.

    Attributes:
        has_started: Whether the manager has tried to start it in this boot.
        is_running: Whether it is starting or active, rather than stopped or waiting for a restart.
        will_restart: Whether it has ended, and its manager will start it again.
        is_up: Whether its start has succeeded, and it is still active.
        lifetime_s: How long its last run took, if that has ended.
        result: ``timeout``, ``oom-kill``, ``illegal instruction``, ``not created``, or other text.
        cgroup: The control group of a unit of the system.
        id: The ID of a container.
        commands: The command lines of a unit.
        devices: The devices that a container is configured with.
        wants_gpu: Whether a container requests a GPU.
    """

    has_started: bool = True
    is_running: bool = False
    will_restart: bool = False
    is_up: bool = False
    restarts: int = 0
    lifetime_s: float | None = None
    result: str = ""
    cgroup: str = ""
    id: str = ""
    commands: str = ""
    devices: tuple[str, ...] = ()
    wants_gpu: bool = False

    @property
    def runs_containers(self) -> bool:
        """Return whether this unit has an engine run its processes, outside its control group."""
        return _ENGINE.search(self.commands) is not None


def status_sections(services: Sequence[UnitOrContainer]) -> list[sections.ScriptSection]:
    """Return the commands that print the status of these services."""
    scripts = {}
    for key, group in _batches(services).items():
        first, names = group[0], shlex.join(it.name for it in group)
        if first.manager == "systemd":
            options = f"--user -M {shlex.quote(f'{first.user}@')}" if first.user else ""
            scripts[key] = SH(
                "units", OPTIONS=options, PROPERTIES=",".join(_PROPERTIES), UNITS=names
            )
        else:
            fields = ",".join(f"{{{{json {it}}}}}" for it in _ENGINE_FIELDS[first.manager])
            form = shlex.quote(f"[{fields}]")
            scripts[key] = SH("container", ENGINE=first.manager, FORMAT=form, NAME=names)
    return [sections.shell_section(key, 60, text) for key, text in scripts.items()]


def parse_statuses(
    services: Sequence[UnitOrContainer], answers: Mapping[str, sections.ScriptSectionOutput]
) -> dict[UnitOrContainer, TwinServiceStatus]:
    """Return the status of each service that its manager knows."""
    found = {}
    for key, group in _batches(services).items():
        lines = answers[key].lines
        with suppress(ValueError, LookupError, TypeError):
            if group[0].manager != "systemd":
                found[group[0]] = _container(json.loads(lines[1]), int(lines[0].split()[1]))
                continue
            for service, block in zip(group, parse_blocks(lines), strict=True):
                found[service] = _unit(service, block)
    return found


def _batches(services: Iterable[UnitOrContainer]) -> dict[str, list[UnitOrContainer]]:
    """Group the units of one manager, which a single process can list."""
    groups: dict[object, list[UnitOrContainer]] = {}
    for it in services:
        groups.setdefault(it.user if it.manager == "systemd" else it, []).append(it)
    return {f"status{number}": group for number, group in enumerate(groups.values())}


def _unit(service: UnitOrContainer, shown: Mapping[str, str]) -> TwinServiceStatus:
    began = int(shown["InactiveExitTimestampMonotonic"])
    ended = int(shown.get("ExecMainExitTimestampMonotonic", 0))
    is_waiting = shown["SubState"].startswith("auto-restart")
    is_stopped = shown["ActiveState"] in ("failed", "inactive") and not shown.get("Job")
    # systemd waits for the PID file of a forking service, even after its processes have exited.
    has_exited = (shown["SubState"], shown.get("TasksCurrent")) == ("start", "0")
    is_illegal = (shown.get("ExecMainCode"), shown.get("ExecMainStatus")) in _KILLED_BY_SIGILL
    # The slice a-b.slice is inside a.slice.
    parts = shown.get("Slice", "").removesuffix(".slice").split("-")
    slices = "".join(f"/{it}.slice" for it in accumulate(parts, "{}-{}".format) if it.strip("-"))
    return TwinServiceStatus(
        has_started=began > 0 or not is_stopped,
        is_running=not (is_waiting or is_stopped or has_exited),
        will_restart=is_waiting,
        is_up=shown["ActiveState"] == "active",
        restarts=int(shown.get("NRestarts") or 0),
        lifetime_s=max(ended - began, 0) / 1e6 if is_waiting or is_stopped else None,
        result="illegal instruction" if is_illegal else shown.get("Result", ""),
        cgroup="" if service.user else f"{slices}/{shown['Id']}",
        commands="\n".join(f"{name}={shown[name]}" for name in _COMMANDS if name in shown),
    )


def _container(row: Sequence[Any], booted_at: int) -> TwinServiceStatus:
    identity, state, started, finished, error, code, killed, restarts, devices, *gpu = row
    began, ended = (datetime.fromisoformat(it).timestamp() for it in (started, finished))
    results = {
        "not created": error,
        "oom-kill": killed,
        "illegal instruction": code == _EXIT_SIGILL,
    }
    return TwinServiceStatus(
        has_started=bool(error) or began >= booted_at,
        is_running=state == "running",
        will_restart=state == "restarting",
        is_up=state == "running",
        restarts=int(restarts),
        lifetime_s=None if state == "running" else 0 if error else max(ended - began, 0),
        result=next((name for name, applies in results.items() if applies), ""),
        id=identity,
        devices=tuple(it["PathOnHost"] for it in devices or ()),
        wants_gpu=bool(gpu and (gpu[0] or gpu[1] == "nvidia")),
    )
