"""The boot of a virtual machine is judged from its counters, and from its screen if in doubt."""

import base64
import zlib
from fnmatch import fnmatchcase
from pathlib import Path

import pytest

from blackstart.observe.hoststate.comparing.compare import compare, without_variation
from blackstart.observe.hoststate.guests.model import RecognisedConsoleScreen
from blackstart.observe.hoststate.guests.png import to_ppm
from blackstart.observe.hoststate.guests.screenshots import (
    needs_screenshot,
    read_screen,
    with_screen,
)
from tests.support.states.hypervisor_states import (
    BIOS,
    BOOTED,
    INITRAMFS,
    PXE,
    node,
    outcome,
    rebooted,
    vm,
)

SCREENS = Path(__file__).with_name("screens")
AGENT, ADDRESS = {"agent": True}, {"addresses": ("192.0.2.22",)}
NO_NIC, NO_WRITES = {"frames": None, "nic_driver": False}, {"written_bytes": 0}
READ_ONLY, DISKLESS = BOOTED | NO_WRITES, BOOTED | NO_WRITES | {"read_bytes": 0}
LOGIN = RecognisedConsoleScreen(has_login_prompt=True)


def showing(activity, line, **fields):
    return vm(activity, screen=RecognisedConsoleScreen(line=line), **fields)


BOOTS = {
    "healthy": (BOOTED, vm(), "ok"),
    "read-only root": (READ_ONLY, vm(READ_ONLY), "ok"),
    "few writes": (BOOTED, vm(BOOTED | {"written_bytes": 12_288}), "ok"),
    "passed-through NIC": (BOOTED | NO_NIC, vm(BOOTED | NO_NIC), "ok"),
    "another NIC model": (BOOTED, vm(BOOTED | {"nic_driver": False}, process="9@9"), "ok"),
    "reset into GRUB": (BOOTED, showing(BOOTED | {"nic_driver": False}, "grub>"), "final lost: *"),
    "network boot": (DISKLESS, vm(DISKLESS), "ok"),
    "managed save": (BOOTED, vm(BIOS | {"resumed": True}), "ok"),
    "quiet, answers ARP": (
        BOOTED | ADDRESS,
        vm(READ_ONLY | ADDRESS, screen=RecognisedConsoleScreen()),
        "ok",
    ),
    "quiet, login prompt": (BOOTED, vm(READ_ONLY, screen=LOGIN), "ok"),
    "quiet, no evidence": (BOOTED, vm(READ_ONLY), "unread: *not written*"),
    "no NIC, no writes": (READ_ONLY | NO_NIC, vm(READ_ONLY | NO_NIC), "final unread: *no sign*"),
    "monitor is busy": (BOOTED | NO_NIC, vm({}), "unread: *"),
    "BIOS": (BOOTED, vm(BIOS), "lost: the virtual machine nas (101) runs, but has not booted*"),
    "BIOS, just started": (BOOTED, vm(BIOS, age_s=20), "pending: *"),
    "BIOS, no NIC": (READ_ONLY | NO_NIC, vm(BIOS | NO_NIC), "lost: *not loaded a kernel*"),
    "BIOS error": (BOOTED, showing(BIOS, "No bootable device"), "final lost: *nothing to boot*"),
    "BIOS error as before": (BIOS, showing(BIOS, "No bootable device"), "final unread: *shows*"),
    "PXE loop": (READ_ONLY, vm(PXE), "lost: *not loaded a kernel*"),
    "PXE with a lease": (
        BOOTED | ADDRESS,
        vm(PXE | ADDRESS, screen=RecognisedConsoleScreen()),
        "lost: *",
    ),
    "PXE screen": (BOOTED, showing(PXE, "Start PXE over IPv4"), "lost: *from the network*"),
    "PXE server is late": (DISKLESS, showing(PXE, "No bootable device"), "lost: *"),
    "GRUB after PXE": (BOOTED, vm(PXE | {"read_bytes": 5 << 20}), "lost: *no driver*"),
    "initramfs": (BOOTED, vm(INITRAMFS), "lost: *no network frame*"),
    "slow kernel": (BOOTED, vm(INITRAMFS, age_s=150), "pending: *"),
    "initramfs screen": (READ_ONLY, showing(INITRAMFS, "(initramfs)"), "final lost: *initrd*"),
    "remote unlock": (
        BOOTED | ADDRESS,
        showing(READ_ONLY | ADDRESS, "Please unlock disk"),
        "lost: *passphrase*",
    ),
    "agent is gone": (BOOTED | AGENT, vm(screen=LOGIN), "lost: *agent is not connected*"),
    "address is gone": (BOOTED | ADDRESS, vm(), "lost: *192.0.2.22*"),
    "another address": (
        BOOTED | ADDRESS,
        vm(BOOTED | {"addresses": ("192.0.2.9",)}),
        "lost: *it has 192.0.2.9*",
    ),
}


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize(("before", "after", "expected"), BOOTS.values(), ids=BOOTS)
def test_vm_counts_as_booted_only_if_it_shows_the_same_os_activity_as_before_the_reboot(
    before, after, expected
):
    result = outcome(node(vm(before)), rebooted(after))
    assert fnmatchcase(result, expected), result


