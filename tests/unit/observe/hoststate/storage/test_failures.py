"""A file system that the kernel has stopped is a loss, although it may still show ``rw``."""

import subprocess

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.onsets import with_onsets
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.storage.health import SECTION
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.mounts import MOUNTS
from tests.support.states.behaviour_states import holding, host, service
from tests.support.states.file_system_errors import CLEAN, IMAGE, errors, read
from tests.support.states.host_states import state

MOUNTED = "kernel [   60.1] EXT4-fs (loop0): mounted filesystem with ordered data mode."
ABORTED = "kernel [  531.0] Aborting journal on device loop0-8."
READ_ONLY = "kernel [  531.2] EXT4-fs (loop0): Remounting filesystem read-only"
XFS = "kernel [  531.0] XFS (loop0): Filesystem has been shut down due to log error (0x2)."
FAULT = FaultWindow(1500, 1620)


def compare(before, after, **rules):
    return with_onsets(assess("home", before, after, StateComparisonOptions(**rules)), FAULT)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        pytest.param(read(CLEAN), read(CLEAN, MOUNTED, ABORTED), id="only in the log"),
        pytest.param(read(CLEAN), read(errors()), id="log has wrapped"),
        pytest.param(read(CLEAN), read(errors(mount_ticks="-")), id="in a container"),
        pytest.param(
            read(errors(at=900, policy="continue")),
            read(errors(2, policy="continue", function="ext4_journal_check_start")),
            id="aborted journal with errors=continue",
        ),
        pytest.param(read(), read(errors()), id="baseline of an earlier version"),
        pytest.param(read(), read(options="rw,emergency_ro"), id="Linux 6.15"),
        pytest.param(read(), read(options="ro"), id="older kernel"),
        pytest.param(read(), read(READ_ONLY, boot_id="second"), id="after a boot"),
        pytest.param(read(kind="xfs"), read(XFS, kind="xfs"), id="XFS in the log"),
        pytest.param(read(kind="xfs"), read("unreadable 7:0", kind="xfs"), id="XFS without a log"),
        pytest.param(read(kind="btrfs"), read(kind="btrfs", options="ro"), id="Btrfs"),
        pytest.param(read(), read("block sda 7:0 offline - -"), id="offline disk"),
    ],
)
@pytest.mark.parametrize("isolated", [False, True], ids=["in place", "twin"])
def test_stopped_file_system_is_one_loss_that_names_its_users(before, after, isolated):
    result = compare(before, after, isolated=isolated)
    (loss,) = result.losses
    assert loss.reason.startswith("/srv/ledger (")
    assert "cannot be written" in loss.reason
    assert "it is used by ledger" in loss.reason
    assert result.coverage.came_back["mount"] == 0


@pytest.mark.parametrize(
    ("before", "after", "doubts"),
    [
        pytest.param(read(errors(at=900)), read(errors(at=900)), 0, id="errors of an earlier boot"),
        pytest.param(read(ABORTED), read(ABORTED), 0, id="failed before"),
        pytest.param(read(errors(at=1200)), read(errors(9)), 0, id="failed before, without a log"),
        pytest.param(read(CLEAN), read(CLEAN, ABORTED, READ_ONLY, MOUNTED), 0, id="mounted again"),
        pytest.param(read(CLEAN), read(errors(mount_ticks=70000)), 1, id="again, without a log"),
        pytest.param(read(CLEAN), read(errors(policy="continue")), 1, id="survived"),
        pytest.param(read(CLEAN), read(CLEAN, ABORTED.replace("p0", "p10")), 0, id="other device"),
    ],
)
def test_earlier_or_survived_errors_are_no_loss(before, after, doubts):
    result = compare(before, after)
    assert (len(result.confirmed_losses), len(result.changes.doubts)) == (0, doubts)


def test_remount_by_hand_is_not_blamed_on_the_kernel():
    (loss,) = compare(read(), read(flags="ro", options="ro")).losses
    assert loss.reason == "/srv/ledger is mounted read-only"


@pytest.mark.parametrize(
    "lines",
    [(errors(),), (ABORTED, "journal 1531.2 home kernel: Aborting journal on device loop0-8.")],
    ids=["ext4's first error", "journal"],
)
def test_onset_is_the_time_that_the_kernel_recorded(lines):
    (loss,) = compare(read(CLEAN), read(*lines)).losses
    assert loss.onset == "/srv/ledger gave up after 31 s of the outage"


def test_advice_names_the_image_to_check_and_has_no_command():
    (loss,) = compare(read(CLEAN), read(ABORTED)).losses
    assert f"unmount /srv/ledger, check {IMAGE} with e2fsck" in loss.problem.fix
    assert loss.problem.fix.data.commands == ()


def test_root_file_system_is_repaired_by_a_reboot():
    (loss,) = compare(read(path="/"), read(ABORTED, path="/")).losses
    assert "restart the host" in loss.problem.fix


def test_lost_nfs_lock_is_a_doubt_about_its_holder():
    def locker(*lines):
        table = ScriptSectionOutput(("90 1 0:50 / /mnt/a rw - nfs4 nas:/a rw,addr=192.0.2.20",))
        mounts = MOUNTS.parse(
            HostScriptOutput({"mounts": table, SECTION.name: ScriptSectionOutput(lines)})
        )
        files = holding("/mnt/a/state", is_locked=True, is_remote=True)
        return host({"app.service": service(**files)}, mounts=mounts)

    lost = "kernel [  700.5] NFS: 192.0.2.20: lost 1 locks"
    (doubt,) = compare(locker(), locker(lost)).changes.doubts
    assert "app still relies on its lock of /mnt/a/state" in doubt.text
    assert not compare(locker(lost), locker(lost)).losses


def test_section_that_failed_is_listed_as_not_compared():
    table = ScriptSectionOutput(("90 1 7:0 / /srv rw - ext4 /dev/loop0 rw",))
    output = HostScriptOutput(
        {"mounts": table, SECTION.name: ScriptSectionOutput(error="timed out")}
    )
    unchecked = state(mounts=MOUNTS.parse(output))
    assert "the health of /srv" in "".join(compare(unchecked, unchecked).uncompared)


def test_script_selects_the_kernel_messages_that_the_parser_needs(tmp_path):
    log = [line.removeprefix("kernel ") for line in (MOUNTED, ABORTED, READ_ONLY, XFS)]
    (tmp_path / "log").write_text("\n".join(["[ 1.0] eth0: link up", *log]))
    for name, text in (("dmesg", f"cat {tmp_path}/log"), ("journalctl", "exit 1")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    output = subprocess.check_output(
        ["sh", "-c", f"PATH={tmp_path}:$PATH; {SECTION.line}"], text=True
    )
    lines = output.splitlines()
    assert [line for line in lines if line.startswith("kernel ")] == [
        MOUNTED,
        ABORTED,
        READ_ONLY,
        XFS,
    ]
    assert lines[0].startswith("clock ")
