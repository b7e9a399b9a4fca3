"""The last phase of a drill: reporting every judgement."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.drills.engine.judging import InvariantEvaluator
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.invariants.no_oom_kills import no_oom_kills
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import good, put, seen, series, site, with_series
from tests.support.states.assessment_cases import BROKEN, WELL, entry


class Drill:
    """The site, its clock and the drill's log."""

    def __init__(self):
        self.clock, self.inventory, self.now = self, site(), 1000.0
        self.simulated = False
        self.notes, self.steps, self.judged = [], {}, []
        self.note, self.evaluator = self.notes.append, InvariantEvaluator(self, self)

    def wall(self):
        return self.now

    def write(self, step, **data):
        self.steps[step] = data

    def note_traceback(self, error):
        self.notes.append(repr(error))

    def record_judgement(self, it):
        self.judged.append((it.name, it.target, it.verdict))

    def record_unproven(self, name, target, _reason):
        self.judged.append((name, target, "unproven"))


PASSED = Judgement(name="own", target="a1", verdict=Verdict.PASS, reason="")
UNCHANGED = ("nothing-else-changed", "home", "pass")
OWN = SimpleNamespace(name="own", judge=lambda _: [PASSED])


@pytest.mark.parametrize(
    ("invariants", "first"),
    [
        ([OWN], ("own", "a1", "pass")),
        ([], (EngineVerdictReason.NO_INVARIANTS, "a1", "unproven")),
        ([SimpleNamespace(name="empty", judge=lambda _: [])], ("empty", "a1", "unproven")),
        ([SimpleNamespace(name="broken")], ("broken", "a1", "unproven")),
    ],
)
def test_drill_is_unproven_if_no_invariant_returns_a_result(invariants, first):
    drill = Drill()
    drill.evaluator.judge(invariants, good(), {})
    assert (drill.judged, "hosts.compared" in drill.steps) == ([first, UNCHANGED], False)


def test_drill_journal_lists_each_host_state_regression_and_whether_it_is_allowlisted():
    drill, tolerate = Drill(), (entry("hosts/nas/ports/81"),)
    inventory = site().model_copy(update={"tolerate": tolerate})
    drill.evaluator.judge(
        [OWN], good(inventory=inventory), {"nas": HostStatesAroundFault(WELL, BROKEN)}
    )
    assert ("came-back", "nas", "fail") in drill.judged
    assert [it["host"] for it in drill.steps["hosts.compared"]["hosts"]] == ["nas"]
    assert [
        (it["path"], it["tolerated"]) for it in drill.steps["differences"]["differences"][-3:]
    ] == [
        ("hosts/nas/units/a.service", None),
        ("hosts/nas/ports/80/tcp", None),
        ("hosts/nas/ports/81/tcp", "known"),
    ]


def test_outage_outside_the_blast_radius_makes_the_drill_unproven():
    drill = Drill()
    evidence = with_series(good(fault_duration_s=50), series("guest/far", (110.0, 140.0)))
    drill.evaluator.judge([OWN], evidence, {})
    assert drill.judged[-1] == (EngineVerdictReason.OUTSIDE_RADIUS, "guest/far", "unproven")


def test_aborted_drill_reports_oom_kills_but_skips_the_recovery_checks():
    drill = Drill()
    fails = SimpleNamespace(judge=lambda _: [PASSED.model_copy(update={"verdict": Verdict.FAIL})])
    evidence = put(replace(good(), after=good().before), "after", "hosts.a2.oom_kills", seen(1))
    drill.evaluator.judge_harm([fails, no_oom_kills()], evidence)
    assert drill.judged == [("nobody-killed", "a2", "fail")]


@pytest.mark.parametrize(("verdict", "added"), [(Verdict.FAIL, 1), (Verdict.UNPROVEN, 0)])
def test_lost_logins_are_judged_only_if_the_drill_has_failed_anyway(verdict, added):
    drill = Drill()
    drill.verdicts = [PASSED.model_copy(update={"verdict": verdict})]
    states = SimpleNamespace(read_once=list, judge_damage=list, judge_lost_logins=lambda: [PASSED])
    drill.evaluator.judge_hosts_after_early_end(states)
    assert drill.judged == [("own", "a1", "pass")] * added
