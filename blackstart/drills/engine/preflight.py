"""The steps before injection: plan the faults, run the guards and wait for a steady state."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from blackstart.drills.engine.client_effects import with_client_effects
from blackstart.drills.engine.context import DrillComponent
from blackstart.drills.engine.follow_ups import nest_in_cut
from blackstart.drills.engine.ipv6_records import with_ipv6_records_before
from blackstart.drills.engine.last_reads import (
    RECENT_S,
    CachedFactsSource,
    CachedServicesSource,
    PreviousDrillFactsCache,
)
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.measurements.base import Measurement, close_all
from blackstart.drills.engine.measurements.registry import create_measurements
from blackstart.drills.engine.rescue import prepare_for_repair
from blackstart.drills.engine.steady_state import STEADY_S, ProbeRecording, RecoveryWaiter
from blackstart.drills.engine.strength import ParameterizedFault, tune
from blackstart.drills.engine.undeclared import (
    add_running_guests_to_plan,
    with_undeclared_containers,
    with_undeclared_guests_before,
)
from blackstart.drills.faults.base import Fault, FaultPlan, FaultReversibility
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.safety.guard import SafetyGuardContext, run_guards
from blackstart.drills.safety.guards.blockers import NoKnownBlockerGuard
from blackstart.drills.safety.guards.consent import NoOpenFaultsGuard, describe_open_faults
from blackstart.drills.safety.guards.path import runs_inside
from blackstart.drills.safety.guest_logins import plan_with_login
from blackstart.drills.safety.journal_steps import (
    NOT_CHAINED,
    DrillBegin,
    DrillEnd,
    GuardAnswer,
    StrengthChosen,
)
from blackstart.drills.safety.lost_journals import close_drills_without_journal
from blackstart.drills.safety.options import (
    DrillOptions,
    GateResult,
    ProgressMessage,
    ProgressMessageKind,
)
from blackstart.drills.safety.state_directory import user_at_host
from blackstart.drivers.base import ProbeRunnerProtocol, SiteDrivers
from blackstart.errors import BlackstartError, DriverError, Refusal
from blackstart.model.faults import strength
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.table import kind_of
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.verdict import DRILL_FORMAT, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.placement import with_placement
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.site.without_ssh import nodes_without_login
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.collect.maas_names import with_maas_names
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.pace import SLOWNESS, paced
from blackstart.runtime.invocation import inventory_file
lazy from blackstart.drills.engine.clients import describe_clients, describe_share_readers
lazy from blackstart.drills.safety.chain import next_chain_link
lazy from blackstart.drills.safety.init_system import require_systemd
lazy from blackstart.drills.safety.shared_kernel import refuse_on_shared_kernel
lazy from blackstart.drivers.operating_system import require_linux
lazy from blackstart.observe.hoststate.reading.dependency_survey import reuse_for_survey
lazy from blackstart.runtime.lazy_imports import resolve_lazy_imports

_NEEDED_DURING_A_FAULT = ("blackstart.drills.", "blackstart.model.", "blackstart.observe.")
"""These packages are imported in advance: a fault may take away the disk or the memory for that."""


def with_present_placement(site: SiteDrivers) -> SiteDrivers:
    """Return the site with each guest on its present node; an earlier drill may have moved it."""
    if site.locate_guests is None or len(proxmox_cluster_members(site.inventory)) < 2:
        return site
    try:
        return replace(site, inventory=with_placement(site.inventory, site.locate_guests()))
    except DriverError:  # the guards report an API that does not respond
        return site


def with_test_leases(site: SiteDrivers, log: DrillLogWriter, facts: SiteFacts) -> SiteFacts:
    """Return the facts with the result of a test lease from each DHCP server that allows one.

    Only the snapshots before and after a fault do this, because a lease changes the server's state.
    """
    servers = [name for name, server in site.inventory.dhcp.items() if server.lease]
    if not servers:
        return facts
    log.write("leases.trying", servers=servers)
    trials = dict(site.leases())
    outcomes = {
        name: trial.error or (trial.value.refused if trial.value else None) or "granted and renewed"
        for name, trial in trials.items()
    }
    log.write("leases.tried", said=outcomes)
    for name, text in outcomes.items():
        log.note(f"test lease from DHCP server {name}: {text}")
    return facts.model_copy(update={"trial_leases": trials})


STEADY_TIMEOUT_S = paced(60.0)
CONFIRMED = "confirmed on the terminal"
ENDINGS = {
    FaultReversibility.REVERSIBLE: "the drill reverts it",
    FaultReversibility.SELF_HEALING: "by itself",
    FaultReversibility.IRREVERSIBLE: "it cannot be reverted",
}

TWO_HALVES = (
    "blackstart goes down with {0}, and finishes this drill after the boot. Nothing can report it "
    "if {0} never returns. Monitors, canaries and failovers are not observed"
)
STAND_INS = {
    SiteKind.TWIN: "twins (copies in QEMU, instead of the real machines)",
    SiteKind.SIMULATED: "the whole site is simulated",
}


def begin_entry(
    inventory: Inventory, kind: SiteKind, options: DrillOptions, fault: str, targets: Iterable[str]
) -> DrillBegin:
    """Return a journal's first entry. A real site must be locked."""
    is_real = kind is SiteKind.REAL
    parts = {"real": list(inventory.real), "stand_in": list(inventory.stand_ins)}
    is_chained = is_real and not options.plan_only
    is_emulated = kind is SiteKind.TWIN or (is_real and inventory.rack is not None)
    return DrillBegin(
        format=DRILL_FORMAT,
        scenario=options.scenario,
        site=kind.qualify(inventory.site),
        simulated=not is_real,
        twin_of=inventory.site if kind is SiteKind.TWIN else "",
        targets=list(targets),
        fault=fault,
        budget_s=options.budget_s,
        hold_s=inventory.hold,
        test=options.test,
        by=user_at_host(),
        parts=parts if is_real else {"real": [], "stand_in": [STAND_INS[kind]]},
        environment=dict(options.environment),
        subjects=list(subjects_of(inventory)),
        test_id=options.test_id,
        run_id=options.run_id,
        user_code=options.has_user_code,
        unattended=options.unattended,
        unwatched=not (options.watched or options.unattended),
        inventory=inventory_file(),
        schedule=options.schedule,
        removals=options.removals,
        waived=dict(options.waive),
        pending_reboot=options.pending_reboot,
        slowness=max(SLOWNESS, 1.0),
        scaled_inventory=SLOWNESS > 1 and is_emulated,
        chain=next_chain_link(options.drills, inventory.site) if is_chained else NOT_CHAINED,
    )


