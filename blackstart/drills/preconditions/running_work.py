"""The precondition ``busy``: no backup, migration, upgrade or scrub is running."""

from collections.abc import Iterator, Mapping, Sequence

from blackstart.model.snapshots.precondition_facts import (
    MIGRATIONS,
    JobInterruptionEffect,
    RunningHostJob,
    RunningProxmoxTask,
)
from blackstart.model.values.observed import Observed
lazy from blackstart.drills.preconditions.dependents import BlastRadius
lazy from blackstart.drills.preconditions.problem import (
    PreconditionProblem,
    PreconditionSeverity,
    unreadable,
)

CONSOLES = frozenset({"vncproxy", "vncshell", "termproxy", "spiceproxy", "spiceshell"})
"""Open consoles, which the API lists as tasks although no work is going on."""
_HARMLESS_TASKS = frozenset(
    {"aptupdate", "download", "startall", "stopall", "hastart", "hastop"}
    | {f"srv{action}" for action in ("start", "stop", "restart", "reload")}
    | {tool + action for tool in ("qm", "vz") for action in ("start", "stop", "shutdown", "reboot")}
)
"""The tasks that lose nothing in a reboot. Any other kind counts as harmed."""
_BACKUP_TASKS = frozenset({"vzdump", "qmrestore", "vzrestore"})
_WAIT = "wait for it to finish"


def work_problems(
    reach: BlastRadius,
    tasks: Observed[tuple[RunningProxmoxTask, ...]],
    work: Mapping[str, Observed[tuple[RunningHostJob, ...]]],
) -> list[PreconditionProblem]:
    """Return a problem for each task of the cluster, and each piece of work on a host."""
    running = [task for task in tasks.value or () if task.kind not in CONSOLES]
    problems = [_task_problem(reach, task) for task in running]
    if tasks.value is None:
        matters = _tasks_matter(reach)
        problems.append(
            unreadable("tasks", "which tasks the cluster is running", tasks, matters=matters)
        )
    for host, seen in work.items():
        problems += _host_problems(reach, host, seen, running)
    return problems


def _tasks_matter(reach: BlastRadius) -> bool:
    """Return whether the operation could interrupt a task of Proxmox VE."""
    nodes = reach.impact.inventory.nodes
    members = (name for name, node in nodes.items() if node.api == "proxmox")
    return bool(reach.backup_servers) or any(map(reach.concerns, members))


def _task_problem(reach: BlastRadius, task: RunningProxmoxTask) -> PreconditionProblem:
    effect, reason = _effect_on_task(reach, task)
    text = f"{task.kind} of {task.subject or task.node} by {task.user} on {task.node}"
    key = f"{task.node}/{task.kind}"
    return PreconditionProblem(effect=effect, key=key, text=text, reason=reason, fix=_WAIT)


def _effect_on_task(
    reach: BlastRadius, task: RunningProxmoxTask
) -> tuple[PreconditionSeverity, str]:
    inventory, down = reach.impact.inventory, reach.impact.hosts
    result = PreconditionSeverity.WARNS, _unrelated(task.node)
    if task.kind in _HARMLESS_TASKS:
        result = PreconditionSeverity.WARNS, "a reboot does it no harm"
    elif task.node in down:
        result = PreconditionSeverity.BLOCKS, "a reboot would interrupt it"
    elif task.node in reach.clients:
        result = (
            PreconditionSeverity.BLOCKS,
            f"{task.node} uses a share of {reach.clients[task.node]}",
        )
    elif task.kind in MIGRATIONS and task.target in down:
        result = PreconditionSeverity.BLOCKS, f"its target is {task.target}"
    elif task.kind in _BACKUP_TASKS and task.target in reach.backup_servers:
        result = PreconditionSeverity.BLOCKS, f"its target is {reach.backup_servers[task.target]}"
    elif not task.target:
        has_member = any(inventory.nodes[node].api == "proxmox" for node in reach.impact.nodes)
        if (task.kind in MIGRATIONS and has_member) or (
            task.kind in _BACKUP_TASKS and reach.backup_servers
        ):
            result = (
                PreconditionSeverity.UNPROVEN,
                "its log does not show whether it needs a host that goes down",
            )
    return result


def _host_problems(
    reach: BlastRadius,
    host: str,
    seen: Observed[tuple[RunningHostJob, ...]],
    tasks: Sequence[RunningProxmoxTask],
) -> Iterator[PreconditionProblem]:
    if seen.value is None:
        what = f"the maintenance activity on {host}"
        yield unreadable(host, what, seen, matters=reach.concerns(host))
        return
    kinds = {task.kind for task in tasks if task.node == host}
    # A backup task starts programs of its own.
    parts = {*kinds, *(("proxmox-backup-client", "rsync") if "vzdump" in kinds else ())}
    reported = set()
    for work in seen.value:
        if work.kind is JobInterruptionEffect.INHIBITOR and host not in reach.impact.hosts:
            continue
        effect, reason = _effect_on_work(reach, host, work)
        is_repeated = work.name in parts or work.name in reported
        reported.add(work.name)
        yield PreconditionProblem(
            effect=PreconditionSeverity.NONE if is_repeated else effect,
            key=f"{host}/{work.name}",
            text=f"{host}: {work.text}",
            reason=reason,
            fix=_WAIT,
        )


def _effect_on_work(
    reach: BlastRadius, host: str, work: RunningHostJob
) -> tuple[PreconditionSeverity, str]:
    if host in reach.impact.hosts:
        if work.kind is JobInterruptionEffect.RESUMABLE:
            return PreconditionSeverity.WARNS, "a reboot only delays it"
        return PreconditionSeverity.BLOCKS, "a reboot would interrupt it"
    if work.kind is JobInterruptionEffect.TRANSFER:
        if host in reach.clients:
            return PreconditionSeverity.BLOCKS, f"{host} uses a share of {reach.clients[host]}"
        if targets := [reach.aliases[peer] for peer in work.peers if peer in reach.aliases]:
            return PreconditionSeverity.BLOCKS, f"it is connected to {targets[0]}"
    return PreconditionSeverity.WARNS, _unrelated(host)


def _unrelated(host: str) -> str:
    return f"{host} stays up"
