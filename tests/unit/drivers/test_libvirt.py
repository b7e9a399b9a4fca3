"""Guests of libvirt, on answers as virsh gives them, through the real shell."""

import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.libvirt.domains import collect_domains
from blackstart.drivers.libvirt.guests import LibvirtGuestDriver, disk_config_key
from blackstart.errors import Rejected, TimedOut
from blackstart.model.faults.changes import StopGuestStep
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.hypervisors.guest_volumes import volumes_opened_at_start
from blackstart.model.snapshots.facts import GuestFacts
from tests.support.hosts.scripted_runner import scripted
from tests.support.vendors.fake_virsh import (
    AGENT_SILENT,
    ANSWERS,
    CARDS,
    INFO,
    MAC,
    NO_AGENT,
    UUID,
    Host,
    site,
)

ODD = "8f2c1111-2222-4333-8444-555566667778"
CONTAINER = """\
<domain type='lxc'>
  <devices>
    <filesystem type='mount'>
      <source dir='/srv/web'/>
      <target dir='/'/>
    </filesystem>
    <filesystem type='file'>
      <source file='/mnt/nas/vms/my web.raw'/>
      <target dir='/srv/data'/>
    </filesystem>
    <filesystem type='ram'>
      <source usage='1024'/>
      <target dir='/tmp'/>
    </filesystem>
  </devices>
</domain>
"""


@pytest.fixture
def host(tmp_path: Path) -> Host:
    return Host(tmp_path, ANSWERS)


def seen(host: Host, **guest: Any) -> GuestFacts:
    return LibvirtGuestDriver(host, site(**guest)).observe()["web"]


class TestFacts:
    """What is seen of a guest, and what is not known."""

    def test_a_guest_that_is_well(self, host: Host) -> None:
        facts = seen(host)
        assert (facts.node.value, facts.status.value) == ("kvm1", "running")
        assert (facts.onboot.value, facts.booted.value) == (True, True)
        assert facts.interfaces.value == {MAC: ("192.0.2.61",)}
        assert facts.config.value is not None
        assert nic_macs(facts.config.value) == (MAC, "52:54:00:aa:bb:cd")
        assert [
            (it.key, it.volid, it.cdrom) for it in volumes_opened_at_start(facts.config.value)
        ] == [
            ("scsi1", "/srv/iso/debian.iso", True),
            ("virtio0", "/var/lib/libvirt/images/my web.qcow2", False),
        ]

    def test_a_container_has_directories_in_place_of_disks(self, host: Host) -> None:
        (host.root / "dumpxml").write_text(CONTAINER)
        inventory = site()
        node = inventory.nodes["kvm1"].model_copy(update={"libvirt_uri": "lxc:///system"})
        inventory = inventory.model_copy(update={"nodes": {"kvm1": node}})
        config = LibvirtGuestDriver(host, inventory).observe()["web"].config.value or {}
        assert [(it.key, it.volid) for it in volumes_opened_at_start(config)] == [
            ("mp0", "/mnt/nas/vms/my web.raw"),
            ("rootfs", "/srv/web"),
        ]

    @pytest.mark.parametrize("domain", ["web", UUID])
    def test_it_is_asked_for_by_its_name_or_uuid(self, host: Host, domain: str) -> None:
        seen(host, **({} if domain == "web" else {"domain": domain}))
        assert f"dominfo {domain}" in host.asked

    def test_one_that_is_off_and_stays_off(self, host: Host) -> None:
        off = INFO.replace("running", "shut off").replace("enable", "disable")
        (host.root / "dominfo").write_text(off)
        (host.root / "qemu-agent-command.error").write_text("error: domain is not running")
        facts = seen(host)
        assert (facts.status.value, facts.onboot.value, facts.booted.value) == (
            *("stopped", False, False),
        )

    def test_one_that_has_just_started(self, host: Host) -> None:
        """Of a container virsh tells everything but the security label then, and fails."""
        (host.root / "dominfo.fails").touch()
        assert (seen(host).status.value, seen(host).onboot.value) == ("running", True)

    def test_one_that_is_paused_is_neither(self, host: Host) -> None:
        (host.root / "dominfo").write_text(INFO.replace("running", "paused"))
        assert seen(host).status.value == "paused"

    @pytest.mark.parametrize(("said", "booted"), [(AGENT_SILENT, False), (NO_AGENT, None)])
    def test_a_silent_agent_has_not_booted_and_none_tells_nothing(
        self, host: Host, said: str, booted: bool | None
    ) -> None:
        (host.root / "qemu-agent-command.error").write_text(said)
        facts = seen(host)
        assert facts.booted.value is booted
        assert "QEMU guest agent" in str(facts.interfaces.error)

    @pytest.mark.parametrize("said", ["", "[]", "{", '{"return":[1]}'])
    def test_an_answer_that_is_none(self, host: Host, said: str) -> None:
        (host.root / "qemu-agent-command").write_text(said)
        facts = seen(host)
        assert (facts.booted.value, facts.interfaces.value) == (None, None)

    def test_a_domain_that_is_not_there(self, host: Host) -> None:
        for name in ANSWERS:
            (host.root / f"{name}.error").write_text("error: failed to get domain 'web'")
        facts = seen(host)
        assert {getattr(facts, name).value for name in GuestFacts.model_fields} == {None}
        assert "failed to get domain 'web'" in str(facts.node.error)

    def test_libvirt_is_not_woken(self, host: Host) -> None:
        """Its first start after a boot starts the guests."""
        host.program("systemctl", "exit 3")
        facts = seen(host)
        assert "has not started its guests yet" in str(facts.status.error)
        assert host.asked == []
        (host.root / "qemu").mkdir()
        (host.root / "qemu/autostarted").touch()
        assert seen(host).status.value == "running"


