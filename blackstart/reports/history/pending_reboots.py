"""Find what the earlier drills of a host show about the reboot that its updates await."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from blackstart.drills.safety.journal import first_entries, journals, read
from blackstart.drills.safety.journal_steps import FaultInjecting, PeopleTold
from blackstart.errors import JournalError
from blackstart.model.results.pending_reboot import PendingReboot
from blackstart.model.values.measurements import mask_measurements
from blackstart.reports.drill.summary import DrillSummary, stored_summary
from blackstart.reports.findings.drill_losses import stored_states

REBOOT_FAULTS = ("reboot", "guest-reboot")


def _reboot_drills(drills: Path, site: str, host: str) -> Iterator[tuple[Path, PendingReboot]]:
    """Yield the journal of each reboot drill of a host, newest first, with what was pending."""
    for journal, begin in first_entries(reversed(tuple(journals(drills)))):
        if begin.site == site and host in begin.targets and begin.fault in REBOOT_FAULTS:
            yield journal, begin.pending_reboot or PendingReboot(boot_id="")


def without_tried_reasons(
    pending: PendingReboot, drills: Path, site: str, host: str
) -> PendingReboot:
    """Remove the reasons that have survived a reboot. Raises ``JournalError``.

    A kernel or a package is known by its version. The marker alone is a new reason if the last
    drill has seen it gone.
    """
    earlier = [
        (journal, reasons)
        for journal, reasons in _reboot_drills(drills, site, host)
        if reasons.boot_id != pending.boot_id
    ]
    tried = [reasons.model_copy(update={"has_marker": False}) for _, reasons in earlier]
    rebooted = (drill for drill in earlier if read(drill[0]).first(FaultInjecting))
    if pending.has_marker and (latest := next(rebooted, None)):
        journal, reasons = latest
        _, after = stored_states(drills, journal.parent.name, host)
        system = after.system.value if after else None
        tried += [reasons] * (system is None or system.wants_reboot)
    return pending.without(tried)


def is_refusal_known(summary: DrillSummary, drills: Path) -> bool:
    """Return whether every reason for refusing a pending reboot was notified in the same boot."""
    if not (summary.pending_reboot and summary.refused):
        return False
    notified: set[str] = set()
    with suppress(JournalError):
        for journal, reasons in _reboot_drills(drills, summary.site, summary.targets[0]):
            if reasons.boot_id not in ("", summary.pending_reboot.boot_id):
                break
            deliveries = (to for step in read(journal).all(PeopleTold) for to in step.to)
            if reasons and {delivery.arrived for delivery in deliveries} == {True}:
                notified.update(map(mask_measurements, stored_summary(journal.parent).refused))
    return notified.issuperset(map(mask_measurements, summary.refused))
