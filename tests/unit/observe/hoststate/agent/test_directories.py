"""Check how the agent finds the directories of a service, and what it reports about each."""

import os
import sqlite3
import stat
from contextlib import closing

import pytest

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.hoststate.agent.data import read_directories
from blackstart.observe.hoststate.agent.directories import (
    MOST_LINKED,
    MOST_PER_OWNER,
    is_owner_with_data,
    used_paths,
    volume_paths,
)
from blackstart.observe.hoststate.model import ServiceDirectoryState
from tests.support.agent.storage_host import ASLEEP, DENIED, HANG, STALE, StorageHost

STATE = {"state in /var/lib/app": "/var/lib/app"}


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def paths_by_role(*processes):
    return {role: path for role, path, _ in used_paths(processes)}


def read_all(host, **request):
    report = read_directories(host.services(**request))
    return {fields["role"]: ServiceDirectoryState(**fields) for fields in report.values()}


def read_data(host, path="/srv/app", **request):
    """Read a path as the data directory of a service."""
    host.start(100, f"app --data {path}")
    baseline = {"app.service": {"option --data": path}}
    return read_all(host, paths=baseline, **request)["option --data"]


def data_state(path="/srv/app", **fields):
    return ServiceDirectoryState(owner="app.service", role="option --data", path=path, **fields)


@pytest.mark.parametrize(
    ("unit", "has_data"),
    [("wiki.service", True), ("ssh.service", False), ("session-2.scope", False)],
)
def test_only_services_outside_the_base_system_have_data(unit, has_data):
    assert is_owner_with_data(unit) is has_data


@pytest.mark.parametrize(
    ("arguments", "paths"),
    [
        ("--data /srv/app", {"option --data": "/srv/app"}),
        ("-v --data=/srv/app/", {"option --data": "/srv/app"}),
        ("serve /srv/app", {"option /srv/app": "/srv/app"}),
        ("--data srv/app", {}),
        ("--path /srv/a:/srv/b", {}),
        ("--config /etc/app", {}),
        ("--cache-dir /srv/app", {}),
        ("--data /srv/app/tmp", {}),
        ("--data /tmp/app", {"option --data": "/tmp/app"}),
    ],
)
def test_arguments_name_directories_except_system_and_scratch_ones(host, arguments, paths):
    assert paths_by_role(host.start(100, f"app {arguments}")) == paths | STATE


@pytest.mark.parametrize(
    ("environment", "paths"),
    [
        ({"APP_DATA": "/srv/app/"}, {"variable APP_DATA": "/srv/app"}),
        ({"HOME": "/srv/app", "TOKEN": "/s3cr3t", "PATH": "/srv/a:/srv/b"}, {}),
        ({"APP_DATA": "/srv/b/app", "CACHE_DIRECTORY": "/srv/a:/srv/b"}, {}),
        ({"APP_DATA": "/tmp/app", "TMPDIR": "/tmp"}, {"variable APP_DATA": "/tmp/app"}),
    ],
)
def test_variables_name_directories_except_disposable_ones(host, environment, paths):
    assert paths_by_role(host.start(100, "app", environment=environment)) == paths | STATE


@pytest.mark.parametrize(
    ("target", "directory"),
    [
        ("/srv/app/index", "/srv/app"),
        ("/run/app/state.db", "/run/app"),
        ("/dev/shm/notes.db", "/dev/shm/notes.db"),
        ("/dev/shm/tmpx7k2m9qa.db", None),
        ("/dev/shm/cache.db", None),
        ("/run/app/control", None),
        ("/srv/app/index (deleted)", None),
        (f"/srv/app/{CANARY_PREFIX}1", None),
        ("socket:[7]", None),
    ],
)
def test_lasting_open_file_names_its_directory(host, target, directory):
    process = host.start(100, "app")
    host.open_file(100, target)
    paths = {f"open files in {directory}": directory} if directory else {}
    assert paths_by_role(process) == paths | STATE


def test_only_the_four_shortest_directories_with_open_files_are_used(host):
    process = host.start(100, "app")
    directories = [f"/srv/{'a' * length}" for length in range(1, 6)]
    for directory in directories:
        host.open_file(100, f"{directory}/index")
    assert [*paths_by_role(process).values()] == [*directories[:4], "/var/lib/app"]


