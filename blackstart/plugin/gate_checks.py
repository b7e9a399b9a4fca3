"""Run the shipped critical checks inside a drill's process, on facts that the caller has read.

A drill cannot wait for another pytest session, nor use its own, which reads each fact only once.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from datetime import UTC, datetime
from inspect import getmodule
from typing import Any

import pytest

from blackstart.checking.accepted_failures import deferring_accepted
from blackstart.model.results.finding import Finding, Severity, valid_acceptances
from blackstart.model.site.inventory import Inventory
from blackstart.plugin import fact_fixtures
from blackstart.plugin.accounting import shipped_checks
from blackstart.plugin.checks import finding_from_error, mask_finding, summarise_check
from blackstart.plugin.targets import CHECKED, TARGETS, guests_checked
from blackstart.plugin.together import parameter_names

type Check = Callable[..., None]


def run_critical_checks(
    values: Mapping[str, Any], only: Collection[str] | None = None, host: str | None = None
) -> Iterator[Finding]:
    """Yield the findings of the critical checks, or of ``only`` these for one ``host``.

    ``values`` replaces the fixtures that contact the site. The others are derived from it.
    The checks of pending upgrades are left out.
    """
    fixtures = dict(values)
    for check in shipped_checks():
        claim = next((mark.kwargs for mark in _marks(check, "claim")), {})
        is_selected = only is None or check.__name__.removeprefix("test_") in only
        is_critical = claim.get("severity", Severity.CRITICAL) == Severity.CRITICAL
        if is_selected and is_critical and "pending_upgrades" not in parameter_names(check):
            yield from _run_for_each_target(check, claim, fixtures, host)


def _marks(check: Check, name: str) -> list[pytest.Mark]:
    return [mark for mark in getattr(check, "pytestmark", ()) if mark.name == name]


def _run_for_each_target(
    check: Check, claim: Mapping[str, Any], fixtures: dict[str, Any], host: str | None
) -> Iterator[Finding]:
    inventory: Inventory = fixtures["inventory"]
    name, today = check.__name__.removeprefix("test_"), datetime.now(UTC).date()
    parameters = parameter_names(check)
    required = [fixture for mark in _marks(check, "usefixtures") for fixture in mark.args]
    for target in [host] if host else _list_targets((*parameters, *required), inventory):
        error: BaseException | None = None
        try:
            arguments = {
                fixture: target if fixture in TARGETS else _resolve(fixture, check, fixtures)
                for fixture in (*required, *parameters)
            }
            with deferring_accepted(valid_acceptances(inventory.accept, (name, target), today)):
                check(*(arguments[parameter] for parameter in parameters))
        except (Exception, pytest.skip.Exception) as raised:
            error = raised
        fields = {"check": name, "target": target, "claim": summarise_check(check, name)}
        yield mask_finding(finding_from_error(error, claim, fields))


def _list_targets(fixtures: Collection[str], inventory: Inventory) -> list[str]:
    if "guest" in fixtures:
        return guests_checked(inventory, fixtures)
    listers = (CHECKED[fixture][0] for fixture in fixtures if fixture in CHECKED)
    return next((list_targets(inventory) for list_targets in listers), [inventory.site])


def _resolve(name: str, check: Check, fixtures: dict[str, Any]) -> Any:
    """Return a fixture's value. One that the check's module defines is not shared."""
    local = getattr(getmodule(check), name, None)
    if local is None and name in fixtures:
        return fixtures[name]
    function = (local or getattr(fact_fixtures, name)).__wrapped__
    value = function(*(_resolve(other, check, fixtures) for other in parameter_names(function)))
    if local is None:
        fixtures[name] = value
    return value
