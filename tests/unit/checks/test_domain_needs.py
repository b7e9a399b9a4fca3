"""What a domain names is looked for by the real scripts, and ``blackstart look`` records it."""

import re
import struct
from contextlib import nullcontext
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner

from blackstart.drivers.base import CommandResult
from blackstart.drivers.libvirt.domains import collect_domains
from blackstart.model.hypervisors.domain_needs import LibvirtDomainRequirement
from tests.support.checks.host_boots import answers
from tests.support.checks.look_files import Look
from tests.support.vendors.fake_virsh import ANSWERS, INFO, UUID, Host

QEMU = "xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'"


class Rooted(Host):
    """A host with one domain, whose /sys, /etc and /srv are directories of the test."""

    def __init__(self, root: Path, devices: str = "", more: str = "") -> None:
        body = f"<uuid>{UUID}</uuid>{more}<devices>{devices}</devices>"
        xml = f"<domain type='qemu' {QEMU}>\n{body}\n</domain>\n"
        empty = {"net-list": "", "pool-list": "", "domblklist": " Type Device\n"}
        super().__init__(root, ANSWERS | empty | {"dumpxml": xml})

    def run(self, host: str, command: str, **more: Any) -> CommandResult:
        script = re.sub(r"(?<![\w.])/(sys|etc|srv)/", rf"{self.root}/\1/", more.pop("stdin"))
        done = super().run(host, command, stdin=script, **more)
        return CommandResult(done.exit_code, done.stdout.replace(str(self.root), ""), done.stderr)

    def put(self, path: str, content: str | bytes = "") -> None:
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content if isinstance(content, bytes) else f"{content}\n".encode())

    def needs(self) -> tuple[LibvirtDomainRequirement, ...]:
        found = collect_domains(self, "a1").needs
        assert found.value is not None, found.error
        return found.value


def overlay(backing: str, form: str = "qcow2") -> bytes:
    """The header of a qcow2 image, version 2."""
    head = struct.pack(">4sIQI", b"QFI\xfb", 2, 128, len(backing)).ljust(72, b"\0")
    head += struct.pack(">II8s", 0xE2792ACA, len(form), form.encode())
    return head.ljust(128, b"\0") + backing.encode()


def drive(path: str, form: str = "qcow2") -> str:
    return f"<disk type='file'><driver type='{form}'/><source file='{path}'/></disk>"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("top", "below", "there"),
    [("qcow2", "qcow2", [True, True, False]), ("qcow2", "raw", [True, True]), ("raw", "", [True])],
)
def test_backing_file_chain_is_not_followed_past_a_raw_image(
    tmp_path: Path, top: str, below: str, there: list
) -> None:
    """A guest may write what looks like a header into its own raw disk."""
    host = Rooted(tmp_path, drive("/srv/$(exit) *", top))
    host.put("/srv/$(exit) *", overlay("it's old", below))
    host.put("/srv/it's old", overlay("gone"))
    assert [it.exists for it in host.needs()] == there


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("plugged", "address", "there"),
    [
        (0, "", False),
        (1, "", True),
        (1, "<address bus='1' device='9'/>", True),
        (2, "", False),
        (2, "<address bus='1' device='1'/>", True),
    ],
)
def test_passthrough_usb_device_counts_as_missing_if_its_id_matches_none_or_is_ambiguous(
    tmp_path: Path, plugged: int, address: str, there: bool
) -> None:
    source = f"<source><vendor id='0x10c4'/><product id='0xea60'/>{address}</source>"
    host = Rooted(tmp_path, f"<hostdev type='usb'>{source}</hostdev>")
    for number, vendor in enumerate(["1d6b", *["10c4"] * plugged]):
        files = {"idVendor": vendor, "idProduct": "ea60", "busnum": "1", "devnum": str(number)}
        for name, text in files.items():
            host.put(f"/sys/bus/usb/devices/1-{number}/{name}", text)
    assert [it.exists for it in host.needs()] == [there]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("managed", "file", "why"),
    [
        ("yes", "iommu_group", ""),
        ("yes", "vendor", "is in no IOMMU group"),
        ("no", "iommu_group", "is not bound to vfio-pci"),
    ],
)
def test_passthrough_pci_device_is_unavailable_without_an_iommu_group_or_driver(
    tmp_path: Path, managed: str, file: str, why: str
) -> None:
    source = "<source><address domain='0x0000' bus='0x0a' slot='0x00' function='0x1'/></source>"
    host = Rooted(tmp_path, f"<hostdev type='pci' managed='{managed}'>{source}</hostdev>")
    host.put(f"/sys/bus/pci/devices/0000:0a:00.1/{file}")
    assert [(it.exists, it.why) for it in host.needs()] == [(not why, why)]


