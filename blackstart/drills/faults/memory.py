"""The ``memory`` faults: fill memory until the kernel kills something, or up to a given share.

When a hypervisor runs out of memory, the kernel kills its biggest process, usually a whole virtual
machine. The first fault continues until the OOM killer has killed a *guest*, as confirmed by the
kernel log; killing the filler itself would prove nothing. On a host without guests, it continues
until a service or container is killed. The second holds a share of memory without causing a kill.
"""

import re
from abc import abstractmethod
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, Self

from blackstart.drills.faults.base import (
    ONLY_BY_NAME,
    Fault,
    FaultConfirmation,
    FaultPlan,
    FinalFaultConfirmation,
    UnobservedFaultResult,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.memory_fill import (
    FILL_BOUND_S,
    FillMemoryStep,
)
from blackstart.drills.faults.memory_readings import (
    ACTS_BELOW,
    LOOK_TIMEOUT_S,
    OomKillRecord,
    count_guests,
    read_memory_use,
    read_oom_kills,
    require_no_userspace_oom_killer,
    require_protected_sshd,
    start_actions_for_running_guests,
)
from blackstart.drills.faults.on_host import HostFault
from blackstart.drills.faults.oom_restart import (
    RETURN_S,
    SETTLE_S,
    RestartKilledServicesStep,
    UnrecoveredProcesses,
    describe_missing,
    read_missing,
)
from blackstart.drills.faults.oom_victims import (
    StartKilledServicesStep,
    read_workloads,
    victim_of,
)
from blackstart.drills.faults.planned_undo import run_undo_actions
from blackstart.drills.faults.restore.steps import RestoreServiceStep, find_step, unwrap
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected, Unreachable, scenario_error
from blackstart.model.faults.parameters import Value, number
from blackstart.model.faults.steps import FaultStep
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.guest_ids import name_of_oom_killed_guest
from blackstart.model.hypervisors.guest_tools import find_tool
from blackstart.model.outages.subjects import subjects_on
from blackstart.model.site.hosting import has_guests
from blackstart.model.values.text import join_first
from blackstart.pace import paced
lazy from blackstart.drills.faults.oom_advice import advise
lazy from blackstart.drills.faults.oom_return import prove_victims_returned
lazy from blackstart.drills.faults.restore.plan import undo_for_any_victim
lazy from blackstart.drills.faults.running_guests import running_guests
lazy from blackstart.model.hosts.oom import killed_cgroup

NAME = "memory"
BITE_BASE_S = paced(240.0)
UNREACHABLE_S = paced(90.0)
"""Seconds for which a host may not respond before its kernel kills; 37 s were measured."""
SLOWEST_FILL_MIB_S = 64.0
"""The fill rate from which the timeout is computed; emulated machines took 107 s for 1.5 GiB."""
LEAST_SEEN = 0.8
"""The share of the filler's size by which MemAvailable must drop; other processes allocate too."""


class _MemoryFault(HostFault):
    """Base class of the memory faults, which fill a tmpfs and require a protected sshd."""

    @abstractmethod
    def mib_to_fill(self, site: SiteDrivers) -> int:
        """Return how many MiB to fill. Raises ``DriverError``."""

    @property
    @abstractmethod
    def share_left_free(self) -> float:
        """The share of memory (0 to 1) that the fault leaves free."""

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Check that filling is safe, and return the step that fills the tmpfs."""
        require_protected_sshd(site, self.target)
        if self.share_left_free < ACTS_BELOW:
            require_no_userspace_oom_killer(site, self.target)
        return (FillMemoryStep(name=NAME, mib=self.mib_to_fill(site)),)

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the fault, adding a warning if the host has free swap, which fills slowly.

        Raises ``Rejected`` if the OOM killer could kill sshd, or a userspace OOM killer would act
        first.
        """
        plan = super().plan(site)
        swap = read_memory_use(site, self.target).swap_mib
        if not swap:
            return plan
        note = (
            f"# {self.target} has {swap} MiB of free swap, which will also fill up and slow the "
            "host down"
        )
        plan = plan.with_parameters({"swap_mib": swap})
        return replace(plan, manual_undo_commands=(*plan.manual_undo_commands, note))


@dataclass(frozen=True)
class _FillUntilOomFault(_MemoryFault):
    """Base class of the faults that fill all memory."""

    target: str
    name: str = "memory"

    @property
    def share_left_free(self) -> float:
        """The share of memory left free, which is none."""
        return 0.0

    def mib_to_fill(self, site: SiteDrivers) -> int:
        """Return the size of memory plus swap; the kernel kills before that much is filled."""
        memory = read_memory_use(site, self.target)
        return memory.total_mib + memory.swap_mib


@dataclass(frozen=True)
class GuestOomFault(_FillUntilOomFault):
    """Fill a hypervisor's memory until its kernel kills a guest."""

    def adapt_to_target(self, site: SiteDrivers) -> Fault:
        """Return this fault for a node with guests, and otherwise the one that kills a service."""
        node = site.inventory.nodes.get(self.target)
        if node is None or has_guests(site.inventory, self.target):
            return self
        if node.role == "hypervisor":  # the default role; it may have guests that are not declared
            with suppress(DriverError):
                if running_guests(site, self.target):
                    return self
        return ServiceOomFault(self.target)

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the node and all its guests, since the kernel may pick any of them."""
        return (self.target, *site.inventory.guests_of(self.target))

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the boot id, the latest kernel log record and the number of running guests."""
        kernel, guests = read_oom_kills(site, self.target), count_guests(site, self.target)
        return {"boot_id": kernel.boot_id, "newest": kernel.newest, "guests": guests}

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the fault, with an undo that frees the memory and restarts killed guests.

        The plan records that the drill starts them, so that this is not credited to the site.
        Raises ``Rejected`` if no guest is running.
        """
        plan = super().plan(site)
        starts = start_actions_for_running_guests(site, self.target)
        by_person = (
            manual_command(site.inventory, self.target, start.by_hand()) for start in starts
        )
        return replace(
            plan,
            undo=(*plan.undo, *starts),
            manual_undo_commands=(*plan.manual_undo_commands, *by_person),
            parameters={**plan.parameters, "started_by": "the harness, not by themselves"},
            unreachable_s=UNREACHABLE_S,
        )

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the kernel has OOM-killed a guest, or a process of a container guest.

        If something other than the kernel kills a guest, the wait ends at once, so that no further
        guests are killed.
        """
        (fill,) = plan.parameters["changes"]
        bound_s = _fill_timeout_s(int(fill["mib"]))
        gone = False

        def check_guest_killed() -> FaultConfirmation:
            nonlocal gone
            try:
                kernel = read_oom_kills(site, self.target)
                if kernel.boot_id != plan.state_before["boot_id"]:
                    return FinalFaultConfirmation(False, f"{self.target} has rebooted")
                kills = [kill for kill in kernel.kills if kill.number > plan.state_before["newest"]]
                taken = [kill for kill in kills if self._has_hit_guest(site, plan, kill)]
                # The kernel may log a kill just after this poll, so the next poll decides.
                was_gone, gone = gone, count_guests(site, self.target) < plan.state_before["guests"]
            except DriverError as error:  # a host that is low on memory may respond late
                raise Unreachable(f"{self.target} is not responding: {error}") from error
            if taken:
                return self._describe_kills(site, taken)
            if gone and was_gone and not kills:
                return FinalFaultConfirmation(
                    False,
                    f"a guest on {self.target} stopped, but the kernel's OOM killer did not kill "
                    "it",
                )
            what = f"{kills[0].task}, but no guest is down" if kills else "nothing"
            return FaultConfirmation(False, f"the kernel of {self.target} killed {what}")

        return poll_until_proven(site, check_guest_killed, bound_s=bound_s, host=self.target)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Free the memory, and wait for the killed guests to return before the undo starts them."""
        return prove_victims_returned(site, plan)

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm nothing more: a kill cannot be undone early."""
        return FaultConfirmation(True, "the kernel's log has the kill")

    def _has_hit_guest(self, site: SiteDrivers, plan: FaultPlan, kill: OomKillRecord) -> bool:
        """Return whether the kill stopped a virtual machine, or a process in a container."""
        for start in plan.undo:
            if isinstance(start, StartGuestStep) and kill.killed_process_of(start.vmid):
                tool = find_tool(start.tool)
                if tool.kind == "lxc":  # it stays up, and its comparison shows what it has lost
                    return True
                status = tool.status.format(id=start.vmid)
                result = site.runner.run(self.target, status, timeout_s=LOOK_TIMEOUT_S)
                return result.ok and tool.stopped in result.stdout
        return False

    def _describe_kills(self, site: SiteDrivers, taken: list[OomKillRecord]) -> FaultConfirmation:
        killed = dict.fromkeys(kill.guest for kill in taken if kill.guest is not None)
        guests = ", ".join(
            name_of_oom_killed_guest(site.inventory, self.target, it) for it in killed
        )
        return FaultConfirmation(
            True,
            f"the kernel of {self.target} killed {taken[0].task} of {guests}: {taken[0].line}; no "
            "other guest or service was tested",
        )


MAX_NAMES = 8


@dataclass(frozen=True)
class ServiceOomFault(_FillUntilOomFault):
    """Fill the memory of a node without guests until its kernel kills a service or container."""

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the step that fills memory, ignoring kills in login sessions."""
        return tuple(it.model_copy(update={"services": True}) for it in super().changes(site))

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the node and all that it runs, since the kernel may pick any of it."""
        return (self.target, *subjects_on(site.inventory, self.target), "any service or container")

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the fault, with an undo that frees the memory and starts what did not return.

        Raises ``Rejected`` if the node is a container, runs guests, or cannot attribute kills.
        """
        running, plan = read_workloads(site, self.target), super().plan(site)
        plan = replace(plan, undo=(*plan.undo, *undo_for_any_victim(site, self.target, running)))
        restart = _all_restarts(plan)
        why = f"the kernel of {self.target} may kill any of its services"
        return replace(
            plan,
            manual_undo_commands=(
                *plan.manual_undo_commands,
                manual_command(site.inventory, self.target, "systemctl --failed")
                + "  # then start these, and any container that has stopped",
                manual_command(site.inventory, self.target, restart.by_hand()),
            ),
            parameters={**plan.parameters, ONLY_BY_NAME: why},
            state_before={
                "boot_id": restart.boot_id,
                "newest": restart.newest,
                "on_demand": running.on_demand,
                "containers": running.containers,
            },
            unreachable_s=UNREACHABLE_S,
        )

    def _read_victims(self, site: SiteDrivers, plan: FaultPlan) -> dict[str, OomKillRecord] | None:
        """Return the first kill of each service and container; ``None`` after a reboot."""
        kernel = read_oom_kills(site, self.target)
        if kernel.boot_id != plan.state_before["boot_id"]:
            return None
        victims: dict[str, OomKillRecord] = {}
        containers, units = (
            plan.state_before["containers"],
            find_step(plan.undo, StartKilledServicesStep).units,
        )
        for kill in kernel.kills:
            victim = victim_of(killed_cgroup(kill.line) or "", units, containers)
            if victim is not None and kill.number > plan.state_before["newest"]:
                victims.setdefault(containers.get(victim, victim), kill)
        return victims

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm from the kernel's log that it has killed a process of a service or container."""
        (fill,) = plan.parameters["changes"]
        bound_s = _fill_timeout_s(int(fill["mib"]))

        def check_killed() -> FaultConfirmation:
            victims = self._read_victims(site, plan)
            if victims is None:
                return FinalFaultConfirmation(False, f"{self.target} has rebooted")
            if not victims:
                return FaultConfirmation(False, "no service or container was killed")
            killed = ", ".join(f"{kill.task} of {name}" for name, kill in victims.items())
            untested = _describe_untested(plan, victims)
            return FaultConfirmation(True, f"the kernel of {self.target} killed {killed}{untested}")

        return poll_until_proven(site, check_killed, bound_s=bound_s, host=self.target)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Free the memory, and confirm that each killed process returns before the undo.

        The same applies to whatever crashed for lack of memory, or of a killed service.
        """
        host = self.target
        start, restart = find_step(plan.undo, StartKilledServicesStep), _all_restarts(plan)
        starts = (RestoreServiceStep, StartKilledServicesStep, RestartKilledServicesStep)
        run_undo_actions(site, plan, (step for step in plan.undo if not isinstance(step, starts)))
        missing: list[UnrecoveredProcesses] = []
        crashed: list[str] = []

        def check_running() -> FaultConfirmation:
            missing.clear()
            crashed.clear()
            victims = self._read_victims(site, plan)
            if victims is None:
                return FinalFaultConfirmation(False, "it has rebooted")
            missing.extend(read_missing(site, host, restart))
            skipped = {
                *(item.expected.service for item in missing),
                *plan.state_before["on_demand"],
            }
            failed = self.read(site, start.list_crashed_command()).split()
            crashed.extend(name for name in failed if name not in skipped)
            if missing or crashed:
                return FaultConfirmation(False, "something is not running")
            required = {entry.service for entry in restart.expected}
            back = ", ".join(name for name in victims if name in required)
            back = back or "nothing that must restart was killed"
            return FaultConfirmation(True, f"{host}: running without help from the drill: {back}")

        site.clock.sleep(SETTLE_S)
        late = f"{host}, {RETURN_S:.0f} s after its memory was freed"
        proof = poll_until_proven(site, check_running, bound_s=RETURN_S, host=host, otherwise=late)
        if not missing and not crashed:
            return proof
        problems = list(describe_missing(site, host, missing))
        for name in crashed:
            is_unit = name in start.units
            fix = advise(site, host, "unit" if is_unit else "container", name)
            service = name if is_unit else f"the container {name}"
            problems.append(f"crashed and not running: {service} ({fix})")
        is_certain = crashed or any(item.state != "optional" for item in missing)
        return (FaultConfirmation if is_certain else UnobservedFaultResult)(
            False, f"{late}: {'; '.join(problems)}"
        )

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm nothing more: a kill cannot be undone early."""
        return FaultConfirmation(True, "the kernel's log has the kill")


def _describe_untested(plan: FaultPlan, victims: Collection[str]) -> str:
    """Name the containers and services that the kernel spared, and how to test them."""
    running = (
        *plan.state_before["containers"].values(),
        *find_step(plan.undo, StartKilledServicesStep).units,
    )
    spared = [name for name in running if name not in victims]
    if not spared:
        return ""
    return (
        f"; not tested: {join_first(spared, MAX_NAMES)}; to kill each in turn, add `units:` "
        "to the consent and select test_oom_kill"
    )


def _all_restarts(plan: FaultPlan) -> RestartKilledServicesStep:
    """Combine the steps that restart killed processes; a former primary has one of its own."""
    steps = [step for step in map(unwrap, plan.undo) if isinstance(step, RestartKilledServicesStep)]
    expected = tuple(entry for step in steps for entry in step.expected)
    return steps[0].model_copy(update={"expected": expected})


@dataclass(frozen=True)
class MemoryPressureFault(_MemoryFault):
    """Raise the memory use of ``target`` to ``share`` (0 to 1) of its total, and hold it there."""

    target: str
    share: float
    name: str = "memory"

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the share in percent."""
        return {"share": float(round(self.share * 100))}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with another share."""
        return replace(self, share=number(values["share"]) / 100)

    @property
    def share_left_free(self) -> float:
        """The share of memory (0 to 1) that stays free."""
        return 1 - self.share

    def mib_to_fill(self, site: SiteDrivers) -> int:
        """Return the MiB needed to reach the share. Raises ``Rejected`` if already reached."""
        memory = read_memory_use(site, self.target)
        used_mib = memory.total_mib - memory.available_mib
        missing = round(self.share * memory.total_mib) - used_mib
        if missing < 1:
            raise Rejected(
                f"{self.target} already uses at least {self.share:.0%} of its memory ({used_mib} "
                f"of {memory.total_mib} MiB)"
            )
        return missing

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the target, which becomes slow but stays up."""
        return (self.target,)

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the available memory and the tmpfs data before the fault."""
        memory = read_memory_use(site, self.target)
        return {"available_mib": memory.available_mib, "tmpfs_mib": memory.tmpfs_mib}

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that MemAvailable has dropped by about the amount filled.

        A service that dies of the shortage frees its memory, so it is enough if the filler is in
        RAM. The invariants then judge that service.
        """
        (fill,) = plan.parameters["changes"]
        held_mib, before_mib = int(fill["mib"]), int(plan.state_before["available_mib"])

        def check_memory_filled() -> FaultConfirmation:
            now = read_memory_use(site, self.target)
            fell_mib = before_mib - now.available_mib
            filled_mib = now.tmpfs_mib - int(plan.state_before["tmpfs_mib"])
            if fell_mib >= LEAST_SEEN * held_mib:
                fell = f"available memory fell from {before_mib} MiB to {now.available_mib} MiB"
                return FaultConfirmation(True, f"{self.target}: {fell}; {self.share:.0%} in use")
            if filled_mib >= LEAST_SEEN * held_mib:
                left = f"{now.available_mib} of {now.total_mib} MiB remain available"
                return FaultConfirmation(True, f"{self.target}: filled {filled_mib} MiB; {left}")
            return FaultConfirmation(
                False, f"available memory fell by only {fell_mib} MiB instead of {held_mib} MiB"
            )

        return poll_until_proven(
            site,
            check_memory_filled,
            bound_s=_fill_timeout_s(held_mib),
            host=self.target,
            otherwise=self.target,
        )


def fills_all_memory(plan: FaultPlan) -> bool:
    """Return whether a plan fills memory until the kernel kills a victim of its own choice."""
    starts_victims = any(
        isinstance(step, StartGuestStep | StartKilledServicesStep)
        for step in map(unwrap, plan.undo)
    )
    return plan.fault == NAME and starts_victims


def _fill_timeout_s(mib: int) -> float:
    return min(BITE_BASE_S + mib / SLOWEST_FILL_MIB_S, float(FILL_BOUND_S))


def fill_memory_until_oom(node: str) -> GuestOomFault:
    """Fill a node's memory until the kernel kills a guest; without guests, a service or container.

    A killed guest is started by the drill. A service or container must return by itself, and that
    drill runs only when its scenario is selected by name.
    """
    return GuestOomFault(node)


def fill_memory(host: str, share: str) -> MemoryPressureFault:
    """Keep ``share``, such as ``"80%"``, of a node's or guest's memory in use.

    Raises ``ScenarioError`` for a share outside 1% to 95%; sshd needs the rest.
    """
    match = re.fullmatch(r"(\d{1,2})%", str(share))
    if match is None or not 1 <= int(match[1]) <= 95:
        raise scenario_error(f"{share!r} is not a percentage; write it as 80%, from 1% to 95%")
    return MemoryPressureFault(host, int(match[1]) / 100)
