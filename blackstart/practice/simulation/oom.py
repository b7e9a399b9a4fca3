"""Simulate the OOM killer on a host's services. Each active unit has one process."""

import shlex

from blackstart.drills.faults.oom_advice import SHOW_UNIT
from blackstart.drills.faults.oom_kill import (
    KILL_RECORDS,
    ResetOomScoreStep,
    kill_script,
    obstacles_script,
)
from blackstart.drills.faults.oom_restart import restart_script
from blackstart.drills.faults.oom_victims import RUNNING, StartKilledServicesStep
from blackstart.drills.faults.service_processes import with_process_list
from blackstart.drivers.base import CommandResult
from blackstart.practice.simulation.host import SimulatedHost

FIRST_PID = 400
_OK = CommandResult(0, "", "")


def run_oom_command(host: SimulatedHost, line: str) -> CommandResult | None:
    """Run a command of the faults that make the kernel kill a service; ``None`` for others."""
    if (output := _answer_query(host, line)) is not None:
        return CommandResult(0, output, "")
    if "oom_score_adj" in line:
        return _run_process_command(host, line)
    if "systemctl list-units --failed" in line and host.units:
        return _run_start_killed(host, line)
    return None


def _answer_query(host: SimulatedHost, line: str) -> str | None:
    running = {pid: unit for pid, unit in enumerate(host.units, FIRST_PID) if host.active(unit)}
    if line == RUNNING:
        return "".join(
            f"\nId={unit}\nType=simple\nUnitFileState=enabled\n" for unit in running.values()
        )
    if line == with_process_list("list_processes"):
        return f"3600 {host.memory_mib * 1024}\n" + "".join(
            f"{pid} 1 100 20480 0 {unit} {pid} {pid} {unit.partition('.')[0]}\n"
            for pid, unit in running.items()
        )
    if line == KILL_RECORDS:
        records = (record.partition(" ") for record in host.kernel_log)
        return "".join(f"3,{number},0,-;{text}\n" for number, _, text in records)
    if line.startswith(SHOW_UNIT):
        return "ActiveState=failed\nRestart=no\nResult=oom-kill\nOOMPolicy=stop\n"
    return None


def _run_process_command(host: SimulatedHost, line: str) -> CommandResult | None:
    if not line.startswith("sh -c "):
        resets = (ResetOomScoreStep(cgroup=unit, score=0) for unit in host.units)
        return _OK if any(line in (step.command(), step.proof()) for step in resets) else None
    script, *arguments = shlex.split(line)[2:]
    if script == restart_script():
        return _run_restart(host, arguments[1], int(arguments[3]), arguments[5])
    if script == kill_script():
        pid, unit = arguments[1:3]
        host.kernel_log.append(
            f"{200 + len(host.kernel_log)} oom-kill:constraint=CONSTRAINT_NONE,global_oom,"
            f"task_memcg=/system.slice/{unit},task={unit.partition('.')[0]},pid={pid},uid=0"
        )
        host.kernel_log.append(
            f"{200 + len(host.kernel_log)} Killed process {pid} ({unit.partition('.')[0]}) total-vm"
        )
        host.restart(unit)
    return _OK if script in (kill_script(), obstacles_script()) else None


def _run_restart(host: SimulatedHost, action: str, newest: int, rows: str) -> CommandResult:
    log = "".join(record for record in host.kernel_log if int(record.split()[0]) > newest)
    units = {row[0]: row[2] for row in map(str.split, rows.splitlines())}
    down = {
        row: unit for row, unit in units.items() if f"/{unit}," in log and not host.active(unit)
    }
    if action == "restart":
        for unit in down.values():
            host.start(unit)
    is_unconfirmed = action == "check" and bool(down)
    return CommandResult(int(is_unconfirmed), "".join(f"{row} down\n" for row in down), "")


def _run_start_killed(host: SimulatedHost, line: str) -> CommandResult | None:
    units = sorted(unit for unit in host.units if f"'{unit}'" in line)
    if not units:
        return None
    undo, failed = (
        StartKilledServicesStep(units=tuple(units)),
        [unit for unit in units if not host.active(unit)],
    )
    if line == undo.command():
        for unit in failed:
            host.start(unit)
        return _OK
    if line == undo.proof():
        return CommandResult(1 if failed else 0, "", "")
    if line == undo.list_crashed_command():
        return CommandResult(0, "".join(f"{unit}\n" for unit in failed), "")
    return None
