"""``--outlook``: run the guards that can already decide about a later, unattended run.

No scenario or fixture runs and the site is not locked, so this is safe at any time. The guards get
the plan that the scenario's latest drill has recorded, or else the fault and target of its test.

The guards cover the inventory, consents, the maintenance window, attended passes, this computer's
routes, open findings, open faults and halts. The scenario files and ``conftest.py`` are only
imported, so the outlook cannot see a bug in a scenario, or a second fault that it injects.
"""

from collections.abc import Collection, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from pydantic import ValidationError

from blackstart.drills.faults.base import RESTORED_GUESTS, FaultPlan, FaultReversibility
from blackstart.drills.safety.guard import GUARDS, SafetyGuardContext, run_guards
from blackstart.drills.safety.guards.practised import journals_of_scenario
from blackstart.drills.safety.guards.rest import hosts_shut_down
from blackstart.drills.safety.journal import read
from blackstart.drills.safety.journal_steps import DrillEnd, FaultPlanned, GuardAnswer
from blackstart.drills.safety.options import DrillOptions, GateResult
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import SystemClock
from blackstart.errors import BlackstartError, JournalError, UsageError
from blackstart.model.faults import strength
from blackstart.model.faults.parameters import limited_to
from blackstart.model.faults.settings import settings_for
from blackstart.model.faults.strength import ALLOW_SELF
from blackstart.model.faults.table import kind_of
from blackstart.model.results.schedule_outlook import DrillPrecheckResult, RunRefusalReason
from blackstart.model.site.inventory import Inventory, Node
from blackstart.model.site.without_ssh import cold_start_nodes
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.plugin.census import connect_site
from blackstart.plugin.consent_hints import consent_hints
from blackstart.plugin.drill_options import terms_of
from blackstart.plugin.file_matches import describe_file_matches
from blackstart.plugin.known_state import open_blockers
from blackstart.plugin.scenarios import FIXTURE as BATCH_FIXTURE
from blackstart.plugin.targets import lacks_target, parameters_of, target_of
from blackstart.runtime.redaction import mask_record

DATED_GUARDS = frozenset({"consent", "window"})
"""The guards that decide for the time of the run."""
PERSISTENT_GUARDS = frozenset({"not-halted", "practised", "nothing-open", "blockers"})
"""The guards whose refusal lasts until the user acts, unlike that for a running backup."""
INVENTORY_GUARDS = frozenset({"no-login", "out-of-band", "own-path", "never-down"})
"""The guards that the inventory and this computer can fail. A drill also gives them live facts."""


@dataclass
class _FixedClock(SystemClock):
    at: float

    def wall(self) -> float:
        return self.at


