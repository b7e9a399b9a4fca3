"""The undo steps remove only what blackstart made. Scripts stand in for the ZFS commands."""

import os
import subprocess

import pytest
from pydantic import ValidationError

from blackstart.faults.steps import read_undo
from blackstart.twin.frozen.steps import TakeZfsCheckpoint

NAME = "blackstart-twin-0123456789ab"
OURS, THEIRS = "Sat Dec 26 23:00:00 2026", "Sat Dec 26 23:30:00 2026"
PROGRAMS = {
    "zpool": f"""case $1$2 in
        status*) [ ! -e checkpoint ] || echo "checkpoint: created $(cat checkpoint), consumes 1M" ;;
        checkpoint-d) rm checkpoint ;;
        checkpoint*) [ ! -e checkpoint ] && echo {OURS} >checkpoint ;;
    esac""",
    "zfs": f"""case $1 in
        snapshot) echo - >marker ;;
        set) echo "${{2#*=}}" >marker ;;
        get) cat marker ;;
        destroy) rm marker ;;
        list) [ ! -e exported ] && {{ [ ! -e marker ] || echo tank@{NAME}; }} ;;
    esac""",
}
CHANGE = TakeZfsCheckpoint(pool="tank", name=NAME)
(UNDO,) = CHANGE.undo()


@pytest.fixture
def succeeds(tmp_path):
    for name, text in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    return lambda command: not subprocess.call(["sh", "-c", command], cwd=tmp_path, env=environment)


@pytest.mark.parametrize("interrupted", [False, True])
def test_our_checkpoint_is_discarded(succeeds, tmp_path, interrupted):
    assert succeeds(CHANGE.command())
    if interrupted:
        (tmp_path / "marker").write_text("-")
    assert not succeeds(UNDO.proof())
    assert succeeds(f"{UNDO.command()} && {UNDO.command()} && {UNDO.proof()}")
    assert not (tmp_path / "checkpoint").exists()


@pytest.mark.parametrize("theirs_is_first", [False, True])
def test_the_owners_checkpoint_stays(succeeds, tmp_path, theirs_is_first):
    if theirs_is_first:
        (tmp_path / "checkpoint").write_text(THEIRS)
    assert succeeds(CHANGE.command()) is not theirs_is_first
    (tmp_path / "checkpoint").write_text(THEIRS)
    assert succeeds(f"{UNDO.command()} && {UNDO.proof()}")
    assert (tmp_path / "checkpoint").exists()


def test_a_pool_that_is_not_imported_does_not_confirm_the_undo(succeeds, tmp_path):
    (tmp_path / "exported").touch()
    assert not succeeds(UNDO.proof())


@pytest.mark.parametrize(
    "step",
    [
        {"kind": "remove-lvm-snapshot", "group": "vg0", "name": f"{NAME}-0"},
        {"kind": "discard-zfs-checkpoint", "pool": "tank", "name": NAME},
        {"kind": "remove-btrfs-snapshots", "mount": "/", "name": NAME},
    ],
)
def test_a_journal_cannot_name_anything_else(step):
    assert read_undo(step).model_dump() == step
    for name in ("root", f"{step['name']}/../home", f"{step['name']}\nroot"):
        with pytest.raises(ValidationError):
            read_undo(step | {"name": name})
