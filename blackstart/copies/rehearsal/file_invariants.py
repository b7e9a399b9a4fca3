"""Judge the files restored by a user's command: complete, equal to the live ones, and recent."""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.copies.rehearsal.file_steps import FULL, FileRestoreResult
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.custom_restores import OwnRestore
from blackstart.model.values.durations import format_duration
from blackstart.runtime.redaction import quote_log


@dataclass(frozen=True, slots=True)
class FilesRestoredInvariant:
    """The invariant that the inventory's ``restores`` entry ``restore`` produced correct files.

    ``seen`` has the results of the restores, by name.
    """

    restore: str
    seen: Mapping[str, FileRestoreResult]
    name: str = "files-restored"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return the judgement of this restore."""
        findings = TargetFindingCollector(self.name, self.restore)
        declared, found = evidence.inventory.restores[self.restore], self.seen.get(self.restore)
        if found is None:
            findings.unproven("the restored files were not inspected")
            return (findings.judgement(""),)
        took = format_duration(found.took_s)
        ended = findings.after(found.ended, "the exit status of the restore command")
        if ended == "running":
            findings.failed(f"the restore command was still running after {took}")
        elif ended == FULL:
            findings.unproven(f"the restore was stopped after {took}: {declared.into} is too full")
        elif ended == "lost":
            findings.unproven(f"the restore command was killed by something else within {took}")
        elif ended == "0":
            _check_restored_files(findings, declared, found)
            findings.seen(f"restored within {took}")
        elif ended is not None:
            output = quote_log(found.said) or "no output"
            findings.failed(f"the restore command exited with {ended}: {output}")
        return (findings.judgement(f"restored on {declared.host} within {took}, and verified"),)


def _check_restored_files(
    findings: TargetFindingCollector, declared: OwnRestore, found: FileRestoreResult
) -> None:
    """Check the restored files against the declared ``sentinel``, ``written`` and ``proof``."""
    if declared.sentinel is not None:
        now = findings.after(found.running, f"{declared.sentinel} on {declared.host}")
        restored = findings.after(found.sentinel, f"the restored {declared.sentinel}")
        if restored == "":
            findings.failed(f"{declared.sentinel} is missing from the restored files")
        elif now == "":
            findings.unproven(f"there is no {declared.sentinel} on {declared.host} to compare with")
        elif None not in (now, restored) and now != restored:
            findings.failed(f"the restored {declared.sentinel} differs from the live file")
    if declared.written is not None:
        age = findings.after(found.age_s, f"the age of the restored {declared.written}")
        if age == "":
            findings.failed(f"{declared.written} is missing from the restored files")
        elif age is not None:
            old, allowed = format_duration(max(float(age), 0.0)), format_duration(declared.max_age)
            findings.seen(f"the restored {declared.written} was last written {old} ago")
            if float(age) > declared.max_age:
                findings.failed(f"the newest backup is {old} old; the limit is {allowed}")
    if declared.proof is not None:
        output = findings.after(found.proof, "the result of the `proof:` command")
        if output:
            findings.failed(f"the `proof:` command failed: {output.splitlines()[-1]}")


def files_restored(
    restore: str, results: Mapping[str, FileRestoreResult]
) -> FilesRestoredInvariant:
    """Require that an entry of the inventory's ``restores`` restored correct and recent files."""
    return FilesRestoredInvariant(restore, results)
