"""Files that an owner's command restored: what was declared decides, and silence proves nothing."""

from dataclasses import replace

import pytest
from pydantic import ValidationError

from blackstart.copies.rehearsal.file_invariants import files_restored
from blackstart.copies.rehearsal.file_steps import FileRestoreResult
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.custom_restores import OwnRestore
from tests.support.invariants.drill_evidence import good, lost, seen

DECLARED = OwnRestore(
    host="box",
    command="restic restore latest --target $INTO",
    sentinel="/srv/.sentinel",
    written="/srv/db.log",
    proof="true",
    max_age="1h",
)
WELL = FileRestoreResult(
    ended=seen("0"),
    took_s=90.0,
    sentinel=seen("1234"),
    running=seen("1234"),
    age_s=seen("600"),
    proof=seen(""),
)


def judged(found: FileRestoreResult | None) -> Judgement:
    inventory = good().inventory.model_copy(update={"restores": {"photos": DECLARED}})
    invariant = files_restored("photos", {"photos": found} if found is not None else {})
    (judgement,) = invariant.judge(replace(good(), inventory=inventory))
    return judgement


def test_file_restore_check_passes_when_the_restored_files_match_the_inventory() -> None:
    assert judged(WELL).verdict == "pass"


@pytest.mark.parametrize(
    ("changes", "verdict", "said"),
    [
        ({"ended": seen("running")}, "fail", "still running after 90s"),
        ({"ended": seen("full")}, "unproven", "/var/tmp is too full"),
        ({"ended": seen("lost")}, "unproven", "killed by something else"),
        ({"ended": seen("1"), "said": "wrong password"}, "fail", "exited with 1: “wrong password”"),
        ({"sentinel": seen("")}, "fail", "/srv/.sentinel is missing from the restored files"),
        ({"sentinel": seen("99")}, "fail", "differs from the live file"),
        ({"running": seen("")}, "unproven", "no /srv/.sentinel on box to compare with"),
        ({"age_s": seen("")}, "fail", "/srv/db.log is missing from the restored files"),
        ({"age_s": seen("3601")}, "fail", "newest backup is "),
        ({"proof": seen("exit 1 torn page")}, "fail", "command failed: exit 1 torn page"),
    ],
)
def test_file_restore_that_errors_hangs_or_misses_files_does_not_pass_and_says_why(
    changes: dict[str, object], verdict: str, said: str
) -> None:
    judgement = judged(WELL.model_copy(update=changes))
    assert (judgement.verdict, said in judgement.reason) == (verdict, True), judgement


@pytest.mark.parametrize("fact", ["ended", "sentinel", "running", "age_s", "proof"])
def test_file_restore_check_is_unproven_when_part_of_the_result_is_unreadable(fact: str) -> None:
    for nothing in (lost(), None):
        if fact == "ended" and nothing is None:
            continue
        assert judged(WELL.model_copy(update={fact: nothing})).verdict == "unproven"
    assert judged(None).verdict == "unproven"


def test_user_defined_restore_command_without_any_verification_is_rejected() -> None:
    with pytest.raises(ValidationError, match="nothing to verify it"):
        OwnRestore(host="box", command="true")
