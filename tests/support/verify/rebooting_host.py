"""A scripted host that reboots on a virtual clock."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from blackstart.observe.hoststate.updates.software import InstalledSoftware
from blackstart.verify.verification import reboots, updates
from blackstart.verify.verification.current_boot import CurrentBoot
from blackstart.verify.verification.previous_boot import PreviousBoot
from blackstart.verify.verification.reboots import HostObserver
from blackstart.verify.verification.stored_states import HostStateSnapshot, StoredHostRecord
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units
from tests.support.verify.scripted_host import SITE

NOW, SECOND = datetime(2030, 1, 1, tzinfo=UTC), timedelta(seconds=1)
BUDGET_S, STARTUP_S, UNATTENDED_S = 300, 40, 50
SETTLE_S = 30
INVENTORY = Inventory.model_validate(
    SITE | {"nodes": {"nas": {"address": "127.0.0.8", "role": "host", "boot_budget": "300s"}}}
)
A, B = "a.service", "b.service"
PORT = ListeningPorts(listeners={"80/tcp": ListeningPort(program="a", unit=A)})


def host_state(a="active", b="active", ports=PORT, system=(), **more):
    found = {A: unit(a), B: unit(b)}
    result = state(**units(found, **dict(system)) | more, ports=ports or PORT)
    return result if ports else result.model_copy(update={"ports": unknown_fact("ss", "exit 1")})


WELL, UNREAD = host_state(), host_state(ports=None)


def snapshot(found=WELL, boot_id="old", age=timedelta(hours=2)):
    return HostStateSnapshot(at=NOW - age, boot_id=boot_id, state=found)


class Host:
    """The host, its reader and the clock. It is ``age_s`` into the boot ``new``."""

    host, runner, inventory = "nas", None, INVENTORY

    def __init__(self, monkeypatch):
        self.slept_s, self.previous, self.asked, self.reads = 0, PreviousBoot(), [], []
        for name, value in {
            "datetime": SimpleNamespace(now=lambda _: NOW + self.slept_s * SECOND),
            "time": self,
            "read_boot": lambda *_: CurrentBoot("new", NOW - self.age_s * SECOND),
            "read_change_times": lambda *_: None,
            "read_previous_boot": self.read_previous_boot,
            "STARTUP_S": STARTUP_S,
            "UNATTENDED_STARTUP_S": UNATTENDED_S,
            "PAUSE_S": 0,
        }.items():
            monkeypatch.setattr(reboots, name, value)
        monkeypatch.setattr(updates, "read_software", lambda *_: InstalledSoftware())
        monkeypatch.setattr(
            "blackstart.observe.hoststate.diagnosing.boot_causes.read_logs", lambda *_: {}
        )

    def sleep(self, seconds):
        self.slept_s += seconds

    def monotonic(self):
        return self.slept_s

    def read(self, before=None, last=None):
        self.reads.append(last)
        return self.state

    def read_baseline(self, first):
        self.reads.append("again")
        return first

    def hold_refusals(self, _state):
        self.reads.append("held")

    def read_previous_boot(self, _runner, _host, _before, lost, settled_at):
        self.settled_at = settled_at
        self.asked = self.asked or sorted(problem.subject for problem in lost)
        return self.previous

    def observe(self, found, age_s=1000, good=(), latest=snapshot(), **options):  # noqa: B008
        self.state, self.age_s, self.lines = found, age_s, []
        observer = HostObserver(self.inventory, self, report=self.lines.append, **options)
        return observer.observe(
            StoredHostRecord(latest=latest, good=good, services={A: NOW - SECOND})
        )