def test_first_process_of_each_program_contributes_its_paths(host):
    processes = [
        host.start(100, "app", cwd="/srv/app"),
        host.start(101, "app --data /srv/ignored", cwd="/srv/app"),
        host.start(102, "indexer --out /srv/out", cwd="/srv/index"),
    ]
    assert [*used_paths(processes)] == [
        ("working directory", "/srv/app", 100),
        ("working directory of indexer", "/srv/index", 102),
        ("option --out of indexer", "/srv/out", 102),
        ("state in /var/lib/app", "/var/lib/app", 100),
    ]


def test_only_eight_programs_of_a_service_contribute_paths(host):
    processes = [host.start(pid, f"app{pid}", cwd=f"/srv/{pid}") for pid in range(100, 109)]
    for process in processes:
        host.open_file(process.pid, f"/srv/files/{process.pid}/index")
    paths = {*paths_by_role(*processes).values()}
    assert paths >= {"/srv/107", "/srv/files/107"}
    assert paths.isdisjoint({"/srv/108", "/srv/files/108"})


def test_working_directory_of_a_cron_job_is_not_data(host):
    process = host.start(100, "backup", unit="cron.service", cwd="/srv/app")
    assert "/srv/app" not in paths_by_role(process).values()


def test_instance_of_a_template_uses_the_state_and_settings_of_the_template(host):
    host.write("/etc/app/app.conf", "data_dir = /srv/app\n")
    process = host.start(100, "app", unit="app@main.service")
    assert paths_by_role(process) == STATE | {"setting data_dir": "/srv/app"}


def test_container_does_not_use_the_state_directory_of_the_host(host):
    assert paths_by_role(host.start(100, "app", container="a" * 64)) == {}


def test_mount_inside_nested_volumes_takes_its_source_from_the_innermost():
    mounts = parse_mountinfo(
        f"1 1 0:1 / {path} rw - {kind} none rw"
        for path, kind in [
            ("/data/media/films", "ext4"),
            ("/data/run", "tmpfs"),
            ("/data/.zfs/snapshot/daily", "zfs"),
            ("/other", "ext4"),
        ]
    )
    paths = volume_paths({"/data": "/srv/app", "/data/media": "/mnt/media"}, mounts, {})
    assert {path["role"]: path["source"] for path in paths} == {
        "volume /data": "/srv/app",
        "volume /data/media": "/mnt/media",
        "volume /data/media/films": "/mnt/media/films",
    }


def test_place_of_a_mount_that_is_gone_from_a_volume_is_still_read():
    baseline = {"volume /data/films": "/data/films", "option --out": "/data/out"}
    assert volume_paths({"/data": ""}, [], baseline) == [
        {"role": "volume /data", "path": "/data", "source": ""},
        {"role": "volume /data/films", "path": "/data/films", "source": ""},
    ]


def test_number_of_mounts_inside_volumes_is_limited():
    mounts = parse_mountinfo(f"1 1 0:1 / /data/{n} rw - ext4 none rw" for n in range(40))
    assert len(volume_paths({"/data": "/srv/app"}, mounts, {})) == 1 + MOST_PER_OWNER


def test_name_of_a_managed_volume_does_not_mark_it_as_scratch():
    (path,) = volume_paths({"/data": "/var/lib/docker/volumes/cache-app/_data"}, [], {})
    assert "uncounted" not in path


def test_directory_is_reported_with_its_file_system_and_counts(host):
    host.mount("/srv", "xfs", "/dev/sdc1", device="8:33")
    host.write("/dev/sdc1")
    host.link("/dev/disk/by-uuid/1234", "../../sdc1")
    host.write("/srv/app/page", "text")
    host.write("/srv/app/drafts/blank")
    assert read_data(host) == data_state(
        kind="directory", file_system="xfs 1234", files=2, bytes=4, empty=1, unreadable=0
    )


def test_directory_on_a_read_only_mount_is_not_writable(host):
    host.mount("/srv/app", "ext4", options="ro")
    assert read_data(host).writable is False


def test_working_directory_is_read_through_the_process(host):
    host.start(100, "app", cwd="/srv/app")
    host.write("/srv/app/page", "text")
    host.fail("open", "/srv/app", STALE)
    assert read_all(host)["working directory"].files == 1


