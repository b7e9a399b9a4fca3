"""Find the guests and units that delayed a node's shutdown or boot, in its journal.

Proxmox VE reports OK for a guest that it had to kill, so a forced stop is recognised by its
duration. libvirt-guests logs no such result either: it omits the guest's line of completion.

Forced stops are not recognised for HA guests, for Incus, or if libvirt-guests logs translated
messages.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from shlex import quote

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import LOGIN_S, run_section, shell_section
from blackstart.errors import DriverError
from blackstart.model.results.fixes import Fix
from blackstart.model.values.durations import format_duration
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.predict.forecast.past_boots import BootTimings, ShutdownTimings, TimeSpan
lazy from blackstart.observe.hoststate.guests.commands import for_guest

MIN_SHARE = 0.25
"""The share of a slow shutdown or boot from which a guest or unit is named."""
TASK_ERROR_S = 1.0
"""Proxmox VE logs its tasks in whole seconds."""
LIBVIRT_GUESTS = "libvirt-guests.service"
_GUEST_STOPPERS = (LIBVIRT_GUESTS, "pve-guests.service", "pve-ha-lrm.service")
_STOP_LOG = shell_section(
    "stops",
    20,
    f"journalctl --system -q -b -1 -n 5000 -o cat -u pve-guests.service -u {LIBVIRT_GUESTS} | "
    "grep -E '^(Stopping (VM|CT)|Starting shutdown on|Shutdown of guest|Timeout expired) '",
    statuses=(0, 1),
)
_PROXMOX_TIMEOUT = re.compile(r"(?m)^Stopping (?:VM|CT) (\d+) \(timeout = (\d+) seconds\)")
_LIBVIRT_TIMEOUT = re.compile(r"(?m)^Timeout expired |failed to complete in time\.$")


@dataclass(frozen=True, slots=True)
class RebootDelay:
    """A guest or unit that delayed a reboot, with what to do about it on the node."""

    text: str
    fix: Fix
    is_forced_stop: bool = False


def read_stop_log(runner: CommandRunner, node: str) -> str:
    """Return what a hypervisor logged about its guests at the last shutdown, if that is known."""
    try:
        lines = run_section(runner, node, _STOP_LOG, timeout_s=_STOP_LOG.seconds + LOGIN_S)
    except DriverError:
        return ""
    return "\n".join(lines)


def find_shutdown_delays(
    shutdown: ShutdownTimings, guests: Sequence[GuestState], stop_log: str
) -> list[RebootDelay]:
    """Return the guests that were killed or slow, and the slowest other unit."""
    delays = [
        *_proxmox_delays(shutdown, guests, stop_log),
        *_libvirt_delays(shutdown, guests, stop_log),
    ]
    units = {
        unit: span
        for unit, span in shutdown.units.items()
        if not (delays and unit in _GUEST_STOPPERS)
    }
    return [*delays, *_slowest_unit(units, shutdown.took_s, "stop", "journalctl -b -1")]


def find_boot_delays(boot: BootTimings, boot_s: float) -> list[RebootDelay]:
    """Return the time before the kernel if it was long, and the slowest unit."""
    delays = [*_slowest_unit(boot.units, boot_s, "start", "journalctl -b")]
    if boot.gap_s is not None and boot.gap_s >= MIN_SHARE * boot_s:
        text = f"{format_duration(boot.gap_s)} passed before the kernel started"
        advice = "watch the console for the end of the shutdown, the firmware and the boot menu"
        delays.append(RebootDelay(text, Fix.advice(advice)))
    return delays


def _duration_s(span: TimeSpan) -> float:
    return span.done_s - span.begun_s


def _slowest_unit(
    units: Mapping[str, TimeSpan], total_s: float, verb: str, journalctl: str
) -> Iterator[RebootDelay]:
    durations = {unit: _duration_s(span) for unit, span in units.items()}
    unit = max(durations, key=durations.__getitem__, default=None)
    if unit is not None and durations[unit] >= MIN_SHARE * total_s:
        text = f"{unit} took {format_duration(durations[unit])} to {verb}"
        yield RebootDelay(text, Fix.advice("", f"{journalctl} -n 50 -u {quote(unit)}"))


def _proxmox_delays(
    shutdown: ShutdownTimings, guests: Iterable[GuestState], stop_log: str
) -> Iterator[RebootDelay]:
    timeouts = {vmid: float(seconds) for vmid, seconds in _PROXMOX_TIMEOUT.findall(stop_log)}
    for guest in guests:
        span = shutdown.guests.get(guest.declared_as) or shutdown.guests.get(guest.id)
        if guest.manager != "proxmox" or span is None:
            continue
        seconds = _duration_s(span)
        show_config = for_guest(guest).command("config")
        if guest.id in timeouts and seconds >= timeouts[guest.id] - TASK_ERROR_S:
            text = f"{guest.label} was stopped by force after {format_duration(seconds)}"
            advice = f"{_clean_stop_advice(guest)}; down= in its option startup sets the wait"
            yield RebootDelay(text, Fix.advice(advice, show_config), is_forced_stop=True)
        elif seconds >= MIN_SHARE * shutdown.took_s:
            text = f"{guest.label} took {format_duration(seconds)} to shut down"
            yield RebootDelay(text, Fix.advice(f"read the log of the shutdown in {guest.label}"))


def _libvirt_delays(
    shutdown: ShutdownTimings, guests: Iterable[GuestState], stop_log: str
) -> Iterator[RebootDelay]:
    span = shutdown.units.get(LIBVIRT_GUESTS)
    if span is None or not _LIBVIRT_TIMEOUT.search(stop_log):
        return
    lines = stop_log.splitlines()
    for guest in guests:
        was_requested = f"Starting shutdown on guest: {guest.id}" in lines
        if was_requested and f"Shutdown of guest {guest.id} complete." not in lines:
            waited = format_duration(_duration_s(span))
            text = f"{guest.label} was stopped by force after libvirt-guests had waited {waited}"
            advice = f"{_clean_stop_advice(guest)}; SHUTDOWN_TIMEOUT sets the wait"
            fix = Fix.advice(advice, f"journalctl -b -1 -n 50 -u {LIBVIRT_GUESTS}")
            yield RebootDelay(text, fix, is_forced_stop=True)


def _clean_stop_advice(guest: GuestState) -> str:
    if guest.is_vm:
        return "if it ignores the shutdown request, give it a guest agent or acpid"
    return "find the service in it that does not stop"
