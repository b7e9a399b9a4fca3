"""Check how the agent finds the files that were written below an absent mount."""

import pytest

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.observe.hoststate.agent import stray_files
from blackstart.observe.hoststate.agent.stray_files import read_stray_files
from blackstart.observe.hoststate.model import StrayFiles
from tests.support.agent.storage_host import DENIED, StorageHost

POINT = "/mnt/nas"


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def strays(host, baseline_at=1, **request):
    services = host.services(mount_points=["/", POINT], baseline_at=baseline_at, **request)
    return {point: StrayFiles(**fields) for point, fields in read_stray_files(services).items()}


def write_in_order(host, *names):
    """Write files with strictly increasing change times, and return those times."""
    times = [0.0]
    for name in names:
        while (changed_at := host.write(f"{POINT}/{name}", "data").stat().st_ctime) <= times[-1]:
            pass
        times.append(changed_at)
    return times[1:]


def test_files_since_the_baseline_are_counted_and_the_three_newest_are_named(host):
    times = write_in_order(host, "old", "b", "d", "inner/a", "c")
    assert strays(host, times[1]) == {POINT: StrayFiles(count=4, names=("c", "inner/a", "d"))}


def test_empty_files_canaries_and_excluded_files_are_not_strays(host):
    host.write(f"{POINT}/.not-mounted")
    host.write(f"{POINT}/{CANARY_PREFIX}1/record", "data")
    host.write(f"{POINT}/private/diary", "data")
    assert strays(host, exclude_paths=[f"{POINT}/private"]) == {}


def test_link_to_a_directory_is_counted_but_not_followed(host):
    host.write("/srv/app/page", "text")
    host.link(f"{POINT}/link", "../../srv/app")
    assert strays(host) == {POINT: StrayFiles(count=1, names=("link",))}


def test_removed_mount_point_has_no_strays(host):
    assert strays(host) == {}


@pytest.mark.parametrize(("path", "kind"), [(POINT, "ext4"), ("/mnt", "nfs4"), ("/mnt", "autofs")])
def test_mount_point_is_not_searched_if_mounted_or_inside_a_share_or_automount(host, path, kind):
    host.mount(path, kind)
    host.write(f"{POINT}/backup.tar", "data")
    assert strays(host) == {}


def test_mount_point_on_a_sleeping_disk_is_not_searched(host):
    host.mount_sleeping_disk("/mnt")
    host.write(f"{POINT}/backup.tar", "data")
    assert strays(host) == {}


def test_failed_search_reports_no_strays(host):
    host.write(f"{POINT}/backup.tar", "data")
    host.fail("open_tree", "/mnt", DENIED)
    assert strays(host) == {}


@pytest.mark.parametrize("limit", ["MAX_DIRECTORIES", "MAX_FILES"])
def test_search_stops_at_its_limits(host, monkeypatch, limit):
    monkeypatch.setattr(stray_files, limit, 2)
    for name in ("file", "a/file", "a/b/file"):
        host.write(f"{POINT}/{name}", "data")
    assert strays(host)[POINT].count == 2
