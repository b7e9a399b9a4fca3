"""A scripted host with scheduled drills, on a virtual calendar.

The guard, the comparison, the journal, the record, its views and the commands are the real ones.
"""

import json
import re
import sys
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache
from importlib import import_module
from types import SimpleNamespace

import pytest

from blackstart.cli.report import read_report_status
from blackstart.drills.faults.base import PLAN, FaultPlan, FaultReversibility
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.safety.guards.blockers import NoKnownBlockerGuard
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.options import GateResult
from blackstart.loader.inventory import load, parse
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.verdict import DRILL_FORMAT, Judgement, Verdict, worst
from blackstart.observe.probes.base import ProbeResult
from blackstart.plugin import known_state
from blackstart.reports.drill.contents import load_report_contents
from blackstart.reports.drill.overview import headlines
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.findings.store import load_current_findings
from blackstart.reports.history.record import history
from blackstart.runtime.directories import DRILLS
from blackstart.verify.automation import publish
from blackstart.verify.verification.record import SiteStateStore
from tests.support.states.came_back import judge_host
from tests.support.verify.scripted_host import Home, scripted_home

LINKS = {"links": {"host": "nas", "tcp": "127.0.0.8:9"}}


class Calendar(datetime):
    """Replaces ``datetime``. Its time passes when a test says so, and a little with each read."""

    present = datetime.min.replace(tzinfo=UTC)

    @classmethod
    def now(cls, tz=None):
        cls.advance(milliseconds=1)
        return cls.present.astimezone(tz)

    @classmethod
    def advance(cls, **duration):
        cls.present += timedelta(**duration)

    @classmethod
    def __get_pydantic_core_schema__(cls, _source, handler):
        return handler(datetime)

    @classmethod
    def wall(cls):
        return cls.now().timestamp()

    monotonic = wall


