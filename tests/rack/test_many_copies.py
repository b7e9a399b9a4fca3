"""Twenty backups that are worth nothing and twenty that are well: each is told for what it is.

One hypervisor of the rack is enough, without a virtual machine; only its image must be built.
"""

import re
from collections.abc import Iterator, Mapping

import pytest

from blackstart.copies.rehearsal.faults import restore_and_start_guests
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import ComposeProject, Inventory
from blackstart.model.snapshots.facts import ComposeFacts
from blackstart.model.values.observed import Observed
from blackstart.pace import paced
from tests.support.machines.hypervisor import change, hypervisor, spoil
from tests.support.machines.machine import Machine
from tests.support.machines.rehearsal import GUESTS, LEFT, RACK, judged, said, site_on, turn
from tests.support.rack.guest_units import UNITS, WANTS, unit

BOOT_S = paced(60.0)
"""What has not booted after this time never will."""
DUMP = "/mnt/nas/backups/dump"
DATA = "/srv/data/base"
"""A file of some guests that must survive, as a database would be."""
HAVE_DATA = ("k3s1", "k3s2", "dns2")
POWER_OFF = "/usr/bin/systemctl poweroff --force --force"
RESTORE = "the backup could not be restored"


def first_process(line: str) -> str:
    """Shell text: this runs in place of systemd."""
    file = "usr/lib/systemd/systemd"
    return f"mkdir -p usr/lib/systemd; printf '#!/bin/sh\\n{line}\\n' >{file}; chmod 755 {file}"


def root_line(options: str) -> str:
    """Shell text: fstab(5) has the root with these options."""
    return f"echo 'LABEL=root / ext4 {options} 0 1' >etc/fstab"


READ_ONLY = unit(
    "protect.service", "/bin/mount -o remount,ro none /", before="guest-booted.service"
)

WORTHLESS: Mapping[str, Mapping[str, tuple[str, str, str]]] = {
    "archives": {
        "k3s1": ("archive", 'truncate -s "$(($(stat -c %s "$file") / 2))" "$file"', RESTORE),
        "k3s2": ("archive", 'truncate -s -64 "$file"', RESTORE),
        "k3s3": ("archive", ': >"$file"', RESTORE),
        "dns2": (
            "archive",
            'dd if=/dev/zero of="$file" bs=1k count=1 seek=8 conv=notrunc status=none',
            RESTORE,
        ),
        "app1": ("archive", 'echo "no backup" >"$file"', RESTORE),
    },
    "boots": {
        "k3s1": (
            "guest",
            f"ln -sf /usr/lib/systemd/system/emergency.target {UNITS}/default.target",
            "the copy did not boot",
        ),
        "k3s2": (
            "guest",
            unit("disk.service", "/bin/sleep infinity", before="multi-user.target"),
            "the copy did not boot",
        ),
        "k3s3": ("guest", first_process("exec sleep infinity"), "the copy did not boot"),
        "dns2": ("guest", first_process("exec sleep infinity"), "the copy did not boot"),
        "app1": (
            "guest",
            unit("panic.service", f"/bin/sleep 5\\nExecStartPost={POWER_OFF}"),
            "the copy (did not boot|stopped responding)",
        ),
    },
    "services": {
        "k3s1": ("guest", f"rm {WANTS}/k3s.service", "nothing listens on port 6443"),
        "k3s2": (
            "guest",
            f"sed -i 's|^ExecStart=.*|ExecStart=/bin/false|' {UNITS}/k3s.service",
            "nothing listens on port 6443",
        ),
        "k3s3": ("guest", f"rm {WANTS}/guest-network.service", "the copy has no address"),
        "dns2": (
            "guest",
            "printf '#!/bin/sh\\nexec ip address replace 10.77.0.99/24 dev eth0\\n' "
            ">usr/lib/blackstart-rack/lease",
            "the copy has 10.77.0.99",
        ),
        "app1": (
            "guest",
            f"sed -i 's/-p 80/-p 127.0.0.1:80/' {UNITS}/app.service",
            "nothing listens on port 80",
        ),
    },
    "data": {
        "k3s1": (
            "guest",
            unit("data.service", "/bin/mount -t tmpfs tmpfs /srv/data", before="k3s.service"),
            "is missing from the backup",
        ),
        "k3s2": ("guest", f"echo 'an hour ago' >.{DATA}", "differs between the copy"),
        "k3s3": ("guest", f"sed -i 's/host0/host9/' {UNITS}/guest-network.service", "no address"),
        "dns2": ("guest", f"rm .{DATA}", "is missing from the backup"),
        "app1": ("guest", f"{root_line('errors=remount-ro')}; {READ_ONLY}", "is read-only"),
    },
}
"""By turn: what is done to a guest's archive, or to the files in it, and what is said then."""

