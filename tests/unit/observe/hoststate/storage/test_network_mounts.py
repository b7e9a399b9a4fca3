"""A network mount must answer, and must not hide files that were written while it was away."""

import os
import subprocess
import sys

import pytest

from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    MountedFilesystemState,
    NetworkMountState,
    ServiceDirectoryState,
)
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, unit, units

SHARE = MountedFilesystemState(
    source="nas:/a", type="nfs4", server="192.0.2.20", options=("vers=4.2", "soft")
)
STALE = "stale file handle"


def host(error="", hidden_files=0, boot_id="first"):
    volume = ServiceDirectoryState(
        owner="container player",
        role="volume /films",
        path="/films",
        source="/mnt/a/films",
        kind="directory",
        is_remote=True,
        error=error,
    )
    return state(
        **boot(boot_id),
        **units({"mnt-a.mount": unit(sub="mounted", file="generated")}),
        mounts={"/mnt/a": SHARE},
        network_mounts={"/mnt/a": NetworkMountState(error=error, hidden_files=hidden_files)},
        directories={"d": volume},
    )


def test_stale_mount_is_the_cause_of_its_users_losses():
    result = assess("home", host(), host(STALE))
    (loss,) = result.losses
    assert f"cannot be read ({STALE}); it is used by container player; as a result" in loss.reason
    assert loss.problem.fix.startswith("with container player stopped, unmount /mnt/a ")
    assert result.coverage.came_back["mount"] == 0


def test_mount_that_was_stale_before_is_not_reported():
    assert not assess("home", host(STALE), host(STALE)).losses


def test_new_files_beneath_a_mount_are_a_loss_but_only_a_doubt_after_a_reboot():
    (loss,) = assess("home", host(hidden_files=1), host(hidden_files=3)).losses
    assert "hides 2 new files" in loss.reason
    assert not assess("home", host(hidden_files=3), host(hidden_files=3)).losses
    rebooted = assess("home", host(), host(hidden_files=3, boot_id="second"))
    assert (len(rebooted.confirmed_losses), len(rebooted.changes.doubts)) == (0, 1)


def test_agent_counts_the_files_beneath_a_real_mount(tmp_path):
    if os.geteuid() or subprocess.run(["unshare", "-m", "true"], check=False).returncode:
        pytest.skip("mounting needs root")
    (tmp_path / "backup").mkdir()
    (tmp_path / "backup/monday.tar").write_text("data")
    (tmp_path / "empty-marker").touch()
    program = (
        "from blackstart.observe.hoststate.agent.network_mounts import count_hidden_files\n"
        f"print(count_hidden_files({str(tmp_path)!r}))"
    )
    script = 'mount -t tmpfs share "$1" && date | tee "$1/a" >"$1/b" && exec "$2" -c "$3"'
    command = ["unshare", "-m", "sh", "-c", script, "sh", tmp_path, sys.executable, program]
    assert subprocess.check_output(command, text=True) == "{'hidden_files': 1}\n"
