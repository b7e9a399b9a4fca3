"""The steps before injection: plan the faults, run the guards and wait for a steady state."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import PurePosixPath
from typing import Any

from blackstart.drills.engine.client_effects import with_client_effects
from blackstart.drills.engine.clients import describe_clients, describe_share_readers
from blackstart.drills.engine.clock import Condition, DrillAborted, InterruptibleClock
from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.forecasting import (
    RecoveryForecaster,
    begin_forecast,
    describe_drill_for_forecast,
    record_forecast,
)
from blackstart.drills.engine.ipv6_records import with_ipv6_records_before
from blackstart.drills.engine.last_reads import (
    CachedFactsSource,
    CachedServicesSource,
    PreviousDrillFactsCache,
)
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.measurements.base import Measurement, close_all
from blackstart.drills.engine.measurements.registry import create_measurements
from blackstart.drills.engine.site_lease import SiteLease
from blackstart.drills.engine.steady_state import STEADY_S, RecoveryWaiter
from blackstart.drills.engine.strength import FaultBlockDuration, ParameterizedFault, tune
from blackstart.drills.engine.undeclared import (
    add_running_guests_to_plan,
    with_undeclared_containers,
    with_undeclared_guests_before,
)
from blackstart.drills.engine.workloads import DrillWorkloads
from blackstart.drills.faults.base import Fault, FaultPlan, FaultReversibility
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.safety.chain import next_chain_link
from blackstart.drills.safety.etc_pve import save_copies
from blackstart.drills.safety.guard import SafetyGuardContext, run_guards
from blackstart.drills.safety.guards.consent import NoOpenFaultsGuard, describe_open_faults
from blackstart.drills.safety.halt import halt_reason
from blackstart.drills.safety.journal import site_fields
from blackstart.drills.safety.lost_journals import close_drills_without_journal, undo_checks
from blackstart.drills.safety.open_drills import register_open_drill
from blackstart.drills.safety.options import DrillOptions, ProgressMessage, ProgressMessageKind
from blackstart.drills.safety.state_directory import user_at_host
from blackstart.drivers.base import ProbeRunnerProtocol, SiteDrivers
from blackstart.errors import BlackstartError, DriverError, Refusal
from blackstart.model.faults import strength
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, proxmox_cluster_members
from blackstart.model.hypervisors.proxmox_facts import ProxmoxVolume
from blackstart.model.hypervisors.restore_points import (
    KNOWN,
    LatestBackupRecord,
    backup_damage,
    restorable_backups,
)
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import DRILL_FORMAT, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.placement import with_placement
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.site.without_ssh import is_nas_without_login
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.observe.collect.maas_names import with_maas_names
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.observe.suites.model import PytestSuite
from blackstart.pace import paced
from blackstart.runtime.invocation import inventory_file
from blackstart.runtime.permissions import private_directory


def with_present_placement(site: SiteDrivers) -> SiteDrivers:
    """Return the site with each guest on its present node; an earlier drill may have moved it."""
    if site.locate_guests is None or len(proxmox_cluster_members(site.inventory)) < 2:
        return site
    try:
        return replace(site, inventory=with_placement(site.inventory, site.locate_guests()))
    except DriverError:  # the guards report an API that does not answer
        return site


def with_test_leases(site: SiteDrivers, log: DrillLogWriter, facts: SiteFacts) -> SiteFacts:
    """Return the facts with the result of a test lease from each DHCP server that allows one.

    Only the snapshots before and after a fault do this, because a lease changes the server's state.
    """
    servers = [name for name, server in site.inventory.dhcp.items() if server.lease]
    if not servers:
        return facts
    log.write("leases.trying", servers=servers)
    tried = dict(site.leases())
    said = {
        name: trial.error or (trial.value.refused if trial.value else None) or "granted and renewed"
        for name, trial in tried.items()
    }
    log.write("leases.tried", said=said)
    for name, text in said.items():
        log.note(f"test lease from DHCP server {name}: {text}")
    return facts.model_copy(update={"trial_leases": tried})


ETC_PVE = "/etc/pve"


def known_backups(site: SiteDrivers) -> Iterator[LatestBackupRecord]:
    """Yield the newest backup of ``/etc/pve`` and of each declared guest. Never raises.

    They are recorded so that the user knows what could be restored if the drill goes wrong. Guards
    and checks decide whether they are too old.
    """
    declared = site.inventory.backups.etc_pve
    if declared is not None:
        seen = site.circumstances.newest_file(declared.host, declared.path)
        found = seen.value
        yield LatestBackupRecord(
            of=ETC_PVE,
            rpo_s=declared.max_age,
            name=f"{declared.host}:{PurePosixPath(declared.path, found.path)}" if found else "",
            age_s=found.age_s if found else None,
            note="" if found else f"could not be read: {seen.error or 'no response'}",
        )
    if site.backups is not None:
        yield from _newest_guest_backups(site, site.backups())


def _newest_guest_backups(
    site: SiteDrivers, lists: Mapping[str, Observed[tuple[ProxmoxVolume, ...]]]
) -> Iterator[LatestBackupRecord]:
    now = site.clock.wall()
    unread = [f"{place} ({seen.error})" for place, seen in lists.items() if not seen.known]
    hidden = f"; could not read {', '.join(unread)}" if unread else ""
    newest_first = sorted(
        (it for seen in lists.values() for it in seen.value or () if it.content == "backup"),
        key=lambda volume: volume.made_at or 0.0,
        reverse=True,
    )
    for name, guest in site.inventory.guests.items():
        if guest.vmid is None:
            continue
        own = [it for it in newest_first if it.vmid == guest.vmid and it.made_at is not None]
        newest = next(iter((*restorable_backups(own), *own)), None)
        rpo_s = site.inventory.rpo_of(name)
        if newest is None or newest.made_at is None:
            yield LatestBackupRecord(of=name, rpo_s=rpo_s, note=f"no backup was found{hidden}")
        else:
            age_s, note = round(now - newest.made_at, 1), backup_damage(newest) or ""
            yield LatestBackupRecord(
                of=name, rpo_s=rpo_s, name=newest.volid, age_s=age_s, note=note
            )


STEADY_BOUND_S = paced(60.0)
ENDINGS = {
    FaultReversibility.REVERSIBLE: "the drill reverts it",
    FaultReversibility.SELF_HEALING: "by itself",
    FaultReversibility.IRREVERSIBLE: "it cannot be reverted",
}

STAND_INS = {
    SiteKind.TWIN: "twins (copies in QEMU, instead of the real machines)",
    SiteKind.SIMULATED: "the whole site is simulated",
}


@dataclass(frozen=True, slots=True)
class ApprovedDrillContext:
    """A drill that passed its guards, with the measurements that the executor calls itself."""

    drill: DrillContext
    measurements: list[Measurement]
    workloads: DrillWorkloads


def stop_conditions(
    site: SiteDrivers, terms: DrillOptions, log: DrillLogWriter, lease: SiteLease
) -> tuple[Condition, ...]:
    """Return the abort conditions of every drill: a halt or a lost lease, and lost output."""
    name = site.qualified_name

    def abort_if_halted() -> DrillAborted | None:
        if reason := halt_reason(terms.leases, name):
            return DrillAborted(EngineVerdictReason.HALTED, name, reason)
        return lease.abort_if_halted_or_lost()

    def abort_if_output_lost() -> DrillAborted | None:
        reason = log.describe_lost_output()
        return DrillAborted(EngineVerdictReason.NOT_RECORDED, name, reason) if reason else None

    return abort_if_halted, abort_if_output_lost


def begin_entry(
    inventory: Inventory, kind: SiteKind, options: DrillOptions, fault: str, targets: Iterable[str]
) -> dict[str, Any]:
    """Return the data of a journal's first entry. A real site must be locked."""
    optional: dict[str, Any] = {
        "test_id": options.test_id,
        "user_code": options.has_user_code,
        "unattended": options.unattended,
        "unwatched": not (options.watched or options.unattended),
        "inventory": inventory_file(),
    }
    parts = {"real": list(inventory.real), "stand_in": list(inventory.stand_ins)}
    if kind is not SiteKind.REAL:  # only real drills are part of the numbered chain
        parts = {"real": [], "stand_in": [STAND_INS[kind]]}
    elif not options.plan_only:
        optional["chain"] = next_chain_link(options.drills, inventory.site).document()
    return {
        "format": DRILL_FORMAT,
        "scenario": options.scenario,
        **site_fields(inventory.site, kind),
        "targets": list(targets),
        "fault": fault,
        "budget_s": options.budget_s,
        "hold_s": inventory.hold,
        "test": options.test,
        "by": user_at_host(),
        "parts": parts,
        "environment": dict(options.environment),
        "subjects": [item.model_dump(mode="json") for item in subjects_of(inventory)],
        **{key: value for key, value in optional.items() if value},
    }


