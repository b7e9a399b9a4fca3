"""Build the ``blackstart inventory allow`` command that gives a host the consent it lacks."""

import shlex
from collections.abc import Iterable, Mapping
from datetime import UTC, date, datetime, timedelta

from blackstart.model.faults.parameters import BY_NAME, UNITS, Value, is_at_least
from blackstart.model.faults.table import kind_of
from blackstart.model.site.consent_entry import AFTER_RESTART, PODS, Consent
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.invocation import blackstart_command

SUGGESTED_TERM = timedelta(days=365)
EXCEPTION_TERM = timedelta(days=30)


def consent_command(
    inventory: Inventory, host: str, fault: str, values: Mapping[str, Value], today: date
) -> str:
    """Return the command that allows a fault with these values of its parameters.

    A consent that is valid on ``today`` and only lacks some of the values keeps its date. Any other
    is given or renewed until a year after ``today``, which may be the day of a later run.
    """
    consent = inventory.may_break(host).get(fault, Consent(until=date.min))
    options = _options_for(consent, values, has_expired=consent.until < today)
    keeps_date = options and consent.until >= today
    until = consent.until if keeps_date else max(consent.until, today + SUGGESTED_TERM)
    arguments = shlex.join([host, fault, "--until", str(until), *options])
    return blackstart_command(f"inventory allow {arguments}")


def lacks_consent(
    inventory: Inventory, host: str, fault: str, values: Mapping[str, Value], today: date
) -> bool:
    """Return whether a host's consent is missing, has expired, or does not cover these values."""
    consent = inventory.may_break(host).get(fault)
    return consent is None or consent.until < today or bool(_options_for(consent, values))


def _options_for(
    consent: Consent, values: Mapping[str, Value], *, has_expired: bool = False
) -> list[str]:
    """Return the options of ``inventory allow`` that extend a consent to these values."""
    extended, options = consent.extended(values), []
    for parameter in BY_NAME.values():
        old, new = consent.limit_of(parameter), extended.limit_of(parameter)
        if isinstance(new, tuple) and new != old and has_expired:  # the names replace its list
            new = values[parameter.name]
        elif isinstance(new, tuple):
            new = tuple(name for name in new if not is_at_least(old, (name,)))
        if new and new != old:
            text, key = parameter.format(new), parameter.consent_key
            options += ["--units", text] if parameter is UNITS else ["--set", f"{key}={text}"]
    for key in (AFTER_RESTART, PODS):
        if getattr(extended, key) != getattr(consent, key):
            options += ["--set", f"{key}=true"]
    return options


def allows_any_unit(fault: str, consent: Consent) -> bool:
    """Return whether a consent lacks ``units:``, although a scenario chooses the fault's unit."""
    kind = kind_of(fault)
    return UNITS in kind.parameters and not kind.kills and not consent.units


def first_reboot_hint(inventory: Inventory, today: date) -> str | None:
    """Return how to allow a site's first drill, or ``None`` if no node has a login."""
    nodes = [name for name in inventory.nodes if inventory.ssh_of(name) is not None]
    if not nodes:
        return None
    node = min(nodes, key=lambda name: inventory.nodes[name].role == "nas")
    command = consent_command(inventory, node, "reboot", {}, today)
    return f"to allow a reboot of {node}, run: {command}"


def accept_command(
    check: str, target: str, items: Iterable[str] = (), term: timedelta = EXCEPTION_TERM
) -> str:
    """Return the command that accepts a finding, or only these of its items, for a while."""
    finding = shlex.join([check, target, *(f"--item={item}" for item in items)])
    until = datetime.now(UTC).date() + term
    return blackstart_command(f"inventory accept {finding} --reason known --until {until}")


def tolerate_command(path: str) -> str:
    """Return the command that tolerates a loss for a month."""
    until = datetime.now(UTC).date() + EXCEPTION_TERM
    return blackstart_command(
        f"inventory tolerate {shlex.quote(path)} --reason known --until {until}"
    )
