"""Write the line that a user can paste into the inventory to allow faults on a host."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, timedelta

from blackstart.model.faults.parameters import Value
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.inventory import Inventory

SUGGESTED_TERM = timedelta(days=30)
WantedFaults = Mapping[str, Mapping[str, Value]]
"""The faults to allow, each with the parameter values that need a key in its consent."""


def consent_hint(inventory: Inventory, host: str, wanted: WantedFaults, today: date) -> str:
    """Return where to paste a ``may_break:`` line, and the line.

    The line keeps the host's present consents, because it replaces their key.
    """
    present = inventory.may_break(host)
    consents = dict(present)
    for fault, values in wanted.items():
        consent = present.get(fault, Consent(until=date.min))
        if consent.until < today:
            consent = consent.model_copy(update={"until": today + SUGGESTED_TERM})
        consents[fault] = consent.extended(values)
    entries = ", ".join(f"{fault}: {consent.as_yaml()}" for fault, consent in consents.items())
    place = f"{'guests' if host in inventory.guests else 'nodes'}.{host}"
    action = f"replace may_break of {place} with" if present else f"add this line to {place}"
    return f"{action}: may_break: {{{entries}}}"