class TestControl:
    """State, age, and a reboot."""

    def test_its_process_has_its_age_and_memory(self, host: Host) -> None:
        (host.root / "qemu").mkdir()
        (host.root / "qemu/web.pid").write_text("4242\n")
        control = LibvirtGuestDriver(host, site())
        vitals = control.uptime_and_memory("web")
        assert (vitals.running, vitals.uptime_s, vitals.memory) == (True, 321.0, 1 << 30)
        assert control.status("web") == "running"

    def test_one_that_is_off_has_none(self, host: Host) -> None:
        (host.root / "dominfo").write_text(INFO.replace("running", "shut off"))
        control = LibvirtGuestDriver(host, site())
        assert (control.status("web"), control.uptime_and_memory("web").running) == (
            "stopped",
            False,
        )

    def test_what_cannot_be_seen_is_an_error(self, host: Host) -> None:
        control = LibvirtGuestDriver(host, site())
        with pytest.raises(Rejected, match="its process was not found"):
            control.uptime_and_memory("web")
        (host.root / "dominfo.error").write_text("error: failed to get domain 'web'")
        with pytest.raises(Rejected, match="failed to get domain"):
            control.status("web")
        with pytest.raises(Rejected, match="has no libvirt guest"):
            control.status("box")

    def test_a_reboot_is_a_shutdown_and_a_start(self, host: Host) -> None:
        host.program("systemd-run", 'while [ "${1#--}" != "$1" ]; do shift; done; exec "$@"')
        (host.root / "domstate").write_text("shut off\n")
        (host.root / "shutdown").touch()
        (host.root / "start").touch()
        assert LibvirtGuestDriver(host, site()).reboot("web", timeout_s=20) == "OK"
        assert host.asked == ["dominfo web", "shutdown web", "domstate web", "start web"]

    def test_one_that_fails_says_why(self, host: Host) -> None:
        host.program("systemd-run", "exit 1")
        host.program("journalctl", "echo error: Cannot access storage file")
        with pytest.raises(Rejected, match="reboot failed: error: Cannot access storage file"):
            LibvirtGuestDriver(host, site()).reboot("web", timeout_s=20)

    def test_one_that_does_not_shut_down_ends_in_time(self, host: Host) -> None:
        host.program("systemd-run", "exec sleep 20")
        with pytest.raises(TimedOut):
            LibvirtGuestDriver(host, site()).reboot("web", timeout_s=0.3)

    @pytest.mark.parametrize(
        ("since", "units", "error", "finished"),
        [
            (0.0, "inactive", None, True),
            (1e12, "inactive", None, False),
            (0.0, "activating", None, False),
            (0.0, "inactive", "error: failed to connect to the hypervisor", False),
        ],
    )
    def test_whether_a_node_has_started_its_guests(
        self, host: Host, since: float, units: str, error: str | None, finished: bool
    ) -> None:
        (host.root / "units").write_text(units)
        if error:
            (host.root / "list.error").write_text(error)
        assert LibvirtGuestDriver(host, site()).has_finished_autostart("kvm1", since) is finished


