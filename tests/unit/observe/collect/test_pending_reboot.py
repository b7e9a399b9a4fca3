"""The real script finds the updates that await a reboot, in a tree that imitates a host."""

import os
from dataclasses import replace

import pytest

from blackstart.observe.collect import pending_reboot
from tests.support.common.files import write
from tests.support.hosts.local_runner import LocalRunner, tool

RUNNING, NEWER = os.uname().release, "99.1.0-1-pve"
MARKER, PIN = "run/reboot-required", "etc/kernel/proxmox-boot-pin"
KERNELS = {f"boot/vmlinuz-{release}": "x" for release in (RUNNING, NEWER)}


@pytest.fixture
def read(tmp_path, monkeypatch):
    def read_host(files, container=""):
        for path, text in files.items():
            write(tmp_path, path, text)
        sections = []
        for section in pending_reboot.SECTIONS:
            line = section.line.replace("${container_type?}", container)
            for directory in ("/boot/", "/etc/", "/run/"):
                line = line.replace(directory, f"{tmp_path}{directory}")
            sections.append(replace(section, line=line))
        monkeypatch.setattr(pending_reboot, "SECTIONS", sections)
        return pending_reboot.read_pending_reboot(LocalRunner(tmp_path), "here")

    return read_host


@pytest.mark.parametrize(
    ("files", "container", "reasons"),
    [
        ({f"boot/vmlinuz-{RUNNING}": "x"}, "", ""),
        (KERNELS, "", f"kernel {NEWER}"),
        (KERNELS, "lxc", ""),
        (KERNELS | {PIN: f"{RUNNING}\n"}, "", ""),
        (
            KERNELS | {"boot/grub/grub.cfg": f'set default="a>gnulinux-{RUNNING}-advanced"\n'},
            "",
            "",
        ),
        ({MARKER: ""}, "lxc", "/run/reboot-required"),
    ],
    ids=["up to date", "kernel without a marker", "container", "pin", "GRUB's default", "marker"],
)
def test_reasons(read, files, container, reasons):
    assert read(files, container).describe() == reasons


def test_marker_is_known_by_the_versions_of_its_packages(read, tmp_path):
    tool(tmp_path, "dpkg-query", 'shift 4; printf "package %s 2.36\\n" "$@"')
    pending = read({MARKER: "", f"{MARKER}.pkgs": "libc6\nlibc6\n"})
    assert (pending.packages, pending.has_marker) == (("libc6 2.36",), False)


def test_core_package_that_dnf_has_installed_since_the_boot(read, tmp_path):
    tool(tmp_path, "dnf", "exit 1")
    rows = "9999999999 package glibc 2.34-1\n1 package systemd 252-1\npackage dbus is not installed"
    tool(tmp_path, "rpm", f"echo '{rows}'")
    assert read({}).packages == ("glibc 2.34-1",)
