"""The gates around the owner's own reboot: ``--before reboot:NODE`` and ``--after reboot``."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, UsageError
from blackstart.model.finding import Finding
from blackstart.model.inventory import Inventory
from blackstart.model.quantities import format_duration
from blackstart.model.verdict import Verdict
from blackstart.verification.memory import HostMemory, PlannedReboot
from blackstart.verification.previous_boot import read_boot
from blackstart.verification.reboots import Observations, came_back_finding

POLL_S = 5.0
PLAN_LASTS = timedelta(days=1)
JUST_REBOOTED = timedelta(hours=1)


def with_planned_reboot(memory: HostMemory) -> HostMemory:
    """Note the present boot, so that ``--after reboot`` waits for the next one."""
    if memory.latest is None:
        return memory
    planned = PlannedReboot(at=datetime.now(UTC), boot_id=memory.latest.boot_id)
    return memory.model_copy(update={"planned": planned})


def _valid_plan(memory: HostMemory) -> PlannedReboot | None:
    plan = memory.planned
    return plan if plan and datetime.now(UTC) - plan.at < PLAN_LASTS else None


def planned_node(inventory: Inventory, memories: Mapping[str, HostMemory]) -> str:
    """Return the node of the latest ``--before reboot``, or the only one. Raises ``UsageError``."""
    plans = {host: plan.at for host, it in memories.items() if (plan := _valid_plan(it))}
    if not plans and len(inventory.nodes) != 1:
        raise UsageError(
            "--after reboot: --before reboot:NODE has not run in the last day; write reboot: and "
            f"one of {', '.join(inventory.nodes)}"
        )
    return max(plans, key=plans.__getitem__) if plans else next(iter(inventory.nodes))


def _boot_to_leave(memory: HostMemory) -> str:
    """Return the boot id that must change; none if another run has just seen the reboot."""
    if plan := _valid_plan(memory):
        return plan.boot_id
    if memory.boot and datetime.now(UTC) - memory.boot.at < JUST_REBOOTED:
        return ""
    return memory.latest.boot_id if memory.latest else ""


def wait_for_reboot(
    runner: CommandRunner,
    host: str,
    memory: HostMemory,
    budget_s: float,
    report: Callable[[str], None],
) -> Finding | None:
    """Wait until a host is in a new boot, and return a finding if it is not.

    The host has its budget to go down, and its budget again to accept a login.
    """
    if memory.latest is None and not memory.good:
        problem = f"no state of {host} was kept before the reboot, so nothing can be compared"
        fix = f"next time, run verify --before reboot:{host} first, as root or a sudo user"
        return came_back_finding(host, Verdict.UNPROVEN, problem, fix=fix)
    old, budget = _boot_to_leave(memory), format_duration(budget_s)
    deadline, went_down = time.monotonic() + budget_s, False
    report(f"waiting for {host} to reboot (at most {budget})")
    while True:
        try:
            if (boot := read_boot(runner, host)).id != old and not boot.is_stopping:
                return None
            verdict, problem = Verdict.UNPROVEN, f"{host} has not rebooted within {budget}"
        except DriverError as error:
            verdict, problem = Verdict.FAIL, f"{host} did not come back within {budget}: {error}"
            runner.forget(host)
            if not went_down:
                deadline, went_down = time.monotonic() + budget_s, True
        if time.monotonic() >= deadline:
            return came_back_finding(host, verdict, problem)
        time.sleep(POLL_S)


def wait_for_guest(runner: CommandRunner, guest: str, deadline: float) -> None:
    """Wait until a guest accepts a login; the checks report one that does not."""
    while time.monotonic() < deadline:
        with suppress(DriverError):
            read_boot(runner, guest)
            return
        runner.forget(guest)
        time.sleep(POLL_S)


def missing_comparison(host: str, seen: Observations) -> Iterator[Finding]:
    """Yield an unproven finding unless this run or an earlier one judged the host's reboot."""
    observed = seen.hosts.get(host)
    if observed is None:
        reason = seen.errors.get(host, "that needs root or sudo")
        yield came_back_finding(
            host, Verdict.UNPROVEN, f"the state of {host} was not read: {reason}"
        )
    elif not observed.findings:
        boot = observed.memory.boot
        if boot is None or boot.verdict is Verdict.UNPROVEN:
            problem = boot.summary if boot else f"no reboot of {host} was observed"
            yield came_back_finding(host, Verdict.UNPROVEN, problem)
