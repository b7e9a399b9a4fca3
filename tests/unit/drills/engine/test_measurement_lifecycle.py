"""A measurement needs only an entry in the registry, and cannot prevent or delay an undo."""

import ast
import inspect
from contextlib import suppress
from dataclasses import dataclass, field

import pytest

from blackstart.drills.engine import preflight, run
from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.context import FaultEnding
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.registry import create_measurements
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.errors import Refusal
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, promises, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state

HOOKS = [
    name
    for name, member in vars(Measurement).items()
    if inspect.isfunction(member) and name[0] != "_"
]
POLLED = ("abort_reason", "during_revert")
BEFORE_FAULT = HOOKS[: HOOKS.index("start") + 1]


@pytest.fixture
def harness(tmp_path):
    return Harness(tmp_path, SimulatedSiteState(shared_site()))


@pytest.fixture
def register(monkeypatch):
    """Return a function that lists further measurements after the built-in ones."""

    def register(*factories):
        def create(drill):
            return [*create_measurements(drill), *(factory(drill) for factory in factories)]

        monkeypatch.setattr(preflight, "create_measurements", create)

    return register


def spy(calls, **actions):
    """Return a measurement class that records the name of each hook, and then runs its action."""

    def hook(name):
        def call(self, *arguments):
            calls.append(name)
            actions.get(name, lambda _: None)(self)
            return getattr(Measurement, name)(self, *arguments)

        return call

    return type("Spy", (Measurement,), {name: hook(name) for name in HOOKS})


def raises(error):
    def action(_):
        raise error

    return action


def judgements(harness):
    entries = harness.journal().of("judgement")
    return [(entry.data["name"], entry.data["verdict"]) for entry in entries]


@dataclass
class FaultTimer(Measurement):
    """Fails a drill whose fault lasts for more than 10 s."""

    times: list = field(default_factory=list)

    def on_fault_active(self):
        self.times.append(self.site.clock.monotonic())

    on_hold_end = on_fault_active

    def judge(self, evidence):
        verdict = Verdict.PASS if self.times[1] - self.times[0] <= 10 else Verdict.FAIL
        yield Judgement(name="short", target=evidence.target, verdict=verdict, reason="timed")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(("hold_s", "verdict"), [(1, "pass"), (20, "fail")])
def test_added_measurement_decides_the_verdict(harness, register, hold_s, verdict):
    register(FaultTimer)
    assert harness.run(fault_of("guest-stop"), hold_s=hold_s) == verdict
    assert judgements(harness)[-1] == ("short", verdict)


def test_executor_imports_no_measurement():
    imports = ast.walk(ast.parse(inspect.getsource(run)))
    modules = {node.module for node in imports if isinstance(node, ast.ImportFrom)}
    assert [module for module in modules if ".measurements." in module] == [Measurement.__module__]


def test_hooks_are_called_once_in_the_order_of_their_definition(harness, register):
    calls = []
    register(spy(calls))
    assert harness.run(fault_of("nas-block")) == "pass"
    assert [name for name in calls if name not in POLLED] == [
        name for name in HOOKS if name not in POLLED
    ]


def test_plan_calls_only_the_hooks_that_change_nothing(harness, register):
    calls, fault = [], fault_of("nas-block")
    register(spy(calls))
    drill = harness.drill(plan_only=True)
    with drill.fault(fault):
        drill.recovers(*promises(harness.site, fault))
    assert calls == ["on_planned", "on_approved", "close"]


def test_measurement_that_is_judged_first_precedes_the_invariants(harness, register):
    register(type("First", (FaultTimer,), {"is_judged_first": True}))
    harness.run(fault_of("guest-stop"))
    assert judgements(harness)[0] == ("short", "pass")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("error", "ending", "later_hooks"),
    [
        (AssertionError("no"), FaultEnding.ASSERTION_FAILED, {"wait"}),
        (RuntimeError("a defect"), FaultEnding.ABORTED, set()),
    ],
)
def test_fault_that_ends_early_is_not_judged_by_default(
    harness, register, error, ending, later_hooks
):
    calls, endings = [], []
    register(spy(calls, close=lambda self: endings.append(self.drill.ending)))
    harness.run(fault_of("nas-block"), body=raises(error))
    assert endings == [ending]
    assert {"on_hold_end", "wait", "judge"} & {*calls} == later_hooks


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "error",
    [
        AssertionError("no"),
        KeyboardInterrupt(),
        DrillAborted(EngineVerdictReason.HALTED, "lab", "halted"),
    ],
    ids=["assertion", "ctrl-c", "abort"],
)
def test_no_hook_runs_between_an_early_end_and_the_undo(harness, register, monkeypatch, error):
    calls, revert = [], UndoStepReverter.revert
    register(spy(calls))
    monkeypatch.setattr(
        UndoStepReverter, "revert", lambda *arguments: (calls.append("undo"), revert(*arguments))
    )

    def end_early(_):
        calls.append("end")
        raise error

    with suppress(KeyboardInterrupt):
        harness.run(fault_of("nas-block"), body=end_early)
    assert calls[calls.index("end") + 1] == "undo"
    assert calls.count("close") == 1


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize("error", [RuntimeError("a defect"), KeyboardInterrupt()], ids=repr)
@pytest.mark.parametrize("hook", HOOKS)
def test_error_in_any_hook_leaves_no_fault_and_no_pass(harness, register, monkeypatch, hook, error):
    calls, other_calls, errors = [], [], [error]
    prove_reverted = UndoStepReverter.prove_reverted

    def prove_slowly(reverter, site, plan):
        site.clock.sleep(2)
        return prove_reverted(reverter, site, plan)

    def fail_once(_):
        if errors:
            raise errors.pop()

    monkeypatch.setattr(UndoStepReverter, "prove_reverted", prove_slowly)
    register(spy(other_calls), spy(calls, **{hook: fail_once}))
    with suppress(RuntimeError, KeyboardInterrupt):
        harness.run(fault_of("guest-stop"), hold_s=2)
    assert not errors
    assert harness.verdict() == "unproven"
    assert not harness.open()
    assert ("fault.injecting" in harness.steps()) == (
        hook not in (*BEFORE_FAULT, "on_injecting", "abort_reason")
    )
    harness.world.clock.pass_without_harness(90)
    assert not differences_from_initial_state(harness.world)
    assert calls.count("close") == other_calls.count("close") == 1


def test_failing_close_skips_no_other_and_is_reported(harness, register):
    closed = []

    def closing(name, error=None):
        def close(_):
            closed.append(name)
            if error:
                raise error

        return spy([], close=close)

    register(closing("a"), closing("b", OSError("b is stuck")), closing("c", OSError("c is stuck")))
    assert harness.run(fault_of("nas-block")) == "unproven"
    assert closed == ["c", "b", "a"]
    reason = harness.journal().of("judgement")[-1].data["reason"]
    assert "b is stuck" in reason
    assert "c is stuck" in reason


def test_failing_close_does_not_replace_a_refusal(harness, register):
    register(spy([], start=raises(Refusal(["not now"])), close=raises(OSError("stuck"))))
    with pytest.raises(Refusal, match="not now"):
        harness.run(fault_of("nas-block"))
    assert "fault.planned" not in harness.steps()
