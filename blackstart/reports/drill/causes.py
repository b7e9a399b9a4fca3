"""Order the judgements behind a verdict, so that the first is its reason."""

from collections.abc import Iterable, Sequence

from blackstart.model.outages.subjects import ProbeTargetTreeNode
from blackstart.model.results.questions import is_symptom
from blackstart.model.results.verdict import Judgement
from blackstart.reports.drill.recovery_times import ProbeOutcome, unrecovered_subjects


def root_causes_first(
    judgements: Sequence[Judgement],
    subjects: Iterable[ProbeTargetTreeNode],
    probes: Iterable[ProbeOutcome],
) -> list[Judgement]:
    """Omit the symptoms, and put a host first if it stayed down with its guests or services."""
    carriers = {subject.name: subject.under for subject in subjects}
    down = unrecovered_subjects(probes)
    down_hosts = {name.partition("/")[2] for name in down if carriers.get(name) not in down}
    dependents = {name.partition("/")[2] for name in down} - down_hosts

    def rank(judgement: Judgement) -> bool:
        return bool(dependents) and judgement.target not in down_hosts

    causes = [judgement for judgement in judgements if not is_symptom(judgement)] or judgements
    return sorted(causes, key=rank)
