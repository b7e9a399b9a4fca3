"""The containers of Docker and Podman, with their images."""

import json
import shlex
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, only_if_installed, shell_section
from blackstart.model.hosts.docker import CONTAINER_STATES
from blackstart.model.results.fixes import Fix
from blackstart.model.values.vocabulary import require_known
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import (
    DIGEST_DIGITS,
    LOOP,
    ContainerState,
    HostState,
    RunningContainer,
)
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    Lines,
    seconds_since,
    status_command,
)
lazy from blackstart.model.repairs.units import restart_units
lazy from blackstart.observe.hoststate.agent.containers import RANDOM_NAME, key_by_image
lazy from blackstart.observe.hoststate.service_fixes import enable_fix, system_units
lazy from blackstart.observe.hoststate.subjects.container_fixes import (
    podman_cause_and_fix,
    restart_policy_fix,
)
lazy from blackstart.observe.hoststate.subjects.owners import may_be_stopped
lazy from blackstart.observe.hoststate.subjects.restarts import (
    ServiceRestartCount,
    observed_s,
    uptime_s,
)

LONGEST_CHECK_S = 120
"""The longest interval of a health check whose first run is awaited."""
_ENGINE = "docker.service"
_KEPT_RUNNING = ("always", "unless-stopped")
_SH = ShellScriptFile(__file__)
DOCKER_RUNS = _SH("docker_runs").strip()
"""A shell test that Docker runs, which does not start it through its socket."""
_LABELS = (
    *("com.docker.compose.project", "com.docker.compose.service"),
    *("com.docker.compose.container-number", "com.docker.compose.oneoff"),
    *("com.docker.swarm.service.name", "io.kubernetes.pod.name"),
)
# Only these fields: others contain a container's environment and its health check output.
_FIELDS = (
    *(".Name", ".Config.Image", ".Image", ".State.Status", ".State.StartedAt", ".RestartCount"),
    "(and .Config.AttachStdout (or .HostConfig.AutoRemove .Config.OpenStdin))",
    '(or (and .HostConfig.AutoRemove "remove") .HostConfig.RestartPolicy.Name)',
    *(f'(index .Config.Labels "{label}")' for label in _LABELS),
)
_FORMAT = (
    f"[{','.join(f'{{{{json {field}}}}}' for field in _FIELDS)},"
    '{{with .State.Health}}{{json .Status}}{{else}}""{{end}},'
    '{"id":{{json .ID}},"finished":{{json .State.FinishedAt}},'
    '"error":{{if .State.Error}}true{{else}}false{{end}},'
    '"checks":[""{{with .State.Health}}{{range .Log}},{{json .Start}}{{end}}{{end}}],'
    '"interval":{{with .Config.Healthcheck}}{{json .Interval}}{{else}}0{{end}} }]'
)


def _parse_containers(lines: Lines) -> dict[str, ContainerState]:
    """Parse the containers, keyed by a stable name, as Compose and Swarm rename recreated ones."""
    containers: dict[str, ContainerState] = {}
    for line in filter(None, lines[1:]):
        row: list[Any] = json.loads(line)
        more = row.pop() if isinstance(row[-1], dict) else {}
        name, image, image_id, status, started, restarts, temporary, *labels, health = row
        *policy, project, service, number, oneoff, swarm, pod = labels
        key = swarm or (f"{project}/{service}" if project and service else name.lstrip("/"))
        key += f"/{number}" if project and number not in ("1", "", None) else ""
        if policy == ["remove"] and RANDOM_NAME.fullmatch(key):
            key = key_by_image(image, containers)
        if pod or oneoff == "True" or (key in containers and status != "running"):
            continue
        now, age_s = int(lines[0]), seconds_since(int(lines[0]), started)
        # Docker keeps the results of the checks from before a restart.
        checks = map(datetime.fromisoformat, filter(None, more.get("checks", ())))
        is_checked = any(check >= datetime.fromisoformat(started) for check in checks)
        # Compose attaches the output of every container, even with --detach.
        is_service = bool(project and service) or policy not in ([], [""], ["no"], ["remove"])
        containers[key] = ContainerState(
            name=name.lstrip("/"),
            image=image,
            image_id=image_id.rpartition(":")[2][:DIGEST_DIGITS],
            status=require_known(status, CONTAINER_STATES, "container state"),
            health=health,
            restarts=restarts,
            age_s=age_s,
            temporary=bool(temporary) and not is_service,
            restart="".join(it or "no" for it in policy),
            id=more.get("id", "")[:DIGEST_DIGITS],
            ended_s=seconds_since(now, more.get("finished", "")) if status == "exited" else None,
            has_start_error=more.get("error"),
            first_check_s=0 if is_checked else more.get("interval", 0) // 10**9,
        )
    return containers


