"""The commands that fixes suggest for a guest. Each runs on its hypervisor."""

from __future__ import annotations

import re
import shlex

from blackstart.model.hypervisors.incus_guests import instance_cli_arguments
from blackstart.model.results.fixes import is_repair
from blackstart.model.snapshots.precondition_facts import restart_after_ha_error_command
from blackstart.observe.hoststate.guests.model import GuestState

_AUTOSTART = {
    "proxmox": ("set", "--onboot 1"),
    "libvirt": ("autostart",),
    "incus": ("config set", "boot.autostart=true"),
}
_QUOTED = re.compile(r"""'[^']*'|"[^"]*\"""")
_PROGRAM = re.compile(
    r"(\w+ctl|docker|podman|ss|ip|nft|wg|ls|findmnt|chmod|chown|usermod|crontab) |mount [-/']"
)


def command(guest: GuestState, verb: str, *options: str) -> str:
    """Return a command of the guest's manager, such as ``qm start 100``."""
    target = shlex.quote(guest.id)
    if guest.manager == "proxmox":
        tool = "qm" if guest.is_vm else "pct"
    elif guest.manager == "incus":
        tool, target = "incus", instance_cli_arguments(guest.id)
    else:
        tool = f"virsh -c {'qemu' if guest.is_vm else 'lxc'}:///system"
    return " ".join([tool, verb, target, *options])


def start(guest: GuestState) -> str:
    """Return the command that makes a stopped, paused or sleeping guest run."""
    if not guest.manager:
        return "start it, and make it start at boot"
    if guest.status == "asleep" and guest.manager == "libvirt":
        return command(guest, "dompmwakeup")
    if guest.status in ("paused", "asleep") and guest.manager != "incus":
        return command(guest, "resume")
    return command(guest, "start")


def clear_ha_error(guest: GuestState) -> str:
    """Return the commands that make the HA manager start a guest on which it has given up."""
    return restart_after_ha_error_command(f"{'vm' if guest.is_vm else 'ct'}:{guest.id}")


def on_its_node(guest: GuestState, fix: str) -> str:
    """Return a fix with the node on which to run it, if the guest has left the compared host."""
    return f"on {guest.node}: {fix}" if guest.node and fix else fix


def enable_autostart(guest: GuestState) -> str:
    """Return the command that makes a guest start at boot."""
    return command(guest, *_AUTOSTART[guest.manager])


def inspect_boot(guest: GuestState) -> str:
    """Return how to find out why a guest has not booted."""
    if not guest.manager:
        return "open its console"
    verb = {"proxmox": "config", "libvirt": "dumpxml", "incus": "config show"}[guest.manager]
    return f"open its console, and check its disks and NICs: {command(guest, verb)}"


def run_inside(guest: GuestState, fix: str) -> str:
    """Return a fix for the inside of a guest, so that it can be used on the hypervisor."""
    unquoted = _QUOTED.sub("", fix)
    is_prose = not _PROGRAM.match(fix) or re.search(r"[,:;] | \(| (and|or|then) ", unquoted)
    if (is_prose and not is_repair(fix)) or " edit " in unquoted or guest.manager == "libvirt":
        return fix and f"in {guest.label}: {fix}"
    if re.search(r"[&|<>*?#;]", unquoted) or "$" in fix:
        fix = f"sh -c {shlex.quote(fix)}"
    verb = "guest exec" if guest.is_vm and guest.manager == "proxmox" else "exec"
    return command(guest, verb, "--", fix)
