"""Collect the consents that the selected drills lack, to print one command for each."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, date, datetime

import pytest

lazy from blackstart.model.faults.parameters import Value, strongest
lazy from blackstart.model.site.consent_hint import consent_command, lacks_consent
lazy from blackstart.model.site.inventory import Inventory

type _Entries = list[tuple[str, str, str, Mapping[str, Value]]]

_WANTED: pytest.StashKey[_Entries] = pytest.StashKey()
_USED: pytest.StashKey[_Entries] = pytest.StashKey()


def want_consent(
    config: pytest.Config, test: str, host: str, fault: str, values: Mapping[str, Value]
) -> None:
    """Record that the test with this node ID needs a host's consent to a fault and these values."""
    config.stash.setdefault(_WANTED, []).append((_function_of(test), host, fault, values))


def use_consent(
    config: pytest.Config, test: str, host: str, fault: str, values: Mapping[str, Value]
) -> None:
    """Record the values of a test's fault, which a limit that another test adds must allow."""
    config.stash.setdefault(_USED, []).append((_function_of(test), host, fault, values))


def consent_hints(
    config: pytest.Config, inventory: Inventory, selected: Iterable[str], day: date | None = None
) -> Iterator[str]:
    """Yield a command for each consent that the selected tests lack, today or on ``day``."""
    functions = set(map(_function_of, selected))
    by_host: dict[str, dict[str, dict[str, Value]]] = {}
    for function, host, fault, values in config.stash.get(_WANTED, []):
        if function in functions:
            _merge(by_host.setdefault(host, {}).setdefault(fault, {}), values)
    for _, host, fault, values in config.stash.get(_USED, []):
        wanted = by_host.get(host, {}).get(fault, {})
        _merge(wanted, {name: value for name, value in values.items() if name in wanted})
    day = day or datetime.now(UTC).date()
    for host, faults in by_host.items():
        for fault, values in faults.items():
            if lacks_consent(inventory, host, fault, values, day):
                yield consent_command(inventory, host, fault, values, day)


def _merge(wanted: dict[str, Value], values: Mapping[str, Value]) -> None:
    for name, value in values.items():
        wanted[name] = strongest([value, wanted.get(name, value)])


def _function_of(node_id: str) -> str:
    return node_id.partition("[")[0]