def _parse_podman(lines: Lines) -> dict[str, str]:
    """Return the systemd service, if any, of each running Podman container."""
    rows = (line.partition(" ") for line in lines)
    return {
        name: next((it for it in group.split("/")[::-1] if it.endswith(".service")), "")
        for name, _, group in rows
        if group and not name.endswith("-infra")
    }


def _compare_containers(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, ContainerState],
    new: Mapping[str, ContainerState],
) -> None:
    images = comparison.fields["images"] = {}
    for key, was in sorted(old.items()):
        now = new.get(key)
        if now is not None and now.image_id != was.image_id:
            same = was.image == now.image
            images[key] = (was.image_id, now.image_id) if same else (was.image, now.image)
            if not same:
                _add_image_change(comparison, "containers", key, was.image, now.image)
            elif comparison.rules.fault is not None:
                newer = f"another image with the tag {now.image}"
                _add_image_change(comparison, "containers", key, was.image, newer)
        looped = ServiceRestartCount(was.restarts, was.age_s, 0).is_loop
        if was.status != "running" or was.temporary or looped:
            continue
        is_stopped = now is None or now.status == "exited"
        if is_stopped and may_be_stopped(comparison.before, f"container {key}"):
            _add_ended_job(comparison, "containers", key)
        elif now is None:
            _add_missing_container(comparison, key, was)
        else:
            _check_container_health(comparison, key, was, now)
    started = (key for key, it in new.items() if it.status == "running" and not it.temporary)
    comparison.add_note("new containers", sorted(key for key in started if key not in old))
    if not new and any(problem.part == "containers" for problem in comparison.lost):
        _add_stopped_engine(comparison)


def _add_stopped_engine(comparison: HostStateChangesBuilder) -> None:
    """Report a Docker that only its socket would start, which is no loss for any other unit."""
    was, now = (system_units(state).get(_ENGINE) for state in (comparison.before, comparison.after))
    is_reported = any(problem.key == f"units/{_ENGINE}" for problem in comparison.lost)
    if is_reported or not (was and was.is_up) or (now and now.active != "inactive"):
        return
    text = f"{_ENGINE} is not running, so no container starts until a docker command starts it"
    fix, is_disabled = restart_units(_ENGINE), was.file == "disabled"
    if is_disabled:
        text, fix = f"{text}: only its socket is enabled", enable_fix(comparison, _ENGINE, was)
    comparison.add_missing(
        "units",
        text,
        fix,
        _ENGINE,
        after="inactive",
        final=is_disabled,
        fix_is_preventive=is_disabled,
    )


def _add_missing_container(
    comparison: HostStateChangesBuilder, key: str, was: ContainerState
) -> None:
    units, has_others = comparison.after.units.value, bool(comparison.after.containers.value)
    daemon = units.units.get("docker.service") if units else None
    is_docker_up = has_others or (daemon is not None and daemon.is_up)
    # Docker itself would have started it. Others are created by a unit or a script.
    is_final = is_docker_up and was.restart in _KEPT_RUNNING
    text, fix = f"container {key} is missing", "docker ps -a"
    if not is_docker_up:
        text += ", or Docker is stopped"
        fix = status_command("docker.service") if comparison.before.runs_systemd else "docker info"
    elif is_final and not has_others:
        text += ", and Docker has no containers at all"
        fix = "docker info  # check the root directory and the storage driver"
    if was.restart == "remove":
        text += ": it was started with --rm"
    comparison.add_missing("containers", text, fix, key, final=is_final)


def _log_command(engine: str, name: str) -> Fix:
    return Fix.advice("", f"{engine} logs --tail 50 {shlex.quote(name)}")


