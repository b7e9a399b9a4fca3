"""Judge a guest that no longer runs, or that has moved to a host that was not read.

If a moved guest's new node does not respond, the guest is unproven. If that node has no ssh login,
``verify --after`` is unproven, and a drill lists the guest as not compared.
"""

import re

from blackstart.model.results.fixes import chain
from blackstart.observe.hoststate.changes import STOPPED
from blackstart.observe.hoststate.guests import commands
from blackstart.observe.hoststate.guests.model import GuestState, HypervisorState
from blackstart.observe.hoststate.guests.pair import GuestBeforeAfter
from blackstart.runtime.redaction import quote_log

FAILED_START = "failed start"
"""The kind of a problem about a guest that was started in this boot, and does not run."""
SCRIPTED_START_S = 120
"""For how long after a boot a hook or a cron job may still start a guest without autostart."""
PAUSED_AT_START_S = 60
_IF_WANTED = "if it should run"
_PATH = re.compile(r"(?<![\w:/])/[\w./@+-]+")
_STARTERS = ("pve-guests", "libvirtd", "incus")
_DAEMONS: dict[str, tuple[str, ...]] = {
    "proxmox": ("pve-cluster.service", "pve-guests.service"),
    "libvirt": ("libvirtd.service", "virtqemud.service"),
    "incus": ("incus.service",),
}


def compare_stopped(pair: GuestBeforeAfter, hypervisor: HypervisorState) -> None:
    """Record why a guest is not seen running, and whether it may still start."""
    comparison, guest, event = pair.comparison, pair.new, pair.new.event
    if guest.has_ha_error:
        _report_ha_error(pair)
    elif not guest.is_followed and (guest.node or (event and event.kind == "moved")):
        _compare_not_followed(pair)
    elif guest.status == "asleep":
        text = "has gone to sleep"
        comparison.warnings.append(pair.problem(text, fix=commands.start(guest), after="asleep"))
    elif event and _is_deliberate(pair):
        verb = {"absent": "removed", "paused": "paused"}.get(guest.status, "stopped")
        fix = "" if guest.status == "absent" else commands.start(guest).as_advice(_IF_WANTED)
        text = f"was {verb} on request ({event.text})"
        comparison.warnings.append(pair.problem(text, fix=fix, kind=STOPPED, after=verb))
    elif guest.status == "paused":
        text = f"is paused ({guest.detail})" if guest.detail else "is paused"
        problem = pair.problem(text, fix=commands.start(guest), after="paused")
        pair.add_due(problem, PAUSED_AT_START_S)
    elif event and event.is_of_this_boot and event.kind in ("failed", "started", "ended"):
        text = "has started, and stopped again"
        if event.kind == "ended":
            text = f"has stopped ({event.text})"
        elif event.kind == "failed":
            text = f"failed to start: {_start_error(guest)}"
        fix = commands.start(guest).as_advice("correct the cause, then")
        is_final = event.kind == "failed" and not guest.is_highly_available
        problem = pair.problem(
            text, fix=fix, after="stopped", final=is_final, kind=FAILED_START, needs=_needs(guest)
        )
        comparison.lost.append(problem)
    else:
        _compare_not_started(pair, hypervisor)


def _needs(guest: GuestState) -> tuple[str, ...]:
    """Return the guest's paths and those in its error, so that a lost mount can explain it."""
    if guest.node:  # those are on another host
        return ()
    paths = (*guest.disk_paths, *_PATH.findall(_start_error(guest)))
    return tuple(f"path {path}" for path in paths)


def _is_deliberate(pair: GuestBeforeAfter) -> bool:
    """Return whether the owner stopped a guest, and no later boot should have started it."""
    event = pair.new.event
    if event is None or event.kind != "stopped" or not pair.comparison.rules.allows_stops:
        return False
    return event.is_of_this_boot or not pair.new.autostart


def _start_error(guest: GuestState) -> str:
    """Return why a guest's latest start has failed, as far as that is known."""
    causes = [f"the node has no bridge {name}" for name in guest.missing_bridges]
    if guest.event and guest.event.kind == "failed":
        causes.append(quote_log(guest.event.text))
    return "; ".join(causes)


