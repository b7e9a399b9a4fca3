"""Guests of a genuine libvirt, as the checks and drills see and change them."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.drills.faults.guest_stop import stop_guest
from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.libvirt.domains import TIMEOUT_S as DOMAINS_S
from blackstart.drivers.libvirt.domains import collect_domains, list_domains, survey_domains
from blackstart.drivers.libvirt.guests import LibvirtGuestDriver
from blackstart.drivers.libvirt.hooks import require_guests_survive_restart
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.changes import StopGuestStep
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.libvirt_guests import QEMU
from blackstart.model.snapshots.readiness import LibvirtDomainDisk
from tests.support.machines.libvirt_guests import IMAGES, ask, domain, mac, set_scene, uuid
from tests.support.machines.libvirtd import libvirt_host, start, virsh
from tests.support.machines.machine import Machine
from tests.support.vendors.libvirt_hook_cases import CASES
from tests.support.vendors.libvirt_recordings import VERSIONS, declared, recorded, site

pytestmark = pytest.mark.integration

OFF, RUNS = (False, False, True), (True, False, True)


@pytest.fixture(scope="module")
def genuine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with libvirt_host(tmp_path_factory.mktemp("libvirt") / "disk") as host:
        set_scene(host)
        yield host


@pytest.fixture(params=["genuine", *VERSIONS])
def host(request: pytest.FixtureRequest, tmp_path: Path) -> CommandRunner:
    """The daemon, or what one of that version said when it was asked the same."""
    if request.param in VERSIONS:
        return recorded(tmp_path, request.param)
    told: CommandRunner = request.getfixturevalue("genuine")
    return told


class TestSeen:
    """What is read of such guests; the same from the recorded answers."""

    def test_domains_are_listed_with_full_name_state_and_autostart(
        self, host: CommandRunner
    ) -> None:
        domains = collect_domains(host, "kvm1").domains
        assert {
            it.name: (it.running, it.autostart, it.persistent) for it in domains.value or ()
        } == {
            "web": (True, True, True),
            "held": RUNS,
            "12": RUNS,
            "fleeting": (True, False, False),
            "Windows 10: old": OFF,
            "größe": OFF,
            "lost": OFF,
        }

    def test_disk_paths_of_all_domains_are_collected(self, host: CommandRunner) -> None:
        def disk(number: int, path: str, there: bool = True, **more: str) -> LibvirtDomainDisk:
            whole = {"domain": uuid(number), "kind": "file", "device": "disk", "target": "vda"}
            return LibvirtDomainDisk(**{**whole, **more}, path=path, exists=there)

        disks = set(collect_domains(host, "kvm1").disks.value or ())
        on_images = {it.model_copy(update={"exists": True}) for it in disks}
        assert on_images == {
            disk(1, f"{IMAGES}/web.qcow2"),
            disk(4, f"{IMAGES}/a dir/my  disk.qcow2"),
            disk(5, f"{IMAGES}/gone.qcow2"),
            disk(6, "vda", kind="network"),
            disk(6, f"{IMAGES}/pool/my vol.qcow2", target="vdb"),
        }

    def test_networks_and_pools_are_listed_with_the_domains_that_use_them(
        self, host: CommandRunner
    ) -> None:
        needed = collect_domains(host, "kvm1").needed.value or ()
        assert {
            (it.kind, it.name): (it.defined, it.autostart, it.active, it.domains) for it in needed
        } == {
            ("network", "my lan"): (True, False, False, (uuid(4),)),
            ("network", "lan2"): (True, True, False, ()),
            ("network", "unused"): (True, False, False, ()),
            ("pool", "a pool"): (True, False, False, (uuid(6),)),
        }

    def test_nics_are_parsed_when_the_network_name_contains_a_space(
        self, host: CommandRunner
    ) -> None:
        seen = {it.name: it.facts for it in survey_domains(host, "kvm1").value or ()}
        config = seen["Windows 10: old"].config.value or {}
        assert {key: text for key, text in config.items() if key.startswith("net")} == {
            "net0": f"virtio={mac(4)},bridge=my lan",
            "net1": f"virtio={mac(5)},bridge=br0",
        }
        assert seen["web"].booted.value is False, "its agent has a channel and is silent"
        assert seen["12"].booted.value is None

    def test_guest_status_is_looked_up_by_domain_name_or_uuid(self, host: CommandRunner) -> None:
        guests = LibvirtGuestDriver(host, declared())
        states = {name: guests.status(name) for name in declared().guests}
        assert states == {
            **dict.fromkeys(("web", "twelve", "fleeting"), "running"),
            "held": "paused",
            "lost": "stopped",
        }
        assert guests.uptime_and_memory("web").memory > 1 << 20

    def test_running_domains_are_listed_with_id_macs_and_transient_flag(
        self, host: CommandRunner
    ) -> None:
        found = {it.name: it for it in running_guests(site(host), "kvm1")}
        assert {name: (it.id, it.cards) for name, it in found.items()} == {
            "web": ("web", (mac(1),)),
            "12": (uuid(3), (mac(3),)),
            "fleeting": ("fleeting", (mac(7),)),
        }
        assert [name for name, it in found.items() if it.transient] == ["fleeting"]

    def test_stopping_or_rebooting_a_transient_domain_is_rejected(
        self, host: CommandRunner
    ) -> None:
        with pytest.raises(Rejected, match="no persistent definition of fleeting"):
            stop_guest("fleeting").changes(site(host))
        with pytest.raises(Rejected, match="the guest is transient"):
            LibvirtGuestDriver(host, declared()).reboot("fleeting", timeout_s=20)
        assert stop_guest("web").changes(site(host)) == (
            StopGuestStep(vmid="web", tool="virsh", mac=mac(1)),
        )


class TestChanged:
    """Stopped, started and rebooted, by the commands of faults and their undo."""

    STOP = StopGuestStep(vmid="web", tool="virsh", mac=mac(1))

    def ok(self, host: Machine, line: str) -> bool:
        return host.run("any", line, timeout_s=60).ok

    def test_undo_restarts_a_stopped_domain(self, genuine: Machine) -> None:
        (undo,) = self.STOP.undo()
        assert self.ok(genuine, self.STOP.possible())
        assert self.ok(genuine, self.STOP.command())
        assert not self.ok(genuine, undo.proof())
        assert self.ok(genuine, undo.command())
        assert self.ok(genuine, undo.proof())

    def test_failed_domain_start_reports_the_libvirt_error(self, genuine: Machine) -> None:
        undone = genuine.run(
            "any", StartGuestStep(vmid="lost", tool="virsh").command(), timeout_s=60
        )
        assert not undone.ok
        assert f"Cannot access storage file '{IMAGES}/gone.qcow2'" in undone.stderr

    def test_reboot_starts_the_domain_again_after_it_shuts_down(self, genuine: Machine) -> None:
        """No system is in the guest that could shut down, so its power is cut meanwhile."""
        guests = LibvirtGuestDriver(genuine, declared())
        genuine.run("any", f"(sleep 2; {QEMU.virsh} destroy web) >/dev/null 2>&1 &", timeout_s=20)
        assert guests.reboot("web", timeout_s=60) == "OK"
        assert guests.uptime_and_memory("web").uptime_s < 60

    def test_guest_is_reported_as_stopped_after_qemu_is_killed(self, genuine: Machine) -> None:
        assert self.ok(genuine, "kill -KILL $(cat /run/libvirt/qemu/web.pid); sleep 1")
        assert LibvirtGuestDriver(genuine, declared()).status("web") == "stopped"
        ask(genuine, "start web")


class TestDaemon:
    """A daemon that hangs, is off, or has not started its guests: never an empty answer."""

    def unknown(self, host: Machine, why: str) -> None:
        with pytest.raises(DriverError, match=why):
            list_domains(host, "kvm1")
        facts = collect_domains(host, "kvm1")
        for seen in (facts.domains, facts.disks, facts.needed):
            assert why in str(seen.error)
        guests = LibvirtGuestDriver(host, declared())
        assert guests.observe()["web"].status.value is None
        assert guests.has_finished_autostart("kvm1", 0.0) is False

    def test_hung_libvirtd_is_reported_as_a_timeout(self, genuine: Machine) -> None:
        daemon = "$(systemctl show --property=MainPID --value libvirtd)"
        assert genuine.run("any", f"kill -STOP {daemon}", timeout_s=10).ok
        began = time.monotonic()
        try:
            facts = collect_domains(genuine, "kvm1")
        finally:
            assert genuine.run("any", f"kill -CONT {daemon}", timeout_s=10).ok
        assert time.monotonic() - began < DOMAINS_S + 5
        assert "no answer within" in str(facts.domains.error)
        assert facts.needed.value is None

    def test_guest_state_is_unknown_while_libvirtd_is_stopped(self, genuine: Machine) -> None:
        assert genuine.run("any", "systemctl stop libvirtd.socket libvirtd", timeout_s=60).ok
        self.unknown(genuine, "failed to connect to the hypervisor")
        assert genuine.run("any", "systemctl start libvirtd", timeout_s=60).ok
        assert LibvirtGuestDriver(genuine, declared()).status("web") == "running"

    def test_only_autostart_domains_run_after_a_host_boot(self, genuine: Machine) -> None:
        """By itself: a question before that must not wake it."""
        genuine.power_cut()
        genuine.boot()
        start(genuine, daemon="libvirtd.socket")
        self.unknown(genuine, "has not started its guests yet")
        assert genuine.run("any", "systemctl start libvirtd", timeout_s=60).ok
        guests = LibvirtGuestDriver(genuine, declared())
        assert guests.has_finished_autostart("kvm1", 0.0) is True
        assert (guests.status("web"), guests.status("held")) == ("running", "stopped")


class TestHooks:
    """libvirt's own verdict on a script beside ours: whether it ran, and whether a guest starts."""

    HOOK = "/etc/libvirt/hooks/qemu"

    @pytest.mark.parametrize(("text", "mode", "state", "does"), CASES)
    def test_reported_hook_script_state_matches_how_libvirt_treats_the_script(
        self, genuine: Machine, text: str | None, mode: str, state: str, does: str
    ) -> None:
        made = f"cat >{self.HOOK} && chmod {mode} {self.HOOK}"
        put = made if text is not None else f"ln -s /nowhere {self.HOOK}"
        line = f"mkdir -p {self.HOOK}.d && rm -f {self.HOOK} /run/hook-ran && {put}"
        assert genuine.run("any", line, stdin=text, timeout_s=10).ok
        # systemd refuses a fifth start within 10 s, unless it forgets those before.
        again = "systemctl reset-failed libvirtd; systemctl restart libvirtd"
        assert genuine.run("any", again, timeout_s=60).ok
        try:
            (seen,) = collect_domains(genuine, "kvm1").hooks.value or ()
            if state == "broken":
                assert LibvirtGuestDriver(genuine, declared()).status("web") == "stopped"
                with pytest.raises(Rejected, match="would stop every guest"):
                    require_guests_survive_restart(genuine, "kvm1")
            began = virsh(genuine, "create /dev/stdin", stdin=domain("hooked", 20))
            ran = genuine.run("any", "grep hooked /run/hook-ran", timeout_s=10).ok
            assert seen.state == state
            assert (began.ok, ran) == (bool(does), does == "runs"), began.stderr
        finally:
            virsh(genuine, "destroy hooked")
            assert genuine.run("any", f"rm {self.HOOK}", timeout_s=10).ok
            virsh(genuine, "start web")