@pytest.mark.parametrize(("content", "empty"), [("text", 0), ("", 1)])
def test_plain_file_is_counted_without_its_size(host, content, empty):
    host.write("/srv/app", content)
    assert read_data(host) == data_state(kind="file", file_system="ext4", files=1, empty=empty)


def test_sqlite_file_is_measured(host):
    file = host.path("/srv/app")
    with closing(sqlite3.connect(file)) as database:
        database.executescript("create table pages (title); insert into pages values ('Home')")
    state = read_data(host)
    assert (state.sqlite, state.sqlite_filled) == ({"": file.stat().st_size}, {"": 1})
    assert state.files == 1


@pytest.mark.parametrize(("mode", "kind"), [(stat.S_IFSOCK, "socket"), (stat.S_IFIFO, "device")])
def test_special_file_is_reported_by_its_kind_alone(host, mode, kind):
    os.mknod(host.path("/srv/app"), mode | 0o600)
    assert read_data(host) == data_state(kind=kind, file_system="ext4")


def test_path_below_a_file_is_missing(host):
    host.write("/srv/app", "text")
    assert read_data(host, "/srv/app/data") == data_state("/srv/app/data", kind="missing")


@pytest.mark.parametrize(
    ("uid", "error", "outcome"),
    [
        (1000, DENIED, {"skipped": "reading it requires root"}),
        (1000, STALE, {"error": "stale file handle"}),
        (0, DENIED, {"error": "permission denied"}),
    ],
)
def test_failed_read_is_an_error_unless_the_login_lacks_privileges(host, uid, error, outcome):
    host.log_in_as(uid)
    host.fail("open", "/srv/app", error)
    assert read_data(host) == data_state(**outcome)


def test_excluded_directory_is_skipped_even_behind_a_link(host):
    host.write("/mnt/private/diary", "text")
    host.link("/srv/app", "/mnt/private")
    assert read_data(host, exclude_paths=["/mnt"]) == data_state(skipped="compare.exclude_paths")


def test_excluded_subdirectory_is_not_counted(host):
    host.write("/srv/app/page", "text")
    host.write("/srv/app/private/diary", "text")
    assert read_data(host, exclude_paths=["/srv/app/private"]).files == 1


@pytest.mark.parametrize(
    ("link", "target"), [("/srv/app", "/mnt/disk/app"), ("/mnt/disk/app", "/srv/app")]
)
def test_path_that_leads_to_or_through_a_sleeping_disk_is_skipped(host, link, target):
    host.mount_sleeping_disk("/mnt/disk")
    host.mkdir(target)
    host.link(link, target)
    assert read_data(host, link) == data_state(link, skipped=ASLEEP)


def test_idle_automount_of_a_service_is_not_triggered(host):
    host.mount("/srv/app", "autofs")
    assert read_data(host) == data_state(skipped="its automount is idle")


def test_mount_inside_a_directory_is_counted_separately(host):
    host.start(100, "app --data /srv/app")
    host.mount("/srv/app/media", "xfs")
    host.mount("/srv/app/.zfs/snapshot/daily", "zfs")
    for path in ("page", "media/a.jpg", "media/b.jpg"):
        host.write(f"/srv/app/{path}", "text")
    files = {role: state.files for role, state in read_all(host).items()}
    assert files == {"option --data": 1, "mount /srv/app/media": 2}


def test_number_of_followed_links_is_limited(host):
    host.start(100, "app --data /srv/app")
    for number in range(MOST_LINKED + 1):
        host.mkdir(f"/mnt/disk{number}")
        host.link(f"/srv/app/disk{number}", f"/mnt/disk{number}")
    assert len(read_all(host)) == 1 + MOST_LINKED


def test_share_is_counted_only_at_its_top_level(host):
    host.start(100, "app --data /srv/app")
    host.mount("/srv/app", "nfs4", "nas:/app")
    host.mount("/srv/app/child", "nfs4", "nas:/app/child")
    for path in ("page", "films/a.mkv", "films/b.mkv"):
        host.write(f"/srv/app/{path}", "text")
    assert [*read_all(host).values()] == [
        data_state(
            kind="directory", file_system="nfs nas:/app", is_remote=True, files=2, unreadable=0
        )
    ]


def test_file_on_a_share_is_not_opened(host):
    host.mount("/srv", "cifs", "//nas/srv")
    host.write("/srv/app", "text")
    assert read_data(host) == data_state(kind="file", file_system="cifs //nas/srv", is_remote=True)


