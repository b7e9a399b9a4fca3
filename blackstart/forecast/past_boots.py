"""What a host's journal knows of its last boots, shutdowns and restarts of units.

The seconds of a boot count from its start: that of the kernel or, in a container, of the first
process. The seconds of a shutdown count from its own start. A reboot takes
``Shutdown.took_s``, then the next boot's ``gap_s``, then that boot's seconds.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Literal, NamedTuple

from blackstart.model.observed import Record

LATE_S = 180.0
"""What starts later than this after the end of a boot was not started by it."""
LOADER_S, CONTAINER_S = 120.0, 30.0
"""The most seconds from the start of a guest by its host to the start of its own boot. A container
has no firmware: a later boot of it is a restart."""
CLOCKS_DIFFER_S = 5.0

Ending = Literal["reboot", "poweroff", "abrupt", "unknown"]
"""``abrupt`` is a crash, a reset or a power cut."""
Unusual = Literal["emergency mode", "passphrase", "file system check", "slow start", "unfinished"]
"""``slow start``: far longer before systemd than in the host's other boots, as when the initramfs
waits for a passphrase or checks the root file system."""


class Span(Record):
    """When a start or a stop began and when it was done; equal where only one is logged."""

    begun_s: float
    done_s: float


class Shutdown(Record):
    """An orderly shutdown, up to the last entry of the journal. Keys are as in ``Boot``."""

    took_s: float
    units: Mapping[str, Span] = {}
    guests: Mapping[str, Span] = {}


class Boot(Record):
    """One boot of a host.

    ``units`` has the first successful start of each service, mount and target, by its full name.
    ``guests`` has the start of each guest's process (not the end of its boot), by its name in the
    inventory or, for an undeclared one, by its id on the hypervisor.
    """

    began_at: float
    """Seconds since 1970, by the host's clock after any correction during the boot."""
    after: Ending = "unknown"
    """How the boot before it ended."""
    gap_s: float | None = None
    """Since the last entry of the boot before; only after a reboot, and with a reliable clock."""
    firmware_s: float | None = None
    """Firmware and loader as EFI reports them: a part of the gap. Only for the present boot."""
    finished_s: float | None = None
    units: Mapping[str, Span] = {}
    guests: Mapping[str, Span] = {}
    unusual: tuple[Unusual, ...] = ()
    shutdown: Shutdown | None = None
    """The one that ended this boot."""

    @property
    def ordinary(self) -> bool:
        """Whether its start is known and says something about the next one."""
        return bool(self.units) and not self.unusual

    @property
    def network_s(self) -> float | None:
        """When the network was set up."""
        return self.ready_s("network-online.target", "network.target")

    @property
    def ssh_s(self) -> float | None:
        """When sshd or its socket listened, and the network was there."""
        listens_s = self.ready_s("ssh.socket", "sshd.socket", "ssh.service", "sshd.service")
        return None if listens_s is None else max(listens_s, self.ready_s("network.target") or 0)

    @property
    def docker_s(self) -> float | None:
        """When Docker had started, which includes starting its containers."""
        return self.ready_s("docker.service", "snap.docker.dockerd.service")

    def ready_s(self, *units: str) -> float | None:
        """When the first of these units that the boot started was there."""
        return next((self.units[unit].done_s for unit in units if unit in self.units), None)


class Restart(Record):
    """A restart of a unit outside a boot; ``start_s`` counts from the end of the stop."""

    stop_s: float
    start_s: float


class PastBoots(Record):
    """The last boots and the last restarts of each unit, oldest first; the present boot is last.

    ``persistent`` is false where the journal is lost at each boot.
    """

    boots: tuple[Boot, ...] = ()
    restarts: Mapping[str, tuple[Restart, ...]] = {}
    container: bool = False
    persistent: bool = True

    @property
    def ordinary(self) -> tuple[Boot, ...]:
        """The boots to forecast from."""
        return tuple(boot for boot in self.boots if boot.ordinary)

    @property
    def shutdowns(self) -> tuple[Shutdown, ...]:
        """The orderly shutdowns, but those out of emergency mode or of an unfinished boot."""
        partial = {"emergency mode", "unfinished"}
        return tuple(
            boot.shutdown for boot in self.boots if boot.shutdown and not partial & {*boot.unusual}
        )

    @property
    def gaps_s(self) -> tuple[float, ...]:
        """The gap of each reboot."""
        return tuple(boot.gap_s for boot in self.boots if boot.gap_s is not None)


class GuestBoot(NamedTuple):
    """A guest's boot that began ``after_s`` seconds into a boot of its host."""

    host: Boot
    guest: Boot
    after_s: float


def boots_with_host(host: PastBoots, name: str, guest: PastBoots) -> Iterator[GuestBoot]:
    """The boots of the guest ``name`` that were part of a boot of its host, oldest first.

    They are matched by the time of day: LXC and systemd-nspawn give a container a boot id of its
    own, and a virtual machine has its own monotonic clock, too.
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
                yield GuestBoot(boot, own, max(after_s, started.begun_s if started else 0.0))
                break
