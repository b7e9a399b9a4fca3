"""The fixes for fstab edit only their own entry, and become advice on unusual hosts."""

import subprocess

import pytest

from blackstart.checking.mount_fixes import invalid_mount_option_fix, required_network_mount_fix
from blackstart.model.hosts.boot import SystemdUserUnit
from blackstart.model.results.fixes import is_repair
from tests.support.checks.look_files import _host
from tests.support.invariants.drill_evidence import seen

SHARE = "192.0.2.20:/e /mnt/a.b nfs defaults 0 0"
LOGINS = "systemd-user-sessions.service exited enabled After=remote-fs.target"
CUSTOM = "FragmentPath=/etc/systemd/system/"


def host(fstab, units=LOGINS, mounted="tmpfs /defualts tmpfs rw 0 0"):
    return _host({"file /etc/fstab": fstab, "systemd": units, "mounted +": mounted})


def edit_twice(fix, text, directory):
    """Run the editing command of a fix on a symbolic link to a file with this text."""
    target = directory / "target"
    target.write_text(text)
    (directory / "fstab").symlink_to(target)
    _backup, edit, _reload = fix.data.commands
    command = edit.text.removesuffix("/etc/fstab") + "fstab"
    for _ in range(2):
        subprocess.run(["sh", "-c", command], cwd=directory, check=True)
    return target.read_text()


def test_typo_is_corrected_only_in_the_options_of_its_entry(tmp_path):
    entry = "defualts /defualts tmpfs size=1m,defualts 0 0"
    others = f"#{entry}\n# {entry}\ntmpfs /other tmpfs defualts\n"
    facts = host(entry)
    fix = invalid_mount_option_fix(facts.fstab.value[0], "defualts", facts)
    expected = others + "defualts /defualts tmpfs size=1m,defaults 0 0"
    assert edit_twice(fix, others + entry, tmp_path) == expected


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("typo", "expected"),
    [("noatmie", True), ("nauto", False), ("nofial", False), ("noexce", False)],
)
def test_typo_is_corrected_only_to_an_option_that_the_mount_has(typo, expected):
    facts = host(f"/dev/sdb1 /data ext4 {typo} 0 0", mounted="/dev/sdb1 /data ext4 rw,noatime 0 0")
    assert is_repair(invalid_mount_option_fix(facts.fstab.value[0], typo, facts)) is expected


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "entry",
    [SHARE, "\t[2001:db8::1]:/nofail\t/mnt/a.b/\tnfs\tro,defaults", f"{SHARE} # not nofail"],
)
def test_nofail_is_added_once_and_only_to_its_entry(entry, tmp_path):
    others = f"#{SHARE}\nnas:/e /mnt/a-b nfs ro\nnas:/e /mnt/a.b2 nfs ro\n/mnt/a.b /b none bind\n"
    facts = host(entry)
    fix = required_network_mount_fix(facts.fstab.value, facts)
    expected = others + entry.replace("defaults", "defaults,_netdev,nofail")
    assert edit_twice(fix, others + entry, tmp_path) == expected


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "fstab",
    [
        "nas:/e /mnt/e nfs",
        "nas:/e /home nfs defaults",
        r"nas:/e /mnt/a\040b nfs defaults",
        f"{SHARE}\n{SHARE}",
        f"{SHARE}\n/mnt/a.b/www /var/www none bind",
    ],
)
def test_unusual_share_gets_advice(fstab):
    facts = host(fstab)
    assert not is_repair(required_network_mount_fix(facts.fstab.value[:1], facts))


@pytest.mark.parametrize(
    "units",
    [
        "libvirtd.service running enabled After=remote-fs.target",
        f"mirror.service dead static {CUSTOM}mirror.service After=remote-fs.target",
        f"alert.service dead static {CUSTOM}alert.service After=systemd-user-sessions.service",
        f"mirror@films.timer waiting enabled {CUSTOM}mirror@.timer",
        f"import.path waiting enabled {CUSTOM}import.path",
        "remote-fs.target active enabled Before=borgmatic.service",
        "remote-fs.target active enabled RequiredBy=borgmatic.service",
    ],
)
def test_share_for_which_any_unit_may_wait_gets_advice(units):
    facts = host(SHARE, f"{LOGINS}\n{units}")
    assert not is_repair(required_network_mount_fix(facts.fstab.value, facts))


def test_share_that_a_service_of_a_lingering_user_may_read_gets_advice():
    unit = SystemdUserUnit(user=1000, name="feed.service", lingers=True, starts=True, quadlet=False)
    facts = host(SHARE).model_copy(update={"user_units": seen((unit,), "systemctl")})
    assert not is_repair(required_network_mount_fix(facts.fstab.value, facts))
