"""When a mount counts as lost, and how it is identified across boots."""

import pytest

from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.observe.hoststate.subjects.mounts import MOUNTS
from tests.support.states.host_states import state
from tests.support.states.subject_cases import case, lost, parse, table, unit, units, warning

NONE = {"mounts": {}}


@pytest.mark.parametrize(
    ("root", "path", "kind", "source", "identity"),
    [
        ("/", "/srv", "xfs", "/dev/sdb", "UUID=1"),
        ("/", "/srv", "xfs", "/dev/sdc", ""),
        ("/a", "/srv", "xfs", "/dev/sdb", "UUID=1[/a]"),
        ("/@", "/", "btrfs", "/dev/sdb", "UUID=1"),
        ("/", "/srv", "nfs4", "nas:/a", "nas:/a"),
        ("/", "/srv", "tmpfs", "tmpfs", ""),
        ("/", "/srv", "fuse.mergerfs", "a:b", ""),
        ("/", "/srv", "overlay", "overlay", None),
        ("/", "/run/a", "xfs", "/dev/sdb", None),
    ],
)
def test_mount_is_identified_by_a_name_that_survives_a_boot(root, path, kind, source, identity):
    line = f"1 0 8:1 {root} {path} rw - {kind} {source} rw"
    found = parse(MOUNTS, "lrwxrwxrwx 1 -> ../../sdb", line)
    expected = {} if identity is None else {path: identity}
    assert {at: it.identity for at, it in found.items()} == expected


def mounted(kind="xfs", path="/srv", beside=NONE, **fields):
    return {
        "mounts": {
            **beside["mounts"],
            path: MountedFilesystemState(source="dev", type=kind, **fields),
        }
    }


NFS, AUTOFS = mounted("nfs"), mounted("autofs")
ANOTHER = lost("/srv was ..., and is now ...")


@table(
    case("gone", mounted(), NONE, lost("is not mounted", owner="srv.mount", external=False)),
    case("share gone", NFS, NONE, lost("is not mounted", external=True, before="nfs of dev")),
    case("automount", NFS, AUTOFS),
    case("automount in a twin", NFS, AUTOFS, lost("is not mounted"), isolated=True),
    case("local automount in a twin", mounted(), AUTOFS, isolated=True),
    case("inside an export", mounted("nfs", "/srv/a", NFS), NFS),
    case("inside a local mount", mounted("xfs", "/srv/a", mounted()), mounted(), lost()),
    case("automount in use", AUTOFS, NFS),
    case("below an automount", AUTOFS, mounted("nfs", "/srv/a", AUTOFS)),
    case("new", mounted(), mounted("nfs", "/srv/a", mounted()), warning("is newly mounted")),
    case("read-only", mounted(), mounted(writable=False), lost("is mounted read-only")),
    case("read-only before", mounted(writable=False), mounted(writable=False)),
    case("other type", mounted(), mounted("zfs"), ANOTHER),
    case("other NFS version", NFS, mounted("nfs4")),
    case("other device", mounted(identity="a"), mounted(identity="b"), lost("now xfs of b")),
    case("other directory", mounted(identity="a[/x]"), mounted(identity="a[/y]"), ANOTHER),
    case("device unnamed now", mounted(identity="a[/x]"), mounted(identity="[/x]")),
    case("no identity now", mounted(identity="a[/x]"), mounted()),
    case("no identity before", mounted(), mounted(identity="a[/x]")),
    case("backup on another device", mounted(identity="a"), mounted(identity="b"), older=True),
)
def test_mount_that_disappears_becomes_read_only_or_changes_source_is_a_regression(row):
    row.check()


@pytest.mark.parametrize(("active", "new"), [("srv.mount", "/mnt"), ("mnt.mount", "/srv")])
def test_mount_absent_from_the_baseline_is_reported_as_new_unless_its_unit_was_active(active, new):
    before = state(**NONE, **units({active: unit(sub="mounted")}))
    changes = compare(before, state(**mounted(path="/mnt", beside=mounted())))
    assert [problem.subject for problem in changes.warnings] == [new]


def truenas(version, pool="boot-pool", **datasets):
    """Return the mounts of a boot environment, with some replaced, or removed by ``None``."""
    paths = ("", "/audit", "/conf", "/data", "/etc", "/home", "/mnt", "/opt", "/usr", "/var")
    sources = {path or "/": f"{pool}/ROOT/{version}{path}" for path in paths}
    sources |= {"/media": "tank/media"} | {f"/{path}": name for path, name in datasets.items()}
    lines = [f"1 0 0:1 / {path} rw - zfs {name} rw" for path, name in sources.items() if name]
    lines.append(f"1 0 0:1 /log /srv/log rw - zfs {pool}/ROOT/{version}/var rw")
    return {"mounts": parse(MOUNTS, *lines)}


OLD = truenas("25.04.1")
UPDATED = warning("was boot-pool/ROOT/25.04.1, and is now boot-pool/ROOT/25.04.2")


@table(
    case("same", OLD, OLD),
    case("updated", OLD, truenas("25.04.2"), UPDATED),
    case("shared dataset", OLD, truenas("25.04.2", home="boot-pool/ROOT/25.04.1/home"), UPDATED),
    case("other data", OLD, truenas("25.04.2", media="tank/b"), lost(subject="/media"), UPDATED),
    case("dataset missing", OLD, truenas("25.04.2", opt=None), lost("not mounted"), UPDATED),
    case("other pool", OLD, truenas("25.04.1", "spare"), *[lost()] * 11),
)
def test_another_boot_environment_is_one_warning_and_hides_no_loss(row):
    row.check()