@dataclass(eq=False)
class RunPrecheckPlugin:
    """A pytest plugin that writes the outlook for the selected drills, instead of running them."""

    inventory: Inventory
    notes: list[str] = field(default_factory=list)
    consents: list[tuple[str, str]] = field(default_factory=list)
    skipped_guards: frozenset[str] = frozenset()
    takes_host_down: bool = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Write the outlook to the file that ``--outlook`` names."""
        try:
            obstacles = tuple(self._find_obstacles(session))
        except BlackstartError as error:
            obstacles = (RunRefusalReason(key="error", text=str(error)),)
        notes = (*self.notes, *describe_file_matches(session.config, session.items))
        outlook = DrillPrecheckResult(
            obstacles=obstacles,
            notes=notes,
            consents=(*self.consents,),
            takes_host_down=self.takes_host_down,
        )
        text = mask_record(outlook.model_dump_json())
        Path(session.config.getoption("outlook")).write_text(text)
        return True

    def _find_obstacles(self, session: pytest.Session) -> Iterator[RunRefusalReason]:
        drills = {
            item: marker.kwargs.get("fault", "")
            for item in session.items
            if (marker := item.get_closest_marker("drill")) and not item.get_closest_marker("skip")
        }
        if session.testsfailed:
            yield RunRefusalReason(key="error", text="a file of scenarios cannot be loaded")
        elif not drills:
            yield RunRefusalReason(
                key="error", text="its arguments select no drill that can run here"
            )
        else:
            with ExitStack() as stack:
                try:
                    site = stack.enter_context(connect_site(session.config, self.inventory, None))
                except UsageError as error:  # an unreadable secret must not hide other obstacles
                    yield RunRefusalReason(key="error", text=str(error))
                    bare = _without_endpoints(self.inventory)
                    site = stack.enter_context(connect_site(session.config, bare, None))
                    site = replace(site, inventory=self.inventory, state_readers={})
                    self.skipped_guards = frozenset({"out-of-band"})
                for item, fault in drills.items():
                    yield from self._check_drill(item, fault, site)

    def _check_drill(
        self, item: pytest.Item, fault: str, site: SiteDrivers
    ) -> Iterator[RunRefusalReason]:
        """Yield a drill's obstacles, and note an earlier refusal that only a drill can check."""
        kind = kind_of(fault)
        self.takes_host_down |= kind.reboots or (
            kind.stops_guest and "nodes" not in kind.applies_to
        )
        if lacks_target(item):
            text = (
                f"consent: no target of {item.name.partition('[')[0]} has {fault} in `may_break:`"
            )
            day = datetime.fromtimestamp(item.config.getoption("outlook_at"), UTC).date()
            if commands := list(consent_hints(item.config, self.inventory, [item.nodeid], day)):
                text += f"; to allow it, run: {' && '.join(commands)}"
            yield RunRefusalReason(key=f"{item.name} consent", text=text)
            return
        # No list of consents follows an outlook, so each refusal must contain its own remedy.
        terms = replace(terms_of(item, is_unattended=True), use_consent=None)
        plan, names = _expected_plan(item, fault, site.inventory, terms)
        self.consents += plan.required_consents
        self.takes_host_down |= bool(hosts_shut_down(plan, site.inventory))
        if _lacks_allow_self(item, site, terms, plan):
            text = f"own-path: {item.name} affects this machine; to permit that, add {ALLOW_SELF}"
            yield RunRefusalReason(key=f"{item.name} self", text=text, missing_option=ALLOW_SELF)
            terms = replace(terms, allow_self=True)
        refusals = dict(_run_guards(item, site, terms, plan, names - self.skipped_guards))
        # The remedy for `practised` is an attended run, which the other guards must admit.
        for guard in sorted(refusals, key=lambda name: name == "practised"):
            label = f"{guard}, as of that run: " if guard in DATED_GUARDS else f"{guard}: "
            if guard == "practised":
                label = "once the other obstacles are removed: " if len(refusals) > 1 else ""
            yield RunRefusalReason(key=f"{item.name} {guard}", text=f"{label}{refusals[guard]}")
        decided = {"armed", "witness", *DATED_GUARDS, *PERSISTENT_GUARDS, *refusals, *terms.waive}
        if reasons := read_latest_refusals(site.inventory.site, terms, decided):
            self.notes.append(
                f"the latest run of {terms.scenario} was refused for a reason that only a drill "
                f"or its --plan can check again: {'; '.join(reasons)}"
            )


def _without_endpoints(inventory: Inventory) -> Inventory:
    """Return an inventory of the same nodes that needs no secret, and contacts none of them."""
    nodes = {name: Node(address=node.address, ssh="none") for name, node in inventory.nodes.items()}
    return Inventory(site=inventory.site, domain=inventory.domain, nodes=nodes)


def _lacks_allow_self(
    item: pytest.Item, site: SiteDrivers, terms: DrillOptions, plan: FaultPlan
) -> bool:
    """Return whether the guard ``own-path`` refuses a drill only for lack of ``--allow-self``."""
    refused, refused_if_allowed = (
        any(_run_guards(item, site, options, plan, frozenset({"own-path"})))
        for options in (terms, replace(terms, allow_self=True))
    )
    return refused and not refused_if_allowed


