"""``discover`` finds SMB mounts and idle automounts, and writes no credentials."""

import re
from pathlib import Path

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.loader.inventory import parse
from blackstart.model.site.ssh_access import SshAccess
from blackstart.observe.collect.host.automounts import AUTOMOUNTS, read_automounts
from blackstart.observe.collect.host.survey import parse_survey
from blackstart.observe.discover.compare import find_missing_entries, render_comparison
from blackstart.observe.discover.document import render_hosts_inventory
from blackstart.observe.discover.hosts import DiscoveredHost, DiscoveredHosts
from blackstart.observe.discover.merge import add_missing_entries
from blackstart.observe.discover.services import mounts_of
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.sites.discovered_hosts import plain

MOUNTED = """\
/dev/sda1 / ext4 rw 0 0
//192.0.2.20/films /mnt/films cifs rw,username=anna 0 0
systemd-1 /mnt/scans autofs rw,timeout=20 0 0
systemd-1 /mnt/docs autofs rw,timeout=0 0 0
systemd-1 /mnt/music autofs rw,timeout=0 0 0
/etc/auto.nas /nas autofs rw,timeout=300 0 0"""
FSTAB = """\
file /etc/fstab
1:192.0.2.20:/srv/scans/ /mnt/scans nfs noauto,x-systemd.automount 0 0|
2://anna:secret@192.0.2.20/docs /mnt/docs cifs user=anna%secret,x-systemd.automount 0 0|
3:192.0.2.20:/srv/off /mnt/off nfs x-systemd.automount 0 0|"""
UNITS = """\
What=binfmt_misc
Where=/proc/sys/fs/binfmt_misc
Type=binfmt_misc

What=//nas.lan/music
Where=/mnt/music
Type=cifs"""


def host(name: str, address: str, **answers: str) -> DiscoveredHost:
    sections = plain(name, address, **answers).items()
    survey = parse_survey(
        name, {key: ScriptSectionOutput(tuple(text.split("\n"))) for key, text in sections}
    )
    return DiscoveredHost(name, address, SshAccess(), survey)


def test_discover_declares_smb_mounts_and_idle_automounts() -> None:
    client = host("home", "192.0.2.10", mounted=MOUNTED, files=FSTAB, automounts=UNITS)
    text = render_hosts_inventory(DiscoveredHosts((client, host("nas", "192.0.2.20"))), "today")
    mounts = parse(text, "home.yaml").mounts.values()
    assert {mount.path: (mount.server, mount.export, mount.protocol) for mount in mounts} == {
        "/mnt/films": ("nas", "/films", "smb"),
        "/mnt/scans": ("nas", "/srv/scans", "nfs"),
        "/mnt/docs": ("nas", "/docs", "smb"),
        "/mnt/music": ("nas", "/music", "smb"),
    }
    assert "192.0.2.20:/srv/off in /etc/fstab, but it is not mounted now" in text
    assert "left out: the idle mounts of the autofs map /etc/auto.nas at /nas on home" in text
    assert "anna" not in text
    assert "secret" not in text


def test_discover_declares_a_mount_whose_server_is_a_guest() -> None:
    client = host("home", "192.0.2.10", mounted="192.0.2.20:/srv/films /mnt/films nfs4 rw 0 0")
    guests = {"truenas": "192.0.2.20"}
    placement = DiscoveredHosts((client,)).assign_inventory_names({}, guests)
    mounts = mounts_of(placement, {"home": "192.0.2.10"}, guests)
    assert [entry["server"] for entry in mounts.entries.values()] == ["truenas"]


def test_password_in_a_mount_unit_stays_on_the_host(tmp_path: Path) -> None:
    script = """\
case $2 in
*Triggers) echo mnt-music.mount ;;
*) printf '%s\\n' What=//anna:se@cret@nas/music "Where=/$4" Type=cifs ;;
esac"""
    tool(tmp_path, "systemctl", script)
    line = AUTOMOUNTS.line.replace("/run/systemd/system", str(tmp_path))
    output = LocalRunner(tmp_path).run("home", line, timeout_s=20).stdout
    (mount,) = read_automounts(tuple(output.splitlines()))
    assert (mount.source, mount.target) == ("//nas/music", "/mnt-music.mount")


SHARES = r"""/dev/sda1 / ext4 rw 0 0
192.0.2.20:/a /mnt/Backups.2 nfs4 rw 0 0
192.0.2.20:/b /srv/backups nfs4 rw 0 0
192.0.2.20:/c /mnt/my\040films nfs4 rw 0 0
192.0.2.20:/d /mnt/a,b}#c nfs4 rw 0 0
192.0.2.20:/e /mnt/iso nfs4 ro 0 0
192.0.2.21:/ /mnt/ceph ceph rw 0 0
systemd-1 /mnt/old autofs rw 0 0"""
READ_ONLY_AUTOMOUNT = "file /etc/fstab\n1:192.0.2.20:/f /mnt/old nfs ro,x-systemd.automount 0 0|"


def discover(name: str = "home", **answers: str) -> str:
    hosts = (host(name, "192.0.2.10", **answers), host("nas", "192.0.2.20"))
    return render_hosts_inventory(DiscoveredHosts(hosts), "today")


@pytest.mark.parametrize("name", ["home", "null"])
def test_canaries_are_proposed_as_comments_that_make_a_valid_inventory(name: str) -> None:
    text = discover(name, mounted=SHARES, files=READ_ONLY_AUTOMOUNT)
    uncommented = re.sub(r"(?m)^# (canaries:|  \S+: \{host: .*path: )", r"\1", text)

    assert not parse(text, "home.yaml").canaries
    canaries = parse(uncommented, "home.yaml").canaries
    assert {label: (canary.host, canary.path) for label, canary in canaries.items()} == {
        f"{name}-backups": (name, "/mnt/Backups.2"),
        f"{name}-backups-2": (name, "/srv/backups"),
        f"{name}-ceph": (name, "/mnt/ceph"),
    }


def test_no_canary_is_proposed_without_a_writable_share() -> None:
    assert "canar" not in discover()


def test_comparing_and_merging_keep_the_declared_canaries() -> None:
    text = discover() + "canaries:\n  data: {host: home, path: /srv/data}\n"
    declared, discovered = parse(text, "home.yaml"), parse(discover(mounted=SHARES), "new.yaml")

    merged = parse(add_missing_entries(text, find_missing_entries(discovered, declared)), "merged")

    assert merged.mounts
    assert merged.canaries == declared.canaries
    assert "canar" not in "".join(render_comparison(discovered, declared, "home.yaml"))
