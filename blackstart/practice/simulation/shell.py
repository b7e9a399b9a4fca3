"""A shell for simulated hosts, which executes the commands that production code sends.

``command_patterns.py`` recognises the commands. Steps defined in a fault's module simulate
themselves. This module implements the shared steps, and the queries about boots, guests and the
cluster.
"""
# ruff: noqa: ARG002 - all command handlers have the same signature

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from blackstart.drills.faults.clock import KEEPERS
from blackstart.drills.faults.daemons import LIST_SNAP_DAEMONS
from blackstart.drills.faults.hard_reset import FIND_OBSTACLE, FIND_UNCLEAN_STOP, reset_command
from blackstart.drills.faults.lease_renewal import DHCP_CLIENT, FOR_EVER
from blackstart.drills.faults.lease_renewal import LOOK as LEASE
from blackstart.drills.faults.memory_readings import (
    GUESTS,
    KILLERS,
    KILLS,
    MEMORY,
    MEMORY_AND_PRESSURE,
    SSHD,
)
from blackstart.drills.faults.reboot import BOOTED, LOOK
from blackstart.drills.faults.steps import find_step_class
from blackstart.drivers.base import CommandResult
from blackstart.errors import DriverError
from blackstart.model.faults.deadman import FIRED
from blackstart.model.faults.drift_mark import MARK, print_marker_command
from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.model.hosts.mount_probe import KILLED, PORTS, MountState
from blackstart.model.hosts.service_units import (
    COROSYNC_UNITS,
    DHCP_SERVER_UNITS,
    DNS_SERVER_UNITS,
    DOCKER_UNITS,
    LIBVIRT_UNITS,
    MAAS_UNITS,
)
from blackstart.model.hypervisors.guest_ids import (
    find_declared_guest,
    guest_id_and_tool,
    hypervisor_of,
)
from blackstart.model.outages.share_clients import ASSUMED_POD_MOUNT, assumed_pod_server
from blackstart.observe.collect.dhcp_clients import READ_CLIENT_LOG, READ_MAAS_BACKENDS
from blackstart.practice.simulation.command_patterns import (
    Meaning,
    find_simulated_answer,
    parse_invocation_query,
    parse_unit_state_query,
    recognise_custom_fault_command,
    recognise_guest_command,
    recognise_restore_command,
    recognise_shared_command,
    recognise_step,
    split_deadman_guard,
)
from blackstart.practice.simulation.host import SimulatedHost
from blackstart.practice.simulation.leases import CLIENT, MANAGED, RENEW
from blackstart.practice.simulation.world import SERVING, WATCHED_S, SimulatedSiteState
from blackstart.runtime.redaction import mask
lazy from blackstart.drills.faults.address_restore import ROUTE_AND_BOOT, RestoreAddressStep
lazy from blackstart.drills.faults.containers_lost import BOOT_JOBS
lazy from blackstart.drills.faults.ups_shutdown import COMMAND as UPS_SHUTDOWN
lazy from blackstart.practice.simulation import compose
lazy from blackstart.practice.simulation.oom import run_oom_command

RESTORED_AFTER_S = 20.0
OK = CommandResult(0, "", "")
NO = CommandResult(1, "", "")
Values = Mapping[str, str]
ALTERNATIVES = frozenset(
    {
        *DHCP_SERVER_UNITS,
        *DNS_SERVER_UNITS,
        *MAAS_UNITS,
        *DOCKER_UNITS,
        *COROSYNC_UNITS,
        *LIBVIRT_UNITS,
        *DHCP_CLIENT,
        *KEEPERS,
        *SERVING["nfs"],
    }
)
"""Unit names that differ between products; a host has only those that the world gave it."""
ASKED = {
    LOOK: "_print_boot_state",
    BOOTED: "_print_boot_finished",
    "systemctl reboot --no-block": "_reboot",
    "true": "_succeed_silently",
    FIND_UNCLEAN_STOP: "_succeed_silently",
    MEMORY: "_print_meminfo",
    MEMORY_AND_PRESSURE: "_print_meminfo",
    SSHD: "_print_sshd_oom_score",
    KILLS: "_print_oom_kills",
    KILLERS: "_succeed_silently",
    GUESTS: "_count_guests",
    LEASE: "_print_lease",
    READ_CLIENT_LOG: "_succeed_silently",
    READ_MAAS_BACKENDS: "_succeed_silently",
    MANAGED: "_test_networkd_active",
    RENEW: "_renew_lease",
    LIST_SNAP_DAEMONS: "_print_snap_daemons",
    print_marker_command(MARK): "_succeed_silently",
}
"""Maps each fixed command to the name of the method that handles it."""