def _plan_fault(site: SiteDrivers, fault: Fault) -> FaultPlan:
    """Plan one fault. On twins, omit the instructions that address the real machines."""
    plan = add_running_guests_to_plan(site, plan_with_login(site, fault))
    return plan.without_user_instructions() if site.twin else plan


def _is_kept_off(inventory: Inventory, facts: Callable[[], SiteFacts], name: str) -> bool:
    """Return whether a name is that of a guest which is declared off, and is stopped."""
    if name not in inventory.guests or inventory.guests[name].running:
        return False
    guest = facts().guests.get(name)
    return guest is not None and guest.status.value == "stopped"


def _unresponsive_subjects(inventory: Inventory, facts: SiteFacts) -> Iterator[str]:
    """Yield the hosts, running guests, mounts and MAAS that did not respond."""
    for name, host in facts.hosts.items():
        if not host.boot_id.known and name not in nodes_without_login(inventory):
            yield name
    for name, guest in facts.guests.items():
        if inventory.guests[name].running and not (guest.status.known and guest.booted.known):
            yield f"guest {name}"
    for name, mount in facts.mounts.items():
        if not mount.known:
            yield f"mount {name}"
    if facts.maas is not None and not facts.maas.is_admin_key.known:
        yield "MAAS"


@dataclass
class DrillPreflight(DrillComponent):
    """Decides whether a drill may start, and records the site's state before the fault."""

    previous: PreviousDrillFactsCache = field(default_factory=PreviousDrillFactsCache)
    check_baselines: Callable[[Mapping[str, HostStatesAroundFault]], None] = lambda _: None
    measurements: list[Measurement] = field(default_factory=list)
    _baselines_at: float | None = None
    _probes: ProbeRecording | None = None

    def plan(self) -> None:
        """Plan the faults and run the guards, for ``--plan``. Raises ``Refusal``."""
        with self._journalling_refusal():
            self._plan_and_run_guards()
        close_all(self.measurements)
        DrillEnd(verdict=Verdict.UNPROVEN, plan_only=True).write_to(self.log)

    def admit(self) -> None:
        """Run the guards, wait for a steady state, and start the probes and the measurements.

        Raises ``Refusal``. After that or Ctrl-C, both are stopped again; no fault needs an undo.
        """
        with self._journalling_refusal():
            try:
                self._plan_and_run_guards()
                self.drill.follow_ups.validate()
                if not self.site.simulated:
                    resolve_lazy_imports(*_NEEDED_DURING_A_FAULT)
                self._start_observing()
            except BaseException:
                self.log.rolling_back = True  # a write error must not replace this error
                if self._probes is not None:
                    self._probes.stop()
                raise

    def _start_pings(self) -> None:
        """Start the probes if they are only pings, so that the steady state overlaps the reads."""
        self._probes = self.drill.probes
        self._probes.start_if_only_pings()

    @contextmanager
    def _journalling_refusal(self) -> Iterator[None]:
        """Write the journal's first entry, and a final one if the block raises any error."""
        site = self.site
        faults = self.drill.faults
        targets = dict.fromkeys(fault.target for fault in faults)
        entry = begin_entry(site.inventory, site.kind, self.drill.options, faults[0].name, targets)
        entry.write_to(self.log)
        try:
            yield
        except BaseException as error:
            self.log.rolling_back = True
            close_all(self.measurements)
            may_need_root = isinstance(error, Refusal | DriverError)
            remedies = site.missing_passwords().values() if may_need_root else ()
            reasons = [*getattr(error, "reasons", [str(error)]), *remedies]
            DrillEnd(verdict=Verdict.UNPROVEN, refused=reasons).write_to(self.log)
            if remedies:
                raise Refusal(reasons) from error
            raise

    def _plan_and_run_guards(self) -> None:
        """Plan each fault, and run the guards. Raises ``Refusal`` before anything is changed."""
        drill = self.drill
        title = ", ".join(f"{fault.name} {fault.target}" for fault in drill.faults)
        with self.log.phase("guard", title):
            if self.site.kind is SiteKind.REAL:
                require_linux("a real drill")
                refuse_on_shared_kernel(drill.faults)
            drill.lease.acquire()
            for message in close_drills_without_journal(self.site, drill.options.leases):
                self.log.notice(message)
            facts = CachedFactsSource(
                self.site, self.previous.facts if self.previous.is_current else None
            )
            site = replace(self.site, recent_services=CachedServicesSource(self.site))
            with self._listening_for_offers(facts):
                self._plan_faults(replace(site, facts=facts))
                for plan in drill.plans:
                    self._show_plan(plan, facts)
                gate = self._run_gate()
                if drill.options.plan_only:
                    self._show_clients()
                drill.before = with_undeclared_guests_before(
                    site.inventory, self._retry_if_silent(facts()), drill.plans
                )
            self.log.save_facts("facts-before.json", drill.before)
            self._mark_if_inside(site)
            self.measurements = create_measurements(drill)
            for measurement in self.measurements:
                measurement.on_planned()
            first = SafetyGuardContext(site, drill.options, drill.plan, drill.before, gate=gate)
            requests = [first, *(first.for_follow_up(plan) for plan in drill.plans[1:])]
            refusals = [refusal for request in requests for refusal in self._run_guards(request)]
            if refusals:
                raise Refusal(list(dict.fromkeys(refusals)))
            if not drill.options.plan_only:
                if not site.twin:  # twins are discarded, never repaired
                    prepare_for_repair(drill, requests)
                before = with_test_leases(site, self.log, drill.before)
                before = with_ipv6_records_before(site, before)
                drill.before = with_maas_names(site, before)
                self.log.save_facts("facts-before.json", drill.before)
        for measurement in self.measurements:
            measurement.on_approved()

    @contextmanager
    def _listening_for_offers(self, facts: CachedFactsSource) -> Iterator[None]:
        """Listen for DHCP servers during the block, if it has to take a new snapshot."""
        if self.site.offer_listener is not None and facts.latest is None:
            self.site.offer_listener.start()
        try:
            yield
        finally:
            self._discard_offers()

    def _discard_offers(self) -> None:
        if self.site.offer_listener is not None:
            self.site.offer_listener.discard()

    def _start_observing(self) -> None:
        """Read the hosts' baselines, and start the probes and the measurements."""
        drill = self.drill
        self._start_pings()
        for measurement in self.measurements:
            measurement.before_baselines()
        baselines = self._read_baselines()
        drill.before = with_undeclared_containers(self.site.inventory, drill.before, baselines)
        if drill.before.undeclared_containers:
            self.log.save_facts("facts-before.json", drill.before)
        self.check_baselines(drill.hosts.records)
        with drill.clock.watching_abort_conditions(
            drill.abort_if_halted, drill.abort_if_output_lost
        ):
            for measurement in self.measurements:
                measurement.after_baselines()
            drill.probes.start()
            with self.log.phase("baseline", "steady state before the fault"):
                for measurement in self.measurements:
                    measurement.require_steady_state()
                self.wait_for_steady_baseline(drill.probes.session)
            for measurement in self.measurements:
                measurement.start()
            drill.lease.confirm()
            drill.clock.raise_if_aborted()

    def _read_baselines(self) -> Mapping[str, HostState]:
        """Return the hosts' states before the fault, which the gate and the comparison share."""
        drill, clock = self.drill, self.site.clock
        if self._baselines_at is None or clock.monotonic() - self._baselines_at > RECENT_S:
            drill.hosts.read_baselines(self.previous, [plan.undo_host for plan in drill.plans])
            self._baselines_at = clock.monotonic()
        return drill.hosts.baselines

    def _run_gate(self) -> GateResult:
        """Find the blockers, and ask before the other guards run, so that their facts are fresh."""
        drill, options = self.drill, self.drill.options
        is_armed = options.armed == self.site.inventory.site
        if options.gate is None or not (is_armed or options.plan_only):
            return GateResult()
        if not options.plan_only:
            self._start_pings()
        result = options.gate(drill.plans, self._read_baselines)
        guard = NoKnownBlockerGuard().name
        is_waived = guard in options.waive
        if options.plan_only or not (is_waived or options.confirm):
            return result  # the guard shows the blockers
        for blocker in result.blockers:
            self.log.notice(f"NO-GO: {blocker}")
        if result.blockers and not is_waived and options.confirm is not None:
            risk = "The problems above may prevent a full recovery"
            if kind_of(drill.plan.fault).reboots:
                risk = f"{drill.plan.target} may not come back"
            self._discard_offers()  # the answer may take long
            if not options.confirm(f"{risk}. Run the drill anyway?"):
                raise Refusal([f"{guard}: the drill was not confirmed, so no fault was injected"])
            drill.options = replace(options, waive={**options.waive, guard: CONFIRMED})
            self.previous, self._baselines_at = PreviousDrillFactsCache(), None
        return result

    def _retry_if_silent(self, facts: SiteFacts) -> SiteFacts:
        """Return the facts, or read them again if something did not respond: it may be busy."""
        silent = tuple(_unresponsive_subjects(self.site.inventory, facts))
        if not silent:
            return facts
        self.log.note(f"no response from {', '.join(silent)}; trying once more")
        return self.site.facts()

    def _plan_faults(self, site: SiteDrivers) -> None:
        """Plan each fault. The first gets its strength, and each with an undo a dead-man timer.

        If planning fails while an earlier fault is still open, raises ``Refusal`` naming that fault
        as the likely cause.
        """
        drill = self.drill
        try:
            tuned = tune(site, drill.options, drill.faults[0], drill.block_duration)
            drill.faults = (tuned.fault, *drill.faults[1:])
            first, *others = (_plan_fault(site, fault) for fault in drill.faults)
        except BlackstartError as error:
            earlier = (
                None if self.site.twin else describe_open_faults(self.site, self.drill.options)
            )
            if earlier is None:
                require_systemd(site, drill.faults)  # the first error is then only a symptom
                raise
            raise Refusal([f"{NoOpenFaultsGuard.name}: {earlier}", str(error)]) from error
        if tuned.strength.values or tuned.strength.open_ended:
            first = first.with_parameters({strength.KEY: tuned.strength.model_dump(mode="json")})
        others = [nest_in_cut(site.inventory, first, plan) for plan in others]
        plans = with_client_effects(site, drill.options, (first, *others))
        drill.plans = [self._with_deadman(plan, number) for number, plan in enumerate(plans)]
        drill.min_duration_s = tuned.hold_s
        drill.downtime_s = drill.plan.planned_downtime_s
        self._show_strength(tuned)

    def _mark_if_inside(self, site: SiteDrivers) -> None:
        """Record in the fault's strength, and say, that it affects this machine."""
        drill = self.drill
        requests = (
            SafetyGuardContext(site, drill.options, plan, drill.before) for plan in drill.plans
        )
        if not any(map(runs_inside, requests)):
            return
        inside = drill.plan.strength.model_copy(update={"from_inside": True})
        parameters = {strength.KEY: inside.model_dump(mode="json")}
        drill.plans = [drill.plan.with_parameters(parameters), *drill.plans[1:]]
        StrengthChosen(strength=inside).write_to(self.log)
        if drill.options.plan_only:
            self.log.notice(strength.INSIDE_LIMITS)
        if drill.reboots_own_machine:
            self.log.notice(TWO_HALVES.format(drill.plan.target))

    def _show_strength(self, tuned: ParameterizedFault) -> None:
        """Journal and display the fault's parameters, and what they leave untested."""
        fault = tuned.fault
        if tuned.strength.values:
            StrengthChosen(strength=tuned.strength).write_to(self.log)
            self.log.note(ProgressMessage(tuned.strength.describe(), ProgressMessageKind.STRENGTH))
        for aspect in tuned.strength.untested:
            self.log.note(ProgressMessage(aspect, ProgressMessageKind.UNTESTED))
        for name in tuned.ignored:
            self.log.notice(f"--set {name} does not apply to this drill")
        if tuned.unconsented:
            self.drill.options.want_consent(fault.target, fault.name, tuned.unconsented)

    def _run_guards(self, request: SafetyGuardContext) -> Iterator[str]:
        """Run the guards on one plan, journal every result, and yield the refusals."""
        for result in run_guards(request):
            GuardAnswer(
                guard=result.guard,
                refusal=result.refusal,
                waived=result.waived,
                because=result.because,
            ).write_to(self.log)
            kind = (
                ProgressMessageKind.GUARD_REFUSED
                if result.blocks_drill
                else ProgressMessageKind.GUARD_PASSED
            )
            text = f"{result.guard}: {result.display_text}"
            flags = {"is_warning": result.is_warning, "is_unproven": result.is_unproven}
            self.log.note(ProgressMessage(text, kind, guard=result.guard, **flags))
            if result.blocks_drill:
                yield f"{result.guard}: {result.refusal}"

    def _with_deadman(self, plan: FaultPlan, number: int) -> FaultPlan:
        """Return the plan with a dead-man timer added, if it has anything to undo.

        ``number`` is its position among the faults, which may share a host.
        """
        if not plan.undo:
            return plan
        name = re.sub(r"[^a-z0-9]+", "-", self.drill.options.directory.name.lower()).strip("-")
        lease_s = round(max(self.site.inventory.dead_man, plan.unreachable_s))
        timer_id = f"{name[:54]}-{number}" if number else name[:60]
        return replace(plan, deadman=DeadManTimer(timer_id, plan.undo_host or plan.target, lease_s))

    def _show_plan(self, plan: FaultPlan, facts: Callable[[], SiteFacts]) -> None:
        """Display a plan's blast radius, ending, predictions, timer and rescue commands."""
        inventory = self.site.inventory
        affected = (name for name in plan.blast_radius if not _is_kept_off(inventory, facts, name))
        radius = ", ".join(affected) or "nothing"
        data = {"fault": plan.fault, "target": plan.target, "radius": radius}
        self.log.note(
            ProgressMessage(f"blast radius: {radius}", ProgressMessageKind.BLAST_RADIUS, **data)
        )
        self.log.note(f"how the fault ends: {ENDINGS[plan.reversibility]}")
        for line in plan.predictions:
            self.log.note(line)
        for line in plan.notices:
            self.log.notice(line)
        if plan.deadman is not None:
            self.log.note(
                f"dead-man timer: {plan.deadman.host} undoes the fault itself if it does not hear "
                f"from blackstart for {plan.deadman.lease_s} s"
            )
        for command in plan.manual_undo_commands:
            self.log.note(f"rescue: {command}")

    def _show_clients(self) -> None:
        """Display the services that use what the plans take down, from the gate's reads if any."""
        reuse_for_survey(self.site, self.drill.hosts.baselines)
        for plan in self.drill.plans:
            readers = describe_share_readers(self.site, self.drill.options, plan)
            for text in (*describe_clients(self.site, plan), *readers):
                self.log.notice(text)

    def wait_for_steady_baseline(self, probes: ProbeRunnerProtocol) -> None:
        """Wait until all probes succeed steadily, or raise ``Refusal``."""
        waiter = RecoveryWaiter(self.site, probes, STEADY_S, self.log.note)
        if isinstance(probes, ProbeRunner):
            waiter.run(STEADY_S)  # every probe has sent its first request by then
            if errors := probes.local_errors():
                raise Refusal([f"steady-state: {error}" for error in errors])
        missing = waiter.run(STEADY_TIMEOUT_S).missing
        if missing or not probes.subjects():
            unsteady = ", ".join(missing) or "the inventory declares nothing to probe"
            raise Refusal([f"steady-state: not responding reliably before the fault: {unsteady}"])