def _check_container_health(
    comparison: HostStateChangesBuilder, key: str, was: ContainerState, now: ContainerState
) -> None:
    if now.status not in ("running", "restarting"):
        _add_stopped_container(comparison, key, was, now)
        return
    fix = _log_command("docker", now.name)
    kept = not comparison.rebooted and was.image_id == now.image_id and was.restarts <= now.restarts
    is_habit = ServiceRestartCount(was.restarts, was.age_s, uptime_s(comparison.before)).is_habit
    span_s = 0.0 if is_habit else observed_s(comparison, now.age_s)
    restarts = ServiceRestartCount(now.restarts - (was.restarts if kept else 0), now.age_s, span_s)
    is_job = is_habit or may_be_stopped(comparison.before, f"container {key}")
    if now.status == "running" and now.age_s is not None and not is_job:
        comparison.ages[f"containers/{key}"] = now.age_s
    if restarts.is_loop or (now.status == "restarting" and restarts.count >= LOOP):
        text = f"container {key} restarts in a loop ({now.restarts} times)"
        comparison.add_restart_loop("containers", text, fix, key)
    elif now.status == "restarting" or restarts.doubtful_s:
        text = f"container {key} has just been restarted by Docker"
        comparison.add_pending("containers", text, key, fix=fix, due_s=restarts.doubtful_s)
    elif was.health == "healthy" and now.health == "unhealthy":
        comparison.add_missing("containers", f"container {key} is unhealthy", fix, key)
    elif was.health == "healthy" and now.health == "starting":
        _add_unchecked_container(comparison, key, now)


def _add_unchecked_container(
    comparison: HostStateChangesBuilder, key: str, now: ContainerState
) -> None:
    """Await a health check, unless its first run, one interval after the start, is far off."""
    if now.first_check_s > LONGEST_CHECK_S:
        comparison.uncompared.append(f"container {key}: its first health check is not due yet")
    else:
        text = f"container {key} has not passed its health check yet"
        comparison.add_pending("containers", text, key, due_s=now.first_check_s)


def _add_stopped_container(
    comparison: HostStateChangesBuilder, key: str, was: ContainerState, now: ContainerState
) -> None:
    """Record a stopped container. One that has not run in this boot may still be started."""
    text = f"container {key} no longer runs: it is {now.status}"
    fix = _log_command("docker", now.name)
    starter = _starter_of(now.name, comparison.before)
    lacks_policy = now.restart in ("no", "on-failure") and not starter
    has_run = now.age_s is not None and now.age_s <= uptime_s(comparison.after)
    if starter:
        text, fix = f"{text}, and {starter} has not started it", comparison.log_command(starter)
    if lacks_policy:
        text += f", and its restart policy is `{now.restart}`"
        policy = was.restart if was.restart in _KEPT_RUNNING else "unless-stopped"
        fix = restart_policy_fix(key, now, policy)
        if has_run and comparison.rebooted:
            fix = fix.as_advice("it was started in this boot, so read its log first; then")
    was_skipped = comparison.rebooted and not has_run and now.has_start_error is False
    if was_skipped and (now.restart, now.status) == ("unless-stopped", "exited"):
        text += ", and Docker did not start it: `unless-stopped` skips a container after "
        text += "`docker stop`, or `docker kill` with any signal"
        fix = restart_policy_fix(key, now, "always").as_advice("unless it was stopped on purpose")
    comparison.add_missing(
        "containers",
        text,
        fix,
        key,
        after=now.status,
        final=now.status in ("exited", "dead") and (has_run or now.restart in _KEPT_RUNNING),
        ended_s=now.ended_s,
        fix_is_preventive=lacks_policy,
        needs=(starter,) if starter else (),
    )


def _starter_of(name: str, state: HostState) -> str:
    """Return the active unit that has started a container, if there is one."""
    systemd = state.units.value
    unit = systemd.container_starters.get(name, "") if systemd else ""
    return unit if systemd and unit in systemd.units and systemd.units[unit].is_up else ""


