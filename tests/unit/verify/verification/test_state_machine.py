"""Every view of a site agrees after any sequence of events, and none hides a known loss."""

import json
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import HealthCheck, seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from tests.support.verify.scripted_host import UNITS, scripted_home

pytestmark = pytest.mark.integration

WORDS = {0: "go", 1: "no-go", 3: "unproven"}
units = st.sampled_from(UNITS)
reachable = precondition(lambda self: self.home.reachable)


@seed(58)
class Site(RuleBasedStateMachine):
    """``lost`` units were seen missing after a boot, and ``doomed`` ones failed in a twin."""

    def __init__(self):
        super().__init__()
        self.stack = ExitStack()
        directory = Path(self.stack.enter_context(TemporaryDirectory()))
        self.home = self.stack.enter_context(scripted_home(directory))
        self.lost, self.doomed, self.warned, self.accepted = set(), set(), set(), set()
        self.last_seen = set(UNITS)
        self.home.watch()

    def teardown(self):
        self.stack.close()

    def note_run(self):
        if self.home.reachable:
            self.lost |= self.last_seen - self.home.running
            self.last_seen = set(self.home.running)
            self.warned = self.home.running & self.home.disabled

    @rule(unit=units, visible=st.booleans())
    def drift(self, unit, visible):
        (self.home.disabled if visible else self.home.broken).add(unit)

    @rule(unit=units)
    def repair(self, unit):
        self.home.repair(unit)
        self.lost.discard(unit)
        self.doomed.discard(unit)

    @rule(clean=st.booleans())
    def reboot(self, clean):
        self.home.reboot(clean=clean)

    @rule()
    def toggle_network(self):
        self.home.reachable = not self.home.reachable

    @rule(options=st.sampled_from(["", "--before reboot:nas"]))
    def verify(self, options):
        done = self.home.run(f"verify {options}")
        self.note_run()
        printed = done.stdout.split()[0].lower()
        assert WORDS[done.exit_code] == printed == self.home.views()["metrics"], done.output

    @rule()
    def watch(self):
        text = self.home.watch()
        self.note_run()
        assert text.lower().startswith(self.home.views()["metrics"]) or not text
        fixed = [line for line in text.splitlines() if line.startswith("Fixed")]
        assert not any(unit in line for unit in self.lost for line in fixed), text

    @reachable
    @rule()
    def twin(self):
        self.verify("--twin")
        self.doomed |= self.home.running & (self.home.broken | self.home.disabled)

    @reachable
    @rule()
    def drill(self):
        self.lost |= set(self.home.drill())

    @rule(unit=units)
    def accept(self, unit):
        self.accepted.add(unit)
        self.home.accept(*sorted(self.accepted))

    @rule()
    def expire(self):
        self.home.accept(*sorted(self.accepted), until="2020-01-01")
        self.accepted = set()

    @rule()
    def close_everything(self):
        listed = json.loads(self.home.run("findings list --json -").stdout)["findings"]
        if ids := " ".join(it["id"] for it in listed if not it["closed"]):
            assert self.home.run(f"findings close {ids}").exit_code == 0
        self.lost, self.doomed, self.warned = set(), set(), set()

    @reachable
    @rule()
    def repair_everything_and_reboot(self):
        for unit in UNITS:
            self.repair(unit)
        self.verify("")
        self.home.reboot()
        self.verify("")
        assert self.home.views()["metrics"] == "go"

    @invariant()
    def views_agree_and_show_every_known_loss(self):
        views = self.home.views()
        assert len(set(views.values())) == 1, views
        is_critical = self.home.run("findings list").stdout.startswith("CRITICAL")
        assert is_critical == (views["page"] == "no-go") == self.home.needs_attention()
        if self.lost or self.doomed or self.warned - self.accepted:
            assert is_critical


TestSite = Site.TestCase
TestSite.settings = settings(
    max_examples=15,
    stateful_step_count=20,
    deadline=None,
    database=None,
    suppress_health_check=list(HealthCheck),
)
