"""A scenario that is wrong as it is written: refused with its line, before anything is touched."""

from pathlib import Path
from textwrap import dedent, indent

import pytest

from blackstart.drills.engine import Drill, DrillFailed, DrillUnproven
from blackstart.drills.engine.scenario_errors import judge_error
from blackstart.drills.engine.source import parse_source_file
from blackstart.drills.safety.journal import read as read_journal
from blackstart.drills.safety.open_faults import open_faults
from blackstart.drills.safety.options import DrillOptions
from blackstart.errors import Refusal, ScenarioError
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Watcher
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

HEAD = """\
import time
from contextlib import suppress
import blackstart
from blackstart import *
from blackstart.drills.invariants.guests_boot import GuestsBootInvariant

SECONDS = 5
"""
FIRST = len(HEAD.splitlines()) + 2
"""The line in which a scenario's body begins."""


class Scene:
    """Runs the body of a scenario from a file of its own, on a simulated site."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.world = SimulatedSiteState(small_site())
        self.watcher = Watcher()

    def drill(self, *, plan_only: bool) -> Drill:
        drills = self.root / "drills"
        terms = DrillOptions(
            "one", 300.0, "lab", drills / "one", drills, self.root / "leases", plan_only
        )
        return Drill(site_of(self.world), terms, self.watcher)

    def run(self, body: str, *, plan_only: bool = False, before: str = "") -> Drill:
        """The drill afterwards; raises what the scenario raises, or what it kept to itself."""
        file = self.root / "scenario.py"
        file.write_text(f"{HEAD}{before}def scenario(drill, node):\n{indent(dedent(body), '    ')}")
        parse_source_file(str(file))
        names: dict[str, object] = {"__name__": "test_scenario"}
        exec(compile(file.read_text(), str(file), "exec"), names)
        drill = self.drill(plan_only=plan_only)
        scenario = names["scenario"]
        assert callable(scenario)
        scenario(drill, "a1")
        error = drill.blocks.unreported_error(over=True)
        if error is not None:
            raise error
        return drill

    @property
    def touched(self) -> bool:
        """Whether the node was rebooted, or anything asked of a host."""
        return self.world.nodes["a1"].boot > 1 or bool(self.world.commands)


@pytest.fixture
def scene(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Scene:
    monkeypatch.chdir(tmp_path)
    return Scene(tmp_path)


WRONG = {
    "a forgotten star": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(default_invariants(drill.inventory))
        """,
        2,
        "a tuple is not an invariant; unpack it with *",
    ),
    "a function": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot)
        """,
        2,
        "guests_boot is not an invariant until it is called; write guests_boot(",
    ),
    "a function behind a star": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(*default_invariants)
        """,
        2,
        "cannot be unpacked with *; call it first: *default_invariants(",
    ),
    "a class": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(GuestsBootInvariant)
        """,
        2,
        "GuestsBootInvariant is not an invariant until it is called",
    ),
    "text": (
        """
        with drill.fault(reboot(node)):
            drill.hold(SECONDS)
            drill.recovers("guests-boot")
        """,
        3,
        "'guests-boot' is a string, not an invariant",
    ),
    "a generator": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot(name) for name in drill.inventory.nodes)
        """,
        2,
        "is not an invariant; unpack it with *",
    ),
    "a fault": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(reboot(node))
        """,
        2,
        "was given a fault instead of an invariant",
    ),
    "a name of no node": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot("a9"))
        """,
        2,
        "'a9' is not a node in the inventory; its nodes are: a1, a2",
    ),
    "a guest for a node": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot("box"))
        """,
        2,
        "'box' is a guest, not a node, in the inventory",
    ),
    "nothing": (
        """
        with drill.fault(reboot(node)):
            drill.recovers()
        """,
        2,
        "at least one invariant; write drill.recovers(*default_invariants(",
    ),
    "an empty list": (
        """
        promises = []
        with drill.fault(reboot(node)):
            drill.recovers(*promises)
        """,
        3,
        "at least one invariant",
    ),
    "a block without an invariant": (
        """
        with drill.fault(reboot(node)):
            time.sleep(0)
            drill.hold(SECONDS)
        """,
        1,
        "has no invariant, and would prove nothing",
    ),
    "a block that only sets a variable": (
        """
        with drill.fault(reboot(node)):
            began = time.monotonic()
        """,
        1,
        "has no invariant, and would prove nothing",
    ),
    "a name that is not defined": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(guests_bot())
        """,
        2,
        "'guests_bot' is not defined",
    ),
    "a name that is not defined, later": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot())
            drill.hold(SECONDZ)
        """,
        3,
        "'SECONDZ' is not defined",
    ),
    "a name that its module has not": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(blackstart.guests_bot())
        """,
        2,
        "no attribute 'guests_bot'",
    ),
    "too many arguments": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve(node))
        """,
        2,
        "takes 0 positional arguments but 1 was given",
    ),
    "the drill for its inventory": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(*default_invariants(drill))
        """,
        2,
        "pass the inventory: default_invariants(drill.inventory)",
    ),
    "a method that a drill has not": (
        """
        with drill.fault(reboot(node)):
            drill.recover(guests_boot())
        """,
        2,
        "drill has no attribute 'recover'; did you mean recovers?",
    ),
    "after the block": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
        drill.recovers(guests_boot())
        """,
        3,
        "after the block",
    ),
    "held after the block": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
        drill.hold(5)
        """,
        3,
        "drill.hold after the block",
    ),
    "after a return": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            return
            drill.recovers(guests_boot())
        """,
        4,
        "never reached",
    ),
    "one fault in another": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            with drill.fault(reboot("a2")):
                drill.recovers(guests_boot())
        """,
        3,
        "blocks cannot be nested",
    ),
    "a duration as text": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            drill.hold("90s")
        """,
        3,
        "'90s' is not a number of seconds",
    ),
    "an answer for a question": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            drill.hold_until(True, 60)
        """,
        3,
        "the condition must be a function, not True",
    ),
    "no bound": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            drill.hold_until(lambda: True)
        """,
        3,
        "missing a required argument: 'seconds'",
    ),
    "a generator that nothing goes through": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            (drill.recovers(it) for it in default_invariants(drill.inventory))
        """,
        3,
        "this expression is never executed",
    ),
    "a map that nothing goes through": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            map(drill.recovers, default_invariants(drill.inventory))
        """,
        3,
        "this expression is never executed",
    ),
    "a function that only yields": (
        """
        def declare():
            yield drill.recovers(guests_boot())
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            declare()
        """,
        5,
        "this expression is never executed",
    ),
    "a method without its call": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            drill.recovers
        """,
        3,
        "this expression is never executed",
    ),
    "within a loop": (
        """
        with drill.fault(reboot(node)):
            for name in ("a1", "a2"):
                drill.recovers(default_invariants(drill.inventory))
        """,
        3,
        "unpack it with *",
    ),
    "a value of the block": (
        """
        with drill.fault(reboot(node)):
            promised = default_invariants(drill.inventory)
            drill.recovers(promised)
        """,
        3,
        "unpack it with *",
    ),
    "faults without a star": (
        """
        with drill.fault(reboot(node), renew_all_leases(drill.inventory)):
            drill.recovers(names_resolve())
        """,
        1,
        "a tuple is not a fault; unpack it with *: drill.fault(",
    ),
    "a fault that is not called": (
        """
        with drill.fault(reboot):
            drill.recovers(names_resolve())
        """,
        1,
        "reboot is not a fault until it is called",
    ),
    "a fault on no node": (
        """
        with drill.fault(reboot("a9")):
            drill.recovers(names_resolve())
        """,
        1,
        "reboot: 'a9' is not a node in the inventory; its nodes are: a1, a2",
    ),
    "a fault on several": (
        """
        with drill.fault(reboot(["a1", "a2"])):
            drill.recovers(names_resolve())
        """,
        1,
        "['a1', 'a2'] is not the name of a node",
    ),
    "a fault of nodes on a guest": (
        """
        with drill.fault(reboot("box")):
            drill.recovers(names_resolve())
        """,
        1,
        "'box' is a guest, not a node, in the inventory",
    ),
    "units without a star": (
        """
        with drill.fault(restart_service(node, DOCKER_UNITS)):
            drill.recovers(names_resolve())
        """,
        1,
        "is not a unit name such as docker.service; unpack several names with *",
    ),
    "a share as a number": (
        """
        with drill.fault(fill_memory(node, 80)):
            drill.recovers(names_resolve())
        """,
        1,
        "80 is not a percentage; write it as 80%",
    ),
    "no such restore": (
        """
        with drill.fault(restore_files(drill.inventory, "photos")):
            drill.recovers(names_resolve())
        """,
        1,
        "'photos' is not under `restores:` in the inventory; declared: none",
    ),
    "held without a fault": (
        """
        drill.hold(5)
        """,
        1,
        "call drill.hold inside the",
    ),
    "without with": (
        """
        drill.recovers(guests_boot())
        drill.fault(reboot(node))
        """,
        2,
        "write: with drill.fault(",
    ),
}


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("plan_only", [True, False], ids=["plan", "armed"])
@pytest.mark.parametrize("name", WRONG)
def test_invalid_scenario_is_rejected_with_its_line_number_before_any_fault_is_injected(
    scene: Scene, name: str, plan_only: bool
) -> None:
    body, line, said = WRONG[name]
    with pytest.raises(ScenarioError) as caught:
        scene.run(body.lstrip("\n"), plan_only=plan_only)
    assert said in str(caught.value)
    at = f"scenario.py:{FIRST + line - 1}: "
    assert all(problem.startswith(at) for problem in caught.value.problems), caught.value
    assert not scene.touched
    assert not (scene.root / "drills").exists()


