"""The commands that fixes suggest for a guest. Each runs on its hypervisor."""

import shlex

from blackstart.model.hypervisors.libvirt_guests import connection_for
from blackstart.model.repairs.guests import GuestCommands
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.guests.model import GuestState


def for_guest(guest: GuestState) -> GuestCommands:
    """Return the builder of commands for a guest whose manager is known."""
    virsh = guest.libvirt_uri and connection_for(guest.libvirt_uri).by_hand
    return GuestCommands(guest.manager, guest.id, guest.is_vm, virsh)


def start(guest: GuestState) -> Fix:
    """Return the fix that makes a stopped, paused or sleeping guest run."""
    if not guest.manager:
        return Fix.advice("start it, and make it start at boot")
    return for_guest(guest).start(guest.status)


def on_its_node(guest: GuestState, fix: str) -> str:
    """Return a fix with the node on which to run it, if the guest has left the compared host."""
    return Fix.parse(fix).on(guest.node) if guest.node and fix else fix


def inspect_boot(guest: GuestState) -> str:
    """Return how to find out why a guest has not booted."""
    if not guest.manager:
        return "open its console"
    verb = {"proxmox": "config", "libvirt": "dumpxml", "incus": "config show"}[guest.manager]
    show = Fix.advice("", for_guest(guest).command(verb))
    return show.as_advice("open its console, and check its disks and NICs")


def run_inside(guest: GuestState, suggestion: str) -> Fix:
    """Return a fix for the inside of a guest, so that it can be used on the hypervisor."""
    fix = Fix.parse(suggestion)
    if not fix or fix.data.host:
        return fix
    if not fix.is_pasteable or guest.manager == "libvirt":
        return fix.as_advice(f"in {guest.label}")
    verb = "guest exec" if guest.is_vm and guest.manager == "proxmox" else "exec"

    def execute(line: str) -> str:
        needs_shell = shlex.join(line.split()) != line
        command = f"sh -c {shlex.quote(line)}" if needs_shell else line
        return for_guest(guest).command(verb, "--", command)

    return fix.wrapped(execute)
