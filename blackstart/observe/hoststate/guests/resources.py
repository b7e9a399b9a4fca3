"""Leave out the host's units, ports and mounts that exist only for one of its guests."""

import re

from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

_EMULATOR = re.compile(r"kvm|qemu-(system.*|kvm)")
_CONSOLE_PORT = re.compile(r"5[79]\d\d/tcp")


def drop_guest_resources(comparison: HostStateChangesBuilder) -> None:
    """Remove the problems that only repeat that a guest has stopped or moved, which may be fine.

    Console ports are assigned in the order in which machines start, so they are never compared.
    """
    hypervisor = comparison.after.hypervisor.value
    if hypervisor is None:
        return
    gone = [guest for guest in hypervisor.guests.values() if not guest.runs_here]
    units = {f"pve-container@{guest.id}.service" for guest in gone}
    volumes = [f"/subvol-{guest.id}-" for guest in gone if guest.node or guest.status == "absent"]
    consoles = {
        port
        for ports in (comparison.before.ports.value, comparison.after.ports.value)
        for port, listener in (ports.listeners.items() if ports else ())
        if _CONSOLE_PORT.fullmatch(port) and _EMULATOR.fullmatch(listener.program)
    }
    if comparison.before.ports.value and comparison.after.ports.value:
        comparison.counts["port"] -= len(consoles & comparison.before.ports.value.listeners.keys())

    def is_resource(problem: StateRegression) -> bool:
        if problem.part == "mounts":
            return any(volume in problem.subject for volume in volumes)
        is_console = problem.part == "ports" and problem.subject in consoles
        return is_console or owner_of(problem) in units

    for problems in (comparison.lost, comparison.pending, comparison.warnings):
        problems[:] = [problem for problem in problems if not is_resource(problem)]