class NotSimulated(DriverError):
    """Raised when the simulation does not support a command, so nothing can be concluded."""

    def __init__(self, host: str, line: str) -> None:
        shown = line if len(line) <= 200 else f"{mask(line)[:199]}…"
        super().__init__(
            f"{host}: the simulation does not support this command (it may work on a real host): "
            f"{shown}"
        )


def _stdout_result(text: str) -> CommandResult:
    return CommandResult(0, text, "")


def _exit_status(held: bool) -> CommandResult:
    return OK if held else NO


@dataclass(frozen=True)
class SimulatedShell:
    """Executes commands on the hosts of one world, for blackstart and for dead-man timers."""

    world: SimulatedSiteState

    def run(self, host: str, line: str) -> CommandResult:
        """Execute a command on a host that is up. Raises ``NotSimulated`` if it is unknown."""
        guard = split_deadman_guard(line)
        if guard is not None:
            return self._run_under_deadman(host, *guard)
        answer = self._run_fixed_command(host, line) or self._run_unit_query(host, line)
        answer = answer or compose.run_docker_command(self.world, host, line)
        answer = answer or run_plain_host_command(self.world, host, line)
        answer = answer or run_oom_command(self.world.hosts[host], line)
        if answer is not None:
            return answer
        known = self.recognise_command(line)
        if known is not None:
            return self._run_recognised_command(host, *known)
        read = recognise_step(line)
        if read is None:
            raise NotSimulated(host, line)
        step, role = read
        return self._run_with_injected_failures(
            host, step.kind, role, lambda: self._simulate_step(host, step, role)
        )

    def _run_fixed_command(self, host: str, line: str) -> CommandResult | None:
        """Execute a command with fixed or nearly fixed text, or return ``None`` for others."""
        handlers = {
            **ASKED,
            hypervisor_of(self.world.inventory, host).running: "_print_running_guests",
        }
        if line in handlers:
            answer: CommandResult = getattr(self, handlers[line])(host)
            return answer
        if line == FIND_OBSTACLE:
            return CommandResult(0, "none\n", "")
        if host in self.world.nodes and line == reset_command(self.world.nodes[host].boot_id):
            return self._reboot(host)
        if line.startswith(f"{LEASE} && "):
            held, done = self._print_lease(host), self.run(host, line.removeprefix(f"{LEASE} && "))
            return held if done.ok else done
        if line.startswith(f"{UPS_SHUTDOWN} "):
            return _stdout_result(
                self._ups_shutdown(host, *line.removeprefix(UPS_SHUTDOWN).split())
            )
        simulated = find_simulated_answer(line)
        return None if simulated is None else _stdout_result(simulated(self.world.hosts[host]))

    def _run_unit_query(self, host: str, line: str) -> CommandResult | None:
        units, unit = parse_unit_state_query(line), parse_invocation_query(line)
        if units is not None:
            return _stdout_result(
                "\n\n".join(self._format_unit_properties(host, it) for it in units) + "\n"
            )
        if unit is None:
            return None
        known = self._host_with_unit(host, unit).units.get(unit)
        return _stdout_result(f"{unit}-{known.invocation}\n" if known else "\n")

    def recognise_command(self, line: str) -> Meaning | None:
        """Recognise a command of a custom fault, restore, unit or guest, or return ``None``."""
        own = recognise_custom_fault_command(line) or recognise_restore_command(
            line, self.world.inventory
        )
        return (
            own
            or recognise_shared_command(line)
            or recognise_guest_command(line, self.world.inventory)
        )

    def _run_under_deadman(self, host: str, deadman: str, line: str) -> CommandResult:
        armed = self.world.deadmen.get(deadman)
        if armed is None or armed.fired or armed.host != host:
            return CommandResult(FIRED, "", "")
        armed.renewed_at = self.world.clock.now
        result = OK if line == "true" else self.run(host, line)
        still = self.world.deadmen.get(deadman)
        gone = still is None or still.fired
        return CommandResult(FIRED, "", "") if result.ok and gone else result

    def _host_with_unit(self, host: str, unit: str) -> SimulatedHost:
        """Return a simulated host, first creating the unit if it may be the scenario's own."""
        machine = self.world.hosts[host]
        if unit not in ALTERNATIVES and not unit.startswith("blackstart-"):
            machine.ensure_unit_exists(unit)
        return machine

    # -- queries ---------------------------------------------------------------------------

    def _succeed_silently(self, host: str) -> CommandResult:
        return OK

    def _print_boot_state(self, host: str) -> CommandResult:
        if host not in self.world.nodes:
            return _stdout_result(f"boot-{self.world.boot_counter(host)}\nrunning\n")
        state = "running" if self.world.has_finished_booting(host) else "starting"
        return _stdout_result(f"{self.world.nodes[host].boot_id}\n{state}\n")

    def _print_boot_finished(self, host: str) -> CommandResult:
        return _stdout_result("active\n" if self.world.has_finished_booting(host) else "inactive\n")

    def _reboot(self, host: str) -> CommandResult:
        if self.world.lies.reboot_refused:
            return CommandResult(1, "", "Access denied")
        if not self.world.lies.reboot_swallowed:
            self.world.restart(host)
        return OK

    def _ups_shutdown(self, host: str, request: str, wake_at: str = "0") -> str:
        """Simulate the script of the ``ups-shutdown`` fault on a node, and return its output."""
        world, node = self.world, self.world.nodes[host]
        if request == "look":
            return "under-way no\n"
        if request == "clear":
            node.wake_at = 0.0
            return "alarm cleared\n"
        if host in world.lies.ups_flag:
            return "refused /etc/killpower exists, so the UPS would cut its outlets\n"
        if request == "ask":
            return f"program upsmon\nclock {world.clock.now:.0f}\n"
        node.wake_at = float(wake_at)
        if not world.lies.reboot_swallowed:
            world.shut_down(host)
        return "alarm set\nstarted upsmon\n"

    def _format_unit_properties(self, host: str, name: str) -> str:
        machine = self._host_with_unit(host, name)
        state = "active" if machine.active(name) else "inactive"
        invocation = f"{name}-{machine.units[name].invocation}" if name in machine.units else ""
        parts = " ".join(machine.part_of_units(name))
        return f"Id={name}\nActiveState={state}\nConsistsOf={parts}\nInvocationID={invocation}"

    def _print_snap_daemons(self, host: str) -> CommandResult:
        units = self.world.hosts[host].units
        daemons = {"dhcpd": units[SERVING["dhcp"][0]], "named": units[SERVING["dns"][0]]}
        return _stdout_result(
            "".join(f"{name} {it.invocation}\n" for name, it in daemons.items() if it.active)
        )

    def _print_meminfo(self, host: str) -> CommandResult:
        machine = self.world.hosts[host]
        return _stdout_result(
            f"MemTotal: {machine.memory_mib * 1024} kB\n"
            f"MemAvailable: {machine.available_mib * 1024} kB\nSwapFree: 0 kB\n"
        )

    def _print_sshd_oom_score(self, host: str) -> CommandResult:
        return _stdout_result("-1000\n")

    def _print_oom_kills(self, host: str) -> CommandResult:
        records = self.world.hosts[host].kernel_log
        kills = [record for record in records if " oom-kill:" in record]
        newest = records[-1] if records else "100 booted"
        return _stdout_result(
            "\n".join([f"boot-{self.world.boot_counter(host)}", *kills, newest, ""])
        )

    def _print_running_guests(self, node: str) -> CommandResult:
        return _stdout_result("".join(self._running_guest_entries(node)))

    def _count_guests(self, node: str) -> CommandResult:
        return _stdout_result(f"{len(self._running_guest_entries(node))}\n")

    def _running_guest_entries(self, node: str) -> list[str]:
        return [
            f"{guest_id_and_tool(self.world.inventory, name)}\n"
            f"name: {name}\nnet0: virtio={self.world.current_mac_of(name).upper()},bridge=vmbr0\n"
            for name in self.world.inventory.guests
            if self.world.guests[name].node == node and self.world.guests[name].up_at is not None
        ]

    def _print_lease(self, guest: str) -> CommandResult:
        """Print a guest's lease as ``ip -j address show`` does, followed by its uptime."""
        world, inventory = self.world, self.world.inventory
        declared = inventory.guests.get(guest) or inventory.nodes[guest]
        ends, address = world.leases.ends.get(guest), world.address_of(guest)
        family = "inet" if declared.address.version == 4 else "inet6"
        held = {"family": family, "local": address, "valid_life_time": FOR_EVER}
        if ends is not None:
            held["valid_life_time"] = int(ends - world.clock.now)
        mac = getattr(declared, "mac", "")
        cards = [{"ifname": "eth0", "address": mac, "addr_info": [held] if address else []}]
        return _stdout_result(f"{json.dumps(cards)}\n{world.clock.now:.2f}\n")

    def _test_networkd_active(self, guest: str) -> CommandResult:
        return _exit_status(self.world.hosts[guest].active(CLIENT))

    def _renew_lease(self, guest: str) -> CommandResult:
        self.world.bitten.append(f"renew-lease {guest}")
        self.world.leases.request_renewal(guest)
        return _exit_status(self.world.hosts[guest].active(CLIENT))

    # -- actions and changes -----------------------------------------------------------

    def _run_recognised_command(self, host: str, kind: str, values: Values) -> CommandResult:
        if kind == "mount":
            return self._test_mount(host, values)
        if kind == "guest-status":
            name = self._guest_by_id(host, values)
            tool = guest_id_and_tool(self.world.inventory, name).tool
            running = self.world.guests[name].up_at is not None
            return _stdout_result(f"{tool.running if running else tool.stopped}\n")
        step, role = kind.split()
        return self._run_with_injected_failures(
            host, step, role, lambda: self.simulate_builtin_step(host, step, role, values)
        )

    def _run_with_injected_failures(
        self, host: str, kind: str, role: str, carry_out: Callable[[], CommandResult]
    ) -> CommandResult:
        """Call ``carry_out``, unless the world file makes this step's command fail or a no-op."""
        if role != "command":
            return carry_out()
        lies = self.world.lies
        is_change = issubclass(find_step_class(kind) or UndoStep, FaultStep)
        if not is_change and lies.undo_fails.get(kind, 0) > 0:
            lies.undo_fails[kind] -= 1
            return CommandResult(1, "", "Device or resource busy")
        if kind in (lies.swallowed if is_change else lies.undo_swallowed):
            return OK
        answer = carry_out()
        if is_change and answer.ok:
            self.world.bitten.append(f"{kind} {host}")
        return answer

    def _simulate_step(self, host: str, step: FaultStep | UndoStep, role: str) -> CommandResult:
        """Execute a command of a step that implements its own simulation."""
        machine = self.world.hosts[host]
        if role == "command":
            step.simulate(machine)
            return OK
        if role == "under_way":
            return NO
        undo = step.undo() if isinstance(step, FaultStep) else (step,)
        return _exit_status(all(action.simulate_proof(machine) for action in undo))

    def simulate_builtin_step(
        self, host: str, step: str, role: str, values: Values
    ) -> CommandResult:
        """Simulate one command of a built-in step, by dispatching to the method ``_STEP_ROLE``."""
        answer: CommandResult = getattr(self, f"_{step.replace('-', '_')}_{role}")(host, values)
        return answer

    def _start_unit_command(self, host: str, values: Values) -> CommandResult:
        return _exit_status(self.world.hosts[host].start(values["unit"]))

    def _start_unit_proof(self, host: str, values: Values) -> CommandResult:
        return _exit_status(self._host_with_unit(host, values["unit"]).active(values["unit"]))

    def _start_unit_under_way(self, host: str, values: Values) -> CommandResult:
        return NO  # everything here is started at once

    _start_guest_under_way = _start_unit_under_way

    def _stop_unit_command(self, host: str, values: Values) -> CommandResult:
        machine, name = self.world.hosts[host], values["unit"]
        stopped = machine.stop(name)
        if name in self.world.lies.watched:
            machine.units[name].returns_at = self.world.clock.now + WATCHED_S
            machine.returning.add(name)
        return _exit_status(stopped)

    def _restart_unit_command(self, host: str, values: Values) -> CommandResult:
        self.world.hosts[host].restart(values["unit"])
        return OK

    def _restore_files_command(self, host: str, values: Values) -> CommandResult:
        self.world.hosts[host].restored[values["into"]] = self.world.clock.now
        return OK

    def _restore_files_possible(self, host: str, values: Values) -> CommandResult:
        return self._remove_files_proof(host, values)

    def _ask_restore_ended(self, host: str, values: Values) -> CommandResult:
        began = self.world.hosts[host].restored.get(values["into"])
        if began is None:
            return NO
        over = self.world.clock.now - began >= RESTORED_AFTER_S
        return _stdout_result("0\n" if over else "running\n")

    def _ask_restore_said(self, host: str, values: Values) -> CommandResult:
        return _stdout_result("restored\n")

    def _ask_restore_sentinel(self, host: str, values: Values) -> CommandResult:
        return _stdout_result(f"{self.world.sentinel_content}\n")

    _ask_restore_running = _ask_restore_sentinel

    def _ask_restore_age_s(self, host: str, values: Values) -> CommandResult:
        return _stdout_result("0\n")

    def _ask_restore_proof(self, host: str, values: Values) -> CommandResult:
        return OK

    def _remove_files_command(self, host: str, values: Values) -> CommandResult:
        self.world.hosts[host].restored.pop(values["into"], None)
        return OK

    def _remove_files_proof(self, host: str, values: Values) -> CommandResult:
        return _exit_status(values["into"] not in self.world.hosts[host].restored)

    _remove_files_under_way = _start_unit_under_way

    def _run_own_command(self, host: str, values: Values) -> CommandResult:
        self.world.hosts[host].own_faults.update(values)
        return OK

    def _run_own_active(self, host: str, values: Values) -> CommandResult:
        return _exit_status(not self.world.hosts[host].own_faults.isdisjoint(values))

    def _undo_own_command(self, host: str, values: Values) -> CommandResult:
        self.world.hosts[host].own_faults.difference_update(values)
        return OK

    def _undo_own_proof(self, host: str, values: Values) -> CommandResult:
        return _exit_status(self.world.hosts[host].own_faults.isdisjoint(values))

    _run_own_possible = _undo_own_proof

    def _guest_by_id(self, host: str, values: Values) -> str:
        """Return the declared guest with this id on a host. Raises ``NotSimulated`` if none."""
        given = values["id"]
        known = find_declared_guest(
            self.world.inventory, host, int(given) if given.isdigit() else given
        )
        if known is None:
            raise NotSimulated(host, f"undeclared guest {given}")
        return known

    def _stop_guest_command(self, host: str, values: Values) -> CommandResult:
        if not self._has_expected_mac(host, values):
            return NO
        self.world.stop_guest(self._guest_by_id(host, values))
        return OK

    def _has_expected_mac(self, host: str, values: Values) -> bool:
        """Return whether the guest id still belongs to the guest with the given MAC address."""
        card = self.world.current_mac_of(self._guest_by_id(host, values))
        return values.get("mac", card) == card

    def _start_guest_command(self, host: str, values: Values) -> CommandResult:
        if not self._has_expected_mac(host, values):
            return NO
        self.world.start_guest(self._guest_by_id(host, values))
        return OK

    def _start_guest_proof(self, host: str, values: Values) -> CommandResult:
        if not self._has_expected_mac(host, values):
            return NO
        tool = guest_id_and_tool(self.world.inventory, self._guest_by_id(host, values)).tool.name
        running = self.world.guests[self._guest_by_id(host, values)].up_at is not None
        return _exit_status(running and values.get("tool", tool) == tool)

    def _stop_guest_possible(self, host: str, values: Values) -> CommandResult:
        return self._start_guest_proof(host, values)

    def _test_mount(self, host: str, values: Values) -> CommandResult:
        mounts = self.world.inventory.mounts.values()
        path = values["path"]
        mount = next((it for it in mounts if it.host == host and it.path == path), None)
        if mount is not None:
            state = self.world.mount_state(mount)
        elif path == ASSUMED_POD_MOUNT:
            server = assumed_pod_server(self.world.inventory)
            is_cut_off = self.world.hosts[host].drops(server, PORTS["nfs"])
            state = MountState.HANGS if is_cut_off else MountState.ANSWERS
        else:
            return _stdout_result("ext2/ext3\n")
        if state is MountState.HANGS:
            self.world.clock.sleep(float(values["vmid"]))
            return CommandResult(KILLED, "", "")
        if state is MountState.STALE:
            return CommandResult(1, "", f"stat: cannot statfs '{path}': Stale file handle\n")
        return _stdout_result("smb2\n" if mount and mount.protocol == "smb" else "nfs\n")


