"""Decide by a fault's plan whether it would end or starve blackstart, or remove what it needs."""

import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from blackstart.drills.faults.internet.network import find_internet_path
from blackstart.drills.faults.memory_fill import FillMemoryStep
from blackstart.drills.faults.memory_readings import read_memory_use
from blackstart.drills.faults.registry import changes_of
from blackstart.drills.safety.guards.base import SafetyGuardContext
from blackstart.drills.safety.own_machine.position import OwnProcess, read_own_process
from blackstart.model.faults.service_target import service_label
from blackstart.model.faults.table import kind_of
from blackstart.model.snapshots.precondition_facts import LocalMachineFacts
from blackstart.model.values.ip_addresses import Ip, address_or_none
from blackstart.runtime.shipped import PACKAGE

MIN_AVAILABLE_MIB = 256
"""The memory that a fault must leave available. blackstart's probes and reads need some."""
ELSEWHERE = "run blackstart on a machine that the fault does not affect"
NOT_RESUMABLE = (
    "a scenario's variables would not survive the reboot; run test_node_reboot, and put your own "
    "assertions into a testinfra suite (--testinfra PATH)"
)


def needed_paths(request: SafetyGuardContext) -> dict[Path, str]:
    """Map each path that blackstart needs throughout a drill to what it holds."""
    options = request.terms
    installation = (Path(sys.prefix), Path(sys.executable), PACKAGE)
    paths = {
        **dict.fromkeys(installation, "blackstart's installation"),
        Path.cwd(): "the working directory",
        **dict.fromkeys((options.drills, options.leases), "the drill's records"),
    }
    return {path.resolve(): content for path, content in paths.items()}


def find_hazards(
    request: SafetyGuardContext, machine: str, here: LocalMachineFacts, falling: Mapping[Ip, str]
) -> Iterator[str]:
    """Yield each reason why a fault cannot run from ``machine``. Raises ``DriverError``.

    ``falling`` maps the address of each machine that goes down to its name.
    """
    site, plan = request.site, request.plan
    kind = kind_of(plan.fault)
    is_target = plan.target == machine
    is_stopped_guest = machine in site.inventory.guests and (
        kind.stops_guest if is_target else machine in request.expected_down
    )
    is_orderly_reboot = is_target and kind.reboots and kind.may_run_inside
    is_down = machine in plan.nodes_down or (is_target and kind.reboots)
    if is_stopped_guest or (is_down and not is_orderly_reboot):
        yield f"{plan.fault} on {plan.target} would end it; {ELSEWHERE}"
    elif is_target and not kind.may_run_inside:
        yield f"{plan.fault} could starve it, or disturb its records or its probes; {ELSEWHERE}"
    elif is_orderly_reboot and (request.terms.hand_over is None or request.is_follow_up):
        yield NOT_RESUMABLE
    elif is_orderly_reboot and plan.reboot_command_hash is not None:
        yield f"it continues only after a reboot by systemd, not by `reboot_command`; {ELSEWHERE}"
    if request.is_outlook or site.simulated:
        return
    yield from _memory_hazards(request, machine)
    yield from _storage_hazards(request, machine, here)
    if site.inventory.ssh_of(machine) is None:
        if is_target:
            yield f"{machine} has no login through which to examine it; {ELSEWHERE}"
        return
    process = read_own_process(site.runner, machine)
    if is_orderly_reboot and process.is_in_container:
        yield f"it cannot continue in a container after the reboot; install it on {machine} itself"
    elif not is_orderly_reboot:
        yield from _service_hazards(request, process) if is_target else ()
        yield from _session_hazards(request, machine, process, here, falling)


def _memory_hazards(request: SafetyGuardContext, machine: str) -> Iterator[str]:
    plan = request.plan
    if machine not in request.expected_down | {plan.target} or not plan.has_changes:
        return
    for change in changes_of(plan):
        if isinstance(change, FillMemoryStep):
            available_mib = read_memory_use(request.site, machine).available_mib
            if available_mib - change.mib < MIN_AVAILABLE_MIB:
                yield (
                    f"the fault would leave it less than {MIN_AVAILABLE_MIB} MiB of memory; run "
                    "test_oom_kill, or fill less of it, as with --set share=50%"
                )


def _storage_hazards(
    request: SafetyGuardContext, machine: str, here: LocalMachineFacts
) -> Iterator[str]:
    plan, inventory = request.plan, request.site.inventory
    scope = kind_of(plan.fault).interrupts_shares
    is_cut_off = plan.target == machine and (scope == "client" or plan.internet_cut is not None)
    lost = request.expected_down | {plan.target}
    machines = inventory.nodes | inventory.guests
    staying = {str(host.address) for name, host in machines.items() if name not in lost}
    for path, content in needed_paths(request).items():
        server = here.server_of(path)
        if server is not None and (is_cut_off or server not in staying):
            yield f"{content} ({path}) is on a share of {server}; move it to a local disk"


def _service_hazards(request: SafetyGuardContext, process: OwnProcess) -> Iterator[str]:
    plan = request.plan
    stopped = plan.stopped_services
    for key in sorted(stopped & process.services):
        yield (
            f"{service_label(key)} holds it or the session that started it; start blackstart "
            "another way, such as from a schedule on the host"
        )
    stops_containers = any(not key.endswith(".service") for key in stopped)
    removes_containers = kind_of(plan.fault).needs == "compose"
    if (process.is_in_unknown_container and stops_containers) or (
        process.is_in_container and removes_containers
    ):
        yield f"the fault may stop its container; run it on {plan.target} itself"


def _session_hazards(
    request: SafetyGuardContext,
    machine: str,
    process: OwnProcess,
    here: LocalMachineFacts,
    falling: Mapping[Ip, str],
) -> Iterator[str]:
    plan = request.plan
    remedy = "start blackstart from a schedule, or from a login inside the site"
    for client in filter(None, map(address_or_none, process.clients)):
        for hop in (client, here.gateway_to(client)):
            if hop is not None and falling.get(hop, machine) != machine:
                yield f"its ssh session comes through {falling[hop]}, which goes down; {remedy}"
        if plan.target == machine and (cut := plan.internet_cut) is not None:
            path = find_internet_path(request.site.runner, machine, cut, str(client))
            if path:
                yield f"the cut would end its ssh session, whose client is reached {path}; {remedy}"
