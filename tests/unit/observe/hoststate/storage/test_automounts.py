"""A failed automount is a loss, and a mount attempt that failed during the outage is not."""

import pytest

from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.onsets import with_onsets
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.model import MountedFilesystemState
from tests.support.states.host_states import state
from tests.support.states.subject_cases import unit, units

FAULT = FaultWindow(700, 820)
AUTOMOUNT, MOUNT = "mnt-scans.automount", "mnt-scans.mount"
WAITING = unit(sub="waiting", file="generated", triggers=(MOUNT,))
AUTOFS = {"/mnt/scans": MountedFilesystemState(source="systemd-1", type="autofs")}
IDLE = state(**units({AUTOMOUNT: WAITING}), mounts=AUTOFS)
MOUNTED = state(
    **units({AUTOMOUNT: WAITING, MOUNT: unit(sub="mounted", file="generated")}),
    mounts={"/mnt/scans": MountedFilesystemState(source="nas:/scans", type="nfs")},
)


def failed(at, **fields):
    return unit("failed", "failed", "generated", ended_s=1000 - at, attempt_s=1001 - at, **fields)


def losses(before, by_name, mounts):
    after = state(**units(by_name), mounts=mounts).model_copy(update={"taken_at": 1000})
    return with_onsets(
        assess("home", before, after, StateComparisonOptions(fault=FAULT)), FAULT
    ).losses


@pytest.mark.parametrize("before", [IDLE, MOUNTED], ids=["idle", "mounted"])
def test_automount_at_its_start_limit_is_one_loss_that_names_it(before):
    by_name = {AUTOMOUNT: failed(742, result="mount-start-limit-hit"), MOUNT: failed(741)}
    (loss,) = losses(before, by_name, {})
    assert loss.reason.startswith(f"{AUTOMOUNT} has failed: {MOUNT} reached its start limit")
    assert loss.onset == f"{AUTOMOUNT} gave up after 42 s of the outage"
    assert loss.problem.fix.data.command_line == (f"systemctl status -- {MOUNT}")


@pytest.mark.parametrize("before", [IDLE, MOUNTED], ids=["idle", "mounted"])
def test_mount_attempt_that_failed_during_the_outage_is_retried_by_its_automount(before):
    assert not losses(before, {AUTOMOUNT: WAITING, MOUNT: failed(800)}, AUTOFS)


def test_mount_attempt_that_fails_after_the_outage_is_a_loss():
    (loss,) = losses(IDLE, {AUTOMOUNT: WAITING, MOUNT: failed(900)}, AUTOFS)
    assert loss.onset == f"{MOUNT} gave up 80 s after the outage had ended"