def _expected_plan(
    item: pytest.Item, fault: str, inventory: Inventory, terms: DrillOptions
) -> tuple[FaultPlan, frozenset[str]]:
    """Return what is known of a drill's plan, and the guards that can decide about that."""
    names = DATED_GUARDS | PERSISTENT_GUARDS | INVENTORY_GUARDS
    if batch := parameters_of(item).get(BATCH_FIXTURE):
        plan = FaultPlan(fault, batch.host, FaultReversibility.REVERSIBLE, (), ())
        plan = plan.with_parameters({RESTORED_GUESTS: [copy.point.guest for copy in batch.copies]})
    elif (recorded := _recorded_plan(inventory, terms)) is not None:
        plan = recorded
        names |= {"witness"}
    else:
        plan = FaultPlan(fault, target_of(item), FaultReversibility.SELF_HEALING, (), ())
        if not (fault and plan.target):  # the scenario's code chooses them
            names -= {"consent", "blockers"}
        elif kind_of(fault).takes_all_down:
            plan = replace(plan, consent_required_from=cold_start_nodes(inventory))
    return plan, names


def _run_guards(
    item: pytest.Item,
    site: SiteDrivers,
    terms: DrillOptions,
    plan: FaultPlan,
    names: frozenset[str],
) -> Iterator[tuple[str, str | None]]:
    """Yield the name and the refusal of each of these guards that would refuse the drill."""
    due = item.config.getoption("outlook_at")
    blockers = []
    is_gated = item.config.getoption("refuse_blockers") or not kind_of(plan.fault).beside
    if "blockers" in names and is_gated:
        blockers = open_blockers(site, terms.drills, plan, datetime.fromtimestamp(due, UTC).date())
    facts = SiteFacts(taken_at=site.clock.wall())
    now = SafetyGuardContext(site, terms, plan, facts, is_outlook=True, gate=GateResult(blockers))
    contexts = dict.fromkeys(DATED_GUARDS, replace(now, site=replace(site, clock=_FixedClock(due))))
    contexts |= dict.fromkeys(INVENTORY_GUARDS, replace(now, plan=_fit_plan(plan, site.inventory)))
    for guard in (guard for guard in GUARDS if guard.name in names):
        (result,) = run_guards(contexts.get(guard.name, now), [guard])
        if result.blocks_drill:
            yield guard.name, result.refusal


def _fit_plan(plan: FaultPlan, inventory: Inventory) -> FaultPlan:
    """Return the plan with what goes down according to today's inventory, not an earlier one."""
    nodes = plan.nodes_down
    if not nodes and plan.target in inventory.nodes and kind_of(plan.fault).reboots:
        nodes = (plan.target,)
    if not {*nodes, *plan.power_switches} <= inventory.nodes.keys():
        return FaultPlan(plan.fault, plan.target, plan.reversibility, (), ())
    return replace(plan, nodes_down=nodes, blast_radius=()) if nodes else plan


def _recorded_plan(inventory: Inventory, terms: DrillOptions) -> FaultPlan | None:
    """Return the plan of the scenario's latest drill, at the least strength of the next one."""
    for journal, _ in journals_of_scenario(
        terms.drills, inventory.site, terms.scenario, terms.test_id
    ):
        with suppress(JournalError, ValidationError, LookupError):
            plan = read(journal).all(FaultPlanned)[0].plan.parse()
            earlier, settings = plan.strength, settings_for(plan.fault, terms.settings)
            values = {
                name: limited_to(earlier.values.get(name, default), default)
                for name, default in earlier.defaults.items()
            }
            values |= {name: settings[name] for name in earlier.values if name in settings}
            expected = earlier.model_copy(update={"values": values})
            return plan.with_parameters({strength.KEY: expected})
    return None


def read_latest_refusals(site: str, options: DrillOptions, skipped: Collection[str]) -> list[str]:
    """Return why the latest run of a scenario was refused, without the ``skipped`` guards.

    The reasons may also come from planning the fault, or from the wait for a steady state.
    """
    journals = journals_of_scenario(options.drills, site, options.scenario, options.test_id)
    latest = next(journals, None)
    if latest is None:
        return []
    try:
        journal = read(latest[0])
    except JournalError:  # the guard nothing-open reports a damaged journal
        return []
    if refusals := [step for step in journal.all(GuardAnswer) if step.refusal and not step.waived]:
        return [f"{step.guard}: {step.refusal}" for step in refusals if step.guard not in skipped]
    return [reason for end in journal.all(DrillEnd) for reason in end.refused if reason]