def _report_ha_error(pair: GuestBeforeAfter) -> None:
    guest = pair.new
    text = "is stopped in the HA state error"
    if guest.node and not guest.is_followed:
        text = f"has moved to {guest.node}, and {text}"
    if cause := _start_error(guest):
        text += f": {cause}"
    step = "correct the cause" if cause else "find the cause in the task log, correct it"
    if guest.missing_bridges:
        step = f"create the bridge {', '.join(guest.missing_bridges)}"
    fix = commands.for_guest(guest).clear_ha_error().as_advice(f"{step}, then")
    explains = (f"clusters/proxmox/guests/*:{guest.id}",)
    problem = pair.problem(text, fix=fix, after="stopped", final=True, explains=explains)
    pair.comparison.lost.append(problem)


def _compare_not_followed(pair: GuestBeforeAfter) -> None:
    """Judge a moved guest by what its former host knows about it."""
    comparison, guest = pair.comparison, pair.new
    moved = f"has moved to {guest.node or 'another host'}"
    if guest.node and guest.status == "stopped":
        text = f"{moved}, and is stopped there"
        if _is_deliberate(pair):
            fix = commands.start(guest).as_advice(_IF_WANTED)
            comparison.warnings.append(pair.problem(text, fix=fix, after="stopped"))
        else:
            comparison.lost.append(pair.problem(text, fix=commands.start(guest), after="stopped"))
    elif guest.node and guest.status == "unknown":
        comparison.unread.append(pair.problem(f"{moved}, which does not report its status"))
    elif pair.old.has_login:
        return
    elif guest.follow_error:
        text = f"{moved}, where it could not be read: {guest.follow_error}"
        comparison.unread.append(pair.problem(text, "boot"))
    elif guest.node and comparison.rules.allows_stops and not pair.old.has_reader:
        # Unlike a gap, this keeps the earlier state for a run that can read that node.
        comparison.unread.append(
            pair.problem(f"{moved}, which has no ssh login", "boot", final=True)
        )
    elif not pair.old.has_reader:
        pair.add_unjudged_boot(f"it {moved}" + (", which has no ssh login" if guest.node else ""))


def _compare_not_started(pair: GuestBeforeAfter, hypervisor: HypervisorState) -> None:
    comparison, guest = pair.comparison, pair.new
    is_booting = hypervisor.is_starting or comparison.booting
    daemons = _DAEMONS.get(guest.manager) or tuple(
        f"{unit}.service" for unit in (f"pve-container@{guest.id}", f"lxc@{guest.id}", *_STARTERS)
    )
    has_rebooted = comparison.rebooted and not guest.node
    if guest.node:  # the boot of its former host explains nothing
        is_booting, daemons = False, ()
    fix: str = commands.start(guest)
    text, is_pending, is_final = "no longer runs", is_booting, False
    if guest.event and guest.event.kind == "starting" and guest.event.is_of_this_boot:
        text, is_pending = "is being started", True
    elif daemons and (error := hypervisor.errors.get(guest.manager)):
        text, fix = f"no longer runs: {error}", f"systemctl status {daemons[0]}"
    elif guest.status == "absent":
        text, fix, is_final = "no longer exists", "restore its definition from a backup", True
    elif guest.detail == "backup":
        text, is_pending = "is stopped, and locked for a backup", True
    elif guest.detail and guest.detail != "suspended":
        text, is_final = f"was not started: it is locked ({guest.detail})", has_rebooted
        fix = chain(commands.for_guest(guest).unlock(), fix).as_advice("if no task is using it")
    elif guest.is_highly_available:
        text, fix, is_pending = "has not been started by the HA manager", "ha-manager status", True
    elif guest.autostart is False and has_rebooted:
        text, daemons = "no longer runs: it is not set to start at boot", ()
        fix = chain(commands.for_guest(guest).enable_autostart(), fix)
        is_final = hypervisor.uptime_s >= SCRIPTED_START_S
    elif is_booting:
        text = "is waiting for its turn to start"
    problem = pair.problem(text, fix=fix, after=guest.status, final=is_final, needs=daemons)
    pair.add_missing(problem, is_pending=is_pending)
