"""Containers of a genuine libvirt (``lxc:///system``), as checks and drills see them."""

import time
from collections.abc import Iterator
from dataclasses import replace

import pytest

from blackstart.drills.faults.guest_stop import stop_guest
from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.libvirt.domains import collect_domains, list_domains
from blackstart.drivers.libvirt.guests import LibvirtGuestDriver
from blackstart.errors import Rejected
from blackstart.model.faults.changes import StopGuestStep
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.libvirt_guests import LXC
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts
from tests.support.machines.libvirt_guests import IMAGES, mac, uuid
from tests.support.machines.libvirtd import start
from tests.support.machines.machine import Machine
from tests.support.vendors.libvirt_recordings import site

from .containers import ask, container_host, prepare, set_scene

pytestmark = pytest.mark.integration

BOOT_S = 60.0


def declared() -> Inventory:
    """An inventory with these containers; ``lost`` is declared by its UUID."""
    nodes = {"kvm1": {"address": "192.0.2.11", "api": "libvirt", "libvirt_uri": LXC.uri}}
    guests = {
        name: {"node": "kvm1", "address": f"192.0.2.{60 + number}", "mac": mac(number)}
        for number, name in enumerate(("web", "off", "lost"), start=1)
    }
    guests["lost"]["domain"] = uuid(3)
    whole = {"site": "lab", "domain": "lab.test", "nodes": nodes, "guests": guests}
    return Inventory.model_validate(whole)


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with container_host(tmp_path_factory.mktemp("containers") / "disk") as host:
        set_scene(host)
        yield host


@pytest.fixture
def guests(host: Machine) -> LibvirtGuestDriver:
    return LibvirtGuestDriver(host, declared())


def booted(guests: LibvirtGuestDriver, name: str = "web") -> GuestFacts:
    """Its facts, once its systemd has started everything."""
    deadline = time.monotonic() + BOOT_S
    while True:
        facts = guests.observe()[name]
        if facts.booted.value or time.monotonic() > deadline:
            return facts
        time.sleep(0.2)


class TestSeen:
    """What is read of them."""

    def test_running_container_is_reported_as_booted_with_address_and_rootfs(
        self, host: Machine, guests: LibvirtGuestDriver
    ) -> None:
        first = "$(pgrep --parent $(cat /run/libvirt/lxc/web.pid))"
        line = f"nsenter --net --target {first} ip address add 192.0.2.61/24 dev eth0"
        assert host.run("any", line, timeout_s=20).ok
        facts = booted(guests)
        assert (facts.status.value, facts.onboot.value, facts.booted.value) == (
            *("running", True, True),
        )
        assert facts.interfaces.value == {mac(1): ("192.0.2.61",)}
        assert (facts.config.value or {}).get("rootfs") == f"{IMAGES}/web"

    def test_stopped_container_is_reported_as_not_booted(self, guests: LibvirtGuestDriver) -> None:
        facts = guests.observe()["off"]
        assert (facts.status.value, facts.onboot.value, facts.booted.value) == (
            *("stopped", False, False),
        )
        assert "not running" in str(facts.interfaces.error)

    def test_boot_state_is_unknown_for_a_container_without_systemd(
        self, host: Machine, guests: LibvirtGuestDriver
    ) -> None:
        shell = "<init>/bin/sleep</init><initarg>600</initarg>"
        text = ask(host, "dumpxml --inactive off")
        head, tail = text.split("<init>")[0], text.partition("</initarg>")[2]
        ask(host, "define /dev/stdin", f"{head}{shell}{tail}")
        ask(host, "start off")
        try:
            facts = guests.observe()["off"]
        finally:
            ask(host, "destroy off")
            ask(host, "define /dev/stdin", text)
        assert (facts.status.value, facts.booted.value) == ("running", None)
        assert "cannot tell whether the container has booted" in str(facts.booted.error)

    def test_root_directories_of_containers_are_collected_and_checked_for_existence(
        self, host: Machine
    ) -> None:
        disks = collect_domains(host, "kvm1", LXC).disks.value or ()
        assert {(it.domain, it.path, it.exists) for it in disks if it.target == "/"} == {
            (uuid(1), f"{IMAGES}/web", True),
            (uuid(2), f"{IMAGES}/off", True),
            (uuid(3), f"{IMAGES}/lost", False),
        }

    def test_running_container_reports_plausible_memory_usage(
        self, guests: LibvirtGuestDriver
    ) -> None:
        vitals = guests.uptime_and_memory("web")
        assert vitals.running
        assert 1 << 20 < vitals.memory < 64 << 20

    def test_containers_are_listed_only_on_the_lxc_connection(self, host: Machine) -> None:
        assert len(list_domains(host, "kvm1", LXC)) == 3
        assert list_domains(host, "kvm1") == ()

    def test_running_containers_are_listed_with_id_and_mac(self, host: Machine) -> None:
        (found,) = running_guests(replace(site(host), inventory=declared()), "kvm1")
        assert (found.tool, found.id, found.cards) == ("virsh-lxc", "web", (mac(1),))


class TestChanged:
    """Stopped, started and rebooted, by the commands of faults and their undo."""

    STOP = StopGuestStep(vmid="web", tool="virsh-lxc", mac=mac(1))

    def test_undo_restarts_a_stopped_container(
        self, host: Machine, guests: LibvirtGuestDriver
    ) -> None:
        def ok(line: str) -> bool:
            return host.run("any", line, timeout_s=60).ok

        assert stop_guest("web").changes(replace(site(host), inventory=declared())) == (self.STOP,)
        (undo,) = self.STOP.undo()
        assert ok(self.STOP.possible())
        assert ok(self.STOP.command())
        assert guests.status("web") == "stopped"
        assert not ok(undo.proof())
        assert ok(undo.command())
        assert ok(undo.proof())

    def test_failed_container_start_reports_the_libvirt_error(self, host: Machine) -> None:
        line = StartGuestStep(vmid="lost", tool="virsh-lxc").command()
        undone = host.run("any", line, timeout_s=60)
        assert not undone.ok
        # Then libvirt's own reason: no init path, or what failed in taking it away again.
        assert "Failed to start domain 'lost'" in undone.stderr

    def test_reboot_resets_the_container_uptime(self, guests: LibvirtGuestDriver) -> None:
        booted(guests)
        time.sleep(2)
        before = guests.uptime_and_memory("web").uptime_s
        assert guests.reboot("web", timeout_s=60) == "OK"
        assert guests.uptime_and_memory("web").uptime_s < before
        assert booted(guests).booted.value

    def test_rebooting_a_stopped_container_is_rejected(self, guests: LibvirtGuestDriver) -> None:
        with pytest.raises(Rejected, match="reboot failed"):
            guests.reboot("off", timeout_s=30)

    def test_only_autostart_containers_run_after_a_host_boot(
        self, host: Machine, guests: LibvirtGuestDriver
    ) -> None:
        """By itself: a question before that must not wake libvirt."""
        host.power_cut()
        host.boot()
        prepare(host)
        start(host, daemon="libvirtd.socket")
        assert "has not started its guests yet" in str(guests.observe()["web"].status.error)
        assert host.run("any", "systemctl start libvirtd", timeout_s=60).ok
        assert guests.has_finished_autostart("kvm1", 0.0) is True
        assert (guests.status("web"), guests.status("off")) == ("running", "stopped")
