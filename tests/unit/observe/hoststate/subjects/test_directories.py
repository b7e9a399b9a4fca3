"""When the files, the mount or the socket behind a service's path count as lost."""

import pytest

from blackstart.observe.hoststate.agent.walk import MOST_DATABASES
from blackstart.observe.hoststate.model import (
    DatabaseServer,
    MountedFilesystemState,
    NetworkMountState,
    ServiceDirectoryState,
)
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.directories import DIRECTORIES, LEAST_BYTES
from tests.support.common.matchers import Ending
from tests.support.states.subject_cases import (
    case,
    counted,
    lost,
    table,
    uncompared,
    unit,
    units,
    warning,
)

MIB = LEAST_BYTES
RESTART = "systemctl restart app.service"
RESTORE = "restore the files from a backup"
NONE = {"directories": {}}


def directory(files=0, **fields):
    usual = {"owner": "app.service", "role": "option --root", "path": "/srv/app"}
    return ServiceDirectoryState(**usual | {"kind": "directory", "files": files} | fields)


def has(files=0, **fields):
    return {"directories": {"d": directory(files, **fields)}}


def inferred(files, **fields):
    return has(files, role="open files", **fields)


def volume(**fields):
    return has(**{"role": "volume /data", "path": "/data", "source": "/srv/app"} | fields)


def cut_short(files, empty=0):
    return has(files, empty=empty, complete=False)


EMPTIER = warning("more empty files", subject="app.service/srv/app#empty")


