"""``discover`` finds SMB mounts and idle automounts, and writes no credentials."""

from pathlib import Path

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import SshAccess
from blackstart.observe.collect.host.automounts import AUTOMOUNTS, read_automounts
from blackstart.observe.collect.host.survey import parse_survey
from blackstart.observe.discover.document import render_hosts_inventory
from blackstart.observe.discover.hosts import DiscoveredHost, DiscoveredHosts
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
