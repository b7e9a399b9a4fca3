"""The command lines that are built for QEMU and ssh."""

from ipaddress import IPv4Address
from pathlib import Path

import pytest

from blackstart.practice.rack import enter, image, record, ssh
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.image import RackImage
from blackstart.practice.rack.qemu_command import QemuBootFiles, command_line, translation_cache_mib
from blackstart.practice.rack.record import RunningRackRecord
from blackstart.practice.rack.topology import DEMO, PVE, TOPOLOGIES, RackTopology

EMULATOR_MIB = 64  # measured: what QEMU itself takes besides memory and translated code
BUDGET_MIB = 6 * 1024


def words(*, kvm: bool = False) -> list[str]:
    boot = QemuBootFiles(RackImage(Path("/image")), RackDirectory(Path("/home")), "1234", kvm)
    return command_line(PVE.machine("nas1"), boot)


def test_emulated_cpu_omits_features_that_qemu_emulates_incorrectly() -> None:
    assert "cx16=off" in words()[words().index("-cpu") + 1]
    assert words(kvm=True)[words(kvm=True).index("-cpu") + 1] == "host"


def test_tickless_and_high_resolution_timers_are_disabled_only_without_kvm() -> None:
    kernel, other = (words(kvm=kvm)[words(kvm=kvm).index("-append") + 1] for kvm in (False, True))
    assert {"nohz=off", "highres=off"} <= set(kernel.split())
    assert "nohz" not in other


def test_machine_without_kvm_boots_with_one_cpu_and_enables_the_others_in_init() -> None:
    kernel, other = (words(kvm=kvm)[words(kvm=kvm).index("-append") + 1] for kvm in (False, True))
    assert "maxcpus=1" in kernel.split()
    assert "maxcpus" not in other
    init = (Path(image.__file__).parent / "recipe/init").read_text()
    assert 'echo 1 >"$processor"' in init.split("insmod")[0], "else it would keep only one"


def test_qemu_never_writes_to_the_base_image() -> None:
    drives = [word for word in words() if word.startswith("driver=")]
    for drive in drives:
        writable = "read-only=off" in drive
        assert writable == ("node-name=root" in drive or "node-name=data" in drive)
        assert writable == ("driver=qcow2" in drive), "only qcow2 can hold the saved state"
    assert "/image/base.raw" in drives[1]


def test_disks_come_in_the_order_that_the_initramfs_expects() -> None:
    serials = [word.split("serial=")[1] for word in words() if "serial=" in word]
    assert [serial.split(",")[0] for serial in serials] == ["root", "base", "data", "seed"]


@pytest.mark.parametrize("topology", TOPOLOGIES.values(), ids=lambda topology: topology.name)
def test_each_rack_topology_needs_at_most_six_gib_of_memory(topology: RackTopology) -> None:
    needed = sum(
        machine.memory_mib + translation_cache_mib(machine) + EMULATOR_MIB
        for machine in topology.machines
    )
    assert needed <= BUDGET_MIB


@pytest.mark.parametrize(("topology", "mib"), [(PVE, 256), (DEMO, 1024)])
def test_topology_can_enlarge_the_translation_cache(topology: RackTopology, mib: int) -> None:
    boot = QemuBootFiles(RackImage(Path("/image")), RackDirectory(Path("/home")), "1", kvm=False)
    assert f"tcg,thread=multi,tb-size={mib}" in command_line(topology.machine("pve1"), boot)


@pytest.fixture
def outside(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(enter, "nsenter_prefix", list)


def test_ssh_timeouts_are_multiplied_by_the_slowness_factor_of_the_rack_host(
    outside: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = []
    for running in (None, RunningRackRecord("pve", "/clone", "/home", "starting", slowness=6.5)):
        monkeypatch.setattr(record, "read", lambda running=running: running)
        line = ssh.ssh_command_line(
            RackDirectory(Path("/home")), IPv4Address("192.0.2.1"), ["true"]
        )
        found += [word for word in line if word.startswith(("ConnectTimeout", "ServerAliveCount"))]
    assert found == [
        *("ConnectTimeout=10", "ServerAliveCountMax=4"),
        *("ConnectTimeout=65", "ServerAliveCountMax=26"),
    ]


def test_rack_ssh_never_prompts_and_never_accepts_an_unknown_host_key(outside: None) -> None:
    line = " ".join(
        ssh.ssh_command_line(RackDirectory(Path("/home")), IPv4Address("192.0.2.1"), ["true"])
    )
    for needed in (
        "-F none",
        "StrictHostKeyChecking=yes",
        "BatchMode=yes",
        "UserKnownHostsFile=/home/secrets/known_hosts",
        "GlobalKnownHostsFile=none",
        " -T root@192.0.2.1 -- true",
    ):
        assert needed in line


def test_command_for_a_guest_reaches_its_shell_unchanged() -> None:
    guest = next(guest for guest in PVE.guests if guest.kind == "lxc")
    (line,) = ssh.guest_command(guest, ["echo", "'a b'", "&&", "exit 3"])
    assert f"pve-container@{guest.vmid}.service/payload" in line
    assert line.endswith("""sh -c 'echo '"'"'a b'"'"' && exit 3'""")


def test_qemu_gets_one_cpu_instead_of_two_when_the_single_cpu_marker_file_exists(tmp_path):
    boot = QemuBootFiles(RackImage(Path("/image")), RackDirectory(tmp_path), "1234", kvm=False)
    assert "-smp 2 " in " ".join(command_line(PVE.machine("pve1"), boot))
    boot.home.single_cpu_marker.touch()
    assert "-smp 1 " in " ".join(command_line(PVE.machine("pve1"), boot))
