"""Drill evidence for groups whose members must never all be down."""

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.never_down import never_all_down
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.results.verdict import Judgement
from tests.support.invariants.drill_evidence import good, site

MEMBERS = ("guest/box", "guest/far")
GROUPS = {"pair": {"any_of": MEMBERS, "grace": "5s"}}


def evidence(*members: ProbeSeries) -> DrillEvidence:
    return good(inventory=site(never_down=GROUPS), probe_series=members)


def judged(item: DrillEvidence) -> Judgement:
    (found,) = never_all_down().judge(item)
    assert (found.name, found.target) == ("never-down", "pair")
    return found
