"""Test how the agent reads SMB shares, with Samba's recorded files, and NFS exports."""

import json

import pytest

from blackstart.observe.hoststate.agent.shares import (
    read_ganesha_exports,
    read_kernel_exports,
    read_smb_shares,
)
from tests.support.agent.replay import recording

SMB_CONF = "/etc/samba/smb.conf"
GANESHA_CONF = """
EXPORT { Export_Id = 1; Path = "/srv/media"; Pseudo = /media; }
# EXPORT { Export_Id = 2; Path = /srv/old; }
EXPORT { Export_Id = 3; path=/srv/backup; }
"""
CONFIGURED_EXPORTS = {
    "NFS export /srv/media": {"path": "/srv/media", "access": ""},
    "NFS export /srv/backup": {"path": "/srv/backup", "access": ""},
}
ETAB = (
    "/srv/media\t192.168.1.0/24(ro,sync,wdelay,hide)\n"
    "/srv/family\\040photos\t*(rw,sync,wdelay,hide)\n"
)


@pytest.fixture
def smbd(host):
    host.write(SMB_CONF, recording("samba/smb.conf"))
    return host.start(20, "/usr/sbin/smbd --foreground --no-process-group")


def test_printer_home_disabled_and_commented_sections_are_not_shares(smbd):
    assert read_smb_shares(smbd) == {"SMB share media": {"path": "/srv/media", "access": ""}}


def test_share_in_an_included_file_is_read(host, smbd):
    host.write("/etc/samba/shares.conf", recording("samba/shares.conf"))
    assert read_smb_shares(smbd)["SMB share scanned documents"]["path"] == "/srv/scans"


def test_usershare_is_read(host, smbd):
    host.write("/var/lib/samba/usershares/photos", recording("samba/usershare"))
    assert read_smb_shares(smbd)["SMB share photos"] == {"path": "/srv/photos", "access": ""}


@pytest.mark.parametrize("option", ["-s /etc/nas.conf", "--configfile=/etc/nas.conf"])
def test_smb_configuration_on_the_command_line_replaces_the_default(host, smbd, option):
    host.write("/etc/nas.conf", "[global]\npath = /srv\n[backup]\npath = /srv/backup\n")
    assert [*read_smb_shares(host.start(21, f"smbd {option}"))] == ["SMB share backup"]


@pytest.mark.parametrize(
    ("value", "is_offered"),
    [("No", False), ("false", False), ("0", False), ("off", False), ("yes", True)],
)
def test_available_setting_decides_whether_a_share_is_offered(host, smbd, value, is_offered):
    host.write("/etc/samba/shares.conf", f"[media]\nAvailable = {value}\n")
    assert ("SMB share media" in read_smb_shares(smbd)) is is_offered


def test_smb_includes_are_followed_four_levels_deep(host, smbd):
    for level in range(6):
        text = f"[level{level}]\npath = /srv\ninclude = /etc/samba/{level + 1}.conf\n"
        host.write(f"/etc/samba/{level}.conf" if level else SMB_CONF, text)
    assert [*read_smb_shares(smbd)] == [f"SMB share level{level}" for level in range(5)]


def test_shares_of_a_listening_smbd_belong_to_its_unit(host, smbd):
    host.listen(smbd.pid, 445)
    shares = host.services().configured["smbd.service"]["shares"]
    assert shares == {"SMB share media": {"path": "/srv/media", "access": ""}}


def test_kernel_export_is_listed_for_each_client_with_its_access(host):
    host.write("/proc/fs/nfsd/threads", "8\n")
    host.write("/var/lib/nfs/etab", ETAB)
    assert read_kernel_exports() == {
        "NFS export /srv/media to 192.168.1.0/24": {"path": "/srv/media", "access": "ro"},
        "NFS export /srv/family photos to *": {"path": "/srv/family photos", "access": "rw"},
    }


@pytest.mark.parametrize("threads", ["0\n", None])
def test_stopped_kernel_server_exports_nothing(host, threads):
    if threads:
        host.write("/proc/fs/nfsd/threads", threads)
    host.write("/var/lib/nfs/etab", ETAB)
    assert read_kernel_exports() == {}


def install_busctl(host):
    exports = [[0, "/", False], [1, "/srv/live", True]]
    reply = {"type": "(tt)a(qsb)", "data": [[1700000000, 0], exports]}
    host.install("busctl", f"echo '{json.dumps(reply)}'")


def test_ganesha_exports_come_from_dbus_without_the_pseudo_root(host):
    host.write("/etc/ganesha/ganesha.conf", GANESHA_CONF)
    install_busctl(host)
    exports = read_ganesha_exports(host.start(20, "ganesha.nfsd"))
    assert exports == {"NFS export /srv/live": {"path": "/srv/live", "access": ""}}


@pytest.mark.parametrize("busctl", [None, "exit 1", "echo text", "echo {}"])
def test_ganesha_exports_come_from_its_file_if_dbus_fails(host, busctl):
    host.write("/etc/ganesha/ganesha.conf", GANESHA_CONF)
    if busctl:
        host.install("busctl", busctl)
    assert read_ganesha_exports(host.start(20, "ganesha.nfsd")) == CONFIGURED_EXPORTS


def test_ganesha_in_a_container_is_not_looked_up_on_the_hosts_dbus(host):
    host.write("/config/exports.conf", GANESHA_CONF)
    install_busctl(host)
    ganesha = host.start(20, "ganesha.nfsd -f /config/exports.conf", container="a" * 64)
    assert read_ganesha_exports(ganesha) == CONFIGURED_EXPORTS
