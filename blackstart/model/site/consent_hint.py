"""Write the line that a user can paste into the inventory to allow faults on a host."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import date, timedelta

from blackstart.model.faults.parameters import UNITS, Value
from blackstart.model.faults.table import kind_of
from blackstart.model.site.consent_entry import Consent
from blackstart.model.site.inventory import Inventory

SUGGESTED_TERM = timedelta(days=30)
WantedFaults = Mapping[str, Mapping[str, Value]]
"""The faults to allow, each with the parameter values that need a key in its consent."""


def consent_hint(inventory: Inventory, host: str, wanted: WantedFaults, today: date) -> str:
    """Return where to paste a ``may_break:`` line, and the line, as a part of a sentence."""
    consents = _extend(inventory.may_break(host), wanted, today)
    return f"{_describe_place(inventory, host)}: {_format_line(consents)}"


def consent_block(inventory: Inventory, host: str, wanted: WantedFaults, today: date) -> str:
    """Return where to paste a ``may_break:`` line and what it changes, and the line below that.

    It is in YAML's flow style, which fits a host in either style and at any indentation.
    """
    present = inventory.may_break(host)
    consents = _extend(present, wanted, today)
    changes = "; ".join(_describe_changes(present, consents))
    heading = _describe_place(inventory, host)
    if present and changes:
        heading += f" this line, which {changes}"
    lines = [f"{heading}:", _format_line(consents)]
    added = (fault for fault in wanted if fault not in present)
    if unlimited := [fault for fault in added if _allows_any_unit(fault, consents[fault])]:
        faults = ", ".join(unlimited)
        lines.append(f"# without `units:` under {faults}, your own scenarios may break any unit")
    return "\n    ".join(lines)


def _allows_any_unit(fault: str, consent: Consent) -> bool:
    """Return whether a consent lacks ``units:``, although a scenario chooses the fault's unit."""
    kind = kind_of(fault)
    return UNITS in kind.parameters and not kind.kills and not consent.units


def _extend(
    present: Mapping[str, Consent], wanted: WantedFaults, today: date
) -> dict[str, Consent]:
    """Return the wanted consents with all present ones, because the line replaces their key."""
    consents = dict(present)
    for fault, values in wanted.items():
        consent = present.get(fault, Consent(until=date.min))
        if consent.until < today:
            consent = consent.model_copy(update={"until": today + SUGGESTED_TERM})
        consents[fault] = consent.extended(values)
    return consents


def _describe_changes(
    present: Mapping[str, Consent], consents: Mapping[str, Consent]
) -> Iterator[str]:
    if added := [fault for fault in consents if fault not in present]:
        yield f"adds {', '.join(added)}"
    for fault, before in present.items():
        changed = [key for key, value in before if getattr(consents[fault], key) != value]
        if changed:
            yield f"changes {' and '.join(f'`{key}:`' for key in changed)} of {fault}"


def _describe_place(inventory: Inventory, host: str) -> str:
    place = f"{'guests' if host in inventory.guests else 'nodes'}.{host}"
    declared = inventory.guests.get(host) or inventory.nodes[host]
    has_key = bool(declared.may_break) or "may_break" in declared.model_fields_set
    return f"replace may_break of {place} with" if has_key else f"add this line to {place}"


def _format_line(consents: Mapping[str, Consent]) -> str:
    entries = ", ".join(f"{fault}: {consent.as_yaml()}" for fault, consent in consents.items())
    return f"may_break: {{{entries}}}"