RIGHT = {
    "declared before": """
        drill.recovers(*default_invariants(drill.inventory))
        with drill.fault(reboot(node)):
            drill.hold(SECONDS * 2)
        """,
    "declared by a function that gets the drill": """
        def declare(given):
            given.recovers(guests_boot(node))
        with drill.fault(reboot(node)):
            declare(drill)
        """,
    "declared by a function that has the drill": """
        def declare():
            drill.recovers(guests_boot(node))
        with drill.fault(reboot(node)):
            declare()
        """,
    "declared by the method of another name": """
        promise = drill.recovers
        with drill.fault(reboot(node)):
            promise(guests_boot(node))
        """,
    "a list that the block fills": """
        promises = []
        with drill.fault(reboot(node)):
            promises.append(guests_boot(node))
            drill.recovers(*promises)
        """,
    "a list of the block": """
        with drill.fault(reboot(node)) as plan:
            promises = []
            for name in plan.nodes_down:
                promises += [guests_boot(name)]
            drill.recovers(*promises)
        """,
    "a generator that is used up once": """
        promises = (guests_boot(name) for name in drill.inventory.nodes)
        with drill.fault(reboot(node)):
            drill.recovers(*promises)
        """,
    "a name with another value in the block": """
        promise = None
        with drill.fault(reboot(node)):
            promise = guests_boot(node)
            drill.recovers(promise)
        """,
    "a condition that does not hold": """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot(node))
            if "a9" in drill.inventory.nodes:
                drill.recovers(guests_boot("a9"))
        """,
    "the same twice": """
        with drill.fault(reboot(node)):
            drill.recovers(*default_invariants(drill.inventory), guests_boot())
            drill.recovers(guests_boot())
        """,
    "facts and names of the block": """
        with drill.fault(reboot(node)) as plan:
            was = drill.before.hosts[plan.target]
            drill.hold_until(lambda: was.boot_id.known, 5)
            drill.recovers(*(it for it in default_invariants(drill.inventory) if it.name != was))
        """,
    "one after the other": """
        for name in drill.inventory.nodes:
            with drill.fault(reboot(name)):
                drill.recovers(guests_boot(name))
        """,
    "entered on a stack": """
        from contextlib import ExitStack
        with ExitStack() as stack:
            stack.enter_context(drill.fault(reboot(node)))
            drill.recovers(guests_boot(node))
        """,
    "facts of before, afterwards": """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot(node))
        assert drill.before.hosts[node].boot_id.known
        """,
    "refused on one node of several": """
        for name in ("a1", "a2"):
            with suppress(Exception):
                with drill.fault(power_cut(name) if name == "a1" else fill_memory_until_oom(name)):
                    drill.recovers(guests_boot(name))
        """,
}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("plan_only", [True, False], ids=["plan", "armed"])
@pytest.mark.parametrize("name", RIGHT)
def test_valid_scenario_injects_its_fault_except_in_a_dry_run(
    scene: Scene, name: str, plan_only: bool
) -> None:
    scene.run(RIGHT[name].lstrip("\n"), plan_only=plan_only)
    assert (scene.world.nodes["a1"].boot > 1) is not plan_only