@pytest.mark.extended
def test_libvirt_bridge_lookup_lists_the_config_files_that_create_or_mention_the_bridge(
    tmp_path: Path,
) -> None:
    host = Rooted(tmp_path, "<interface type='bridge'><source bridge='br-lab'/></interface>")
    host.put("/etc/rc.local", "ip link add br-lab type bridge")
    host.put("/etc/sysconfig/network/ifcfg-br-lab", "STARTMODE='auto'")
    host.put("/etc/libvirt/hooks/qemu", "bridge vlan add dev br-lab vid 5 self")
    host.put("/etc/network/interfaces", "# auto br-lab\nauto br-lab2")
    (need,) = host.needs()
    assert need.made_in == ("/etc/rc.local", "/etc/sysconfig/network/ifcfg-br-lab")
    assert need.named_in == ("/etc/libvirt/hooks/qemu", *need.made_in)


@pytest.mark.extended
def test_vhost_user_socket_lookup_finds_the_systemd_unit_that_creates_its_directory(
    tmp_path: Path,
) -> None:
    source = "<source mode='server' path='/var/run/switch/port1'/>"
    host = Rooted(tmp_path, f"<interface type='vhostuser'>{source}</interface>")
    host.put("/etc/systemd/system/switch.service", "RuntimeDirectory=switch")
    assert [it.named_in for it in host.needs()] == [("/etc/systemd/system/switch.service",)]


@pytest.mark.extended
def test_vlan_commands_in_inactive_libvirt_hooks_are_ignored(tmp_path: Path) -> None:
    host = Rooted(tmp_path)
    for name in ("qemu.bak", "network", "qemu.d/ports"):
        host.put(f"/etc/libvirt/hooks/{name}", "bridge vlan add")
    host.put("/etc/libvirt/hooks/qemu", "# bridge vlan add")
    assert collect_domains(host, "a1").vlan_scripts.value == ("/etc/libvirt/hooks/qemu.d/ports",)


class TestLook:
    """The command, on a host whose guest has lost its base image."""

    PRIVATE = """\
<description>hunter22</description><os><cmdline>hunter22</cmdline><initarg>hunter22</initarg>
<nvram>/srv/granny_VARS.fd</nvram></os><sysinfo><entry name='opt/x'>hunter22</entry></sysinfo>
<qemu:commandline><qemu:arg value='-fw_cfg'/><qemu:arg value='name=hunter22,file=/srv/granny.ign'/>
</qemu:commandline>"""

    @pytest.fixture
    def look(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
        host = Rooted(tmp_path, drive("/srv/granny.qcow2"), self.PRIVATE)
        host.put("dominfo", INFO.replace("web", "granny"))
        host.put("/srv/granny.qcow2", overlay("old-granny-1.qcow2"))
        host.put("/srv/granny_VARS.fd")
        host.put("/srv/granny.ign")
        nodes = "{a1: {address: 192.0.2.11, api: libvirt}, n1: {address: 192.0.2.12, role: nas}}"
        host.put("site.yaml", f"site: home\ndomain: lab.test\nnodes: {nodes}")
        command, site = import_module("blackstart.cli.look"), SimpleNamespace(runner=host)
        monkeypatch.setattr(command, "connect", lambda *_, **__: nullcontext(site))
        monkeypatch.setattr(command, "run", lambda *_, **__: answers())
        words = ("--inventory", f"{tmp_path}/site.yaml", "-o", f"{tmp_path}/host.look", "--check")
        return lambda name, check: CliRunner().invoke(command.look, [name, *words, check])

    @pytest.mark.parametrize(
        ("check", "verdict"), [("images_are_there", "fail"), ("needs_of_domains_are_there", "pass")]
    )
    def test_captured_libvirt_output_reproduces_the_check_verdict_without_private_data(
        self, look: Any, tmp_path: Path, check, verdict
    ) -> None:
        assert look("a1", check).exception is None
        text = (tmp_path / "host.look").read_text()
        assert not re.search("granny|hunter22", text)
        assert ".ign\tthere" in text
        assert Look.read(tmp_path / "host.look").answer()[0] == verdict

    @pytest.mark.parametrize(
        ("host", "check", "said"),
        [
            ("n1", "images_are_there", "nodes with `api: libvirt`, but n1 is not one"),
            ("a1", "every_source_agrees", "more than the data of one host"),
            ("a1", "image_are_there", "images_are_there"),
        ],
    )
    def test_capture_command_rejects_a_check_whose_input_it_cannot_record(
        self, look: Any, host, check, said
    ) -> None:
        assert said in str(look(host, check).exception)
