"""Keep stopped containers stopped while Docker restarts.

At its start, Docker starts every container with the policy ``always``, even one that was stopped by
hand, every failed one with ``on-failure``, and one with ``unless-stopped`` that no user stopped,
as after a failed start (moby, ``restartmanager.go``). Its API does not report which
ones were stopped by hand. So the drill suspends all three policies. For a stopped container,
``docker update`` only rewrites its stored settings (moby, ``daemon/update.go``).
"""

from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.container_steps import ContainerName, inspect_command
from blackstart.drills.faults.on_host import CHANGE_TIMEOUT_S, run_guarded
from blackstart.drills.faults.oom_victims import ContainerId
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.steps import UndoStep
from blackstart.model.faults.undo import ENGINE_RUNS, ENGINE_UNITS

_POLICY = "{{.HostConfig.RestartPolicy.Name}}"
_ROW = "{{.Id}} {{.Name}} {{.State.ExitCode}} {{.HostConfig.RestartPolicy.MaximumRetryCount}}"
_LIST_STOPPED = (
    "ids=$(docker ps --quiet --filter status=exited) || exit; "
    f"[ -z \"$ids\" ] || docker inspect --type container --format '{_ROW} {_POLICY}' $ids"
)


class ResumeRestartPolicyStep(UndoStep):
    """Undo step: give a stopped container its restart policy back, once Docker has started."""

    kind: Literal["resume-restart-policy"] = "resume-restart-policy"
    container: ContainerId
    name: ContainerName
    policy: Annotated[str, Field(pattern=r"^(always|unless-stopped|on-failure:[0-9]+)$")]

    def command(self) -> str:
        """Return the command that sets the policy, unless Docker is down or about to restart."""
        return f"! {ENGINE_RUNS} || {self.under_way()} || {self.proof()} || {self.by_hand()}"

    def by_hand(self) -> str:
        return f"docker update --restart {self.policy} {self.container}"

    def under_way(self) -> str:
        """Return a shell test that succeeds while systemd has a job for Docker."""
        return f"systemctl list-jobs --no-legend {ENGINE_UNITS} | grep -q ."

    def proof(self) -> str:
        """Return a shell test that the container has a policy again, or has been removed."""
        policy = f"{inspect_command(self.container, _POLICY)} 2>&1"
        return f"{{ {ENGINE_RUNS} && {policy} | grep -qE '^(always|on-f|unless)|No such cont'; }}"


def plan_suspensions(site: SiteDrivers, host: str) -> list[ResumeRestartPolicyStep]:
    """Return a step for each stopped container that Docker could start. Raises ``DriverError``."""
    result = site.runner.run(host, _LIST_STOPPED, timeout_s=CHANGE_TIMEOUT_S)
    if not result.ok:
        raise Rejected(
            f"{host}: the stopped containers could not be read: {result.describe_failure()}"
        )
    rows = (row for row in map(str.split, result.stdout.splitlines()) if len(row) == 5)
    return [
        ResumeRestartPolicyStep(
            container=container[:12],
            name=name.removeprefix("/"),
            policy=f"{policy}:{retries}" if policy == "on-failure" else policy,
        )
        for container, name, exit_code, retries, policy in rows
        if policy in ("always", "unless-stopped") or (policy == "on-failure" and exit_code != "0")
    ]


def suspend_restart_policies(site: SiteDrivers, plan: FaultPlan) -> None:
    """Suspend the policies that the plan's undo resumes. Raises ``DriverError``."""
    if ids := [step.container for step in plan.undo if isinstance(step, ResumeRestartPolicyStep)]:
        command = f"docker update --restart no {' '.join(ids)}"
        run_guarded(site, plan, command, "keeping the stopped containers stopped")
