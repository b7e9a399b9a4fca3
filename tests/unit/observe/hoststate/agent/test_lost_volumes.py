"""Check which volumes of stopped containers the agent reports as missing or empty."""

import pytest

from blackstart.observe.hoststate.agent.volumes import read_lost_volumes
from tests.support.agent.storage_host import StorageHost


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def lost_volumes(host, *sources, **request):
    return read_lost_volumes(host.services(volumes={"container app": sources}, **request))


def test_only_missing_and_empty_directories_are_lost(host):
    host.mkdir("/srv/empty")
    host.write("/srv/filled/page")
    host.write("/srv/file")
    volumes = lost_volumes(host, "/srv/empty", "/srv/filled", "/srv/file", "/srv/gone")
    assert volumes == {"/srv/empty": "empty", "/srv/gone": "missing"}


def test_volumes_of_a_running_container_are_not_checked(host):
    host.start_pod(100, "app")
    assert lost_volumes(host, "/srv/gone") == {}


def test_excluded_volume_is_not_checked(host):
    volumes = lost_volumes(host, "/srv/gone", "/mnt/gone", exclude_paths=["/srv"])
    assert volumes == {"/mnt/gone": "missing"}


@pytest.mark.parametrize("kind", ["nfs4", "autofs"])
def test_volume_on_a_share_or_an_idle_automount_is_not_checked(host, kind):
    host.mount("/mnt/nas", kind)
    host.link("/srv/link", "/mnt/nas/gone")
    assert lost_volumes(host, "/mnt/nas/gone", "/srv/link") == {}


def test_volume_that_leads_to_or_through_a_sleeping_disk_is_not_checked(host):
    host.mount_sleeping_disk("/mnt/disk")
    host.link("/srv/link", "/mnt/disk/gone")
    host.link("/mnt/disk/link", "/srv/gone")
    assert lost_volumes(host, "/srv/link", "/mnt/disk/link") == {}
