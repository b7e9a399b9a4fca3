"""The gates around the owner's own reboot or cold start: ``--before`` and ``--after``."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.ssh.refusals import KeyRefused
from blackstart.errors import DriverError, UsageError
from blackstart.model.outages.operation import COLD_START, PlannedOperation
from blackstart.model.results.finding import CAME_BACK, Finding
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.durations import format_duration
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.verify.verification.current_boot import read_boot
from blackstart.verify.verification.lockouts import (
    describe_refusal,
    is_lockout_final,
    lockout_finding,
)
from blackstart.verify.verification.losses import path_of_key
from blackstart.verify.verification.observation import HostObservations, came_back_finding
from blackstart.verify.verification.stored_states import PlannedReboot, StoredHostRecord

POLL_S = 5.0
SHUTDOWN_BUDGETS = 6
"""How many boot budgets a shutdown may take. Proxmox VE waits three minutes for each guest that
ignores the power button, and systemd forces the reboot after 30."""
JUST_REBOOTED = timedelta(hours=1)


def with_planned_reboot(
    memories: Mapping[str, StoredHostRecord], node: str, run_began: datetime
) -> dict[str, StoredHostRecord]:
    """Note a node's present boot and its neighbours' states, for ``--after reboot``."""
    if node not in memories or (latest := memories[node].latest) is None:
        return dict(memories)
    planned = PlannedReboot(at=datetime.now(UTC), boot_id=latest.boot_id, run_began=run_began)
    return {
        host: memory.model_copy(
            update={"planned": planned} if host == node else {"pinned": memory.latest}
        )
        for host, memory in memories.items()
    }


def with_planned_cold_start(
    memories: Mapping[str, StoredHostRecord], nodes: Iterable[str], run_began: datetime
) -> dict[str, StoredHostRecord]:
    """Note each node's present boot, unless its own reboot is already planned in that boot."""
    result = dict(memories)
    for node in memories.keys() & nodes:
        latest, plan = memories[node].latest, _valid_plan(memories[node])
        if latest and (plan is None or plan.is_cold_start or plan.boot_id != latest.boot_id):
            plan = PlannedReboot(
                at=datetime.now(UTC),
                boot_id=latest.boot_id,
                run_began=run_began,
                is_cold_start=True,
            )
            result[node] = memories[node].model_copy(update={"planned": plan})
    return result


def _valid_plan(memory: StoredHostRecord) -> PlannedReboot | None:
    return memory.valid_plan(datetime.now(UTC))


def neighbours_read_before(node: str, memories: Mapping[str, StoredHostRecord]) -> list[str]:
    """Return the other hosts that the ``--before`` of a node's reboot could read."""
    plan = _valid_plan(memories[node])
    if plan is None or (since := plan.run_began) is None:
        return []
    return [host for host, it in memories.items() if host != node and it.at and it.at >= since]


def check_accepted(
    paths: Iterable[str], memories: Mapping[str, StoredHostRecord], of_drills: Iterable[str] = ()
) -> None:
    """Raise ``UsageError`` unless each path of ``--accept`` names an open loss."""
    known = {
        path_of_key(host, key)
        for host, memory in memories.items()
        for good in memory.good
        for key in good.missing or ()
    }
    known.update(filter(None, of_drills))
    for path in paths:
        if path not in known:
            choices = f"choose from: {join_first_names(sorted(known))}"
            remedy = choices if known else "none is open, so leave the option out"
            raise UsageError(f"--accept {path!r} is not an open loss of a reboot; {remedy}")


def planned_node(inventory: Inventory, memories: Mapping[str, StoredHostRecord]) -> str:
    """Return the node of the latest ``--before reboot``, or the only one. Raises ``UsageError``."""
    plans = {
        host: plan.at
        for host, memory in memories.items()
        if (plan := _valid_plan(memory)) and not plan.is_cold_start
    }
    if not plans and len(inventory.nodes) != 1:
        raise UsageError(
            "--after reboot: --before reboot:NODE has not run in the last day; write reboot: and "
            f"one of {', '.join(inventory.nodes)}, or write cold-start"
        )
    return max(plans, key=plans.__getitem__) if plans else next(iter(inventory.nodes))


