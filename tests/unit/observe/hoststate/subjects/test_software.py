"""The kernel, its modules, the packages and the files in /etc, around an upgrade."""

import pytest

from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    InstalledPackageState,
    KernelModule,
    KernelModules,
    OsVersion,
)
from blackstart.observe.hoststate.subject_base import UnreadableHostStateError
from blackstart.observe.hoststate.subjects.files import FILES
from blackstart.observe.hoststate.subjects.modules import MODULES
from blackstart.observe.hoststate.subjects.packages import PACKAGES
from blackstart.observe.hoststate.subjects.system import SYSTEM
from tests.support.common.matchers import Ending
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, case, lost, note, parse, table


def test_kernel_modules_are_parsed_with_their_origin_and_users():
    found = parse(
        MODULES,
        "kernel/crypto/aes.ko.xz",
        "kernel/fs/x-fs.ko",
        "loaded zfs 1 0 - Live 0x0 (PO)",
        "loaded spl 1 1 zfs, Live 0x0 (P)",
        "loaded aes 1 0 -",
        "loaded x_fs 1 0 [permanent], Live 0xO",
        "device usb:a ",
        "device usb:a uas",
        "device usb:a ",
    )
    assert found == KernelModules(
        loaded={
            "zfs": KernelModule(foreign=True),
            "spl": KernelModule(helper=True),
            "aes": KernelModule(helper=True),
            "x_fs": KernelModule(),
        },
        available=("aes", "x_fs"),
        devices={"usb:a": "uas"},
    )
    assert parse(MODULES, "wanted a").available is None


def loaded(kernel="6.1.0-1", available=("a",), **fields):
    modules = KernelModules(loaded={"a": KernelModule(**fields)}, available=available)
    return {"modules": modules} | boot(kernel=kernel)


def unloaded(kernel="6.1.9-2", available=(), boot_id="second", **fields):
    return {"modules": KernelModules(available=available, **fields)} | boot(boot_id, kernel)


def device(driver, alias="usb:a"):
    return {"modules": KernelModules(devices={alias: driver})}


MISSING = lost("is missing from the running kernel", fix=Ending("is missing for this kernel"))
RENAMED = note("does not have under this name: a")


@table(
    case("loaded", loaded(), loaded(available=())),
    case("built in", loaded(), unloaded(built_in=("a",))),
    case("not needed yet", loaded(), unloaded(available=("a",))),
    case(
        "not loaded at boot",
        loaded(),
        unloaded(available=("a",), wanted=("a",)),
        lost(fix="journalctl -b -u systemd-modules-load.service"),
    ),
    case("same series", loaded(), unloaded(), MISSING),
    case("helper", loaded(helper=True), unloaded()),
    case("new series", loaded(), unloaded("6.2.0-1"), RENAMED),
    case("new series, wanted", loaded(), unloaded("6.2.0-1", wanted=("a",)), MISSING),
    case(
        "new series, DKMS",
        loaded(foreign=True),
        unloaded("6.2.0"),
        lost(fix=Ending("needs its headers")),
    ),
    case("new EL build", loaded("5.14.0-1.1.el9"), unloaded("5.14.0-2.1.el9"), RENAMED),
    case("same EL build", loaded("5.14.0-1.1.el9"), unloaded("5.14.0-1.2.el9"), MISSING),
    case("no modules after the boot", loaded(), unloaded(available=None), MISSING),
    case("no modules before the boot", loaded(), unloaded(available=None, boot_id="first")),
    case("never any modules", loaded(available=None), unloaded(available=None)),
    case("modules known only now", loaded(available=None), unloaded(), MISSING),
    case(
        "after a module that stays",
        {"modules": KernelModules(loaded={"a": KernelModule(), "b": KernelModule()})},
        {"modules": KernelModules(loaded={"a": KernelModule()}, available=())},
        lost(subject="b"),
    ),
    case("no driver", device("uas"), device(""), lost("uas now has no driver (usb:a)")),
    case("other driver", device("uas"), device("usb-storage")),
    case("no driver before", device(""), device("")),
    case("passed to a guest before", device("vfio-pci"), device("")),
    case("unimportant device", device("a", "acpi:a"), device("", "acpi:a")),
)
def test_missing_kernel_module_is_a_regression_if_uninstalled_or_configured_to_load_at_boot(row):
    row.check()


