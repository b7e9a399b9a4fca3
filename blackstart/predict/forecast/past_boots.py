"""Records for a host's recent boots, shutdowns and unit restarts, as found in its journal.

Times in a boot count from the start of the kernel or, in a container, of the first process. Times
in a shutdown count from its start. A reboot takes ``ShutdownTimings.took_s``, then the next boot's
``gap_s``, then that boot's own time.
"""

from collections.abc import Iterator, Mapping
from typing import Literal, NamedTuple

from blackstart.model.values.observed import Record

LATE_S = 180.0
"""Anything that starts more than this long after a boot finished is not part of that boot."""
LOADER_S, CONTAINER_S = 120.0, 30.0
"""The maximum time from a host launching a guest to the start of the guest's own boot. A container
has no firmware, so a later boot of it is a restart.
"""
CLOCKS_DIFFER_S = 5.0

Ending = Literal["reboot", "poweroff", "abrupt", "unknown"]
"""How a boot ended; ``abrupt`` is a crash, a reset or a power cut."""
Unusual = Literal["emergency mode", "passphrase", "file system check", "slow start", "unfinished"]
"""Why a boot is atypical. ``slow start`` means far longer before systemd than in the host's other
boots, as when the initramfs waits for a passphrase or checks the root file system.
"""


class TimeSpan(Record):
    """The begin and end of a start or stop; both are equal if only one was logged."""

    begun_s: float
    done_s: float


class ShutdownTimings(Record):
    """An orderly shutdown, up to the last journal entry.

    The keys are the same as in ``BootTimings``.
    """

    took_s: float
    units: Mapping[str, TimeSpan] = {}
    guests: Mapping[str, TimeSpan] = {}


class BootTimings(Record):
    """The timings of one boot of a host.

    ``units`` has the first successful start of each service, mount and target, by full name.
    ``guests`` has the launch of each guest's process (not the end of its boot), by inventory name
    or, for an undeclared guest, by its id on the hypervisor.
    """

    began_at: float
    """Unix time, by the host's clock after any correction during the boot."""
    after: Ending = "unknown"
    """How the previous boot ended."""
    gap_s: float | None = None
    """Seconds since the previous boot's last entry; only after a reboot, with a reliable clock."""
    firmware_s: float | None = None
    """The firmware and boot loader time that EFI reports: part of the gap. Current boot only."""
    finished_s: float | None = None
    units: Mapping[str, TimeSpan] = {}
    guests: Mapping[str, TimeSpan] = {}
    unusual: tuple[Unusual, ...] = ()
    shutdown: ShutdownTimings | None = None
    """The shutdown that ended this boot."""

    @property
    def is_typical(self) -> bool:
        """Return whether the boot was logged and is typical enough to predict the next one."""
        return bool(self.units) and not self.unusual

    @property
    def network_ready_s(self) -> float | None:
        """Return when the network was configured."""
        return self.ready_s("network-online.target", "network.target")

    @property
    def ssh_ready_s(self) -> float | None:
        """Return when both sshd (or its socket) and the network were up."""
        listens_s = self.ready_s("ssh.socket", "sshd.socket", "ssh.service", "sshd.service")
        return None if listens_s is None else max(listens_s, self.ready_s("network.target") or 0)

    def ready_s(self, *units: str) -> float | None:
        """Return when the first of these units that this boot started was ready."""
        return next((self.units[unit].done_s for unit in units if unit in self.units), None)


class UnitRestartTiming(Record):
    """The duration of a unit's restart outside a boot; ``start_s`` counts from the stop's end."""

    stop_s: float
    start_s: float


class PastBoots(Record):
    """A host's recent boots and unit restarts, oldest first; the current boot is last.

    ``persistent`` is false if the journal is lost at each boot.
    """

    boots: tuple[BootTimings, ...] = ()
    restarts: Mapping[str, tuple[UnitRestartTiming, ...]] = {}
    container: bool = False
    persistent: bool = True

    @property
    def typical_boots(self) -> tuple[BootTimings, ...]:
        """Return the typical boots, which forecasts are based on."""
        return tuple(boot for boot in self.boots if boot.is_typical)

    @property
    def shutdowns(self) -> tuple[ShutdownTimings, ...]:
        """Return the orderly shutdowns, except those from emergency mode or an unfinished boot."""
        partial = {"emergency mode", "unfinished"}
        return tuple(
            boot.shutdown for boot in self.boots if boot.shutdown and not partial & {*boot.unusual}
        )


class GuestBootTiming(NamedTuple):
    """A guest's boot that began ``after_s`` seconds into a boot of its host."""

    host: BootTimings
    guest: BootTimings
    after_s: float


def boots_with_host(host: PastBoots, name: str, guest: PastBoots) -> Iterator[GuestBootTiming]:
    """Yield the boots of the guest ``name`` that happened as its host booted, oldest first.

    Boots are matched by wall-clock time, because nothing else is shared: a container has its own
    boot id, and a virtual machine also has its own monotonic clock.
    """
    loader_s = CONTAINER_S if guest.container else LOADER_S
    for boot in host.boots:
        if started := boot.guests.get(name):
            first_s, last_s = started.begun_s - CLOCKS_DIFFER_S, started.done_s + loader_s
        elif boot.finished_s is not None:
            first_s, last_s = 0.0, boot.finished_s + LATE_S
        else:
            continue
        others_s = (it.began_at - boot.began_at for it in host.boots)
        last_s = min([last_s, *(it for it in others_s if it > 0)])
        for own in guest.boots:
            if first_s <= (after_s := own.began_at - boot.began_at) <= last_s:
                yield GuestBootTiming(boot, own, max(after_s, started.begun_s if started else 0.0))
                break
