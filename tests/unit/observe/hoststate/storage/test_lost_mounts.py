"""A lost mount is reported with its users, the files written in its place, and its repair."""

import os
import time
from contextlib import nullcontext

import pytest

from blackstart.model.results.fixes import Fix, is_repair
from blackstart.observe.hoststate.agent import stray_files
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.model import (
    FailedCheck,
    MountedFilesystemState,
    ServiceDirectoryState,
    StrayFiles,
)
from tests.support.states.behaviour_states import APP, holding, host, service
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, unit, units

DISK = {"/srv/data": MountedFilesystemState(source="/dev/sdb1", type="ext4")}
USE = ServiceDirectoryState(owner=APP, role="option --out", path="/srv/data/clips")
FILES = {"/srv/data": StrayFiles(count=5, names=("c.mkv", "b.mkv"))}


def before_and_after(file="generated", boot_id="first"):
    mounted = units({"srv-data.mount": unit(sub="mounted", file=file)})
    before = state(**boot("first"), **mounted, mounts=DISK, directories={"d": USE})
    return before, state(**boot(boot_id), **units({}), mounts={}, directories={})


@pytest.mark.parametrize("boot_id", ["first", "second"])
def test_finding_names_users_files_and_repair(boot_id):
    before, after = before_and_after(boot_id=boot_id)
    (loss,) = assess("home", before, after.model_copy(update={"stray_files": FILES})).losses
    assert "it is used by app; 5 files written to the local disk below" in loss.explanation
    assert "(c.mkv, b.mkv and 3 more)" in loss.explanation
    steps = ("stop app.service", "move the new files out", "start srv-data.mount")
    positions = [loss.problem.fix.index(step) for step in steps]
    assert positions == sorted(positions)


def test_mount_without_a_unit_file_is_not_started_as_a_unit():
    (loss,) = assess("home", *before_and_after(file="")).losses
    assert "stop app.service, then restore the mount" in loss.problem.fix


def test_fuse_mount_is_restored_by_the_service_that_served_it():
    share = {"/mnt/a": MountedFilesystemState(source="nas:/a", type="fuse.sshfs")}
    before = host({"sshfs.service": service(**holding("/dev/fuse"))}, mounts=share)
    result = assess("home", before, host({}, mounts={}))
    (problem,) = (problem for problem in result.changes.lost if problem.part == "mounts")
    assert "restart sshfs.service" in problem.fix


def test_check_that_predicted_the_loss_provides_the_repair():
    before, after = before_and_after(boot_id="second")
    fix = Fix.advice("add it to /etc/fstab")
    check = FailedCheck(name="test_mounts", problem="by hand", fix=fix, items=("/srv/data",))
    before = before.model_copy(update={"failed_checks": (check,)})
    (loss,) = with_diagnoses(assess("home", before, after)).losses
    assert loss.problem.fix == fix
    assert "it is used by app" in loss.explanation


@pytest.mark.parametrize(("point", "has_parent"), [("/mnt/remote/films", True), ("/films", False)])
def test_container_with_a_dead_mount_gets_the_persistent_repair(point, has_parent):
    volume = ServiceDirectoryState(
        owner="container cinema",
        role="volume /films",
        path="/films",
        source=f"{point}/new",
        kind="directory",
        is_remote=True,
    )
    dead = volume.model_copy(update={"error": "not connected", "detached": True})
    mounts = {point: MountedFilesystemState(source="nas:/a", type="nfs4")}
    before, after = (state(mounts=mounts, directories={"d": view}) for view in (volume, dead))
    (loss,) = assess("home", before, after).losses
    assert loss.problem.fix.startswith("docker restart cinema  # ")
    assert f"restart the container whenever {point} is mounted again" in loss.problem.fix
    assert ("/mnt/remote with rslave" in loss.problem.fix) is has_parent
    assert is_repair(loss.problem.fix)


def test_agent_names_only_new_files_and_changes_no_access_time(tmp_path, monkeypatch):
    monkeypatch.setattr(stray_files, "_view_without_mounts", nullcontext)  # it needs root
    (tmp_path / "old").write_text("data")
    time.sleep(0.03)
    since = time.time() - 0.015
    for name in ("clips/copy\n", "private/diary"):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text("data")
        os.utime(tmp_path / name, (1, 1))
    os.utime(tmp_path / "clips", (1, 1))
    report = stray_files.find_new_files(str(tmp_path), since, [f"{tmp_path}/private"])
    assert report == {"count": 1, "names": ["'clips/copy\\n'"]}
    assert (tmp_path / "clips").stat().st_atime == 1
