"""A service's data is found behind symbolic links, on inner mounts and in a runtime directory."""

import os
from types import SimpleNamespace

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.hoststate.agent import data
from blackstart.observe.hoststate.agent.directories import _linked_paths, used_paths, volume_paths
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import ServiceDirectoryState
from tests.support.states.host_states import state, volume


@pytest.fixture
def read(tmp_path, monkeypatch):
    """Return a function that reads ``tmp_path/app`` as the directory of a service."""
    wanted = {"owner": "a.service", "role": "option -d", "path": f"{tmp_path}/app"}
    monkeypatch.setattr(data, "_wanted_paths", lambda _: [wanted | {"pid": os.getpid()}])
    monkeypatch.setattr(data, "run_jobs", lambda jobs, _: {key: it() for key, it in jobs.items()})
    # The name of pytest's own directory must not mark the files as scratch.
    monkeypatch.setattr(
        "blackstart.observe.hoststate.agent.directories._is_scratch", lambda *_: False
    )
    request = {"paths": {}, "exclude_paths": []}
    services = SimpleNamespace(request=request, disks=FilesystemDeviceIndex({}, []), timeout_s=60)

    def read_state():
        found = data.read_directories(services)
        return state(directories={key: ServiceDirectoryState(**it) for key, it in found.items()})

    return read_state


def test_files_deleted_behind_a_symlink_in_a_data_directory_are_reported_as_lost(tmp_path, read):
    for name in ("app", "disk"):
        (tmp_path / name).mkdir()
    (tmp_path / "app/uploads").symlink_to("../disk")
    for number in range(9):
        (tmp_path / f"disk/{number}.jpg").write_text("picture")
    before = read()
    assert compare(before, read()).lost == ()
    for file in (tmp_path / "disk").iterdir():
        file.unlink()
    (loss,) = compare(before, read()).lost
    assert f"{tmp_path}/disk had 9 files" in loss.text


def test_data_scan_skips_symlinks_to_system_paths_caches_and_the_same_directory():
    links = {"python": "/usr/bin/python3", "current": "v2", "thumbs": "/srv/t", "files": "/srv/f"}
    assert _linked_paths("/opt/app", links, []) == {"link /opt/app/files": "/srv/f"}


def test_data_scan_reads_nested_mounts_except_caches_and_automounts():
    mounts = parse_mountinfo(
        [
            "1 0 0:1 / /srv/app/db rw - tmpfs tmpfs rw",
            "2 0 0:2 / /srv/app/cache rw - tmpfs tmpfs rw",
            "3 0 0:3 / /srv/app/nas rw - autofs systemd-1 rw",
            "4 0 8:1 / /srv/other rw - ext4 /dev/sda1 rw",
        ]
    )
    assert _linked_paths("/srv/app", {}, mounts) == {"mount /srv/app/db": "/srv/app/db"}


@pytest.mark.parametrize(("option", "is_read"), [("--data-dir", True), ("--sockets", False)])
def test_data_scan_reads_a_runtime_directory_only_if_the_service_keeps_data_there(option, is_read):
    process = HostProcess(0, 0, "app", "app.service", "id")
    process.__dict__ |= {
        "arguments": ["app", option, "/run/app"],
        "environment": {"RUNTIME_DIRECTORY": "/run/app"},
    }
    assert ("/run/app" in [path for _, path, _ in used_paths([process])]) is is_read


@pytest.mark.parametrize(
    ("source", "is_counted"), [("/mnt/cache/appdata/a", True), ("/mnt/disk/cache/a", False)]
)
def test_files_on_a_pool_named_cache_are_counted_but_a_cache_directory_is_skipped(
    source, is_counted
):
    (found,) = volume_paths({"/config": source}, [], {})
    assert ("uncounted" not in found) is is_counted


def test_volume_of_a_stopped_container_is_listed_as_not_compared():
    (text,) = compare(state(**volume()), state(directories={})).uncompared
    assert text == "container player: /films: it has no process now"