def nodes_that_boot(act: PlannedOperation, inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes whose boots ``--after`` judges; for a cold start, all with a login."""
    if act.kind == COLD_START:
        return tuple(filter(inventory.ssh_of, inventory.nodes))
    return (act.node,) if act.node else ()


def _boot_to_leave(memory: StoredHostRecord) -> str:
    """Return the boot id that must change; none if another run has just seen the reboot."""
    if plan := _valid_plan(memory):
        return plan.boot_id
    if memory.boot and datetime.now(UTC) - memory.boot.at < JUST_REBOOTED:
        return ""
    return memory.latest.boot_id if memory.latest else ""


def wait_for_reboot(
    runner: CommandRunner,
    host: str,
    memory: StoredHostRecord,
    budget_s: float,
    report: Callable[[str], None],
) -> Finding | None:
    """Wait until a host is in a new boot, and return a finding if it is not.

    The host has its budget to begin the shutdown, and its budget again to accept a login.
    """
    if memory.latest is None and not memory.good:
        problem = f"no state of {host} was kept before the reboot, so nothing can be compared"
        fix = f"next time, run verify --before reboot:{host} first, as root or a sudo user"
        return came_back_finding(host, Verdict.UNPROVEN, problem, fix=fix)
    old, budget = _boot_to_leave(memory), format_duration(budget_s)
    deadline, went_down = time.monotonic() + budget_s, False
    shutdown_ends: float | None = None
    if memory.boot is None or memory.boot.boot_id == old:
        report(f"waiting for {host} to reboot (at most {budget})")
    while True:
        try:
            if (boot := read_boot(runner, host)).id != old and not boot.is_stopping:
                return None
            problem = f"{host} has not rebooted within {budget}"
            if boot.is_stopping:
                problem = f"{host} is still shutting down; `systemctl list-jobs` shows why"
                if shutdown_ends is None:
                    report(f"{host} is shutting down")
                    shutdown_ends = time.monotonic() + SHUTDOWN_BUDGETS * budget_s
                deadline, went_down = shutdown_ends, False
            failure = came_back_finding(host, Verdict.UNPROVEN, problem)
        except DriverError as error:
            runner.forget(host)
            if not went_down:
                deadline, went_down = time.monotonic() + budget_s, True
            if isinstance(error, KeyRefused):
                failure = lockout_finding(error, host, memory)
                if is_lockout_final(error, memory):
                    return failure
                report(describe_refusal(error, host, memory))
            else:
                problem = f"{host} did not come back within {budget}: {error}"
                failure = came_back_finding(host, Verdict.FAIL, problem)
                report(f"waiting for a login to {host}")
        if time.monotonic() >= deadline:
            return failure
        time.sleep(POLL_S)


def wait_for_login(
    runner: CommandRunner,
    host: str,
    deadline: float,
    may_return: Callable[[], bool],
    may_accept: Callable[[KeyRefused], bool],
) -> None:
    """Wait until a guest or neighbour accepts a login; the run reports one that does not."""
    while time.monotonic() < deadline:
        try:
            read_boot(runner, host)
        except KeyRefused as refusal:
            if not may_accept(refusal):
                return
        except DriverError:
            runner.forget(host)
            if not may_return():
                return
        else:
            return
        time.sleep(POLL_S)


def missing_comparison(host: str, seen: HostObservations) -> Iterator[Finding]:
    """Yield an unproven finding unless this run or an earlier one judged the host's reboot."""
    observed = seen.hosts.get(host)
    if observed is None:
        reason = seen.errors.get(host, "that needs root or sudo")
        yield came_back_finding(
            host, Verdict.UNPROVEN, f"the state of {host} was not read: {reason}"
        )
    elif all(finding.check != CAME_BACK for finding in observed.findings):
        boot = observed.memory.boot
        if boot is None or (boot.verdict is Verdict.UNPROVEN and not boot.accepted):
            problem = boot.summary if boot else f"no reboot of {host} was observed"
            yield came_back_finding(host, Verdict.UNPROVEN, problem)
