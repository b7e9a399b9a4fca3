"""The timeouts and automounts in a client's mount table."""

import pytest

from blackstart.model.faults.strength import duration_beyond
from blackstart.model.hosts.client_mounts import MountTable

STATISTICS = """\
device nas:/other mounted on /mnt/other with fstype nfs statvers=1.1
device nas:/media mounted on /mnt/my\\040media with fstype nfs4 statvers=1.1
\tnfsv4:\tbm0=0xfdffbfff,acl=0x3,sessions,pnfs=not configured,lease_time=45,lease_expired=0
"""


@pytest.mark.parametrize(
    ("mount", "seconds"),
    [
        ("nfs rw,vers=3,hard,proto=tcp,timeo=600,retrans=2", None),
        ("nfs rw,vers=3,soft,proto=tcp,timeo=100,retrans=2", 30),
        ("nfs rw,vers=3,softerr,proto=tcp,timeo=100,retrans=0", 10),
        ("nfs rw,vers=3,soft,proto=tcp,timeo=6000,retrans=5", 600),
        ("nfs rw,vers=3,soft,proto=udp,timeo=11,retrans=3", 8.8),
        ("nfs rw,vers=3,soft,proto=udp6,timeo=11,retrans=9999", 60),
        ("nfs4 rw,vers=4.2,hard,proto=tcp,timeo=600,retrans=2", 90),
        ("nfs4 rw,vers=4.2,soft,proto=tcp,timeo=600,retrans=2", 180),
        ("nfs4 rw,vers=4.2,soft,proto=tcp,timeo=200,retrans=1", 120),
        ("cifs rw,vers=3.1.1,soft,echo_interval=60", 180),
        ("smb3 rw,hard,echo_interval=10", 30),
        ("ext4 rw", None),
    ],
)
def test_client_timeout_follows_the_kernel(mount: str, seconds: float | None) -> None:
    timeout = MountTable.parse(f"nas:/media /mnt/media {mount} 0 0\n").client_timeout("/mnt/media")
    assert (timeout and timeout.seconds) == pytest.approx(seconds)


def test_nfsv4_lease_is_read_from_the_mount_statistics() -> None:
    table = MountTable.parse(f"nas:/media /mnt/my\\040media nfs4 hard 0 0\n{STATISTICS}")
    assert table.leases_s == {"/mnt/my media": 45}
    assert table.client_timeout("/mnt/my media").seconds == 45


def test_automount_is_idle_until_a_share_is_mounted_on_it() -> None:
    table = MountTable.parse(
        "systemd-1 /mnt/a autofs rw,timeout=20,direct 0 0\n"
        "systemd-1 /mnt/b autofs rw,timeout=0,direct 0 0\n"
        "nas:/b /mnt/b nfs4 rw 0 0\n"
        "/etc/auto.nas /nas autofs rw,timeout=300,indirect 0 0\n"
    )
    paths = ("/mnt/a", "/mnt/b", "/nas/films", "/mnt/ab")
    assert [table.idle_timeout_s(path) for path in paths] == [20, 0, 300, None]
    assert [table.is_idle(path) for path in paths] == [True, False, True, False]


@pytest.mark.parametrize(("seconds", "duration"), [(30, 60), (90, 120), (110, 180), (180, 240)])
def test_default_duration_has_a_margin_and_whole_minutes(seconds: float, duration: float) -> None:
    assert duration_beyond(seconds) == duration
