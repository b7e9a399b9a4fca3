"""Run a site's twins in the drill process, and watch that they remain trustworthy copies."""

import re
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace

from blackstart.copies.twin import hardware, overlay, stored
from blackstart.copies.twin.blame.examiner import DAMAGED_FILE_SYSTEM, clean
from blackstart.copies.twin.blocks import DiskBlockCache
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.reader import CHUNK
from blackstart.copies.twin.site import substitutes, uplink
from blackstart.copies.twin.site.disk_relay import relayed_reader
from blackstart.copies.twin.site.plan import TwinSitePlan
from blackstart.copies.twin.site.power import TwinPowerDriver
from blackstart.copies.twin.site.switch import VirtualSwitch, VirtualSwitchLink
from blackstart.copies.twin.trial import boot_order
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, Unproven
from blackstart.pace import paced

WATCH_S = 2.0
COMMAND_S = paced(30.0)


class TwinVmSupervisor:
    """A site's twins in QEMU, and their switch. Only the thread that stays alive may start them.

    Attributes:
        broken: For some twins, why their behaviour no longer proves anything.
    """

    def __init__(
        self, plan: TwinSitePlan, caches: Mapping[str, DiskBlockCache], taps: Mapping[str, int]
    ) -> None:
        self.plan, self._caches, self._taps = plan, caches, taps
        self.machines: dict[str, TwinVm] = {}
        self._links: dict[str, VirtualSwitchLink] = {}
        self.power = TwinPowerDriver(self.machines, self._links)
        self.broken: dict[str, str] = {}
        self._running = ExitStack()

    def start(self) -> None:
        """Power new twins on, and discard any earlier ones. Raises ``Unproven``."""
        self.close()
        enter, plan = self._running.enter_context, self.plan
        self._links |= enter(
            closing(VirtualSwitch(plan.survey.hosts, plan.layout.lans, self._taps))
        ).links
        for name, cache in self._caches.items():
            devices = hardware.devices(plan.machines[name].host, boot_order(cache))
            planned = replace(plan.machines[name], devices=devices)
            self.machines[name] = enter(TwinVm(planned, cache, self._links[name]))

    def close(self) -> None:
        """Discard the twins with all that they have written."""
        self._running.close()

    def check_machines(self) -> None:
        """Add each twin to ``broken`` whose QEMU has ended, or whose disks have failed."""
        for name, machine in self.machines.items():
            cache = machine.cache
            if cache.error is not None:
                self.broken.setdefault(name, str(cache.error))
            elif machine.process.poll() is not None:
                self.broken.setdefault(name, "QEMU has ended")
            elif sum(map(overlay.allocated, machine.overlays)) > cache.limit:
                reason = (
                    f"it wrote more than {cache.limit >> 20} MiB; --twin-limit raises the limit"
                )
                self.broken.setdefault(name, reason)
                with suppress(DriverError):
                    self.power.off(name)

    def check_file_systems(self, runner: CommandRunner) -> None:
        """Add each twin to ``broken`` that met damage which its host's writes may have caused."""
        for name, machine in self.machines.items():
            with suppress(DriverError, Unproven):
                log = runner.run(name, "dmesg -l err,crit,alert,emerg", timeout_s=COMMAND_S).stdout
                damage = find_unexplained_damage(log)
                if damage is not None and machine.cache.changed():
                    self.broken.setdefault(
                        name,
                        "the host changed disk blocks while the twin read them, and the twin's "
                        f"file system is damaged ({clean(damage)}); run the drill again, which "
                        "prefetches these blocks, or allow a snapshot",
                    )

    def describe_disks(self) -> Iterator[str]:
        """Say for each twin how much it read, and how much of that has changed on its host."""
        for name, machine in self.machines.items():
            with suppress(Unproven):  # it is in `broken`
                cache = machine.cache
                changed = sum(key in cache.used for key in cache.changed())
                yield (
                    f"{name}: the twin read {len(cache.used) * CHUNK >> 20} MiB; {changed} of "
                    f"those {len(cache.used)} blocks have changed on the host since"
                )

    @contextmanager
    def watched(self, on_broken: Callable[[str], None]) -> Iterator[None]:
        """Check the machines in the background, and report the first one that breaks."""
        stopped = threading.Event()

        def watch() -> None:
            while not self.broken and not stopped.wait(WATCH_S):
                self.check_machines()
            for name, reason in list(self.broken.items())[:1]:
                on_broken(f"the twin of {name} broke: {reason}")

        thread = threading.Thread(target=watch, name="twin-watch", daemon=True)
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()


@contextmanager
def running_twins(plan: TwinSitePlan, descriptors: Mapping[str, int]) -> Iterator[TwinVmSupervisor]:
    """Fetch the blocks that the last run needed, and power all twins on. Raises ``Unproven``.

    ``descriptors`` has the socket through which each host's disks are read.
    """
    with ExitStack() as stack:
        enter, caches = stack.enter_context, {}
        for name, host in plan.survey.hosts.items():
            reader = relayed_reader(enter(socket.socket(fileno=descriptors[name])), host.disks)
            caches[name] = enter(closing(DiskBlockCache(reader, host.disks, plan.options.limit)))
        pool = ThreadPoolExecutor(len(caches))
        stack.callback(pool.shutdown, wait=False)  # after an interrupt, closing the caches ends it
        list(pool.map(lambda name: _prefetch(plan, name, caches[name]), caches))
        for name, cache in caches.items():
            stack.callback(_store, plan, name, cache)
        taps = enter(uplink.attached(plan.layout))
        enter(substitutes.serving(plan.real, plan.layout))
        twins = enter(closing(TwinVmSupervisor(plan, caches, taps)))
        twins.start()
        yield twins


def _prefetch(plan: TwinSitePlan, name: str, cache: DiskBlockCache) -> None:
    """Fetch the blocks that earlier runs needed, as they are at one moment."""
    options = plan.options
    if options.keep_blocks is not None:
        stored.load_blocks(cache, options.keep_blocks / f"{name}.blocks")
    before = cache.fetched
    cache.prefetch(stored.load_order(cache, options.records / f"{name}.chunks"))
    if cache.fetched > before:
        cache.refresh()


def _store(plan: TwinSitePlan, name: str, cache: DiskBlockCache) -> None:
    """Keep the list of blocks for the next run, including those that only earlier drills read."""
    stored.keep_earlier_order(cache, plan.options.records / f"{name}.chunks")
    if plan.options.keep_blocks is not None:
        with suppress(OSError):  # the next run is then only slower
            stored.save_blocks(cache, plan.options.keep_blocks / f"{name}.blocks")


def find_unexplained_damage(kernel_log: str) -> str | None:
    """Return the first line about a damaged file system whose device had no I/O error.

    Changed blocks are read without an error. An I/O error comes from the drill's fault, as for an
    image on a NAS, so the damage that follows it is a result.
    """
    failed = re.findall(
        r"I/O error(?:, dev| when updating journal superblock for) (dm-\d+|\w+)", kernel_log
    )
    for line in filter(DAMAGED_FILE_SYSTEM.search, kernel_log.splitlines()):
        if not any(re.search(rf"\b{device}\b", line) for device in failed):
            return line
    return None
