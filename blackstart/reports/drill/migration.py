"""Derive the fields of a judgement from the sentences in a drill of an earlier format."""

from blackstart.drills.faults.base import AFFECTED
from blackstart.model.repairs.stored import migrate_fixes
from blackstart.model.results.finding import path_in_evidence
from blackstart.model.results.host_comparison import HostStateDiff, service_path
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.monitor_results import INVARIANT as MONITORS_AGREE
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict


def migrate_judgement(judgement: Judgement) -> Judgement:
    """Return a judgement with its path, cause and fix, and without a withdrawn command."""
    fields = migrate_fixes(judgement.model_dump(mode="json"), "invariants")
    return Judgement.model_validate({"path": _path(judgement), **fields})


def mark_not_applicable(judgement: Judgement) -> Judgement:
    """Return a judgement of format 1 or 2 with its field ``not_applicable``."""
    is_marked = judgement.verdict is Verdict.PASS and judgement.reason.startswith("not applicable:")
    return judgement.model_copy(update={"not_applicable": True}) if is_marked else judgement


def migrate_comparison(host: HostStateDiff) -> HostStateDiff:
    """Return a host's differences without the withdrawn commands of its warnings."""
    rows = (row.model_copy(update={"details": migrate_fixes(row.details)}) for row in host.rows)
    return host.model_copy(update={"rows": tuple(rows)})


def _path(judgement: Judgement) -> str:
    """Return the path of a lost item, or of a service that did not return with a fault's target."""
    if judgement.name in (CAME_BACK, EngineVerdictReason.FIRST_BOOT, MONITORS_AGREE):
        return path_in_evidence(judgement.evidence)
    label, _, key = "".join(judgement.evidence[:1]).partition(": ")
    if (judgement.name, label) != (EngineVerdictReason.NOT_HEALED, AFFECTED):
        return ""
    return service_path(judgement.target, key)
