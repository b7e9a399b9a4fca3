"""A NAS drill lets automounts go idle, and reads them only after the outage."""

from dataclasses import dataclass, field, replace
from types import SimpleNamespace

from blackstart.drills.engine.measurements.automounts import (
    AutomountProbeSuspender,
    wait_until_idle,
)
from blackstart.drills.faults.nas import block_ports_on_nas
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.drivers.time import SystemClock
from blackstart.model.hosts.client_mounts import READ_TABLE
from blackstart.observe.probes.mount import MountProbe
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.common.timing import until
from tests.support.drills.fault_families import shared_site
from tests.support.sites.simulated import site_of


@dataclass
class Client:
    """A client whose share ``media`` is an automount, which every read keeps mounted."""

    site: SiteDrivers
    idle_timeout_s: int
    reads: list[float] = field(default_factory=list)
    is_blocked: bool = False

    def run(self, host: str, command: str, **_: object) -> CommandResult:
        now = self.site.clock.monotonic()
        if command == READ_TABLE:
            table = f"systemd-1 /mnt/media autofs timeout={self.idle_timeout_s} 0 0\n"
            if self.reads and now < self.reads[-1] + self.idle_timeout_s:
                table += "nas1:/srv/media /mnt/media nfs vers=3,soft,timeo=1000,retrans=2 0 0\n"
            return CommandResult(0, table, "")
        if "stat -f" in command:
            self.reads.append(now)
            return CommandResult(137, "", "") if self.is_blocked else CommandResult(0, "nfs\n", "")
        return CommandResult(int(self.is_blocked), "", "")  # the test that no rule is in place

    def forget(self, host: str) -> None:
        """There is no connection."""


def site_with_automount(idle_timeout_s: int) -> tuple[SiteDrivers, Client]:
    site = site_of(SimulatedSiteState(shared_site()))
    client = Client(site, idle_timeout_s)
    return replace(site, runner=client), client


def test_timeout_of_an_idle_automount_is_read_by_mounting_it() -> None:
    site, _ = site_with_automount(20)
    requirement = block_ports_on_nas("nas1").real_event(site).requirements[0]
    assert (requirement.value, requirement.tests) == (
        360,
        "the timeout of the soft mount media on a2 (5m)",
    )


def test_drill_waits_for_the_automount_to_go_idle() -> None:
    site, client = site_with_automount(20)
    notes: list[str] = []
    wait_until_idle(site, block_ports_on_nas("nas1").plan(site), notes.append)
    assert 20 <= site.clock.monotonic() - client.reads[-1] <= 22
    assert notes == ["waiting up to 35s for automounts to go idle: media"]


def test_drill_reports_an_automount_with_a_long_idle_timeout_instead_of_waiting() -> None:
    site, client = site_with_automount(600)
    notes: list[str] = []
    wait_until_idle(site, block_ports_on_nas("nas1").plan(site), notes.append)
    assert site.clock.monotonic() == client.reads[-1]
    assert notes == [
        "these automounts are still mounted, so the outage may not find them idle: media"
    ]


def test_only_automount_is_read_once_during_the_outage() -> None:
    site, client = site_with_automount(20)
    fault = block_ports_on_nas("nas1")
    plan = fault.plan(site)
    client.reads, client.is_blocked = [], True
    assert fault.prove_active(site, plan).holds
    assert fault.prove_lasting(site, plan).holds
    client.is_blocked = False
    assert "undone early" in fault.prove_lasting(site, plan).detail
    assert len(client.reads) == 1


def test_automount_is_not_read_if_another_mount_proves_the_outage() -> None:
    site, client = site_with_automount(20)
    media = site.inventory.mounts["media"]
    mounts = {"other": media.model_copy(update={"path": "/mnt/other"}), "media": media}
    site = replace(site, inventory=site.inventory.model_copy(update={"mounts": mounts}))
    plan = block_ports_on_nas("nas1").plan(site)
    client.is_blocked = True
    assert block_ports_on_nas("nas1").prove_active(site, plan).detail.count("mount/") == 1
    assert "mount/other" in block_ports_on_nas("nas1").prove_active(site, plan).detail


async def test_probes_read_the_automount_only_after_the_outage() -> None:
    site, client = site_with_automount(20)
    plan = block_ports_on_nas("nas1").plan(site)
    probe = MountProbe("mount media", "mount/media", client, "a2", "/mnt/media", 1, None)
    session = ProbeRunner([probe], SystemClock(), 20)
    probes, log = SimpleNamespace(session=session), SimpleNamespace(note=print)
    drill = SimpleNamespace(site=site, plan=plan, probes=probes, log=log)
    automounts, client.reads = AutomountProbeSuspender(drill), []
    automounts.after_baselines()
    session.start()
    try:
        await until(lambda: session.held("mount/media") is not None, 20)
        automounts.on_injected()
        await until(lambda: session.held("mount/media") is None, 20)
        assert client.reads == []
        automounts.on_reverted()
        await until(lambda: session.held("mount/media") is not None, 20)
        assert client.reads
    finally:
        session.stop()
