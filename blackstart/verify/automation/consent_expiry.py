"""Warn of the consents that end before one of a schedule's next runs."""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime, time, timedelta

from blackstart.model.results.schedule_outlook import RunRefusalReason
from blackstart.model.site.consent_hint import consent_command
from blackstart.model.site.inventory import Inventory
from blackstart.verify.automation.schedule import DrillSchedule, next_drill_time

NOTICE = timedelta(days=30)
"""The minimum notice, however frequent the runs are."""


def find_ending_consents(
    inventory: Inventory,
    consents: Iterable[tuple[str, str]],
    schedule: DrillSchedule | None,
    runs: int,
) -> Iterator[RunRefusalReason]:
    """Yield a warning for each consent that ends within ``NOTICE``, or within the next ``runs``.

    ``consents`` are pairs of host and fault. Without a schedule, as under cron, only ``NOTICE``
    applies. Raises ``Unproven`` if systemd cannot evaluate the calendar.
    """
    now = last_run = datetime.now(UTC)
    for _ in range(runs):
        last_run = (schedule and next_drill_time(schedule, last_run)) or last_run
    horizon = max(last_run, now + NOTICE).date()
    for host, fault in dict.fromkeys(consents):
        consent = inventory.may_break(host).get(fault)
        if consent is None or not now.date() <= consent.until < horizon:
            continue
        problem = f"the consent of {host} to {fault} ends on {consent.until}"
        if schedule is not None:
            end = datetime.combine(consent.until, time(23, 59, 59), UTC)
            if (refused := next_drill_time(schedule, end)) is None:
                continue
            problem += f", so the run on {refused:%a %Y-%m-%d} would be refused"
        command = consent_command(inventory, host, fault, {}, horizon)
        yield RunRefusalReason(key=f"{host} {fault} ends", text=f"{problem}; renew it: {command}")