def _compare_podman(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    had, has = (it.engines.value or {} for it in (comparison.before, comparison.after))
    keys = {it.name: key for key, it in had.items() if it.engine == "podman"}
    for name, unit in old.items():
        key = keys.get(name, name)
        is_stopped = name not in new and (key == name or key not in has)
        if is_stopped and may_be_stopped(comparison.before, f"container {key}"):
            _add_ended_job(comparison, "podman", key)
        elif is_stopped:
            _add_stopped_podman_container(comparison, key, name, unit)
        elif key in had and key in has and had[key].image != has[key].image:
            _add_image_change(comparison, "podman", key, had[key].image, has[key].image)
        if key in had and key in has and had[key].health == "healthy":
            _check_podman_health(comparison, key, has[key])


def _add_stopped_podman_container(
    comparison: HostStateChangesBuilder, key: str, name: str, unit: str
) -> None:
    service = "" if unit.startswith(("user@", "ssh", "podman")) else unit
    cause, fix = "" if unit else "no systemd unit starts it", ""
    log_command = _log_command("podman", name)
    if was := (comparison.before.engines.value or {}).get(key):
        log_command = comparison.log_command(f"container {key}")
        if comparison.rebooted and was.restart:
            cause, fix = podman_cause_and_fix(was, service, comparison.after)
    text = ": ".join(filter(None, (f"Podman container {name} no longer runs", cause)))
    needs = (service,) if service else ()
    comparison.add_missing(
        "podman", text, fix or log_command, key, needs=needs, fix_is_preventive=bool(fix)
    )


def _check_podman_health(
    comparison: HostStateChangesBuilder, key: str, now: RunningContainer
) -> None:
    """Report a container that was healthy and is not; by default Podman leaves it running."""
    if now.health == "unhealthy":
        fix = comparison.log_command(f"container {key}")
        comparison.add_missing("podman", f"Podman container {now.name} is unhealthy", fix, key)
    elif now.health == "starting":
        text = f"Podman container {now.name} has not passed its health check yet"
        comparison.add_pending("podman", text, key)


def _compare_peers(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, RunningContainer],
    new: Mapping[str, RunningContainer],
) -> None:
    """Report each container that names another one by an address which that one has lost."""
    owners = {address: key for key, it in old.items() for address in it.addresses}
    for key, container in new.items():
        for address in dict.fromkeys(container.peers if key in old else ()):
            peer = owners.get(address, key)
            if peer != key and peer in new and address not in new[peer].addresses:
                now = ", ".join(new[peer].addresses) or "none"
                text = f"container {key} names {peer} by the address {address}, which is now {now}"
                fix = f"put both on a user-defined network, and use the name {new[peer].name}"
                effects = [f"{part}/of/container {key}" for part in ("answers", "behaviour")]
                about = {"before": address, "after": now, "explains": effects}
                comparison.add_loss("engines", text, fix, f"{key}/{peer}", final=True, **about)


def _add_ended_job(comparison: HostStateChangesBuilder, part: str, key: str) -> None:
    text = f"container {key} no longer runs; it was a one-off job, or is started on demand"
    comparison.add_change(part, text, key)


def _add_image_change(
    comparison: HostStateChangesBuilder, part: str, key: str, old: str, new: str
) -> None:
    text = f"container {key} ran the image {old}, and now runs {new}"
    fix = "pin the version that you want in the container's Compose file or unit"
    comparison.add_unless_maintained(part, text, f"{key}/image", fix=fix, before=old, after=new)


CONTAINERS = HostStateTopic(
    "containers",
    "containers",
    _compare_containers,
    lambda output: _parse_containers(output.lines("containers")),
    (
        shell_section(
            "containers",
            60,
            _SH("containers", FORMAT=shlex.quote(_FORMAT), DOCKER_RUNS=DOCKER_RUNS),
            source="docker ps",
        ),
    ),
    counts=("container", lambda found: sum(it.status == "running" for it in found.values())),
    category=HostStateTopicGroup.CONTAINERS,
)
PODMAN = HostStateTopic(
    "podman",
    "Podman containers",
    _compare_podman,
    lambda output: _parse_podman(output.lines("podman")),
    (only_if_installed(shell_section("podman", 60, _SH("podman"), source="/proc"), "podman", ":"),),
    counts=("container", len),
    category=HostStateTopicGroup.CONTAINERS,
    traits=HostStateTopicFlag.SECONDARY,
)
ENGINES = HostStateTopic(
    "engines",
    "ports and addresses of containers",
    _compare_peers,
    lambda output: {key: RunningContainer(**it) for key, it in output.agent("containers").items()},
    category=HostStateTopicGroup.CONTAINERS,
)
"""Other subjects use this to name the container behind a port or an address."""
