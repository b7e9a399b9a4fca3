"""The undo steps remove only what blackstart made. Scripts stand in for the ZFS commands."""

import os
import shutil
import subprocess

import pytest
from pydantic import ValidationError

from blackstart.copies.twin.frozen.steps import TakeZfsCheckpointStep
from blackstart.drills.faults.steps import read_undo
from blackstart.model.faults.deadman import HOME, DeadManTimer

NAME = "blackstart-twin-0123456789ab"
OURS, THEIRS = "Sat Dec  5 23:00:00 2026", "Sat Dec  5 23:30:00 2026"
PROGRAMS = {
    "zpool": f"""[ ! -e exported ] || exit 1
    case $1$2 in
        status*) [ ! -e checkpoint ] || echo "checkpoint: created $(cat checkpoint), consumes 1M" ;;
        history*) cat history ;;
        checkpoint-d) [ ! -e busy ] && rm checkpoint ;;
        checkpoint*) . ./meanwhile; [ ! -e checkpoint ] && echo '{OURS}' >checkpoint ;;
    esac""",
    "zfs": f"""echo "$1" >>zfs-calls
    case $1$2 in
        get*) cat marker ;;
        destroy*) rm marker ;;
        list-H) [ ! -e marker ] || echo tank@{NAME} ;;
        list*) [ -e marker ] ;;
    esac""",
}
CHANGE = TakeZfsCheckpointStep(pool="tank", name=NAME)
(UNDO,) = CHANGE.undo()


class Host:
    """A pool and an armed timer's directory, as files."""

    def __init__(self, root):
        self.root, self.checkpoint, self.marker = root, root / "checkpoint", root / "marker"
        timer = DeadManTimer(NAME.removeprefix("blackstart-"), "nas", 60).persistent_directory
        self.timer = root / timer.removeprefix(f"{HOME}/")
        self.timer.mkdir()
        for name in ("meanwhile", "history", "zfs-calls"):
            (root / name).touch()
        for name, text in PROGRAMS.items():
            (root / name).write_text(f"#!/bin/sh\n{text}\n")
            (root / name).chmod(0o755)

    def succeeds(self, command):
        done = subprocess.run(
            ["sh", "-c", command.replace(HOME, str(self.root))],
            cwd=self.root,
            env={"PATH": f"{self.root}:{os.defpath}"},
            capture_output=True,
            text=True,
            check=False,
        )
        self.stderr = done.stderr
        return done.returncode == 0

    def confirms_undo(self):
        return self.succeeds(f"{UNDO.command()}; {UNDO.command()}; {UNDO.proof()}")


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


def test_creating_a_zpool_checkpoint_runs_no_zfs_dataset_command(host):
    assert host.succeeds(CHANGE.command())
    assert host.checkpoint.exists()
    assert (host.root / "zfs-calls").read_text() == ""


@pytest.mark.parametrize("interrupted", [False, True])
def test_zfs_undo_discards_the_checkpoint_that_blackstart_created(host, interrupted):
    assert host.succeeds(CHANGE.command())
    if interrupted:
        (host.timer / "checkpoint-tank").write_text("")
    assert not host.succeeds(UNDO.proof())
    assert host.confirms_undo()
    assert not host.checkpoint.exists()


def test_zfs_undo_is_unconfirmed_when_discarding_the_checkpoint_fails(host):
    assert host.succeeds(CHANGE.command())
    (host.root / "busy").touch()
    assert not host.confirms_undo()


@pytest.mark.parametrize("created", ["before", "meanwhile", "after"])
def test_zfs_undo_keeps_a_checkpoint_that_the_user_created(host, created):
    if created == "before":
        host.checkpoint.write_text(THEIRS)
    elif created == "meanwhile":
        (host.root / "meanwhile").write_text(f"echo '{THEIRS}' >checkpoint")
    assert host.succeeds(CHANGE.command()) is (created == "after")
    host.checkpoint.write_text(THEIRS)
    assert host.confirms_undo()
    assert host.checkpoint.exists()


def test_zfs_undo_is_unconfirmed_while_a_checkpoint_of_unknown_origin_exists(host):
    assert host.succeeds(CHANGE.command())
    shutil.rmtree(host.timer)
    assert not host.confirms_undo()
    assert "zpool checkpoint -d tank" in host.stderr
    assert host.succeeds(UNDO.by_hand())
    assert host.confirms_undo()


@pytest.mark.parametrize("fired", ["before", "meanwhile"])
def test_zfs_checkpoint_is_not_left_behind_when_the_dead_man_timer_fires_during_creation(
    host, fired
):
    if fired == "before":
        host.timer.rmdir()
    (host.root / "meanwhile").write_text(f"rm -r {host.timer}")
    assert not host.succeeds(CHANGE.command())
    assert not host.checkpoint.exists()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(("marked", "created"), [(OURS, OURS), ("-", OURS), (OURS, THEIRS)])
def test_zfs_undo_removes_the_legacy_snapshot_that_recorded_checkpoint_ownership(
    host, marked, created
):
    host.marker.write_text(marked)
    if marked != "-":
        (host.root / "history").write_text(
            f"DATE zfs set blackstart:checkpoint={marked} tank@{NAME}"
        )
    host.checkpoint.write_text(created)
    assert host.confirms_undo()
    assert not host.marker.exists()
    assert host.checkpoint.exists() is (created == THEIRS)


@pytest.mark.parametrize("created", [OURS, THEIRS])
def test_zfs_cleanup_discards_a_checkpoint_only_if_pool_history_shows_that_this_run_created_it(
    host, created
):
    (host.root / "history").write_text(
        f"2026-12-05.23:00:01 zfs set blackstart:checkpoint={OURS} tank@{NAME}\n"
        f"2026-12-05.23:10:00 zfs destroy tank@{NAME}\n"
        f"2026-12-05.23:30:01 zfs set blackstart:checkpoint={THEIRS} tank@blackstart-twin-other\n"
    )
    host.checkpoint.write_text(created)
    assert host.confirms_undo()
    assert host.checkpoint.exists() is (created == THEIRS)


def test_zfs_undo_is_unconfirmed_when_the_pool_is_not_imported(host):
    (host.root / "exported").touch()
    assert not host.confirms_undo()


@pytest.mark.parametrize(
    "step",
    [
        {"kind": "remove-lvm-snapshot", "group": "vg0", "name": f"{NAME}-0"},
        {"kind": "discard-zfs-checkpoint", "pool": "tank", "name": NAME},
        {"kind": "remove-btrfs-snapshots", "mount": "/", "name": NAME},
    ],
)
def test_snapshot_undo_step_is_rejected_when_its_name_is_not_a_blackstart_snapshot_name(step):
    assert read_undo(step).model_dump() == step
    for name in ("root", f"{step['name']}/../home", f"{step['name']}\nroot"):
        with pytest.raises(ValidationError):
            read_undo(step | {"name": name})