WELL: Mapping[str, Mapping[str, str]] = {
    "as they are": dict.fromkeys(("k3s1", "k3s2", "k3s3", "dns2", "app1"), "true"),
    "with remarks": {
        "k3s1": unit("broken.service", "/bin/false"),
        "k3s2": unit("second.service", "/usr/sbin/ip address add fd00::5/64 dev lo"),
        "k3s3": "mkdir -p var/log; head -c 20000000 /dev/urandom >var/log/old",
        "dns2": "echo other >etc/hostname",
        "app1": f"{root_line('ro')}; {READ_ONLY}",
    },
    "with files of all kinds": {
        "k3s1": f"{root_line('defaults')}; echo '/dev/sdz9 /old ext4 noauto 0 0' >>etc/fstab",
        "k3s2": "rm -f etc/fstab",
        "k3s3": "echo '# / is elsewhere' >etc/fstab",
        "dns2": "echo 'LABEL=gone /mnt/gone ext4 nofail 0 2' >etc/fstab",
        "app1": "mkdir -p 'srv/a b' && echo x >'srv/a b/ä' && ln -s /nowhere srv/gone",
    },
    "slower": {
        "k3s1": unit("slow.service", "/bin/sleep 10", before="multi-user.target"),
        "k3s2": unit("slow.service", "/bin/sleep 5", before="k3s.service"),
        "k3s3": unit("slow.service", "/bin/sleep 5", before="guest-network.service"),
        "dns2": unit("late.service", "/bin/sleep infinity"),
        "app1": unit("port.service", "/usr/bin/busybox nc -l -p 9999"),
    },
}

pytestmark = pytest.mark.topology(None)


@pytest.fixture(scope="module")
def inventory() -> Inventory:
    """The rack's, with data on some guests."""
    whole = {"directory": "/", "services": ("base",), "sentinel": DATA}
    projects = {guest: ComposeProject(guest=guest, **whole) for guest in HAVE_DATA}
    return load(RACK).model_copy(update={"compose": projects})


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A hypervisor with a good backup of each guest, all of them kept aside."""
    with hypervisor(tmp_path_factory.mktemp("pve") / "disk", *GUESTS) as booted:
        for guest in HAVE_DATA:
            change(booted, GUESTS[guest], f"mkdir -p srv/data && echo 'a minute ago' >.{DATA}")
        assert booted.run("pve1", f"cp -a {DUMP} /root/whole", timeout_s=60).ok
        yield booted


@pytest.fixture
def host(whole: Machine) -> Iterator[Machine]:
    """The same, whatever the last test has done to the backups."""
    assert whole.run("pve1", f"cp -a /root/whole/. {DUMP}", timeout_s=60).ok
    yield whole
    assert said(whole, LEFT) == ""


def told(
    host: Machine, inventory: Inventory, changes: Mapping[str, tuple[str, str]]
) -> dict[str, str]:
    """What is said of each copy; ``maas``, which gives the others their addresses, is well."""
    planned = restore_and_start_guests(turn(host, "maas", *changes))
    for guest, (what, line) in changes.items():
        (spoil if what == "archive" else change)(host, GUESTS[guest], line)
    digest = said(host, "echo 'a minute ago' | sha256sum").split()[0]
    running = ComposeFacts(
        containers=Observed(source="docker ps", value=()),
        sentinel_sha256=Observed(source="sha256sum", value=digest),
    )
    projects = dict.fromkeys(HAVE_DATA, running)
    found = judged(site_on(host, inventory), planned, boot_s=BOOT_S, compose=projects)
    assert found.pop("maas").startswith("pass: ")
    return found


@pytest.mark.sweep(1)
@pytest.mark.parametrize("name", WORTHLESS)
def test_rehearsal_fails_each_broken_backup_with_the_expected_reason(
    host: Machine, inventory: Inventory, name: str
) -> None:
    drifts = WORTHLESS[name]
    found = told(host, inventory, {guest: drift[:2] for guest, drift in drifts.items()})
    missed = {
        guest: found[guest]
        for guest, (*_, why) in drifts.items()
        if not re.match(f"fail: .*({why})", found[guest])
    }
    assert not missed


@pytest.mark.sweep(1)
@pytest.mark.parametrize("name", WELL)
def test_rehearsal_passes_every_healthy_backup(
    host: Machine, inventory: Inventory, name: str
) -> None:
    found = told(host, inventory, {guest: ("guest", line) for guest, line in WELL[name].items()})
    assert {guest: text for guest, text in found.items() if not text.startswith("pass: ")} == {}


def test_rehearsal_is_unproven_when_the_target_storage_is_full(
    host: Machine, inventory: Inventory
) -> None:
    images = "/srv/local/vz/images"
    assert host.run("pve1", f"mount -t tmpfs -o size=64k tmpfs {images}", timeout_s=60).ok
    try:
        planned = restore_and_start_guests(turn(host, "k3s1"))
        found = judged(site_on(host, inventory), planned, boot_s=1.0, cut_off="unproven")
    finally:
        assert host.run("pve1", f"umount {images}", timeout_s=60).ok
    assert re.match(f"unproven: {RESTORE}: .*(?i:no space)", found["k3s1"]), found


def test_rehearsal_cases_cover_twenty_broken_and_twenty_healthy_backups() -> None:
    assert sum(map(len, WORTHLESS.values())) == 20
    assert sum(map(len, WELL.values())) == 20