ONLY_THEN = {
    "no invariant, by a function": (
        """
        def declare(given): ...
        with drill.fault(reboot(node)):
            declare(drill)
        """,
        "the scenario declares no invariant",
    ),
    "a wrong one, by a function": (
        """
        def declare(given):
            given.recovers(default_invariants(given.inventory))
        with drill.fault(reboot(node)):
            declare(drill)
        """,
        "scenario.py:10: a tuple is not an invariant; unpack it with *",
    ),
    "a wrong one, caught": (
        """
        promises = [guests_boot(node), "x"]
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            with suppress(Exception):
                drill.recovers(*(it for it in promises))
        """,
        "scenario.py:13: 'x' is a string, not an invariant",
    ),
    "a return before one": (
        """
        with drill.fault(reboot(node)) as plan:
            drill.recovers(names_resolve())
            if plan.target == "a1":
                return
            drill.recovers(guests_boot())
        """,
        "scenario.py:13: the block ended before this drill.recovers",
    ),
    "an answer for a question": (
        """
        with drill.fault(reboot(node)) as plan:
            drill.recovers(names_resolve())
            drill.hold_until(plan.target.isupper(), 60)
        """,
        "scenario.py:11: drill.hold_until: the condition must be a function, not False",
    ),
    "a function for an answer": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            drill.hold_until(lambda: has_booted, 60)
        """,
        "drill.hold_until: the condition returned the function <function has_booted",
    ),
    "one fault in another, by a function": (
        """
        def also(given):
            with suppress(Exception), given.fault(reboot("a2")):
                given.recovers(names_resolve())
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve())
            also(drill)
        """,
        "scenario.py:10: drill.fault blocks cannot be nested",
    ),
    "one that judges nothing": (
        """
        class Mine:
            name = "mine"
            def judge(self, evidence):
                return ()
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve(), Mine())
        """,
        "UNPROVEN mine [a1]: the invariant could not be evaluated: it returned no result",
    ),
    "one that breaks": (
        """
        class Mine:
            def judge(self, evidence):
                return evidence.nothing
        with drill.fault(reboot(node)):
            drill.recovers(names_resolve(), Mine())
        """,
        "UNPROVEN Mine [a1]: the invariant could not be evaluated: AttributeError",
    ),
}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", ONLY_THEN)
def test_scenario_error_during_a_fault_reverts_the_fault_and_leaves_the_drill_unproven(
    scene: Scene, name: str
) -> None:
    body, said = ONLY_THEN[name]
    with pytest.raises(DrillUnproven) as caught:
        scene.run(body.lstrip("\n"))
    assert said in str(caught.value)
    assert scene.world.nodes["a1"].boot > 1
    assert not open_faults(scene.root / "drills", "lab")


CAUGHT = {
    "a failure": (
        """
        scenes.append(1)
        with suppress(AssertionError):
            with drill.fault(reboot(node)):
                drill.recovers(guests_boot(node))
                assert not "the page is there"
        """,
        DrillFailed,
    ),
    "every refusal": (
        """
        with suppress(Exception):
            with drill.fault(fill_memory_until_oom(node)):
                drill.recovers(guests_boot(node))
        """,
        DrillUnproven,
    ),
    "an invariant after the block": (
        """
        with drill.fault(reboot(node)):
            drill.recovers(guests_boot(node))
        for late in [names_resolve()]:
            with suppress(Exception):
                drill.recovers(late)
        """,
        ScenarioError,
    ),
    "never left": (
        """
        drill.fault(reboot(node)).__enter__()
        drill.recovers(guests_boot(node))
        """,
        DrillUnproven,
    ),
}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", CAUGHT)
def test_scenario_that_catches_the_drill_error_does_not_pass(scene: Scene, name: str) -> None:
    body, kind = CAUGHT[name]
    with pytest.raises(kind, match=r"scenario\.py:\d+: "):
        scene.run(body.lstrip("\n"), before="scenes = []\n")
    assert not open_faults(scene.root / "drills", "lab")


def test_recovery_check_listed_twice_in_a_scenario_gives_one_verdict_per_guest(
    scene: Scene,
) -> None:
    scene.run(RIGHT["the same twice"].lstrip("\n"))
    judged = read_journal(scene.root / "drills/one/journal.jsonl").of("judgement")
    targets = [it.data["target"] for it in judged if it.data["name"] == "guests-boot"]
    assert sorted(targets) == ["box", "dns1", "dns2", "k1"]


@pytest.mark.extended
def test_consecutive_drills_in_one_scenario_have_separate_verdicts(scene: Scene) -> None:
    scene.run(RIGHT["one after the other"].lstrip("\n"))
    told = {
        path.name: {
            it.data["target"] for it in read_journal(path / "journal.jsonl").of("judgement")
        }
        for path in (scene.root / "drills").iterdir()
    }
    assert told == {"one": {"dns1", "box", "lab"}, "one-2": {"dns2", "k1", "lab"}}


def test_drill_is_refused_when_none_of_its_recovery_checks_applies_to_the_inventory(
    scene: Scene,
) -> None:
    body = (
        "with drill.fault(reboot(node)):\n    drill.recovers(dhcp_answers(), k3s_nodes_ready())\n"
    )
    with pytest.raises(Refusal, match="no DHCP server; the inventory declares no k3s"):
        scene.run(body)
    assert not scene.touched


def test_star_import_of_the_package_provides_the_names_needed_to_write_a_scenario() -> None:
    names: dict[str, object] = {}
    exec("from blackstart import *", names)
    assert {"reboot", "default_invariants", "Drill"} <= names.keys()


def test_reason_of_a_bare_assertion_keeps_only_the_outer_explanation():
    with pytest.raises(AssertionError) as caught:
        assert Path("/no/such").joinpath("file").exists()

    reason = judge_error(caught.value, "db").reason

    assert reason.startswith("assert False; + where False = ")
    assert reason.count("where") == 1


@pytest.mark.parametrize("has_message", [False, True])
def test_difference_of_two_strings_is_evidence_and_not_part_of_the_reason(has_message):
    greeting = "hello"
    with pytest.raises(AssertionError) as plain:
        assert greeting == "helo"
    with pytest.raises(AssertionError) as explained:
        assert greeting == "helo", "a typo"

    judgement = judge_error((explained if has_message else plain).value, "a1")

    assert judgement.reason == "a typo; " * has_message + "assert 'hello' == 'helo'"
    assert judgement.evidence[1:3] == ("- helo", "+ hello")