def answer_libvirt_hooks_script(stdin: str) -> CommandResult | None:
    """Answer the script that lists libvirt hooks with an empty list; ``None`` for other scripts."""
    mark = re.search(r"^mark='?(@@\w+)", stdin, re.MULTILINE)
    asked = re.findall(r"^begin (\w+)$", stdin, re.MULTILINE)
    if mark is None or asked != ["hooks"]:
        return None
    return _stdout_result("".join(f"{mark[1]} begin {it}\n{mark[1]} end {it} 0\n" for it in asked))


def run_plain_host_command(world: SimulatedSiteState, name: str, line: str) -> CommandResult | None:
    """Run a command of the lost-container or lease fault on a node; ``None`` for others."""
    if name not in world.nodes:
        return None
    node = world.nodes[name]
    outputs = {BOOT_JOBS: "", ROUTE_AND_BOOT: f"{node.boot_id}\n"}
    if line in outputs:
        return CommandResult(0, outputs[line], "")
    if "ip -4 -o address show" in line and name in world.leases.ends:
        address = f"{world.declared_address(name)}/32"
        undo = RestoreAddressStep(device="eth0", address=address, gateway="", boot_id=node.boot_id)
        commands = (undo.command(), undo.proof(), undo.leftover_check().command)
        return CommandResult(0, "", "") if line in commands else None
    return None
