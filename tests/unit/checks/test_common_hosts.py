"""What common, healthy hosts really show, and no check may take for an ill."""

import json
from typing import Any

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import Found
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.observe.collect.host.boot import parse_boot_facts
from tests.support.checks.host_boots import answers, ask, checks, fstab, rewritten, saying
from tests.support.checks.host_drifts import UNITS, Drift, container, crypttab, engine, unit

CDROM = "/dev/sr0 /media/cdrom0 udf,iso9660 user,noauto 0 0"
STICK = "/dev/sdc1 /mnt/stick auto noauto,user 0 0"
BY_HAND = "nas.lab.test:/e /mnt/e nfs noauto,nofail,_netdev"
ROOT = "/dev/pve/root / ext4 errors=remount-ro 0 1"
INTERFACES = "file /etc/network/interfaces"


def with_cdrom() -> HostBootFacts:
    """What the installer of Debian writes, with an empty drive."""
    empty = rewritten("devices", '{"blockdevices": [', f'{{"blockdevices": [{json.dumps(DRIVE)},')
    written = fstab(ROOT, CDROM)
    return written.model_copy(update={"devices": empty.devices})


DRIVE: dict[str, Any] = {
    "path": "/dev/sr0",
    "type": "rom",
    **dict.fromkeys(("fstype", "uuid", "label", "partuuid", "partlabel")),
    "tran": "ata",
}


def pi(running: str) -> HostBootFacts:
    """Raspberry Pi OS 12: a kernel for each kind of board, and the firmware takes its own."""
    releases = ("6.12.25+rpt-rpi-v8", "6.12.25+rpt-rpi-2712", "6.6.51+rpt-rpi-v8")
    kinds = ("image", "initrd", "modules")
    rows = [f"{kind} {release}" for release in releases for kind in kinds]
    return saying("kernels", f"running {running}", *rows)


def old_pi() -> HostBootFacts:
    """Raspberry Pi OS 11: its kernels have no release in their names, and need no initrd."""
    kernels = (f"firmware /boot/kernel{kind}.img" for kind in ("7", "7l", "8"))
    return saying("kernels", "running 6.1.21-v8+", "modules 6.1.21-v8+", *kernels)


def long_up(killed: str) -> HostBootFacts:
    """A host whose journal has lost its beginning, and how often its kernel says that it killed."""
    given = {
        **answers(),
        "oom": ScriptSectionOutput(lines=()),
        "oom_count": ScriptSectionOutput(lines=(killed,)),
    }
    return parse_boot_facts("a1", given)


def only_disk(path: str, transport: str | None) -> HostBootFacts:
    """A host with one disk, which nobody watches."""
    disk = {**DRIVE, "path": path, "type": "disk", "tran": transport}
    given = {
        **answers(),
        "devices": ScriptSectionOutput(lines=(json.dumps({"blockdevices": [disk]}),)),
        "units": ScriptSectionOutput(
            lines=("Id=x.service", *UNITS.split("\n")[1:9], "RequiredBy=", "After=")
        ),
    }
    return parse_boot_facts("a1", given)


def virtual(path: str, transport: str | None) -> HostBootFacts:
    """The same of a virtual machine."""
    disk = only_disk(path, transport)
    made = saying("container", "container ", "virtual")
    return disk.model_copy(update={"is_virtual_machine": made.is_virtual_machine})


def interfaces(*lines: str, up: tuple[str, ...] = ()) -> HostBootFacts:
    """The healthy host with other interfaces written, and these cards up besides."""
    files = "\n".join(answers()["files"].lines).split("\nfile ")
    text = "\n".join(f"{number}:{line}|" for number, line in enumerate(lines, 1))
    kept = [part for part in files if not part.startswith("/etc/network/interfaces\n")]
    whole = "\nfile ".join([*kept, f"/etc/network/interfaces\n{text}"])
    facts = saying("files", *whole.split("\n"))
    cards = facts.nics.value or ()
    more = [cards[0].model_copy(update={"name": name, "up": True, "master": ""}) for name in up]
    there = facts.nics.model_copy(update={"value": (*cards, *more)})
    return facts.model_copy(update={"nics": there})