@table(
    case("only file", has(1), has(0), lost("had 1 file (0 bytes), and now has no files")),
    case("directory", has(2), has(kind="missing"), lost("2 files...has nothing", fix=RESTORE)),
    case("no files before", has(0), has(0)),
    case("only empty files", has(3, empty=3), has(0)),
    case("two files of an inferred path", inferred(2), inferred(0)),
    case("three files of an inferred path", inferred(3), inferred(0), lost(after="no files")),
    case("two files in /run", has(2, path="/run/a"), has(0, path="/run/a")),
    case(
        "two files of a volume in /run", volume(files=2, source="/run/a"), volume(source="/run/a")
    ),
    case("three files in /run", has(3, path="/run/a"), has(path="/run/a"), lost("empties /run")),
    case(
        "three files of a volume in /var/tmp",
        volume(files=3, source="/var/tmp/a"),
        volume(source="/var/tmp/a"),
        lost(
            "app: /data (the host's /var/tmp/a) had...empties /var/tmp", needs=("path /var/tmp/a",)
        ),
    ),
    case("two files on a tmpfs", has(2, file_system="tmpfs"), has(0)),
    case("three files on a tmpfs", has(3, file_system="tmpfs"), has(0), lost("empties a tmpfs")),
    case("one of five files left", has(5), has(1)),
    case("two of six files left", has(6), has(2), lost(needs=("path /srv/app",), external=False)),
    case("three of six files left", has(6), has(3)),
    case("three of seven files left", has(7), has(3), lost()),
    case("under half of the bytes", has(1, bytes=MIB), has(1, bytes=MIB // 2 - 1), lost()),
    case("under half of many bytes", has(1, bytes=9 * MIB), has(1), lost()),
    case("half of the bytes", has(1, bytes=MIB), has(1, bytes=MIB // 2)),
    case("small directory shrinks", has(1, bytes=MIB - 1), has(1)),
    case("count cut short now", has(60), cut_short(2)),
    case("count cut short before", cut_short(60), has(2), lost("had at least 60 files...")),
    case("remote", has(2, is_remote=True), has(), lost("2 files, and...", external=True)),
    case("backup with fewer files", has(60, bytes=MIB), has(1), older=True),
    case("backup without files", has(60), has(0), lost(), older=True),
    case("not counted now", has(60), has(uncounted="scratch")),
    case("not counted before", has(60, uncounted="scratch"), has()),
)
def test_directory_is_reported_as_lost_when_most_of_its_files_or_bytes_are_gone(row):
    row.check()


@table(
    case("five of many", has(60, empty=2), has(60, empty=7), lost("5 of them are empty")),
    case("four of many", has(60, empty=2), has(60, empty=6), warning("has 4 more empty files")),
    case("half of a few", has(4), has(4, empty=2), lost("2 of them are empty")),
    case("under half of a few", has(5), has(5, empty=2), EMPTIER),
    case("one of two", has(2), has(2, empty=1), lost("1 of them are empty")),
    case("new empty files", has(60, empty=9), has(80, empty=29)),
    case("as many as before", has(60, empty=9), has(60, empty=9)),
    case("as many, and others deleted", has(60, empty=9), has(50, empty=9)),
    case("fewer than before", has(60, empty=9), has(60, empty=1)),
    case("one, and others deleted", has(60), has(50, empty=1), EMPTIER),
    case("a tenth of a partial count", cut_short(100), has(100, empty=10), lost()),
    case("under a tenth of a partial count", has(101), cut_short(101, 10), EMPTIER),
    case("backup", has(60), has(60, empty=30), EMPTIER, older=True),
    case("mounted file", volume(kind="file"), volume(kind="file", empty=1), lost("it is empty")),
    case("mounted file stays empty", volume(kind="file", empty=1), volume(kind="file", empty=1)),
    case("mounted file is filled", volume(kind="file", empty=1), volume(kind="file")),
    case("mounted file is gone", volume(kind="file"), volume(kind="missing"), lost("has nothing")),
    case("file that is no volume", has(kind="file"), has(kind="missing")),
)
def test_directory_in_which_many_files_become_empty_is_a_regression(row):
    row.check()


def sqlite(size, filled=None, **fields):
    tables = {} if filled is None else {"a.db": filled}
    return has(sqlite={"a.db": size}, sqlite_filled=tables, **fields)


OTHERS = {f"{it}.db": 1 for it in range(MOST_DATABASES)}
KIB64 = 64 << 10


@table(
    case(
        "half of the size", sqlite(2048), sqlite(1024), lost("a.db of 2 KiB, and now it has 1 KiB")
    ),
    case("over half of the size", sqlite(2047), sqlite(1024)),
    case("missing", sqlite(9), has(), lost("it is missing or empty")),
    case("empty before", sqlite(0), has()),
    case("beyond a partial count", sqlite(9), has(complete=False)),
    case("shrunk in a partial count", sqlite(9), sqlite(1, complete=False), lost()),
    case("beyond the limit of databases", sqlite(9), has(sqlite=OTHERS)),
    case(
        "no rows", sqlite(9, 3), sqlite(9, 0), lost("rows in 3 of its tables, and now it is empty")
    ),
    case("rows unknown now", sqlite(9, 3), sqlite(9)),
    case("no rows before", sqlite(9, 0), sqlite(9, 0)),
    case("same rows, half of the size", sqlite(8, 3), sqlite(4, 3), lost("it has 4 bytes")),
    case("new installation", sqlite(400, 5), sqlite(100, 2), lost("has rows in 2"), older=True),
    case("tiny new installation", sqlite(400, 9), sqlite(1, 1), lost("rows in 1"), older=True),
    case("backup with half of the tables", sqlite(400, 4), sqlite(1, 2), older=True),
    case("backup with over a quarter", sqlite(399, 5), sqlite(100, 2), older=True),
    case("backup with a tenth", sqlite(10 * KIB64), sqlite(KIB64), lost(), older=True),
    case("backup with under a tenth", sqlite(KIB64), sqlite(1), lost(), older=True),
    case("backup with over a tenth", sqlite(99), sqlite(10), older=True),
    case("large backup", sqlite(99 * KIB64), sqlite(KIB64 + 1), older=True),
    case("backup of an empty database", sqlite(400, 0), sqlite(1), older=True),
    case(
        "second database of a backup",
        has(sqlite={"a.db": 9, "b.db": 9}, sqlite_filled={"a.db": 1}),
        sqlite(9, 1),
        lost("b.db of 9 bytes..."),
        older=True,
    ),
    case("file that an option names", sqlite(9, kind="file"), has(kind="missing"), lost()),
    case("moved with its size", sqlite(9), sqlite(9, source="/b")),
    case("moved and larger", sqlite(9), sqlite(10, source="/b")),
    case(
        "moved and smaller",
        sqlite(9),
        sqlite(8, source="/b"),
        lost("it now uses /b", fix="its data may still be in /srv/app"),
    ),
    case("smaller in place", sqlite(9), sqlite(8)),
)
def test_sqlite_database_is_reported_as_lost_when_most_of_its_pages_or_rows_are_gone(row):
    row.check()


def left_for(unused=True, **other):
    was = directory(9, unused=unused, sqlite={"a.db": 9})
    return {"directories": {"d": was, "e": directory(**{"path": "/srv/new"} | other)}}


def web_root_moved(files):
    gone = directory(kind="missing", role="web root /srv/app", unused=True)
    new = directory(files, path="/srv/new", role="web root /srv/new")
    return {"directories": {"d": gone, "e": new}}


WEB_ROOT = has(9, role="web root /srv/app")
ARGUMENT = has(9, role="option /srv/app")
SMALL = {"sqlite": {"a.db": 1}}


@table(
    case("same database", sqlite(9), left_for(**SMALL), lost("it now uses /srv/new")),
    case("another argument", ARGUMENT, left_for(role="option /srv/new"), lost("uses /srv/new")),
    case("web root moved", WEB_ROOT, web_root_moved(9)),
    case("web root moved with its only file", has(1, role="web root /srv/app"), web_root_moved(1)),
    case("web root moved and grew", WEB_ROOT, web_root_moved(10)),
    case("web root moved without its files", WEB_ROOT, web_root_moved(1), lost("has nothing")),
    case("old path still in use", sqlite(9), left_for(False, **SMALL)),
    case("other owner", sqlite(9), left_for(owner="b.service", **SMALL)),
    case("other kind", sqlite(9), left_for(kind="file", **SMALL)),
    case("unrelated database", sqlite(9), left_for(sqlite={"b.db": 1})),
    case("unrelated role", ARGUMENT, left_for()),
    case("unrelated argument", has(9), left_for(role="option /srv/new")),
    case(
        "path that was in use before",
        {"directories": {"d": directory(sqlite={"a.db": 9}), "e": directory(path="/srv/new")}},
        left_for(**SMALL),
    ),
    case("temporary directory", volume(files=9, source="/tmp/a"), volume(source="/tmp/b")),
    case("temporary path", has(9, path="/tmp/a"), has(path="/tmp/b")),
    case(
        "volume moved",
        volume(files=9, file_system="xfs"),
        volume(source="/tmp/b", file_system="ext4"),
        lost("it now uses /tmp/b", fix="its data may still be in /srv/app"),
    ),
    case("moved with its files", has(9, file_system="xfs"), has(9, path="/b", file_system="zfs")),
    case("scratch directory left", has(uncounted="scratch"), has(unused=True, writable=False)),
)
def test_changed_data_directory_path_is_a_regression_if_the_new_directory_lacks_the_data(row):
    row.check()


def mounts(kind="nfs", path="/srv", identity="nas:/a"):
    root = MountedFilesystemState(source="/dev/sda", type="ext4")
    return {
        "mounts": {
            "/": root,
            path: MountedFilesystemState(source="nas:/a", type=kind, identity=identity),
        }
    }


NFS = volume(files=9, file_system="nfs nas:/a", is_remote=True)
MOUNT = "findmnt -T /srv/app  # once /srv is mounted, restart app.service"
REMOUNT = "with app.service stopped, unmount /srv (lazily, if it is busy) and mount it again"
STALE = volume(kind="", error="stale file handle")
SOCKET = volume(kind="socket")
ROOT_ONLY = {"mounts": {"/": MountedFilesystemState(source="/dev/sda", type="ext4")}}
BENEATH = "it started before /srv was mounted...order app.service after...After=)"


@pytest.mark.extended(keep=10)
@table(
    case(
        "read-only", volume(), volume(writable=False), lost("read-only", fix="findmnt -T /srv/app")
    ),
    case("denied", has(9, unreadable=0), has(9, unreadable=5), lost("may not read 5 of 9")),
    case("a few files denied", has(9, unreadable=0), has(9, unreadable=4)),
    case("half of the files denied", has(10, unreadable=0), has(10, unreadable=5)),
    case("only file denied", has(1, unreadable=0), has(1, unreadable=1), lost("read 1 of 1")),
    case("most of the rest denied", has(19, unreadable=10), has(19, unreadable=15), lost()),
    case("half denied, one deleted", has(10, unreadable=0), has(9, unreadable=5), lost()),
    case("some denied, some deleted", has(11, unreadable=2), has(9, unreadable=6)),
    case("denied, and no longer used", has(9, unreadable=0), has(9, unreadable=9, unused=True)),
    case("denied in a backup", has(9, unreadable=0), has(9, unreadable=9), older=True),
    case("permissions unknown now", has(9, unreadable=0), has(9)),
    case("new files denied", has(9, unreadable=0), has(99, unreadable=90)),
    case("denied, and not known before", has(9), has(9, unreadable=9)),
    case("read-only before", has(writable=False), has(writable=False)),
    case("replaced", volume(), volume(detached=True), lost("replaced /srv/app...", fix=RESTART)),
    case("detached before", has(detached=True), has(detached=True)),
    case("replaced file", volume(kind="file"), volume(kind="file", detached=True)),
    case("socket stays", SOCKET, SOCKET),
    case("socket gone", SOCKET, volume(kind="missing"), lost("has none", fix="ls -ld /srv/app")),
    case("directory for a socket", SOCKET, volume(), lost("before the socket existed")),
    case("socket replaced", SOCKET, volume(kind="socket", detached=True), lost(fix=RESTART)),
    case("denied", has(9), has(uncounted="denied"), lost("cannot be read (permission denied)")),
    case("denied before", has(uncounted="denied"), has(uncounted="denied"), uncompared("denied)")),
    case(
        "denied before, fails now",
        has(uncounted="denied"),
        has(error="EIO"),
        lost("had a directory, and now cannot be read (EIO)", fix="dmesg | tail -n 20"),
        uncompared(),
    ),
    case("server fails", NFS, volume(error="EIO"), lost("its share (nfs nas:/a)")),
    case("fails in the service only", NFS, volume(error="EIO", detached=True), lost(fix=RESTART)),
    case("stale without a mount", NFS, STALE, lost("stale file handle: ...outage", fix=RESTART)),
    case("stale on the host", NFS | mounts(), STALE, lost(fix=REMOUNT)),
    case("stale path of a service", has(is_remote=True) | mounts(), STALE, lost(fix=REMOUNT)),
    case(
        "stale in the service only",
        has(is_remote=True) | mounts(),
        STALE | {"network_mounts": {"/srv": NetworkMountState()}},
        lost(fix=RESTART),
    ),
    case("stale below a local mount", NFS | mounts("xfs"), STALE, lost(fix=RESTART)),
    case("stale beside a mount", NFS | mounts(path="/mnt"), STALE, lost(fix=RESTART)),
    case("file server in a twin", NFS, STALE, uncompared("on a file server"), isolated=True),
    case("local path in a twin", has(9), has(), lost(), isolated=True),
    case(
        "started before the mount",
        NFS | mounts(),
        volume(file_system="ext4") | mounts(),
        lost(BENEATH, fix=RESTART),
    ),
    case("automount", NFS | mounts(), volume(file_system="autofs"), lost(BENEATH, fix=MOUNT)),
    case(
        "container started before the mount",
        volume(owner="container app", file_system="xfs") | ROOT_ONLY,
        volume(file_system="ext4", detached=True),
        lost("before /srv/app was...order its container engine...", fix="docker restart app"),
    ),
    case(
        "sees the mount only since the reboot",
        volume(file_system="ext4", detached=True),
        volume(file_system="xfs"),
    ),
    case(
        "its files were beneath the mount",
        volume(file_system="ext4", detached=True, files=50),
        volume(file_system="xfs", files=0),
        lost(),
    ),
    case(
        "files beneath the mount were not counted",
        volume(file_system="ext4", detached=True, uncounted="denied"),
        volume(file_system="xfs"),
        lost("it sees xfs instead of ext4"),
        uncompared(),
    ),
    case(
        "still detached, on another file system",
        volume(file_system="xfs", detached=True),
        volume(file_system="ext4", detached=True),
        lost(fix=RESTART),
    ),
    case("not mounted", NFS | mounts(), volume(file_system="ext4"), lost("nas:/a", fix=MOUNT)),
    case(
        "another export",
        NFS | mounts(),
        volume(file_system="nfs nas:/b") | mounts(identity="nas:/b"),
        lost("is now nfs of nas:/b"),
        lost("it sees nfs nas:/b instead of nfs nas:/a", fix="findmnt -T /srv/app"),
    ),
    case(
        "another type",
        NFS | mounts(),
        volume(file_system="cifs") | mounts("cifs"),
        lost(part="mounts"),
        lost("it sees cifs instead of nfs nas:/a"),
    ),
    case(
        "no mount known", NFS, volume(file_system="ext4"), lost(fix=Ending("findmnt -T /srv/app"))
    ),
    case(
        "backup on another file system", has(file_system="xfs"), has(file_system="zfs"), older=True
    ),
    case("file system unknown now", has(file_system="xfs"), has()),
    case(
        "share whose name extends the old one",
        has(file_system="cifs //nas/Photos"),
        has(file_system="cifs //nas/Photos 2"),
        lost("instead of cifs //nas/Photos"),
    ),
    case("UUID unknown now", has(file_system="xfs UUID=1"), has(file_system="xfs")),
)
def test_path_that_a_service_cannot_access_or_sees_with_other_content_is_a_regression(row):
    row.check()


def postgres(path, owner="app.service", **fields):
    return {"databases": {"db": DatabaseServer(owner=owner, engine="MySQL", path=path, **fields)}}


@table(
    case(
        "skipped before", has(9, skipped="excluded"), has(), uncompared("app: /srv/app: excluded")
    ),
    case("error before", has(9, error="EIO"), has(), uncompared("EIO")),
    case("skipped now", has(9), has(skipped="timeout"), uncompared("timeout")),
    case("missing before, skipped now", has(kind="missing"), has(skipped="timeout")),
    case("unused before", has(9, unused=True), has()),
    case("no process", has(9), NONE, uncompared("it has no process now")),
    case("missing before, no process", has(kind="missing"), NONE),
    case(
        "owner is lost itself",
        has(9) | units({"app.service": unit()}),
        NONE | units(),
        lost(part="units"),
    ),
    case(
        "path in two roles",
        {"directories": {"d": directory(9), "e": directory(9)}},
        {"directories": {"d": directory(), "e": directory()}},
        lost(),
    ),
    case("below a data directory", has(9) | postgres("/srv"), has()),
    case("above a data directory", has(9) | postgres("/srv/app/db"), has()),
    case("beside a data directory", has(9) | postgres("/var/db"), has(), lost()),
    case("data directory unknown", has(9) | postgres("/"), has(), lost()),
    case("database of another owner", has(9) | postgres("/srv", "b.service"), has(), lost()),
    case("database skipped", has(9) | postgres("/srv", skipped="x"), has(), lost()),
    case("database unreadable", has(9) | postgres("/srv", failed="x"), has(), lost()),
    case(
        "share that an earlier version counted as local",
        has(60, file_system="fuse.rclone"),
        has(2, file_system="fuse.rclone", is_remote=True),
        uncompared("counted its files differently"),
    ),
    case("share in both states", has(60, is_remote=True), has(2, is_remote=True), lost()),
    case(
        "moved to an empty share",
        has(60, file_system="xfs"),
        has(path="/nas", file_system="nfs", is_remote=True),
        lost("it now uses /nas"),
    ),
)
def test_directory_is_compared_once_and_only_if_it_was_read_both_before_and_after(row):
    row.check()


def test_devices_are_not_recorded_as_directories():
    report = {"directories": {it: dict(directory(kind=it)) for it in ("device", "socket")}}
    assert [*DIRECTORIES.parse(HostScriptOutput({}, report))] == ["socket"]


def test_comparison_summary_counts_each_path_once():
    found = {"a": directory(), "b": directory(), "c": directory(path="/c", kind="missing")}
    assert counted(directories=found) == {"directory": 1}
