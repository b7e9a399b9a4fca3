"""The ``memory`` fault for one service: the kernel's OOM killer kills its largest process.

SysRq f runs the OOM killer once, without any shortage (``out_of_memory`` in mm/oom_kill.c). systemd
and Docker see a real kill. A lowered ``memory.max`` would instead go on killing until the cgroup
fits, and would also hit the victim's siblings and its replacement.

The kernel kills the process with the highest score. The victim gets the highest one, and a decoy of
blackstart's gets the second highest, in case the victim ends at that moment. If any other process
comes close, and in a container, where SysRq acts on the outer machine, the drill uses SIGKILL.
"""

import re
import shlex
from dataclasses import dataclass, field
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.base import (
    NOTICES,
    SERVICE,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    UnobservedFaultResult,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.boot_state import read_boot
from blackstart.drills.faults.memory_readings import read_oom_kills
from blackstart.drills.faults.on_host import CHANGE_TIMEOUT_S, run_guarded
from blackstart.drills.faults.oom_restart import (
    RETURN_S,
    SETTLE_S,
    BootId,
    RestartKilledServicesStep,
    UnrecoveredProcesses,
    describe_missing,
    read_missing,
)
from blackstart.drills.faults.oom_victims import RunningWorkloads, read_workloads
from blackstart.drills.faults.planned_undo import UndoStepReverter, run_undo_actions
from blackstart.drills.faults.restore.steps import find_step, unwrap
from blackstart.drills.faults.service_processes import (
    READ_TIMEOUT_S,
    ProcessEntry,
    ProcessTable,
    read_processes,
    with_process_list,
)
from blackstart.drills.faults.service_reference import SafeName
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected, scenario_error
from blackstart.linux.virtualisation import SHARES_KERNEL
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.model.faults.undo import StartUnitStep, StopTransientUnitStep
from blackstart.pace import paced
lazy from blackstart.drills.faults.oom_imitation import SigkillProcessesStep, find_other_victims
lazy from blackstart.drills.faults.registry import changes_of
lazy from blackstart.drills.faults.restore.plan import with_side_effects
lazy from blackstart.drills.faults.service_kill import check_time_allowed
lazy from blackstart.drills.faults.units import find_dependent_units
lazy from blackstart.linux.cgroups import locate
lazy from blackstart.model.faults.network_changes import is_network_unit

_SH = ShellScriptFile(__file__)
DECOY = "blackstart-oom-decoy.service"
VICTIM_SCORE, DECOY_SCORE, RIVAL_SCORE = 997, 985, 950
"""The victim's score is an unusual one, so that the undo recognises children that inherited it."""
NEVER_KILLED = -1000
EFFECT_S = paced(20.0)
_MONITOR = "conmon"
"""Never the victim: without it, Podman may be unable to start its container again."""
_OBSTACLES = {
    "container": "the host is a container",
    "kernel": "it needs /proc/sysrq-trigger and Linux 4.13 or later",
    "swapoff": "swapoff is running, and it would kill that instead",
    "rival": "it could kill {} instead",
}
KILL_RECORDS = """\
dd if=/dev/kmsg iflag=nonblock bs=8192 2>/dev/null |
    grep -aE '^[0-9].*(Killed process|invoked oom-killer|due to memory.oom.group)'; true"""
"""A script that prints the kernel's records of kills; only ``oom-kill:`` has a rate limit."""
_RECORD = re.compile(r"\d+,(\d+),[^;]*;(.*)")
_KILLED = re.compile(r"Killed process (\d+) \((.*?)\) total-vm")


def obstacles_script() -> str:
    """Return the script that prints why the kernel could kill another process than ``$1``."""
    return _with_obstacles('find_obstacles "$@"')


def kill_script() -> str:
    """Return the script that makes the OOM killer kill the process ``$1``."""
    scores = {"DECOY_SCORE": DECOY_SCORE, "VICTIM_SCORE": VICTIM_SCORE}
    return _with_obstacles(_SH("kill", DECOY=DECOY, **scores))


def _with_obstacles(script: str) -> str:
    obstacles = _SH("obstacles", DECOY=DECOY, RIVAL_SCORE=RIVAL_SCORE, SHARES_KERNEL=SHARES_KERNEL)
    return with_process_list(obstacles + script)


class ResetOomScoreStep(UndoStep):
    """Undo step: restore the score of a victim that survived, and of children that inherited it."""

    is_replaced_by_reboot = True
    kind: Literal["reset-oom-score"] = "reset-oom-score"
    cgroup: SafeName
    score: Annotated[int, Field(ge=-1000, le=1000)]

    def command(self) -> str:
        """Return the command that restores the score."""
        return self._for_each_marked(f"echo {self.score} >oom_score_adj") + "; true"

    def proof(self) -> str:
        if self.score == VICTIM_SCORE:
            return "true"
        return f'[ -z "$({self._for_each_marked("pwd")})" ]'

    def _for_each_marked(self, command: str) -> str:
        return (
            f"for file in $(grep -lsx {VICTIM_SCORE} /proc/[0-9]*/oom_score_adj); do "
            f"(cd ${{file%/*}} && grep -qF -- {shlex.quote(self.cgroup)} cgroup && {command}) "
            "2>/dev/null; done"
        )


class OomKillProcessStep(FaultStep):
    """Make the OOM killer kill one process; ``score`` is its own ``oom_score_adj``."""

    kind: Literal["oom-kill-process"] = "oom-kill-process"
    pid: Annotated[int, Field(gt=1)]
    cgroup: SafeName
    start_ticks: int
    boot_id: BootId
    score: int

    def cuts_network(self) -> bool:
        return is_network_unit(self.cgroup)

    def obstacles_command(self) -> str:
        """Return the command that prints why the kernel could kill another process."""
        return shlex.join(["sh", "-c", obstacles_script(), "sh", str(self.pid), self.cgroup])

    def possible(self) -> str:
        """Return a test that the kernel would choose this process."""
        return f'[ -z "$({self.obstacles_command()})" ]'

    def command(self) -> str:
        """Return the command that repeats that test, and then runs the OOM killer once."""
        arguments = (str(self.pid), self.cgroup, str(self.start_ticks), self.boot_id)
        return shlex.join(["sh", "-c", kill_script(), "sh", *arguments])

    def undo(self) -> tuple[UndoStep, ...]:
        return (
            ResetOomScoreStep(cgroup=self.cgroup, score=self.score),
            StopTransientUnitStep(unit=DECOY),
        )


@dataclass(frozen=True)
class OomKillFault(UndoStepReverter):
    """Have the OOM killer kill the largest process of ``service``, which must return by itself."""

    service: ServiceTarget
    within_s: float = RETURN_S
    name: str = "memory"
    reversibility: FaultReversibility = field(default=FaultReversibility.SELF_HEALING, init=False)

    @property
    def target(self) -> str:
        """The host of the service."""
        return self.service.host

    @property
    def _label(self) -> str:
        name = self.service.name
        return name if self.service.kind == "unit" else f"the container {name}"

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Choose the victim, and plan an undo that restarts its service if it does not return.

        Raises ``Rejected`` if the service is not running or could not be started again, or if an
        OOM kill would end other services too.
        """
        host, service = self.target, self.service
        along = find_dependent_units(site, host, service.name).along if self._is_unit else ()
        workloads = read_workloads(site, host, until_oom=False)
        cgroup, table = self._find_cgroup(site, workloads), read_processes(site, host)
        victim = self._choose_victim(table, cgroup)
        described = f"{victim.name} (PID {victim.pid}, {victim.kib // 1024} MiB) of {self._label}"
        change, effect = self._plan_kill(site, table, victim)
        is_imitated = isinstance(change, SigkillProcessesStep)
        expected = table.expected(service.kind, service.name, cgroup)
        restart = RestartKilledServicesStep(
            boot_id=change.boot_id,
            newest=None if is_imitated else read_oom_kills(site, host).newest,
            uptime_s=table.uptime_s,
            expected=tuple(entry for entry in expected if victim.pid in entry.pids),
        )
        undo: list[UndoStep] = [
            *change.undo(),
            restart,
            *(StartUnitStep(unit=unit) for unit in along),
        ]
        plan = FaultPlan(
            fault=self.name,
            target=host,
            reversibility=self.reversibility,
            blast_radius=(host, self._label, *along),
            manual_undo_commands=tuple(
                manual_command(site.inventory, host, action.by_hand())
                for action in sorted(undo, key=lambda action: action is not restart)
            ),
            parameters={
                "changes": [change.model_dump()],
                SERVICE: service.as_parameter(),
                NOTICES: [
                    f"the {'drill' if is_imitated else 'kernel'} will kill {described}{effect}"
                ],
            },
            state_before={
                "victim": described,
                "effect": effect,
                "on_demand": service.name in workloads.on_demand,
                **({"unit": service.name, "along": along} if self._is_unit else {}),
            },
            undo=tuple(undo),
            undo_host=host,
            needs_out_of_band=host in site.inventory.nodes
            and any(map(is_network_unit, (cgroup, *along))),
        )
        return with_side_effects(site, plan)

    @property
    def _is_unit(self) -> bool:
        return self.service.kind == "unit"

    def _find_cgroup(self, site: SiteDrivers, workloads: RunningWorkloads) -> str:
        """Return the unit, or the container's short ID. Raises ``Rejected``."""
        host, name = self.target, self.service.name
        ids = {known: container for container, known in workloads.containers.items()}
        if name not in (workloads.units if self._is_unit else ids):
            raise Rejected(f"{host}: {self._label} is not running; start it, or edit `units:`")
        if self._is_unit:
            return name
        query = f"docker inspect --format '{{{{.HostConfig.AutoRemove}}}}' {ids[name]}"
        if "true" in site.runner.run(host, query, timeout_s=READ_TIMEOUT_S).stdout:
            raise Rejected(
                f"{host}: {self._label} is removed when it ends, so the drill could not start it "
                "again; remove it from `units:`"
            )
        return ids[name][:12]

    def _find_podman_container(
        self, site: SiteDrivers, table: ProcessTable, victim: ProcessEntry
    ) -> str:
        """Return the short ID of the Podman container in which a unit runs the victim, if any."""
        if not any(process.name == _MONITOR for process in table.of_service(victim.service)):
            return ""
        command = f"cat /proc/{victim.pid}/cgroup"
        lines = site.runner.run(self.target, command, timeout_s=READ_TIMEOUT_S).stdout.splitlines()
        return max((locate(line.split(":", 2)[-1]).container[:12] for line in lines), default="")

    def _choose_victim(self, table: ProcessTable, cgroup: str) -> ProcessEntry:
        processes = table.long_lived(cgroup)
        killable = _select_killable(processes)
        if not killable:
            is_exempt = any(process.name != _MONITOR for process in processes)
            reason = "is exempt from the OOM killer" if is_exempt else "has no process of its own"
            raise Rejected(f"{self.target}: {self._label} {reason}; remove it from `units:`")
        return max(killable, key=lambda process: process.kib)

    def _plan_kill(
        self, site: SiteDrivers, table: ProcessTable, victim: ProcessEntry
    ) -> tuple[OomKillProcessStep | SigkillProcessesStep, str]:
        """Return the step that kills the victim, and the end of the sentence that describes it."""
        host = self.target
        step = OomKillProcessStep(
            pid=victim.pid,
            cgroup=self._find_podman_container(site, table, victim) or victim.service,
            start_ticks=victim.start_ticks,
            boot_id=read_boot(site, host).boot_id,
            score=victim.oom_score_adj,
        )
        result = site.runner.run(host, step.obstacles_command(), timeout_s=READ_TIMEOUT_S)
        if not result.ok:
            raise Rejected(f"{host}: the OOM scores could not be read: {result.describe_failure()}")
        obstacle = result.stdout.partition("\n")[0]
        if not obstacle:
            return step, ", and nothing else"
        kind, _, detail = obstacle.partition(" ")
        if kind == "group":
            raise Rejected(
                f"{host}: the OOM killer cannot be aimed at one service: it would kill everything "
                f"in {detail or '/'}, which has memory.oom.group set"
            )
        killable = _select_killable(table.of_service(victim.service))
        others, setting = find_other_victims(site, host, step.cgroup, victim, killable)
        reason = _OBSTACLES.get(kind, obstacle).format(detail)
        effect = f" with SIGKILL in place of the OOM killer ({reason})"
        if names := ", ".join(dict.fromkeys(process.name for process in others)):
            effect += f", and also {names} to imitate {setting}"
        processes = tuple((process.pid, process.start_ticks) for process in (*others, victim))
        imitation = SigkillProcessesStep(
            processes=processes, cgroup=step.cgroup, boot_id=step.boot_id
        )
        return imitation, effect

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Kill the victim. Raises ``Rejected``, before any kill, if it has ended."""
        (change,) = changes_of(plan)
        run_guarded(site, plan, change.command(), change.kind, timeout_s=2 * CHANGE_TIMEOUT_S)
        run_undo_actions(site, plan, change.undo()[:1])

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the victim has ended, and that the OOM killer has killed nothing else."""
        (change,) = changes_of(plan)
        if isinstance(change, SigkillProcessesStep):
            return self._prove_signalled(site, plan, change)
        host, victim = self.target, plan.state_before["victim"]
        pid = plan.parameters["changes"][0]["pid"]
        newest = find_step(plan.undo, RestartKilledServicesStep).newest or 0
        kills: dict[int, str] = {}
        with_group: set[int] = set()

        def check_killed() -> FaultConfirmation:
            output = site.runner.run(host, KILL_RECORDS, timeout_s=READ_TIMEOUT_S).stdout
            _collect_kills(output, newest, pid, kills, with_group)
            return FaultConfirmation(bool(kills), f"the kernel of {host} has recorded no OOM kill")

        proof = poll_until_proven(site, check_killed, bound_s=EFFECT_S, host=host)
        if not proof.holds:
            return proof
        others = [f"{kills[one]} (PID {one})" for one in kills if one not in {pid, *with_group}]
        if others:
            relation = "as well as" if pid in kills else "instead of"
            return UnobservedFaultResult(
                False,
                f"the kernel of {host} killed {', '.join(others)} {relation} {victim}; check it "
                "with: dmesg | grep oom-kill:",
            )
        rest = ", and nothing else"
        if with_group - {pid}:
            rest = " with the rest of its cgroup, which has memory.oom.group set"
        return FaultConfirmation(True, f"the OOM killer of {host} killed {victim}{rest}")

    def _prove_signalled(
        self, site: SiteDrivers, plan: FaultPlan, change: SigkillProcessesStep
    ) -> FaultConfirmation:
        host, victim, effect = self.target, plan.state_before["victim"], plan.state_before["effect"]

        def check_ended() -> FaultConfirmation:
            for process in read_processes(site, host).processes:
                if (process.pid, process.start_ticks) in change.processes:
                    return FaultConfirmation(False, f"{host}: PID {process.pid} is still running")
            return FaultConfirmation(True, f"{host}: the drill killed {victim}{effect}")

        return poll_until_proven(site, check_ended, bound_s=EFFECT_S, host=host)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the process returns, in a running service, before the undo restarts it."""
        host, restart = self.target, find_step(plan.undo, RestartKilledServicesStep)
        dependents = [
            step.unit for step in map(unwrap, plan.undo) if isinstance(step, StartUnitStep)
        ]
        missing: list[UnrecoveredProcesses] = []

        def check_returned() -> FaultConfirmation:
            missing.clear()
            if read_boot(site, host).boot_id != restart.boot_id:
                return FinalFaultConfirmation(False, "it has rebooted")
            missing.extend(read_missing(site, host, restart))
            if missing:
                return FaultConfirmation(False, "the process has not returned")
            if down := [unit for unit in dependents if not _is_active(site, host, unit)]:
                return FaultConfirmation(
                    False, f"stopped with {self._label}, and still down: {', '.join(down)}"
                )
            (entry,) = restart.expected
            if not entry.count:
                return FaultConfirmation(
                    True, f"{host}: {self._label} is running, and starts workers on demand"
                )
            return FaultConfirmation(
                True, f"{host}: {entry.name} has returned by itself in {self._label}"
            )

        site.clock.sleep(SETTLE_S)
        late = f"{host}, {self.within_s:.0f} s after the kill"
        proof = poll_until_proven(
            site, check_returned, bound_s=self.within_s, host=host, otherwise=late
        )
        if not missing:
            return proof
        if plan.state_before["on_demand"]:
            return UnobservedFaultResult(
                False, f"{late}: {self._label} starts on demand, and was not needed"
            )
        result = UnobservedFaultResult if missing[0].state == "optional" else FaultConfirmation
        return result(False, f"{late}: {'; '.join(describe_missing(site, host, missing))}")


def _select_killable(processes: list[ProcessEntry]) -> list[ProcessEntry]:
    return [
        process
        for process in processes
        if process.name != _MONITOR and process.oom_score_adj != NEVER_KILLED
    ]


def _is_active(site: SiteDrivers, host: str, unit: str) -> bool:
    return site.runner.run(host, StartUnitStep(unit=unit).proof(), timeout_s=READ_TIMEOUT_S).ok


def _collect_kills(
    output: str, newest: int, victim: int, kills: dict[int, str], with_group: set[int]
) -> None:
    """Add the name of each new kill by PID, and the PIDs that died with the victim's cgroup."""
    last, is_group_kill = 0, False
    for record in filter(None, map(_RECORD.match, output.splitlines())):
        if int(record[1]) <= newest:
            continue
        if killed := _KILLED.search(record[2]):
            last = int(killed[1])
            kills[last] = killed[2]
            if is_group_kill:
                with_group.add(last)
        else:
            is_group_kill = "memory.oom.group" in record[2] and last == victim


def oom_kill(service: ServiceTarget, *, within_s: float = 120) -> OomKillFault:
    """Have the kernel's OOM killer kill the largest process of a service, and nothing else.

    Where the OOM killer cannot be used, as in a container, the drill imitates it with SIGKILL.
    The process must return by itself within ``within_s`` seconds. The host's memory is not filled.
    The service must be among the ``units:`` of the host's consent to ``memory``.
    """
    if not isinstance(service, ServiceTarget):
        raise scenario_error(f"oom_kill({service!r}): pass it the fixture target_unit_or_container")
    check_time_allowed(within_s)
    return OomKillFault(service, paced(within_s))
