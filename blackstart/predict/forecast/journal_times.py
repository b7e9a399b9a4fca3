"""Extract each boot graph part's startup time from the journals of hosts and guests."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from statistics import median

from blackstart.model.outages.boot_graph import BootComponent, BootGraphPartKind
from blackstart.predict.forecast.intervals import DurationSample
from blackstart.predict.forecast.past_boots import BootTimings, PastBoots, boots_with_host
from blackstart.predict.forecast.timing import STOP, BootGraphIndex
lazy from blackstart.model.hosts.units import mount_unit

GAP = "gap/"
"""Key prefix for a node: the time from the end of its shutdown until its kernel starts."""
GONE = "gone/"
"""Key prefix for a guest: the time from the start of its node's shutdown until it is off."""
LOADER_S = {"qemu": 5.0, "lxc": 1.0}
"""The assumed time from a guest's start until its own clock runs, if no host journal shows it."""
LATE_MOUNT_S = 30.0
"""A mount that appears this long after its node began to start guests has waited for its server."""
STARTERS = ("pve-guests.service", "libvirtd.service", "virtqemud.service", "incus.service")
UNITS = {
    BootGraphPartKind.DNS: (
        *("named", "bind9", "unbound", "pihole-FTL", "AdGuardHome", "pdns-recursor", "pdns"),
        *("coredns", "dnsmasq"),
    ),
    BootGraphPartKind.DHCP: (
        *("isc-dhcp-server", "dhcpd", "maas-dhcpd", "kea-dhcp4-server", "kea-dhcp4"),
        *("pihole-FTL", "AdGuardHome", "dnsmasq"),
    ),
}


@dataclass(frozen=True, slots=True)
class LoggedDurations:
    """The durations of one boot step, as logged in the journal of ``host``, oldest first.

    ``rough`` means that the step's systemd unit is unknown, so that the end of the whole boot was
    measured instead.
    """

    samples: tuple[DurationSample, ...]
    host: str
    what: str = "boot"
    only_present: bool = False
    rough: bool = False

    @property
    def recent_median_s(self) -> float:
        """Return the median of the last three samples."""
        return median(sample.seconds for sample in self.samples[-3:])

    def __str__(self) -> str:
        if self.only_present:
            return f"the current boot of {self.host}"
        count = len(self.samples)
        return f"{count} {self.what}{'s' if count > 1 else ''} of {self.host}"


def guest_launch_times(boots: Mapping[str, PastBoots]) -> dict[str, float]:
    """Return the median time that each guest's node takes to launch it."""
    spans: dict[str, list[float]] = {}
    for past in boots.values():
        for boot in past.typical_boots:
            for guest, span in boot.guests.items():
                spans.setdefault(guest, []).append(span.done_s - span.begun_s)
    return {guest: median(seconds) for guest, seconds in spans.items()}