OVER_VLAN = (
    *("iface eno3 inet manual", "iface eno4 inet manual", "iface eno5 inet manual"),
    *("auto eno3.10", "iface eno3.10 inet static"),
    *("auto vlan20", "iface vlan20 inet static", " vlan-raw-device eno4"),
    *("auto vmbr5", "iface vmbr5 inet manual", " bridge-ports eno5.30"),
)
OVS = (
    *("iface eno3 inet manual", "iface eno4 inet manual"),
    *("allow-vmbr5 bond0", "iface bond0 inet manual", " ovs_type OVSBond", " ovs_bridge vmbr5"),
    " ovs_bonds eno3 eno4",
    *("allow-ovs vmbr5", "iface vmbr5 inet static", " ovs_type OVSBridge", " ovs_ports bond0"),
)
OWN_VLANS = (
    *("iface eno1 inet manual", " bridge-vids 2-4 10"),
    *("auto vmbr0", "iface vmbr0 inet static", " bridge-ports eno1"),
    *(" bridge-vlan-aware yes", " bridge-vids 2-4094"),
)
BUILDER = container("buildx_buildkit_multi0", policy="no", project="", service="")
IMSM = (
    "Personalities : [raid1] ",
    "md126 : active raid1 sda[1] sdb[0]",
    "      976759808 blocks super external:/md127/0 [2/2] [UU]",
    "      ",
    "md127 : inactive sdb[1](S) sda[0](S)",
    "      6056 blocks super external:imsm",
    "       ",
    "unused devices: <none>",
)
WELL: list[tuple[str, Drift]] = [
    ("declared_type_is_the_real_one", with_cdrom),
    ("disk_is_named_by_what_it_is", lambda: fstab(ROOT, STICK)),
    ("disk_is_named_by_what_it_is", lambda: crypttab("stick /dev/sdc2 none noauto")),
    ("network_mount_names_its_server_by_address", lambda: fstab(ROOT, BY_HAND)),
    ("next_kernel_is_whole", lambda: pi("6.12.25+rpt-rpi-v8")),
    ("reboot_keeps_the_kernel", lambda: pi("6.12.25+rpt-rpi-v8")),
    ("reboot_keeps_the_kernel", lambda: pi("6.12.25+rpt-rpi-2712")),
    (
        "interface_that_is_up_comes_up_again",
        lambda: interfaces(*OVER_VLAN, up=("eno3", "eno4", "eno5", "eno3.10", "vlan20", "vmbr5")),
    ),
    (
        "interface_that_is_up_comes_up_again",
        lambda: interfaces(*OVS, up=("eno3", "eno4", "bond0", "vmbr5")),
    ),
    ("vlans_are_as_written", lambda: interfaces(*OWN_VLANS)),
    ("bridge_ports_exist", lambda: interfaces("iface br0", " bridge_ports regex enp.*")),
    (
        "what_runs_is_enabled",
        lambda: unit(
            "netplan-wpa-wlan0.service",
            "enabled-runtime",
            FragmentPath="/run/systemd/system/netplan-wpa-wlan0.service",
        ).model_copy(
            update={
                "runtime_enabled_units": saying(
                    "runtime", "netplan-wpa-wlan0.service"
                ).runtime_enabled_units
            }
        ),
    ),
    ("definitions_cover_what_runs", lambda: engine(BUILDER)),
    ("containers_start_with_the_engine", lambda: engine(BUILDER)),
    ("next_kernel_is_whole", old_pi),
    ("reboot_keeps_the_kernel", old_pi),
    ("nothing_was_killed_for_memory", lambda: long_up("0")),
    ("disks_are_watched", lambda: only_disk("/dev/mmcblk0", "mmc")),
    ("disks_are_watched", lambda: only_disk("/dev/zd16", None)),
    ("disks_are_watched", lambda: virtual("/dev/sda", None)),
    ("disks_are_watched", lambda: virtual("/dev/nvme0n1", "nvme")),
    ("arrays_are_whole", lambda: saying("arrays", *IMSM)),
    ("exports_survive_a_reboot", lambda: rewritten("files", "2:/srv/local \\", "2:/srv/local/ \\")),
]


WARNED = {
    # No boot waits for a disk with `nofail`, and Docker does not either.
    "ubuntu-docker": {"containers_wait_for_local_mounts"},
    # The journal stays in memory to spare the card.
    "raspberry": {"last_boot_ended_in_order"},
}
"""Whole hosts, just installed and set up as their manuals say, and what is told of each."""