def test_guest_boot_is_checked_only_if_the_vm_has_restarted():
    assert outcome(node(vm(BIOS)), node(vm(BIOS))) == "ok"
    assert "not seen" in outcome(node(vm(BIOS)), node(vm(BIOS, process="9@9")))


def test_vm_that_loses_a_floating_ip_is_not_reported_as_a_failure():
    floating = frozenset(ADDRESS["addresses"])
    assert outcome(node(vm(BOOTED | ADDRESS)), rebooted(vm()), floating=floating) == "ok"


def test_vm_that_started_late_gets_more_time_to_boot():
    (problem,) = compare(node(vm()), rebooted(vm(INITRAMFS, age_s=30))).pending
    assert problem.due_s == 150


def test_failed_vm_boot_is_reported_even_if_the_guest_agent_was_flaky_in_the_baseline():
    baseline = without_variation(node(vm(BOOTED | AGENT)), node(vm()))
    assert outcome(baseline, rebooted(vm(BIOS))).startswith("lost")


@pytest.mark.parametrize(
    ("activity", "age_s", "expected"),
    [(BOOTED, 600, False), (BIOS | AGENT, 600, False), (BIOS, 10, False), (BIOS, 600, True)],
)
def test_vm_screenshot_is_requested_only_if_the_boot_appears_stuck(activity, age_s, expected):
    assert needs_screenshot(vm(), vm(activity, age_s=age_s, process="9@9")) is expected


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("name", "activity", "line"),
    [
        ("initramfs", INITRAMFS, "(initramfs)"),
        ("pxe", PXE, "Start *"),
        ("pxe", BOOTED, ""),
        ("login", READ_ONLY, ""),
    ],
)
def test_guest_screenshot_is_kept_only_if_it_shows_a_failed_boot(
    name, activity, line, tmp_path, monkeypatch
):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    image = (SCREENS / f"{name}.png").read_bytes()
    screen = read_screen("../pve", vm(activity), base64.b64encode(zlib.compress(image)).decode())
    assert fnmatchcase(screen.line, line)
    assert screen.has_login_prompt is (name == "login")
    kept = [to_ppm(file.read_bytes()) for file in tmp_path.glob("blackstart/screens/*")]
    assert kept == ([to_ppm(image)] if line else [])


def test_blank_guest_screen_keeps_the_previous_firmware_error_until_a_kernel_is_loaded():
    previous = showing(PXE, "Boot failed")
    assert with_screen(vm(PXE), RecognisedConsoleScreen(), previous).screen == previous.screen
    assert (
        with_screen(vm(INITRAMFS), RecognisedConsoleScreen(), previous).screen
        == RecognisedConsoleScreen()
    )


def test_truncated_screenshot_yields_no_text():
    image = (SCREENS / "initramfs.png").read_bytes()[:200]
    assert (
        read_screen("pve", vm(), base64.b64encode(zlib.compress(image)).decode())
        == RecognisedConsoleScreen()
    )


@pytest.mark.parametrize(("gateway", "kind"), [("192.0.2.1", "lost"), ("192.0.2.254", "warnings")])
def test_second_address_of_a_machine_must_return_if_it_is_the_gateway(gateway, kind):
    parts = {"routes": {f"default via {gateway}": "vmbr0"}}
    before = node(vm(BOOTED | {"addresses": ("192.0.2.1", "192.0.2.2")}), parts=parts)
    after = rebooted(vm(BOOTED | {"addresses": ("192.0.2.2",)}), parts=parts)
    assert outcome(before, after).startswith(f"{kind}: the virtual machine nas (101) no longer has")
