"""Find out for how long after a boot nothing can restore a container, port, mount or rule.

Waiting is the default. It ends early only on evidence that the host has nothing left to do.
"""

import re
from collections.abc import Iterator

from blackstart.linux.mounts import is_remote
from blackstart.observe.hoststate.agent.behaviour_processes import INTERPRETER, UNMANAGED
from blackstart.observe.hoststate.behaviour.model import ServiceBehaviour
from blackstart.observe.hoststate.changes import RecoveryPendingReason, StateRegression
from blackstart.observe.hoststate.clients.site import is_set_once
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.diagnosing.persistent_losses import has_lasting_cause
from blackstart.observe.hoststate.model import (
    FirewallState,
    HostState,
    ListeningPort,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.subjects.ports import (
    EVERY_ADDRESS,
    is_forwarded,
    lasting_listeners,
)
from blackstart.observe.hoststate.subjects.units import SESSIONS

_REPORTS_READINESS = ("notify", "notify-reload", "forking")
_TOGETHER_INODES = 32
"""The kernel numbers sockets in sequence, so those this close were opened in one step."""
_OWNERS_CHAIN = re.compile(r"(\S+ )+(filter|nat|mangle|raw) ([A-Za-z]+|DOCKER-USER)")
"""Matches the chains of the standard tables. Programs put a prefix on theirs, or add a table."""
_CONTAINER_MANAGERS = re.compile(r"nomad|umbrel|casaos|hassio|middlewared|monit\b|supervisor")
_HOUSEKEEPING = re.compile(
    r"(apt-daily|dnf-makecache|dpkg-db-backup|e2scrub_all|fstrim|logrotate|man-db|motd-news"
    r"|phpsessionclean|sysstat-\w+|systemd-tmpfiles-clean)\.timer"
)
"""Matches the distributions' timers that restore nothing."""
_REMOVABLE = ("/media/", "/run/media/")


def idle_s_of(loss: CauseWithRegressions, result: RecoveryAssessment) -> float:
    """Return for how many seconds nothing will restore a missing item; zero if something may."""
    if loss.status is not RecoveryPendingReason.MISSING:
        return 0.0
    if has_lasting_cause(loss.problem, result.before, result.after):
        return host_idle_s(result.before, result.after)
    return idle_s(loss.problem, result.before, result.after) if result.changes.rebooted else 0.0


def idle_s(problem: StateRegression, before: HostState, after: HostState) -> float:
    """Return for how many seconds nothing will restore a lost item; zero if something might."""
    if not _needs_an_action(problem, before, after):
        return 0.0
    return min(_seconds_until_actions(before, after))


def host_idle_s(before: HostState, after: HostState) -> float:
    """Return for how many seconds no job or manager on the host will start a stopped service."""
    units = before.units.value.units if before.units.value else {}
    has_maas = any(unit.is_up and "maas" in name for name, unit in units.items())
    if before.clusters.known or has_maas or _has_container_manager(before):
        return 0.0
    return min(_seconds_until_actions(before, after))


def _needs_an_action(problem: StateRegression, before: HostState, after: HostState) -> bool:
    """Return whether only a unit, a script or a job could restore an item, and no daemon."""
    if before.clusters.known:  # a cluster manager starts its resources when it sees fit
        return False
    if problem.part in ("containers", "podman"):
        return problem.fix_is_preventive and not _has_container_manager(before)
    if problem.part == "ports":
        return _is_abandoned_port(problem.subject, before, after)
    if problem.part in ("firewall", "sysctls"):
        return _has_chains_of_programs(before.firewall.value, after.firewall.value)
    if problem.part == "mounts":
        return _is_fixed_local_mount(problem.subject, before)
    is_mount_unit = problem.part == "units" and problem.subject.endswith(".mount")
    return is_mount_unit or is_set_once(problem, before, after)


def _is_fixed_local_mount(path: str, state: HostState) -> bool:
    mount = (state.mounts.value or {}).get(path)
    if mount is None or path.startswith(_REMOVABLE):
        return False
    return not (is_remote(mount.type) or re.match("fuse|zfs", mount.type))


def _has_container_manager(state: HostState) -> bool:
    """Return whether a daemon, or a container with the engine's socket, may start containers."""
    units = state.units.value.units if state.units.value else {}
    sources = (volume.source for volume in (state.directories.value or {}).values())
    return any(source.endswith(("/docker.sock", "/podman.sock")) for source in sources) or any(
        unit.is_up and _CONTAINER_MANAGERS.match(name) for name, unit in units.items()
    )


def _has_chains_of_programs(old: FirewallState | None, new: FirewallState | None) -> bool:
    """Return whether each program that had added chains or NAT rules has done so again.

    Docker is not awaited: it adds its rules before it reports that it has started.
    """
    if old is None or new is None or {*old.nat_of} - {*new.nat_of, "Docker"}:
        return False
    missing = (chain for chain, rules in old.chains.items() if rules and chain not in new.chains)
    return all(map(_OWNERS_CHAIN.fullmatch, missing))


def _is_abandoned_port(key: str, before: HostState, after: HostState) -> bool:
    """Return whether a port's service does not run, or has finished opening its ports."""
    was, units = lasting_listeners(before).get(key), after.units.value
    if was is None or units is None or is_forwarded(was) or not was.unit.endswith(".service"):
        return False
    if UNMANAGED.fullmatch(was.unit):
        return was.unit.startswith("cron")
    unit = units.units.get(was.unit)
    if unit is None or not unit.is_up:
        services = after.behaviour.value.services if after.behaviour.value else {}
        return was.unit not in units.triggers and was.unit not in services
    if not (was.loopback or EVERY_ADDRESS & {*was.addresses}):
        return False  # it may be retrying until its address exists
    had, has = (_ports_of(state, was) for state in (before, after))
    if key in has or any(has[new].loopback == was.loopback for new in has.keys() - had.keys()):
        return True  # it has other settings
    behaviour = before.behaviour.value
    service = behaviour.services.get(was.unit) if behaviour else None
    opened = service.listeners if service else {}
    return unit.type in _REPORTS_READINESS and any(
        abs(opened[key].id - opened[other].id) <= _TOGETHER_INODES
        for other in has.keys() & opened.keys()
        if key in opened
    )


def _ports_of(state: HostState, like: ListeningPort) -> dict[str, ListeningPort]:
    return {
        key: listener
        for key, listener in lasting_listeners(state).items()
        if (listener.unit, listener.program) == (like.unit, like.program)
    }


def _seconds_until_actions(before: HostState, after: HostState) -> Iterator[float]:
    """Yield the time until each thing that could change the host will run; zero if it runs now."""
    old, new, behaviour = before.units.value, after.units.value, after.behaviour.value
    upcoming = behaviour.upcoming if behaviour else None
    if old is None or new is None or behaviour is None or upcoming is None or new.booting:
        yield 0.0
        return
    yield 0.0 if upcoming.scripts else upcoming.next_job_s
    earlier = before.user_units.value or {}
    managers = [(earlier.get(user), own) for user, own in (after.user_units.value or {}).items()]
    for had, has in ((old, new), *managers):
        for name, unit in has.units.items():
            if SESSIONS.fullmatch(name) or _HOUSEKEEPING.fullmatch(name):
                continue
            service = behaviour.services.get(name)
            if _is_at_work(name, had, has, service) or _is_owners_agent(unit, service):
                yield 0.0
            elif name.endswith(".timer") and unit.is_up and unit.sub != "elapsed":
                yield unit.next_s or 0.0


def _is_at_work(
    name: str, before: SystemdState | None, after: SystemdState, service: ServiceBehaviour | None
) -> bool:
    """Return whether a unit is starting, or is a job of this boot that is still running."""
    unit = after.units[name]
    if unit.queued or unit.active in ("activating", "deactivating", "reloading"):
        return True
    if unit.sub != "running" or not name.endswith(".service") or unit.type == "dbus":
        return False
    if service is not None and service.listeners:  # a server, and no job
        return False
    was = before.units.get(name) if before else None
    is_new = was is None or was.sub != "running"
    return is_new and not after.triggers.get(name, "").endswith(".socket")


def _is_owners_agent(unit: SystemdUnit, service: ServiceBehaviour | None) -> bool:
    """Return whether a custom service runs as root, and is not a compiled server or FUSE daemon."""
    if service is None or not (unit.local or unit.file in ("transient", "generated")):
        return False
    as_root = [name for name, program in service.processes.items() if "root" in program.accounts]
    is_script = any(INTERPRETER.fullmatch(name.partition(" ")[0]) for name in as_root)
    serves = bool(service.listeners) or "/dev/fuse" in service.files
    return is_script or bool(as_root and not serves)