@pytest.mark.parametrize("name", WARNED)
def test_typical_healthy_hosts_are_parsed_without_errors_and_get_at_most_warnings(
    name: str,
) -> None:
    facts = parse_boot_facts("nas", answers(name))
    assert [item for item in HostBootFacts.model_fields if getattr(facts, item).error] == []
    said = {check: ask(check, facts, host="nas") for check in checks()}
    assert {check for check, item in said.items() if item.verdict not in ("pass", "n/a")} == WARNED[
        name
    ], said
    for check in WARNED[name]:
        (claim,) = checks()[check].pytestmark  # type: ignore[attr-defined]
        assert claim.kwargs["severity"] == "warning"


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(("check", "host"), WELL, ids=[row[0] for row in WELL])
def test_host_checks_do_not_fail_on_common_valid_configurations(check: str, host: Drift) -> None:
    said = ask(check, host())
    assert said.verdict in ("pass", "n/a"), said


ILL: list[tuple[str, Drift, str]] = [
    ("reboot_keeps_the_kernel", lambda: pi("6.6.51+rpt-rpi-v8"), "6.12.25+rpt-rpi-v8 boots next"),
    (
        "vlans_are_as_written",
        lambda: interfaces(*OWN_VLANS[:1], " bridge-vids 2-5", *OWN_VLANS[2:]),
        "eno1 does not carry the configured VLAN 5",
    ),
    (
        "interface_that_is_up_comes_up_again",
        lambda: interfaces("allow-manual vmbr5", "iface vmbr5", up=("vmbr5",)),
        "will stay down after a reboot: vmbr5",
    ),
    ("disk_is_named_by_what_it_is", lambda: fstab("/dev/sdc1 /b ext4 nofail"), "/b uses /dev/sdc1"),
]


@pytest.mark.parametrize(("check", "host", "words"), ILL, ids=[row[0] for row in ILL])
def test_host_check_fails_when_a_common_host_configuration_is_broken(
    check: str, host: Drift, words: str
) -> None:
    said = ask(check, host())
    assert said.verdict == "fail", said
    assert words in said.words


def test_oom_check_fails_for_a_kill_no_longer_in_the_journal() -> None:
    said = ask("nothing_was_killed_for_memory", long_up("2"))
    assert (said.verdict, "the journal no longer names" in said.words) == ("fail", True)


def test_disk_monitoring_check_fails_for_an_unmonitored_physical_disk() -> None:
    assert ask("disks_are_watched", only_disk("/dev/sda", "usb")).verdict == "fail"


@pytest.mark.parametrize("check", ["bridge_ports_exist", "bridge_ports_are_pinned"])
def test_bridge_checks_are_skipped_on_a_host_without_bridges_and_with_busybox_ip(
    check: str,
) -> None:
    busybox = ScriptSectionOutput(error="exit 1: Usage: ip [OPTIONS] address|route|link")
    facts = interfaces("auto eth0", "iface eth0 inet dhcp")
    unread = parse_boot_facts("a1", {**answers(), "cards": busybox}).nics
    assert ask(check, facts.model_copy(update={"nics": unread})).verdict == "n/a"


@pytest.mark.parametrize(
    ("hook", "told"),
    [
        (
            ("/usr/share/initramfs-tools/hooks/cryptroot",),
            "/dev/disk/by-uuid/1a to the TPM with Clevis",
        ),
        ((), "/dev/disk/by-uuid/1a with systemd-cryptenroll"),
    ],
)
def test_luks_unlock_fix_names_the_tool_that_the_initrd_of_the_host_supports(
    hook: tuple[str, ...], told: str
) -> None:
    files = answers()["files"].lines
    given = {
        **answers(),
        "files": ScriptSectionOutput(
            lines=("file /etc/crypttab", "1:root UUID=1a none luks|", *files)
        ),
        "crypt_keys": ScriptSectionOutput(lines=("early root", *hook)),
    }
    check = checks()["no_encrypted_volume_waits_for_a_person"]
    with pytest.raises(Found) as found:
        check(host="a1", host_boot_facts={"a1": parse_boot_facts("a1", given)})
    assert told in found.value.fix
    assert "nofail" not in found.value.fix
