"""Play years of a scheduled site through the real record, its views and its printed commands."""

from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from blackstart.model.results.finding import CAME_BACK
from tests.support.verify.scripted_host import UNITS
from tests.unit.verify.verification.scheduled_host import LINKS, Calendar, drilled_home

pytestmark = pytest.mark.integration

units = st.sampled_from(UNITS)
drifts = st.dictionaries(units, st.sampled_from(["disabled", "broken"]))
endings = st.sampled_from(["recorded", "unrecorded", "killed"])


@seed(1)
class ScheduledSite(RuleBasedStateMachine):
    """Compares the record with what has really happened.

    Attributes:
        lost: The units that a drill lost, and that neither a boot nor the owner has cleared.
        unrepaired: Those whose cause remains, and that the owner has not marked.
        needs_owner: Those that failed in a retest, and that the owner has not marked.
        blamable: The units that were ever down in a boot which no drill has judged.
        compared: The drills and findings for which the views were last rendered.
    """

    def __init__(self):
        super().__init__()
        self.stack = ExitStack()
        directory = Path(self.stack.enter_context(TemporaryDirectory()))
        self.home = self.stack.enter_context(drilled_home(directory))
        self.lost, self.unrepaired, self.needs_owner = set(), set(), set()
        self.blamable, self.drill_boots = set(), set()
        self.compared = None

    def teardown(self):
        self.stack.close()

    @initialize(drift=drifts)
    def set_up(self, drift):
        self.home.watch()
        self.timer_fires(drift, "recorded")

    def drill(self, ending):
        is_retest, ran = "repaired" in self.home.states().values(), set(self.home.running)
        lost = self.home.drill(ending=ending)
        self.lost -= self.home.running
        if ending != "killed":
            self.drill_boots.add(self.home.boot.id)
            self.lost |= lost
            self.unrepaired |= lost
            self.needs_owner -= ran - lost
            self.needs_owner |= lost if is_retest else set()

    def refusal(self):
        """Ask the guard, and check that each open finding knows the present afterwards."""
        refusal = self.home.refusal()
        for name, state in self.home.states().items():
            works = name in self.home.running if name in UNITS else self.home.links_answers
            assert state == "closed" or (state != "failing") == works, refusal
        return refusal

    @rule(drift=drifts, ending=endings)
    def timer_fires(self, drift, ending):
        Calendar.advance(days=91)
        for unit, cause in drift.items():
            getattr(self.home, cause).add(unit)
        if self.refusal() is None:
            assert not self.unrepaired | self.needs_owner
            self.drill(ending)

    @rule(ending=endings)
    def attended_drill(self, ending):
        self.refusal()
        self.drill(ending)

    @rule()
    def unrelated_drill(self):
        self.home.drill("test_cpu_load[nas]", "cpu-load")

    @rule(clean=st.booleans())
    def reboot_or_crash(self, clean):
        Calendar.advance(days=30)
        self.home.reboot(clean=clean)
        self.lost -= self.home.running

    @rule(command=st.sampled_from(["verify", "verify --twin", "watch"]))
    def observe(self, command):
        text = self.home.watch() if command == "watch" else self.home.run(command).stdout
        if "--twin" in command:
            self.lost -= self.home.running - self.home.broken - self.home.disabled
        assert not text or text.lower().startswith(self.home.views()["metrics"]), text

    @rule(unit=units)
    def repair(self, unit):
        self.home.repair(unit)
        self.unrepaired.discard(unit)

    @rule()
    def start_by_hand(self):
        self.home.running.update(UNITS)
        self.refusal()

    @rule(unit=units)
    def remove(self, unit):
        self.home.running.discard(unit)
        self.observe("verify")

    @rule()
    def add_or_remove_a_declared_service(self):
        if self.home.inventory.get("services"):
            self.home.links_answers = False
            self.observe("verify")
            self.home.declare(services={})
            assert "links" not in (self.refusal() or "")
        else:
            self.home.links_answers = True
            self.home.declare(services=LINKS)

    @rule()
    def owner_marks_rightly_or_wrongly(self):
        if "findings repaired" in (refusal := self.refusal() or ""):
            self.home.run_as_printed("findings repaired", refusal)
            self.unrepaired -= self.home.running
            self.needs_owner -= self.home.running

    @rule()
    def owner_gives_up_what_is_down(self):
        """The printed commands also restart the schedule without a repair."""
        for unit in set(self.home.running):
            self.repair(unit)
        for _ in range(4 * len(UNITS)):
            if refusal := self.refusal():
                assert self.home.run_as_printed("findings close", refusal).exit_code == 0
        assert self.refusal() is None
        self.lost, self.unrepaired, self.needs_owner = set(), set(), set()

    @rule()
    def repair_and_one_command_restart_the_schedule(self):
        for unit in UNITS:
            self.repair(unit)
        self.owner_marks_rightly_or_wrongly()
        if "--twin" in (refusal := self.refusal() or ""):
            self.home.run_as_printed("verify --twin", refusal)
        assert self.refusal() is None
        self.timer_fires({}, "recorded")
        assert {*self.home.states().values()} <= {"closed"}

    @invariant()
    def record_and_views_are_true(self):
        home, status = self.home, self.home.status()
        if home.boot.id not in self.drill_boots:
            self.blamable |= set(UNITS) - home.running
        still_open = status.book.open_findings
        of_drills = [finding.subject for finding in still_open if finding.failed_in]
        assert self.lost <= set(of_drills), "each cause keeps its own finding"
        assert len(of_drills) == len(set(of_drills))
        blamed = {finding.subject for finding in still_open if finding.claim == CAME_BACK}
        assert blamed <= self.blamable, "a drill saw this unit return from its boot"
        observed = {boot.boot_id for boot in status.book.boots}
        assert observed.isdisjoint(self.drill_boots), "a boot has a second verdict"
        is_blocked = any(finding.blocks for finding in still_open)
        assert is_blocked or not self.unrepaired
        content = status.history, [(finding.id, finding.state) for finding in still_open]
        if content != self.compared:
            self.compared = content
            self.compare_views(status, is_blocked)
        Calendar.advance(days=14)

    def compare_views(self, status, is_blocked):
        home, views = self.home, self.home.views()
        page = views.pop("page")
        assert set(views.values()) == {"no-go" if is_blocked else "go"}, views
        assert home.run("findings list").stdout.startswith("CRITICAL") == is_blocked
        states = {proof.state for proof in status.proofs}
        assert (page == "no-go") == (is_blocked or "flaky" in states)
        assert home.needs_attention() == (page == "no-go" or bool(states & {"closed", "expired"}))
        report = home.report_headline()
        assert (report.verdict, report.word) == (status.headline.verdict, status.headline.word)


TestScheduledSite = ScheduledSite.TestCase
TestScheduledSite.settings = settings(
    max_examples=5,
    stateful_step_count=16,
    deadline=None,
    database=None,
    phases=[Phase.generate],
    suppress_health_check=list(HealthCheck),
)