def _plan_fault(site: SiteDrivers, fault: Fault) -> FaultPlan:
    """Plan one fault. On twins, omit the instructions that address the real machines."""
    plan = add_running_guests_to_plan(site, fault.plan(site))
    return plan.without_user_instructions() if site.twin else plan


def _unresponsive_subjects(inventory: Inventory, facts: SiteFacts) -> Iterator[str]:
    """Yield the hosts, running guests, mounts and MAAS that did not respond."""
    for name, host in facts.hosts.items():
        if not host.boot_id.known and not is_nas_without_login(inventory, name):
            yield name
    for name, guest in facts.guests.items():
        if inventory.guests[name].running and not (guest.status.known and guest.booted.known):
            yield f"guest {name}"
    for name, mount in facts.mounts.items():
        if not mount.known:
            yield f"mount {name}"
    if facts.maas is not None and not facts.maas.is_admin_key.known:
        yield "MAAS"


@dataclass(frozen=True, slots=True)
class DrillPreflight:
    """Decides whether a drill may start, and records the site's state before the fault."""

    site: SiteDrivers
    terms: DrillOptions
    faults: Sequence[Fault]
    log: DrillLogWriter
    lease: SiteLease
    clock: InterruptibleClock
    workloads: DrillWorkloads
    forecaster: RecoveryForecaster | None = None
    suites: Sequence[PytestSuite] = ()
    holds: FaultBlockDuration = field(default_factory=FaultBlockDuration)
    previous: PreviousDrillFactsCache = field(default_factory=PreviousDrillFactsCache)
    check_baselines: Callable[[Mapping[str, HostStatesAroundFault]], None] = lambda _: None

    def plan(self) -> tuple[FaultPlan, SiteFacts]:
        """Run the guards without probing, and return the first fault's plan and the site's facts.

        Raises ``Refusal`` if a guard refuses.
        """
        with self._journalling_refusal():
            drill = self._plan_and_run_guards()
            for measurement in create_measurements(drill):
                measurement.describe()
            self._begin_forecast(drill)()
        self.log.write("drill.end", verdict=Verdict.UNPROVEN, plan_only=True)
        return drill.plan, drill.before

    def admit(self) -> ApprovedDrillContext:
        """Run the guards, wait for a steady state, and start the probes and the measurements.

        Raises ``Refusal`` before any fault is injected.
        """
        with self._journalling_refusal():
            drill = self._plan_and_run_guards()
            drill.follow_ups.validate()
            measurements = create_measurements(drill)
            try:
                self._prepare(drill, measurements)
            except BaseException:
                # A write error must not replace the error being raised.
                self.log.rolling_back = True
                drill.probes.stop()
                self.workloads.close()
                close_all(measurements)
                raise
        return ApprovedDrillContext(drill, measurements, self.workloads)

    def _prepare(
        self,
        drill: DrillContext,
        measurements: Sequence[Measurement],
    ) -> None:
        for measurement in measurements:
            measurement.describe()
        end_forecast = self._begin_forecast(drill)
        drill.probes.start_if_only_pings()
        self.workloads.start_canaries()
        for measurement in measurements:
            measurement.before_baselines()
        self._read_baselines(drill)
        conditions = stop_conditions(self.site, self.terms, self.log, self.lease)
        with self.clock.watching_abort_conditions(*conditions):
            for measurement in measurements:
                measurement.after_baselines()
            drill.probes.start()
            with self.log.phase("baseline", "steady state before the fault"):
                self.workloads.start_and_require_steady_state()
                for measurement in measurements:
                    measurement.require_steady_state()
                self.wait_for_steady_baseline(drill.probes.session)
            end_forecast()
            for measurement in measurements:
                measurement.start()
            self.lease.confirm()
            self.clock.raise_if_aborted()

    def _read_baselines(self, drill: DrillContext) -> None:
        drill.hosts.read_baselines(self.previous)
        baselines = drill.hosts.baselines
        drill.before = with_undeclared_containers(self.site.inventory, drill.before, baselines)
        if drill.before.undeclared_containers:
            self.log.save_facts("facts-before.json", drill.before)
        self.check_baselines(drill.hosts.records)

    def _begin_forecast(self, drill: DrillContext) -> Callable[[], None]:
        """Start the forecast, and return a function that finishes it and writes it down."""
        if self.forecaster is None:
            return lambda: None
        operation = describe_drill_for_forecast(self.terms, self.faults, drill.plan)
        finish = begin_forecast(self.forecaster, self.terms, operation, drill.before)
        return lambda: record_forecast(self.log, finish)

    @contextmanager
    def _journalling_refusal(self) -> Iterator[None]:
        """Write the journal's first entry, and a final one if the block refuses the drill."""
        self.write_first_journal_entry()
        try:
            yield
        except BaseException as error:
            self.log.rolling_back = True
            reasons = getattr(error, "reasons", [str(error)])
            self.log.write("drill.end", verdict=Verdict.UNPROVEN, refused=reasons)
            raise

    def write_first_journal_entry(self) -> None:
        """Write the first journal entry, with everything that reports need from the inventory."""
        site = self.site
        targets = dict.fromkeys(fault.target for fault in self.faults)
        entry = begin_entry(site.inventory, site.kind, self.terms, self.faults[0].name, targets)
        self.log.write("drill.begin", **entry)

    def _plan_and_run_guards(self) -> DrillContext:
        """Plan each fault, and run the guards. Raises ``Refusal`` before anything is changed."""
        asked = ", ".join(f"{fault.name} {fault.target}" for fault in self.faults)
        with self.log.phase("guard", asked):
            self.lease.acquire()
            for message in close_drills_without_journal(self.site, self.terms.leases):
                self.log.note(ProgressMessage(message, ProgressMessageKind.NOTICE))
            facts = CachedFactsSource(
                self.site, self.previous.facts if self.previous.is_current else None
            )
            site = replace(self.site, recent_services=CachedServicesSource(self.site))
            tuned, plans = self._plan_faults(replace(site, facts=facts))
            self._show_strength(tuned)
            for plan in plans:
                self._show_plan(plan)
            self.workloads.select(plans)
            self._warn_of_blockers(plans)
            before = with_undeclared_guests_before(
                self.site.inventory, self._retry_if_silent(facts()), plans
            )
            self.log.save_facts("facts-before.json", before)
            requests = [
                SafetyGuardContext(site, self.terms, plan, before, is_follow_up=number > 0)
                for number, plan in enumerate(plans)
            ]
            refusals = [refusal for request in requests for refusal in self._run_guards(request)]
            if refusals:
                raise Refusal(list(dict.fromkeys(refusals)))
            if not self.terms.plan_only:
                if not self.site.twin:  # twins are discarded, never repaired
                    self._prepare_for_recovery(requests)
                before = with_test_leases(self.site, self.log, before)
                before = with_ipv6_records_before(self.site, before)
                before = with_maas_names(self.site, before)
                self.log.save_facts("facts-before.json", before)
        return DrillContext(
            self.site,
            self.terms,
            self.log,
            self.clock,
            faults=(tuned.fault, *self.faults[1:]),
            plans=plans,
            before=before,
            min_duration_s=tuned.hold_s,
            block_hold_s=self.holds.certain_s,
            workloads=self.workloads.declared,
            suites=self.suites,
        )

    def _warn_of_blockers(self, plans: Sequence[FaultPlan]) -> None:
        """Show the open blockers, and ask before the guards run, so that their facts are fresh."""
        terms = self.terms
        blockers = dict.fromkeys(it for plan in plans for it in terms.blockers(plan))
        for text in blockers:
            self.log.note(ProgressMessage(f"known NO-GO: {text}", ProgressMessageKind.NOTICE))
        will_run = not terms.plan_only and terms.armed == self.site.inventory.site
        is_decided = terms.refuse_blockers or "blockers" in terms.waive
        if blockers and will_run and not is_decided and terms.confirm is not None:
            question = f"{plans[0].target} may not come back. Run the drill anyway?"
            if not terms.confirm(question):
                raise Refusal(["blockers: the drill was not confirmed, so no fault was injected"])

    def _prepare_for_recovery(self, requests: Sequence[SafetyGuardContext]) -> None:
        """Record what ``recover`` or a person would need to repair the site after this drill."""
        plans = [request.plan for request in requests]
        register_open_drill(
            self.terms.leases,
            self.site.inventory.site,
            self.log.journal.path,
            plans,
            undo_checks(plans),
        )
        self._save_rescue_files(requests)
        known = [item.model_dump(mode="json") for item in known_backups(self.site)]
        self.log.write(KNOWN, backups=known)

    def _retry_if_silent(self, facts: SiteFacts) -> SiteFacts:
        """Return the facts, or read them again if something did not respond: it may be busy."""
        silent = tuple(_unresponsive_subjects(self.site.inventory, facts))
        if not silent:
            return facts
        self.log.note(f"no response from {', '.join(silent)}; trying once more")
        return self.site.facts()

    def _plan_faults(self, site: SiteDrivers) -> tuple[ParameterizedFault, tuple[FaultPlan, ...]]:
        """Plan each fault. The first gets its strength, and each with an undo a dead-man timer.

        If planning fails while an earlier fault is still open, raises ``Refusal`` naming that fault
        as the likely cause.
        """
        try:
            tuned = tune(site, self.terms, self.faults[0], self.holds)
            first, *others = (_plan_fault(site, fault) for fault in (tuned.fault, *self.faults[1:]))
        except BlackstartError as error:
            earlier = None if self.site.twin else describe_open_faults(self.site, self.terms)
            if earlier is None:
                raise
            raise Refusal([f"{NoOpenFaultsGuard.name}: {earlier}", str(error)]) from error
        if tuned.strength.values or tuned.strength.open_ended:
            first = first.with_parameters({strength.KEY: tuned.strength.model_dump(mode="json")})
        first, *others = with_client_effects(site, self.terms, (first, *others))
        others = [self._with_deadman(plan, number) for number, plan in enumerate(others, start=1)]
        return tuned, (self._with_deadman(first), *others)

    def _show_strength(self, tuned: ParameterizedFault) -> None:
        """Journal and display the fault's parameters, and what they leave untested."""
        fault = tuned.fault
        if tuned.strength.values:
            self.log.write(strength.STEP, **tuned.strength.model_dump(mode="json"))
            self.log.note(ProgressMessage(tuned.strength.describe(), ProgressMessageKind.STRENGTH))
        for aspect in tuned.strength.untested:
            self.log.note(ProgressMessage(aspect, ProgressMessageKind.UNTESTED))
        for name in tuned.ignored:
            self.log.note(
                ProgressMessage(
                    f"--set {name} does not apply to this drill", ProgressMessageKind.NOTICE
                )
            )
        if tuned.unconsented:
            self.terms.want_consent(fault.target, fault.name, tuned.unconsented)

    def _run_guards(self, request: SafetyGuardContext) -> Iterator[str]:
        """Run the guards on one plan, journal every answer, and yield the refusals."""
        for answer in run_guards(request):
            self.log.write(
                "guard.answer",
                guard=answer.guard,
                refusal=answer.refusal,
                waived=answer.waived,
                because=answer.because,
            )
            kind = (
                ProgressMessageKind.GUARD_REFUSED
                if answer.blocks_drill
                else ProgressMessageKind.DETAIL
            )
            if answer.refusal is None:
                kind = ProgressMessageKind.GUARD_PASSED
            self.log.note(
                ProgressMessage(f"{answer.guard}: {answer.display_text}", kind, guard=answer.guard)
            )
            if answer.blocks_drill:
                yield f"{answer.guard}: {answer.refusal}"

    def _save_rescue_files(self, requests: Sequence[SafetyGuardContext]) -> None:
        """Save each affected host's configuration for manual recovery, or raise ``Refusal``."""
        inventory = self.site.inventory
        wanted: dict[str, tuple[str, ...]] = {}
        hosts = (host for it in requests for host in (*it.affected_nodes, it.plan.undo_host))
        for host in dict.fromkeys(hosts):
            node = inventory.nodes.get(host or "")
            guests = inventory.guests_of(host or "") if node and node.api else {}
            if host is not None:
                wanted[host] = tuple(str(guest_id_and_tool(inventory, name).id) for name in guests)
        saved = self.site.circumstances.rescue_notes(wanted)
        lost = [f"{host} ({seen.error})" for host, seen in saved.items() if not seen.known]
        if lost:
            raise Refusal(
                [
                    "rescue: could not save the configuration needed for manual recovery of "
                    f"{'; '.join(lost)}"
                ]
            )
        directory = self.log.directory / "rescue"
        private_directory(directory)
        for host, seen in saved.items():
            self.log.save(f"rescue/{host}.txt", seen.value or "")
        if "etc-pve-backup" not in self.terms.waive:
            save_copies(self.site, (node for it in requests for node in it.members_down), directory)
        self.log.write("rescue.saved", hosts=list(saved))
        self.log.note(
            f"saved the configuration of {', '.join(saved)} for manual recovery in {directory}"
        )

    def _with_deadman(self, plan: FaultPlan, number: int = 0) -> FaultPlan:
        """Return the plan with a dead-man timer added, if it has anything to undo.

        ``number`` is its position among the follow-up faults, which may share a host.
        """
        if not plan.undo:
            return plan
        name = re.sub(r"[^a-z0-9]+", "-", self.terms.directory.name.lower()).strip("-")
        lease_s = round(max(self.site.inventory.dead_man, plan.unreachable_s))
        timer_id = f"{name[:54]}-{number}" if number else name[:60]
        return replace(plan, deadman=DeadManTimer(timer_id, plan.undo_host or plan.target, lease_s))

    def _show_plan(self, plan: FaultPlan) -> None:
        """Display a plan's blast radius, ending, predictions, timer and rescue commands."""
        radius = ", ".join(plan.blast_radius) or "nothing"
        data = {"fault": plan.fault, "target": plan.target, "radius": radius}
        self.log.note(
            ProgressMessage(f"blast radius: {radius}", ProgressMessageKind.BLAST_RADIUS, **data)
        )
        if self.terms.plan_only:
            readers = describe_share_readers(self.site, self.terms, plan)
            for text in (*describe_clients(self.site, plan), *readers):
                self.log.note(ProgressMessage(text, ProgressMessageKind.NOTICE))
        self.log.note(f"how the fault ends: {ENDINGS[plan.reversibility]}")
        for line in plan.predictions:
            self.log.note(line)
        for line in plan.notices:
            self.log.note(ProgressMessage(line, ProgressMessageKind.NOTICE))
        if plan.deadman is not None:
            self.log.note(
                f"dead-man timer: {plan.deadman.host} undoes the fault itself if it does not hear "
                f"from blackstart for {plan.deadman.lease_s} s"
            )
        for command in plan.manual_undo_commands:
            self.log.note(f"rescue: {command}")

    def wait_for_steady_baseline(self, probes: ProbeRunnerProtocol) -> None:
        """Wait until all probes succeed steadily, or raise ``Refusal``."""
        waiter = RecoveryWaiter(self.site, probes, STEADY_S, self.log.note)
        if isinstance(probes, ProbeRunner):
            waiter.run(STEADY_S)  # every probe has sent its first request by then
            if errors := probes.local_errors():
                raise Refusal([f"steady-state: {error}" for error in errors])
        missing = waiter.run(STEADY_BOUND_S).missing
        if missing or not probes.subjects():
            unsteady = ", ".join(missing) or "the inventory declares nothing to probe"
            raise Refusal([f"steady-state: not responding reliably before the fault: {unsteady}"])
