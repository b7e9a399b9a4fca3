"""New settings of a virtual machine that no twin applies."""

import pytest

from blackstart.copies.twin.guests import survey
from tests.unit.copies.twin.guests.definitions import BRIDGE, config, disk, domain

PASSTHROUGH = "<cpu mode='host-passthrough' check='none'/>"
SKYLAKE = "<cpu mode='custom' check='{}'><model>Skylake-Server</model>{}</cpu>"
AVX = "<feature policy='require' name='avx512f'/>"
FILTERED = BRIDGE.replace("</interface>", "<filterref filter='clean-traffic'/></interface>")


def gpu(bus, more=""):
    return f"<hostdev type='pci'><source><address bus='{bus}'/></source>{more}</hostdev>"


def pending(saved, running):
    lines = ["@@ libvirt web", saved, "@@ running web", f"<domstatus>{running}</domstatus>"]
    return survey.parse(lines, []).vms[0].pending


@pytest.mark.parametrize(
    ("saved", "running", "is_new"),
    [
        (SKYLAKE.format("partial", ""), PASSTHROUGH, True),
        (SKYLAKE.format("partial", AVX), SKYLAKE.format("full", ""), True),
        (SKYLAKE.format("partial", ""), SKYLAKE.format("full", AVX), False),
        ("<cpu mode='host-model'/>", SKYLAKE.format("full", AVX), False),
        (PASSTHROUGH, SKYLAKE.format("full", ""), False),
    ],
)
def test_saved_libvirt_cpu_config_counts_as_unapplied_only_with_a_new_model_or_feature(
    saved, running, is_new
):
    assert pending(domain(more=saved), domain(more=running)) == ("<cpu>",) * is_new


@pytest.mark.parametrize(
    ("saved", "running", "names"),
    [
        (FILTERED, BRIDGE, ("<filterref>",)),
        (FILTERED, FILTERED, ()),
        (gpu(1), "", ("<hostdev>",)),
        (gpu(1), gpu(2), ("<hostdev>",)),
        (gpu(1, "<address slot='5'/>"), gpu(1, "<alias name='a'/><address slot='6'/>"), ()),
        ("", gpu(1), ()),
        (disk("/srv/new.raw"), "", ()),
    ],
)
def test_libvirt_hostdev_or_nic_filter_absent_from_the_running_vm_is_a_pending_change(
    saved, running, names
):
    assert pending(domain(saved), domain(running)) == names


@pytest.mark.parametrize(
    ("changes", "keys"),
    [
        ("cpu: Skylake-Server\nhostpci1: 02:00", ("cpu", "hostpci1")),
        ("cpu: host\nmemory: 128\nballoon: 0\ndelete: hostpci0", ()),
    ],
)
def test_proxmox_parser_reports_only_pending_vm_changes_that_depend_on_host_hardware(changes, keys):
    text = f"{config(cpu='EPYC', hostpci0='01:00')}\n[PENDING]\n{changes}"
    assert survey.parse(["@@ proxmox 100", text], []).vms[0].pending == keys