def test_system_parser_returns_kernel_version_boot_id_and_the_first_of_two_os_release_lines():
    lines = ("kernel 6.1", "boot a", 'release "Debian 12"', "release other")
    assert parse(SYSTEM, *lines) == OsVersion(kernel="6.1", boot_id="a", release="Debian 12")


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        ({}, {}),
        ({"release": "13"}, {"notes": ("release:  → 13",)}),
        ({"kernel": "6.2"}, {"kernel": ("6.1", "6.2")}),
        ({"kernel": "6.2", "container": True, "wants_reboot": True}, {}),
        ({"kernels": ("6.3", "6.2", "6.5")}, {"waiting_kernel": "6.3"}),
        ({"kernels": ("6.1",)}, {}),
        ({"kernels": ("6.0",)}, {}),
        ({"wants_reboot": True}, {"wants_reboot": True}),
    ],
)
def test_new_kernel_is_reported_as_running_or_as_awaiting_a_reboot(after, expected):
    before = boot(kernel="6.1", kernels=("6.5",))
    changes = compare(state(**before), state(**boot(**{"kernel": "6.1"} | after)))
    assert changes.model_dump(exclude_defaults=True) == expected


def test_package_list_parser_skips_removed_packages():
    lines = ("config-files a 1", "installed gpg-pubkey 1", "installed b 10", "installed b 9")
    found = parse(PACKAGES, *lines, "unpacked c 1")
    assert found == InstalledPackageState(versions={"b": "9, 10", "c": "1"}, unfinished=("c",))


def packages(*names, unfinished=()):
    return {
        "packages": InstalledPackageState(versions=dict.fromkeys(names, "1"), unfinished=unfinished)
    }


@table(
    case("unfinished", packages(), packages(unfinished=("a",)), lost("of a is incomplete")),
    case("unfinished before", packages(unfinished=("a",)), packages(unfinished=("a",))),
    case("product removed", packages("proxmox-ve"), packages(), lost("has been removed")),
    case("product kept", packages("proxmox-ve", "a"), packages("proxmox-ve")),
)
def test_half_installed_package_or_removed_proxmox_ve_is_a_regression(row):
    row.check()


def test_package_and_file_changes_are_listed():
    before = state(
        packages=InstalledPackageState(versions={"a": "1", "b": "1", "c": "1"}),
        files={"/a": "1", "/b": "1", "/c": "1", "/old.dpkg-dist": "1"},
    )
    after = state(
        packages=InstalledPackageState(versions={"b": "2", "c": "1", "d": "1"}),
        files={"/b": "2", "/c": "1", "/d": "1", "/b.dpkg-dist": "1"},
    )
    assert compare(before, after).model_dump(exclude_defaults=True) == {
        "added": {"d": "1"},
        "removed": {"a": "1"},
        "changed": {"b": ("1", "2")},
        "files": {"/a": "removed", "/b": "changed", "/d": "new"},
        "questions": ("/b.dpkg-dist",),
    }


def test_file_that_vanishes_during_the_read_is_ignored():
    assert parse(FILES, "\\" + "a" * 64 + "  /etc/a", "/etc/b: No such file") == {
        "/etc/a": "a" * 12
    }


@pytest.mark.parametrize(
    ("subject", "line", "reason"),
    [
        (FILES, "/etc/a: Permission denied", "requires root"),
        (FILES, "x" * 99, "^x{80}$"),
        (FILES, "/etc/b: No such file", "no file in /etc"),
        (PACKAGES, "not-installed a", "no packages"),
    ],
)
def test_incomplete_file_or_package_listing_raises_unknown(subject, line, reason):
    with pytest.raises(UnreadableHostStateError, match=reason):
        parse(subject, line)