class TestFaults:
    """What stops and starts a guest, only where it has the card; and who runs."""

    START = StartGuestStep(vmid="web", tool="virsh", mac=MAC)

    def ok(self, host: Host, line: str) -> bool:
        return host.run("kvm1", line, timeout_s=30).ok

    def test_the_domain_with_the_card(self, host: Host) -> None:
        stop = StopGuestStep(vmid="web", tool="virsh", mac=MAC)
        (host.root / "destroy").touch()
        assert self.ok(host, stop.possible())
        assert self.ok(host, stop.command())
        assert "destroy web" in host.asked
        assert stop.undo() == (self.START,)
        assert self.ok(host, self.START.proof())

    def test_another_one_of_that_name_is_left_alone(self, host: Host) -> None:
        (host.root / "domiflist").write_text(CARDS.replace(MAC, "52:54:00:00:00:01"))
        assert not self.ok(host, StopGuestStep(vmid="web", tool="virsh", mac=MAC).command())
        assert self.ok(host, self.START.command()), "its own guest is deleted"
        assert not {"destroy web", "start web"} & {*host.asked}

    def test_without_libvirt_nothing_is_proven(self, host: Host) -> None:
        for name in ANSWERS:
            (host.root / f"{name}.error").write_text("error: failed to connect to the hypervisor")
        assert not self.ok(host, self.START.proof())

    def test_those_that_run_are_listed_by_names_that_a_shell_takes(self, host: Host) -> None:
        (host.root / "list").write_text(f"{UUID}\n{ODD}\n\n")
        host.program(
            "virsh",
            f"shift 2; [ $2 != {ODD} ] || [ $1 != domname ] || exec echo Windows 10\n"
            f"cat {host.root}/$1",
        )
        found = running_guests(replace(scripted({})[0], inventory=site(), runner=host), "kvm1")
        assert [(it.id, it.name) for it in found] == [("web", "web"), (ODD, "Windows 10")]
        assert found[0].ids == ("web", UUID)
        assert found[0].start == self.START


@pytest.mark.parametrize(
    ("target", "key"),
    [("vda", "virtio0"), ("vdc", "virtio2"), ("sdaa", "scsi26"), ("hdb", "ide1"), ("fda", "fda")],
)
def test_disks_have_the_names_that_configurations_use(target: str, key: str) -> None:
    assert disk_config_key(target) == key


NODE = f"""\
<node>
  <domain type='test'>
    <name>web</name><uuid>{UUID}</uuid><memory>2097152</memory><vcpu>1</vcpu>
    <os><type>hvm</type></os>
    <devices>
      <disk type='file' device='disk'>
        <source file='/var/lib/libvirt/images/web.qcow2'/><target dev='vda' bus='virtio'/>
      </disk>
      <interface type='bridge'>
        <mac address='{MAC}'/><source bridge='br0'/><model type='virtio'/>
      </interface>
    </devices>
  </domain>
</node>
"""


def test_a_real_virsh_is_understood(host: Host) -> None:
    """libvirt's own test driver, which needs no daemon."""
    virsh = shutil.which("virsh")
    if virsh is None:
        pytest.skip("virsh is not installed (libvirt-clients)")
    (host.root / "node.xml").write_text(NODE)
    host.program("virsh", f'shift 2; exec {virsh} --connect test://{host.root}/node.xml "$@"')
    facts = seen(host)
    assert (facts.status.value, facts.onboot.value) == ("running", False)
    assert facts.config.value == {
        "name": "web",
        "net0": f"virtio={MAC},bridge=br0",
        "virtio0": "/var/lib/libvirt/images/web.qcow2",
    }
    told = collect_domains(host, "kvm1")
    assert [(it.name, it.uuid, it.autostart) for it in told.domains.value or ()] == [
        ("web", UUID, False)
    ]
    assert [it.path for it in told.disks.value or ()] == ["/var/lib/libvirt/images/web.qcow2"]