def test_share_that_root_may_not_list_is_present_but_uncounted(host):
    host.mount("/srv/app", "nfs4", "nas:/app")
    host.fail("scandir", "/srv/app", DENIED)
    state = read_data(host)
    assert (state.kind, state.uncounted, state.error) == ("directory", "denied", "")


def test_stale_share_is_an_error_even_if_it_can_be_listed(host):
    host.mount("/srv/app", "nfs4", "nas:/app")
    host.fail("statvfs", "/srv/app", STALE)
    assert read_data(host).error == "stale file handle"


class TestVolume:
    """The container has the host's /srv/app at /data."""

    @pytest.fixture(autouse=True)
    def container(self, host):
        host.start_pod(100, "app", volumes={"/data": "/srv/app"})
        host.write("/proc/100/root/data/page", "text")

    def read(self, host, **request):
        return read_all(host, **request)["volume /data"]

    def test_volume_is_counted_in_the_view_of_its_container(self, host):
        host.bind("/srv/app", 100, "/data")
        host.mount("/data", "btrfs", pid=100)
        state = self.read(host)
        assert (state.owner, state.source) == ("container app", "/srv/app")
        assert (state.file_system, state.files, state.detached) == ("btrfs", 1, False)

    def test_volume_is_detached_if_the_host_has_another_directory_at_its_source(self, host):
        host.mkdir("/srv/app")
        assert self.read(host).detached is True

    def test_volume_is_not_detached_if_its_source_cannot_be_read(self, host):
        assert self.read(host).detached is False

    def test_automount_at_the_source_is_not_triggered(self, host):
        host.mount("/srv/app", "autofs")
        host.fail("stat", "/srv/app", HANG)
        state = self.read(host)
        assert (state.files, state.detached) == (1, False)

    def test_hung_share_at_the_source_does_not_affect_a_local_volume(self, host):
        host.mount("/srv/app", "nfs4", "nas:/app")
        host.fail("statvfs", "/srv/app", HANG)
        state = self.read(host)
        assert (state.files, state.is_remote, state.error) == (1, False, "")

    def test_share_that_still_works_after_a_remount_on_the_host_is_not_detached(self, host):
        host.mount("/srv/app", "nfs4", "nas:/app")
        host.mount("/data", "nfs4", "nas:/app", pid=100)
        state = self.read(host)
        assert (state.is_remote, state.detached) == (True, False)

    @pytest.mark.parametrize("works_on_host", [True, False])
    def test_stale_share_is_detached_only_if_it_works_on_the_host(self, host, works_on_host):
        host.mount("/srv/app", "nfs4", "nas:/app")
        host.mount("/data", "nfs4", "nas:/app", pid=100)
        host.fail("statvfs", "/proc/100/root/data", STALE)
        if not works_on_host:
            host.fail("statvfs", "/srv/app", STALE)
        state = self.read(host)
        assert (state.error, state.detached) == ("stale file handle", works_on_host)

    @pytest.mark.parametrize(
        ("options", "outcome"),
        [("rw", ("directory", "autofs", "")), ("rw master:1", ("", "", "its automount is idle"))],
        ids=["private", "slave"],
    )
    def test_idle_automount_is_reported_only_if_it_cannot_reach_the_container(
        self, host, options, outcome
    ):
        host.mount("/data", "autofs", options=options, pid=100)
        state = self.read(host)
        assert (state.kind, state.file_system, state.skipped) == outcome

    def test_volume_is_excluded_by_its_path_on_the_host(self, host):
        assert self.read(host, exclude_paths=["/srv"]).skipped == "compare.exclude_paths"
        assert self.read(host, exclude_paths=["/data"]).files == 1

    def test_file_in_a_volume_is_excluded_by_its_path_on_the_host(self, host):
        host.write("/proc/100/root/data/diary", "text")
        assert self.read(host, exclude_paths=["/srv/app/diary"]).files == 1


def test_scratch_volume_is_checked_but_not_counted(host):
    host.start_pod(100, "app", volumes={"/cache": "/srv/app"})
    host.write("/proc/100/root/cache/page", "text")
    state = read_all(host)["volume /cache"]
    assert (state.kind, state.uncounted, state.files) == ("directory", "scratch", 0)
