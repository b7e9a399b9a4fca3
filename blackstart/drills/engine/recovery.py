"""Wait for a site after the undo: for its probes, then its hosts, and then for it to settle."""

from dataclasses import replace

from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.floating_addresses import with_floating_addresses
from blackstart.drills.engine.lost_hosts import LostHostFinder
from blackstart.drills.engine.measurements.base import Recovery
from blackstart.drills.engine.preflight import (
    with_test_leases,
)
from blackstart.drills.engine.settling import POLLERS, SettleWaiter
from blackstart.drills.engine.steady_state import RecoveryWaiter
from blackstart.drills.engine.undeclared import (
    compared_guests,
    migrated_guests,
    with_undeclared_containers,
)
from blackstart.drills.faults.reminder import (
    MessageThrottle,
    wait_reporter,
)
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.safety.journal_steps import RecoveryAwaited
from blackstart.drivers.time import Deadline
from blackstart.model.outages.subjects import subjects_of
from blackstart.pace import paced

TWIN_GRACE_S = paced(90.0)
"""Added to each budget on twins, so that a tight objective does not fail a slow copy."""


def wait_for_probes(drill: DrillContext) -> float | None:
    """Wait for the probed subjects, and return ``RecoveryWaitResult.confirmed_at``."""
    site = drill.site
    clock = drill.clock
    counted_from = drill.began_at + drill.downtime_s
    deadline = Deadline(clock, counted_from + drill.options.budget_s)
    if site.twin:  # its boot has ended, however long that took
        counted_from = clock.monotonic() + TWIN_GRACE_S

    def report_progress(text: str) -> None:
        drill.log.write("recover.progress", text=str(text))
        drill.log.note(text)

    with drill.log.phase("recover", f"waiting up to {deadline.remaining_s():.0f} s for recovery"):
        waiter = RecoveryWaiter(
            site,
            drill.probes.session,
            site.inventory.hold,
            report_progress,
            LostHostFinder(drill),
            {
                **_subject_deadlines(drill, counted_from + site.inventory.hold),
                **drill.subject_deadlines,
            },
            MessageThrottle(clock, drill.log.note),
            lambda: drill.hosts.read_during_hold({drill.plan.target, *drill.blast_radius}),
            drill.began_at,
            drill.hosts.watch_for_losses(deadline.at).find_lost,
        )
        result = waiter.run(deadline.remaining_s(), reverted_at=clock.monotonic())
        RecoveryAwaited(missing=result.missing, lost=dict(result.lost)).write_to(drill.log)
        drill.unrecovered = result.missing
        drill.lost_hosts = result.lost
        for reason in result.lost.values():
            drill.log.note(reason)
    return result.confirmed_at


def wait_for_hosts(drill: DrillContext) -> Recovery:
    """Wait for each host to return to its earlier state, until its budget ends.

    Listening for DHCP offers begins meanwhile. It counts only if every host was already back,
    because a guest that starts late may run a second DHCP server.
    """
    counted_from = drill.recovery_ended_at if drill.site.twin else drill.began_at + drill.downtime_s
    deadlines = {
        name.partition("/")[2]: at
        for name, at in _subject_deadlines(drill, counted_from).items()
        if name.startswith(("node/", "guest/"))
    }
    # These losses are final, so the rest of their budgets cannot help.
    deadlines |= dict.fromkeys((*drill.lost_hosts, *drill.follow_ups.not_healed), counted_from)
    listener = drill.site.offer_listener
    is_listening_valid = False
    if listener is not None:
        listener.start()
    try:
        report = wait_reporter(drill.clock, drill.log.waiting)
        drill.hosts.wait_until_back(deadlines, report, drill.lost_hosts)
        is_listening_valid = not drill.hosts.has_waited
    finally:
        if listener is not None and not is_listening_valid:
            listener.discard()
    has_losses = bool(drill.unrecovered) or drill.hosts.has_losses
    return Recovery(counted_from, counted_from + drill.options.budget_s, deadlines, has_losses)


def _subject_deadlines(drill: DrillContext, counted_from: float) -> dict[str, float]:
    extra_s = drill.plan.extra_downtime_s
    counted_from += drill.reboot_delay_s
    return {
        subject.name: counted_from + extra_s.get(subject.name, 0.0) + subject.budget_s
        for subject in subjects_of(drill.site.inventory)
    }


def collect_evidence(drill: DrillContext) -> DrillEvidence:
    """Wait for the site to settle, save its facts, and return all that the drill has recorded."""
    records = drill.hosts.records
    inventory = with_floating_addresses(drill.site.inventory, drill.hosts.clusters)
    compared_hosts = frozenset(name for name, record in records.items() if record.after)
    settling = SettleWaiter(
        replace(drill.site, inventory=inventory),
        drill.before,
        wait_reporter(drill.clock, drill.log.waiting),
        compared_guests(records),
        compared_hosts,
        POLLERS if drill.ending.awaits_recovery else (),
        drill.lost_hosts,
    )
    after = settling.run()
    drill.snapshot_after = settling.snapshot
    if drill.ending.awaits_recovery:
        states = {name: record.after for name, record in records.items()}
        after = with_undeclared_containers(inventory, after, states)
        after = with_test_leases(drill.site, drill.log, after)
    drill.log.save_facts("facts-after.json", after)
    return DrillEvidence(
        inventory=inventory,
        fault=drill.plan.fault,
        target=drill.plan.target,
        blast_radius=drill.blast_radius,
        before=drill.before,
        probe_series=drill.probes.series,
        after=after,
        began_at=drill.began_at,
        recovery_wait_ended_at=drill.recovery_ended_at,
        min_healthy_s=inventory.hold,
        fault_duration_s=drill.downtime_s,
        extra_downtime_s=drill.plan.extra_downtime_s,
        rebooted_by_follow_ups=drill.follow_ups.rebooted_nodes,
        ran_on_twins=drill.site.twin,
        compared_guests=compared_guests(records),
        migrated_guests=migrated_guests(records),
        compared_hosts=compared_hosts,
    )
