"""A scripted site for faults that import MAAS boot images."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.image_sync import MIB, sync_maas_images
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.hosts.memory_output import kernel
from tests.support.hosts.scripted_runner import Rule, Scripted
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of


@dataclass
class Images:
    """A MAAS that says what a test says."""

    runs: bool = False
    lacking: tuple[str, ...] = ()
    error: DriverError | None = None
    begun: int = 7
    asked: list[str] = field(default_factory=list)

    def _ask(self, what: str) -> None:
        self.asked.append(what)
        if self.error is not None:
            raise self.error

    def start_import(self) -> None:
        self._ask("start")

    def stop_import(self) -> None:
        self._ask("stop")

    def is_importing(self) -> bool:
        self._ask("importing")
        return self.runs

    def last_import_id(self) -> int:
        self._ask("last import")
        return self.begun

    def incomplete_images(self) -> tuple[str, ...]:
        self._ask("incomplete")
        return self.lacking


@dataclass
class Memory:
    """A hypervisor's API: memory of the guest in MiB, the last for ever; ``None`` is off."""

    mib: Iterator[int | DriverError | None]
    last: int | DriverError | None = 300

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        self.last = next(self.mib, self.last)
        if isinstance(self.last, DriverError):
            raise self.last
        return GuestRuntimeStatus(
            running=self.last is not None, uptime_s=9.0, memory=(self.last or 0) * MIB
        )


def inventory(guest: str = "dns1") -> Inventory:
    return small_site(
        maas={"url": "https://10.0.0.101:5443/MAAS", "key": "env:KEY", "guest": guest}
    )


def rules(**changes: Rule) -> dict[str, Rule]:
    known: dict[str, Rule] = {
        "MainPID": "-1000\n",
        "qm list": "qm 101\nqm 102\n",
        "/dev/kmsg": kernel(newest=400),
        "qm status": 0,
    }
    names = {"sshd": "MainPID", "guests": "qm list", "kmsg": "/dev/kmsg", "running": "qm status"}
    return known | {names[name]: rule for name, rule in changes.items()}


@dataclass
class Bench:
    """A site with a scripted hypervisor, MAAS and memory."""

    site: SiteDrivers
    shell: Scripted
    images: Images
    memory: Memory

    def plan(self) -> FaultPlan:
        plan = sync_maas_images("dns1").plan(self.site)
        return replace(plan, deadman=DeadManTimer("one", "a1", 90))


def bench(*mib: int | DriverError | None, **changes: Rule) -> Bench:
    shell, images, memory = Scripted(rules(**changes)), Images(), Memory(iter(mib))
    site = replace(
        site_of(SimulatedSiteState(inventory())),
        runner=shell,
        guests=memory,  # type: ignore[arg-type]
        images=images,
    )
    return Bench(site, shell, images, memory)