def boot_time_slot(boot: BootTimings) -> int:
    """Return the index of the ten-minute period in which a boot began.

    Boots in the same period count as one event, because a node and its guests are slow together.
    """
    return int(boot.began_at // 600)


def seconds_until_reachable(boot: BootTimings) -> float | None:
    """Return how many seconds into a boot the host was reachable.

    ``network-online.target`` is only a fallback, because it may wait for unneeded interfaces.
    """
    times = (
        boot.ready_s("network.target"),
        boot.ssh_ready_s,
        boot.network_ready_s,
        boot.finished_s,
    )
    return next((seconds for seconds in times if seconds is not None), None)


def seconds_until_guests_start(boot: BootTimings) -> float | None:
    """Return how many seconds into a boot the node began to start guests."""
    begun = [span.begun_s for span in boot.guests.values()]
    begun = begun or [boot.units[unit].begun_s for unit in STARTERS if unit in boot.units]
    return min(begun, default=None)


def journal_times(
    layout: BootGraphIndex, boots: Mapping[str, PastBoots]
) -> dict[str, LoggedDurations]:
    """Extract the durations of all boot and shutdown steps from the hosts' past boots.

    A startup time is keyed by its boot graph part id. The keys of other times have the prefix
    ``STOP``, ``GAP`` or ``GONE``.
    """
    journals = _JournalTimings(layout, boots)
    for host in boots:
        journals.add_shutdown_times(host)
        for part in (*layout.on_host.get(host, ()), *layout.in_guest.get(host, ())):
            if part.kind is BootGraphPartKind.START:
                journals.add_guest_start_offset(part)
            elif host == (part.guest or part.host):
                journals.add_startup_time(host, part)
    return journals.times


class _JournalTimings:
    def __init__(self, layout: BootGraphIndex, boots: Mapping[str, PastBoots]) -> None:
        self._layout, self._boots = layout, boots
        self._first_s = {
            id(boot): seconds_until_guests_start(boot)
            for past in boots.values()
            for boot in past.boots
        }
        self._boots_without_nas_wait = cache(self._find_boots_without_nas_wait)
        self.times: dict[str, LoggedDurations] = {}

    def _add_samples(
        self,
        key: str,
        host: str,
        times: Iterable[tuple[BootTimings, float | None]],
        *,
        what: str = "boot",
        rough: bool = False,
    ) -> None:
        known = [(boot, seconds) for boot, seconds in times if seconds is not None]
        if known:
            samples = tuple(
                DurationSample(max(0.0, it), boot_time_slot(boot)) for boot, it in known
            )
            present = what == "boot" and known[0][0] is self._boots[host].boots[-1]
            self.times[key] = LoggedDurations(samples, host, what, present, rough)

    def _find_boots_without_nas_wait(self, host: str) -> Sequence[BootTimings]:
        """Return a host's boots that were not delayed by a late mount, or all if every one was."""
        parts = self._layout.on_host.get(host, ())
        units = [mount_unit(it.label) for it in parts if it.kind is BootGraphPartKind.MOUNT]

        def waited_for_mount(boot: BootTimings) -> bool:
            late = (
                _subtract_optional(boot.ready_s(unit), self._first_s[id(boot)]) for unit in units
            )
            return any(seconds is not None and seconds > LATE_MOUNT_S for seconds in late)

        boots = self._boots[host].typical_boots
        return [boot for boot in boots if not waited_for_mount(boot)] or boots

    def add_shutdown_times(self, host: str) -> None:
        """Add the shutdown times of a host and its guests, and the firmware time of its reboots."""
        past, is_node = self._boots[host], host in self._layout.inventory.nodes
        whole = {id(shutdown) for shutdown in past.shutdowns}
        ended = [(it, it.shutdown) for it in past.boots if it.shutdown and id(it.shutdown) in whole]
        part = f"node/{host}" if is_node else f"guest/{host}"
        self._add_samples(
            STOP + part, host, ((it, end.took_s) for it, end in ended), what="shutdown"
        )
        for guest in {guest for _, end in ended for guest in end.guests}:
            off = ((it, end.guests[guest].done_s) for it, end in ended if guest in end.guests)
            self._add_samples(f"{GONE}guest/{guest}", host, off, what="shutdown")
        if is_node:
            self._add_samples(GAP + part, host, ((it, it.firmware_s) for it in past.boots))
            self._add_samples(
                GAP + part, host, ((it, it.gap_s) for it in past.boots), what="reboot"
            )

    def add_guest_start_offset(self, part: BootComponent) -> None:
        """Record how long after its node's first guest start this guest was started.

        This applies only to guests that are not part of the node's start order.
        """
        node, guest = part.host or "", part.label
        boots = self._boots_without_nas_wait(node) if node in self._boots else ()
        if guest not in self._layout.guests_in_start_order:
            started = ((it, it.guests[guest].begun_s) for it in boots if guest in it.guests)
            self._add_samples(
                part.id,
                node,
                ((it, _subtract_optional(at, self._first_s[id(it)])) for it, at in started),
            )

    def add_startup_time(self, host: str, part: BootComponent) -> None:
        """Add the own startup time of a part from this host's journal."""
        boots = self._boots[host].typical_boots
        if part.kind is BootGraphPartKind.NODE:
            self._add_samples(part.id, host, ((it, seconds_until_reachable(it)) for it in boots))
        elif part.kind is BootGraphPartKind.GUEST:
            self._add_samples(part.id, host, self._guest_boot_times(part))
        elif part.kind is BootGraphPartKind.BOOT:
            self._add_samples(part.id, host, _since_reachable(boots, seconds_until_guests_start))
        elif part.kind is BootGraphPartKind.MOUNT:
            unit = mount_unit(part.label)
            undelayed = self._boots_without_nas_wait(host)
            mounted = _since_reachable(undelayed, lambda boot: boot.ready_s(unit))
            self._add_samples(part.id, host, mounted)
        elif part.kind in (
            BootGraphPartKind.DNS,
            BootGraphPartKind.DHCP,
            BootGraphPartKind.SERVICE,
        ):
            units = [f"{name}.service" for name in UNITS.get(part.kind, (part.label,))]
            ready = _since_reachable(boots, lambda boot: boot.ready_s(*units))
            rough = all(seconds is None for _, seconds in ready)
            if rough:
                ready = _since_reachable(boots, lambda boot: boot.finished_s)
            self._add_samples(part.id, host, ready, rough=rough)

    def _guest_boot_times(self, part: BootComponent) -> Iterator[tuple[BootTimings, float | None]]:
        """Yield each boot of a guest, with the seconds from its launch until it was reachable."""
        name, own = part.label, self._boots[part.label]
        node = self._boots.get(part.host or "", PastBoots())
        loaders = [
            it.after_s - it.host.guests[name].begun_s
            for it in boots_with_host(node, name, own)
            if name in it.host.guests
        ]
        loader_s = median(loaders) if loaders else LOADER_S["lxc" if own.container else "qemu"]
        return (
            (boot, _subtract_optional(seconds_until_reachable(boot), -loader_s))
            for boot in own.typical_boots
        )


def _since_reachable(
    boots: Iterable[BootTimings], time_of: Callable[[BootTimings], float | None]
) -> list[tuple[BootTimings, float | None]]:
    """Return each boot with the time of an event, counted from when the host was reachable."""
    return [
        (boot, _subtract_optional(time_of(boot), seconds_until_reachable(boot))) for boot in boots
    ]


def _subtract_optional(seconds: float | None, other_s: float | None) -> float | None:
    return None if seconds is None or other_s is None else seconds - other_s
