"""Check how the agent probes network mounts and counts the files that they hide."""

import pytest

from blackstart.observe.hoststate.agent.network_mounts import read_network_mounts
from blackstart.observe.hoststate.model import NetworkMountState
from tests.support.agent.storage_host import DENIED, HANG, STALE, StorageHost

POINT = "/mnt/nas"


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def network_mounts(host, **request):
    report = read_network_mounts(host.services(**request))
    return {point: NetworkMountState(**fields) for point, fields in report.items()}


def test_only_the_outermost_network_mounts_are_probed(host):
    host.mount("/mnt/disk", "ext4")
    host.mount(POINT, "nfs4")
    host.mount(f"{POINT}/child", "nfs4")
    host.mount("/mnt/smb", "cifs")
    healthy = NetworkMountState(hidden_files=0)
    assert network_mounts(host, baseline_at=1) == {POINT: healthy, "/mnt/smb": healthy}


def test_automounted_share_is_not_probed_so_that_it_can_expire(host):
    host.mount(POINT, "autofs")
    host.mount(POINT, "nfs4")
    assert network_mounts(host) == {}


def test_excluded_share_is_not_probed(host):
    host.mount(POINT, "nfs4")
    assert network_mounts(host, exclude_paths=["/mnt"]) == {}


@pytest.mark.parametrize(("error", "text"), [(STALE, "stale file handle"), (HANG, "a read hangs")])
def test_broken_share_is_reported_with_its_error_and_its_hidden_files(host, error, text):
    host.mount(POINT, "nfs4")
    host.write(f"{POINT}/backup.tar", "data")
    host.fail("statvfs", POINT, error)
    assert network_mounts(host) == {POINT: NetworkMountState(error=text, hidden_files=1)}


@pytest.mark.parametrize(("delay_s", "names"), [(0, ("backup.tar",)), (60, ())])
def test_hidden_files_are_named_only_if_new_and_not_excluded(host, delay_s, names):
    host.mount(POINT, "nfs4")
    written_at = host.write(f"{POINT}/backup.tar", "data").stat().st_ctime
    host.write(f"{POINT}/private/diary", "data")
    mounts = network_mounts(
        host, baseline_at=written_at + delay_s, exclude_paths=[f"{POINT}/private"]
    )
    assert mounts == {POINT: NetworkMountState(hidden_files=2, hidden_names=names)}


def test_hidden_files_are_unknown_if_the_kernel_refuses_a_view_beneath_the_mount(host):
    host.mount(POINT, "nfs4")
    host.fail("open_tree", "/mnt", DENIED)
    assert network_mounts(host) == {POINT: NetworkMountState()}


def test_share_on_a_sleeping_disk_is_probed_without_counting_beneath_it(host):
    host.mount_sleeping_disk("/mnt")
    host.mount(POINT, "nfs4")
    host.fail("statvfs", POINT, STALE)
    assert network_mounts(host) == {POINT: NetworkMountState(error="stale file handle")}
