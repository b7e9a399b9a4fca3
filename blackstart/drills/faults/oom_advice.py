"""Explain why a unit or container did not recover from an OOM kill, and how to fix that."""

import shlex
from collections.abc import Mapping

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.linux.systemd import parse_properties
from blackstart.model.faults.service_target import ServiceKind
from blackstart.model.faults.undo import ENGINE_RUNS
from blackstart.pace import paced
lazy from blackstart.model.repairs.containers import set_restart_policy

READ_TIMEOUT_S = paced(15.0)
SHOW_UNIT = "systemctl show --property=ActiveState,Restart,Result,OOMPolicy -- "
_SHOW_CONTROLLER = "; [ -e /sys/fs/cgroup/system.slice/memory.events ] || echo MemoryController=no"
_SHOW_CONTAINER = (
    f"{ENGINE_RUNS} && docker inspect --type container --format "
    "'Status={{.State.Status}} ExitCode={{.State.ExitCode}} "
    "Restart={{.HostConfig.RestartPolicy.Name}}' "
)
_RESTARTS_AFTER_KILL = ("always", "on-failure", "on-abnormal")


def advise(site: SiteDrivers, host: str, kind: ServiceKind, name: str) -> str:
    """Read a service's restart policy and result, and return the fix. Does not raise."""
    quoted = shlex.quote(name)
    command = SHOW_UNIT + quoted + _SHOW_CONTROLLER if kind == "unit" else _SHOW_CONTAINER + quoted
    try:
        output = site.runner.run(host, command, timeout_s=READ_TIMEOUT_S).stdout
    except DriverError:
        output = ""
    state = parse_properties(output.split())
    return _advise_unit(quoted, state) if kind == "unit" else _advise_container(name, state)


def _advise_unit(unit: str, state: Mapping[str, str]) -> str:
    policy, result, edit = state.get("Restart"), state.get("Result"), f"systemctl edit {unit}"
    log = f"journalctl -u {unit}"
    restarts = policy in _RESTARTS_AFTER_KILL
    if state.get("ActiveState") == "active":
        settings = [] if restarts else ["Restart=on-failure"]
        sees_oom_kills = state.get("MemoryController") != "no"
        if state.get("OOMPolicy") == "continue" and sees_oom_kills:
            settings.insert(0, "OOMPolicy=stop")
        fix = "make its main process replace that process, or exit with an error"
        link = "; or" if sees_oom_kills else " and"
        return f"{fix}{link} set {' and '.join(settings)}: {edit}" if settings else fix
    if state.get("ActiveState") in ("activating", "deactivating"):
        return f"systemd is still restarting it; check RestartSec= and its log: {log}"
    if result == "start-limit-hit":
        return f"it reached its start limit; see {log}, and raise RestartSec=: {edit}"
    if result == "success" and policy != "always":
        wrapper = "start the program with `exec` in its wrapper script, or " if restarts else ""
        return (
            f"it ended with status 0, which Restart={policy} does not restart; {wrapper}set "
            f"Restart=always: {edit}"
        )
    if policy is not None and not restarts:
        return f"set Restart=on-failure: {edit}"
    return f"see why it was not restarted: {log}"


def _advise_container(name: str, state: Mapping[str, str]) -> str:
    policy, status = state.get("Restart") or "no", state.get("Status")
    update = set_restart_policy(name, policy="always")
    always = f"{update}, or `restart: always` in its Compose file"
    if status == "running":
        fix = (
            "Docker restarts a container only when its main process ends; make that process exit "
            "with the killed one, or run the killed one under a supervisor or in its own container"
        )
        return f"{fix}; also set a restart policy: {always}" if policy == "no" else fix
    if status is None:
        return "Docker does not answer; check it: systemctl status docker"
    if status == "restarting" or policy == "always":
        return f"it does not stay up; see its log: docker logs --tail 50 {shlex.quote(name)}"
    if policy == "unless-stopped":  # after its own crash, Docker 20.10 marks containers as stopped
        return f"{always}; unless-stopped may not survive a crash of Docker"
    if policy == "on-failure" and state.get("ExitCode") == "0":
        return f"it ended with status 0, which on-failure does not restart; use `exec`, or {always}"
    return always
