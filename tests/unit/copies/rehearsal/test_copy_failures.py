"""Which line of a failed restore or start is shown, and whether it blames the backup."""

import pytest

from blackstart.copies.rehearsal.copy_facts import (
    BROKEN,
    NEVER_RAN,
    SAYS_NOTHING,
    explain_restore_failure,
)
from blackstart.copies.rehearsal.steps import NOT_RESTORED, NOT_STARTED

THIN = "  WARNING: You have not turned on protection against thin pools running out of space."
COMMAND = f"unable to restore CT 9000 - command 'tar {'--option ' * 40}' failed: exit code 2"


def error_of(*lines: str) -> str:
    return explain_restore_failure("\n".join([*lines, NOT_RESTORED])).removeprefix(f"{BROKEN}: ")


@pytest.mark.parametrize(
    "cause",
    [
        "Error: snapshot ct/7/2027-01-02T03:00:00Z does not exist.",
        "cannot create 'tank/subvol-9000-disk-0': out of space",
        "Cannot create new thin volume, free space in thin pool ssd/thin reached threshold.",
        "not enough free space (1024 < 8192)",
        "storage 'ssd' is not available on node 'a2'",
        "pbs: error fetching datastores - 500 Can't connect to 192.0.2.7:8007",
        "tcp connect error: deadline has elapsed",
        "cluster not ready - no quorum?",
        "MAX 4 vcpus allowed per VM on this node",
        "net1: MTU size '4000' is bigger than bridge MTU '1500'",
        "volume 'local:iso/setup.iso' does not exist",
    ],
)
def test_restore_error_such_as_a_full_disk_is_not_blamed_on_the_backup(cause: str) -> None:
    assert error_of(cause, "tar: Unexpected EOF in archive", COMMAND) == cause
    assert SAYS_NOTHING.search(cause)


@pytest.mark.parametrize(
    "cause",
    [
        "x.tar.zst : Read error (39) : premature end",
        "gzip: stdin: unexpected end of file",
        "restore failed: unable to load chunk 'ab12'",
        "Error: missing key - manifest was created with key 01:02",
        "tar: This does not look like a tar archive",
    ],
)
def test_corrupt_backup_error_is_reported_despite_unrelated_warnings(cause: str) -> None:
    assert error_of(THIN, "extracting archive", cause, cause, COMMAND) == cause
    assert not SAYS_NOTHING.search(cause)


def test_restore_failure_quotes_the_corruption_error_rather_than_a_later_timeout() -> None:
    assert error_of("premature end", "command 'vma' failed: got timeout") == "premature end"


def test_long_command_in_a_restore_error_is_shortened() -> None:
    assert error_of(COMMAND).endswith("--option ...' failed: exit code 2")


def test_failed_start_of_a_restored_guest_reports_the_underlying_qemu_error() -> None:
    cause = "kvm: -drive id=scsi0: Image is not in qcow2 format"
    log = f"{cause}\nstart failed: QEMU exited with code 1\n{NOT_STARTED}"
    assert explain_restore_failure(log) == f"{NEVER_RAN}: {cause}"