@dataclass
class DrilledHome(Home):
    """``links_answers`` is the state of the service ``LINKS``; ``crashed`` units have failed."""

    links_answers: bool = True
    crashed: set = field(default_factory=set)
    drill_format: int = DRILL_FORMAT

    def stored_judgement(self, judgement):
        return judgement.model_dump(mode="json")

    def state(self):
        state = super().state()
        age_s = int((Calendar.now(UTC) - self.boot.at).total_seconds())
        failed = {"active": "failed", "sub": "failed", "ended_s": 1}
        units = {
            name: unit.model_copy(update=failed if name in self.crashed else {"age_s": age_s})
            for name, unit in state.units.value.units.items()
        }
        value = state.units.value.model_copy(update={"age_s": age_s, "units": units})
        return state.model_copy(update={"units": state.units.model_copy(update={"value": value})})

    def read_state(self, name):
        self.read_boot(None, name)
        return super().read_state(name)

    def reboot(self, **options):
        Calendar.advance(seconds=30)
        super().reboot(**options)
        Calendar.advance(seconds=120)

    def refusal(self):
        """Return why a scheduled reboot would be refused now, or ``None``."""
        site = self.site(load(self.file))
        blockers = known_state.open_blockers(site, self.path / DRILLS, _plan("reboot"))
        return NoKnownBlockerGuard().refuse(SimpleNamespace(gate=GateResult(blockers)))

    def drill(self, scenario="test_node_reboot[nas]", fault="reboot", ending="recorded"):
        """Run a drill, and return the lost units.

        It ends ``recorded``, ``unrecorded`` (killed after its verdict), ``killed`` (before its
        verdict) or ``locked out``.
        """
        Calendar.advance(seconds=2)
        inventory, named = load(self.file), {"fault": fault, "target": "nas"}
        record = SiteStateStore(inventory, self.path / DRILLS)
        directory = record.drills / f"{Calendar.now(UTC):%Y%m%d-%H%M%S}-{fault}"
        journal = DrillJournal(directory, Calendar)
        subjects = [subject.model_dump() for subject in subjects_of(inventory)]
        about = {"scenario": scenario, "site": inventory.site, "subjects": subjects}
        about |= {"inventory": str(self.file), "format": self.drill_format}
        journal.write("drill.begin", **about, targets=["nas"], fault=fault, budget_s=300.0)
        record.reread(self.site(inventory))
        states, ran = {"before": self.state()}, set(self.running)
        journal.write("fault.planned", plan=PLAN.dump_python(_plan(fault), mode="json"))
        journal.write("fault.injected", **named)
        if fault == "reboot":
            self.reboot()
        Calendar.advance(seconds=10)
        journal.write("fault.active", **named)
        journal.write("fault.held", withheld_s=0.0)
        journal.write("fault.closed", **named, how="reverted")
        if ending not in ("killed", "locked out"):
            states["after"] = self.state()
        stored = {when: state.model_dump(mode="json") for when, state in states.items()}
        (directory / "host-states.json").write_text(json.dumps({"hosts": {"nas": stored}}))
        if ending != "killed":
            self._judge(journal, inventory, HostStatesAroundFault(**states, error="timed out"))
            write_summary(directory)
        journal.close()
        if ending == "recorded":
            record.add_drills()
        return ran - self.running

    def _judge(self, journal, inventory, states):
        judgements, table = judge_host(inventory, "nas", states, Calendar.now(UTC).date())
        verdict = Verdict.PASS if self.links_answers else Verdict.FAIL
        judgements += (
            Judgement(name="services-answer", target=name, verdict=verdict, reason="probed")
            for name in inventory.services
        )
        journal.write("hosts.compared", hosts=[table.model_dump(mode="json")])
        for judgement in judgements:
            journal.write("judgement", **self.stored_judgement(judgement))
        journal.write("drill.end", verdict=worst(judgement.verdict for judgement in judgements))

    def status(self):
        inventory = load(self.file)
        past = history(inventory, DRILLS, Calendar.now(UTC).date())
        return publish.read_status(inventory, past, DRILLS)

    def report_headline(self):
        contents = load_report_contents(
            self.path / "results", DRILLS, read_status=read_report_status
        )
        return headlines(contents)[0]

    def findings(self):
        return json.loads(self.run("findings list --json -").stdout)["findings"]

    def states(self):
        """Return the state of each finding of a drill, by its unit or else its target."""
        findings = load_current_findings(DRILLS, "rack", load(self.file)).findings
        return {own.subject: own.state for own in findings if own.source != "verify"}

    def run_as_printed(self, start, output):
        """Run the first printed command that begins with these words."""
        return self.run(re.search(rf"blackstart ({start}[^;\n]*)", output)[1])

    def ask_once(self, subjects):
        return dict.fromkeys(subjects, ProbeResult(ok=self.links_answers, detail="refused"))


def _plan(fault):
    return FaultPlan(fault, "nas", FaultReversibility.SELF_HEALING, ("nas",), ())


@contextmanager
def drilled_home(path):
    for command in ("findings", "verify", "verify_reboot"):
        import_module(f"blackstart.cli.{command}")
    with pytest.MonkeyPatch.context() as patch:
        Calendar.present = datetime(2031, 1, 1, tzinfo=UTC)
        for name, module in [*sys.modules.items()]:
            is_ours = name.startswith("blackstart.") or name == Home.__module__
            if is_ours and vars(module).get("datetime") is datetime:
                patch.setattr(module, "datetime", Calendar)
        with scripted_home(path, DrilledHome) as home:
            patch.setattr("blackstart.loader.inventory.parse", cache(parse))
            patch.setattr("os.fsync", lambda _: None)
            patch.setattr(known_state, "run_verify", lambda _: home.run_verify())
            patch.setattr("blackstart.observe.probes.runner.ProbeRunner.ask_once", home.ask_once)
            Calendar.advance(hours=1)
            yield home
