"""The version ordering, compared with dpkg and rpm."""

import shutil
import subprocess
from itertools import pairwise

import pytest

from blackstart.model.hosts.boot import KernelReleases
from blackstart.model.hosts.next_kernel import next_kernel
from blackstart.model.values.observed import Observed
from blackstart.model.values.versions import (
    is_version_at_least,
    kernel_key,
    version_series,
    version_sort_key,
)
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import HostState, OsVersion

PACKAGES = [
    *("0.9", "1.0~~", "1.0~rc1", "1.0~rc2", "1.0~rc10", "1.0", "1.0-1~bpo12+1", "1.0-1"),
    *("1.0-1+deb12u2", "1.0-1+deb12u10", "1.0-2", "1.0-10", "1.0a", "1.0+dfsg-1", "1.0.1"),
    *("1.9", "1.10", "2.8.2", "2.8.10", "20240101", "1:0.1", "2:0.1", "10:0.1"),
]
RPM_ONLY = ["1.0-9.el8", "1.0-9.el8_2", "1.0-9.el8_10", "1.0-9.1.el8", "1.0^git1-1", "1.0.1-1"]
KERNELS = [
    ("4.18.0-553.el8_10.x86_64", "4.18.0-553.5.1.el8_10.x86_64"),
    ("4.18.0-553.el8_10", "4.18.0-553.5.1.el8_10"),
    ("5.14.0-70.el9.x86_64", "5.14.0-70.13.1.el9_0.x86_64"),
    ("6.1.0-9-amd64", "6.1.0-10-amd64"),
    ("6.1.0-40-cloud-amd64", "6.1.0-41-amd64"),
    ("6.9.12-amd64", "6.10.1-amd64"),
    ("6.10-rc7-amd64", "6.10-amd64"),
    ("6.10.0-rc7", "6.10.0"),
    ("6.10.0.old", "6.10.0"),
    ("6.8.12-9-pve", "6.8.12-10-pve"),
    ("6.12.43+deb13-amd64", "6.12.43+deb13+1-amd64"),
    ("0-rescue-0123", "5.14.0-70.el9.x86_64"),
]


@pytest.mark.parametrize("ascending", [PACKAGES, RPM_ONLY])
def test_package_version_strings_sort_from_oldest_to_newest(ascending):
    assert all(version_sort_key(a) < version_sort_key(b) for a, b in pairwise(ascending))


@pytest.mark.skipif(not shutil.which("dpkg"), reason="needs dpkg")
def test_version_order_agrees_with_dpkg():
    for older, newer in pairwise(sorted(PACKAGES, key=version_sort_key)):
        subprocess.run(["dpkg", "--compare-versions", older, "lt", newer], check=True)


@pytest.mark.skipif(not shutil.which("rpm"), reason="needs rpm")
@pytest.mark.parametrize("versions", [PACKAGES, RPM_ONLY])
def test_version_order_agrees_with_rpm(versions):
    pairs = list(pairwise(sorted(versions, key=version_sort_key)))
    query = " ".join(f'%{{lua:print(rpm.vercmp("{a}", "{b}"))}}' for a, b in pairs)
    output = subprocess.check_output(["rpm", "--eval", query], text=True)
    assert output.split() == ["-1"] * len(pairs)


@pytest.mark.parametrize(("older", "newer"), KERNELS)
def test_newer_of_two_installed_kernels_is_predicted_to_boot_next(older, newer):
    assert kernel_key(older) < kernel_key(newer)
    kernels = KernelReleases.model_construct(running=older, images=(older, newer), pinned="")
    assert next_kernel(kernels) == newer


@pytest.mark.parametrize(("older", "newer"), KERNELS)
def test_installed_kernel_is_reported_as_awaiting_a_reboot_only_if_newer_than_the_running_one(
    older, newer
):
    def state(running, *installed):
        system = OsVersion(kernel=running, boot_id="1", kernels=(running, *installed))
        return HostState(system=Observed(source="test", value=system))

    assert compare(state(older), state(older, newer)).waiting_kernel == newer
    assert compare(state(newer), state(newer, older)).waiting_kernel == ""


@pytest.mark.parametrize(
    ("version", "minimum", "expected"),
    [
        ("2.10.0", "2.8.1", True),
        ("2.8.0", "2.8.1", False),
        ("", "2.8.1", False),
        ("5:28.5.2-1~debian.12~bookworm", "29", False),
        ("5:29.0.0~rc.1-1~debian.12~bookworm", "29", True),
        ("1.7.28-1~debian.12~bookworm", "1.7.28-2", False),
        ("1.7.28-2~debian.12~bookworm", "1.7.28-2", True),
    ],
)
def test_minimum_version_comparison_ignores_the_epoch_and_accepts_prereleases(
    version, minimum, expected
):
    assert is_version_at_least(version, minimum) is expected


def test_major_and_minor_version_are_extracted_without_the_debian_epoch():
    assert version_series("1:10.11.6-2", 2) == (10, 11)
