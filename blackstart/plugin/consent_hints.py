"""Collect the consents that the selected drills lack, to print one line for each host."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from blackstart.model.faults.parameters import Value
    from blackstart.model.site.inventory import Inventory

_WANTED: pytest.StashKey[list[tuple[str, str, str, Mapping[str, Value]]]] = pytest.StashKey()


def want_consent(
    config: pytest.Config, test: str, host: str, fault: str, values: Mapping[str, Value]
) -> None:
    """Record that the test with this node ID needs a host's consent to a fault and these values."""
    config.stash.setdefault(_WANTED, []).append((_function_of(test), host, fault, values))


def consent_hints(
    config: pytest.Config, inventory: Inventory, selected: Iterable[str]
) -> Iterator[str]:
    """Yield the line to paste for each host whose consent the selected tests lack."""
    from blackstart.model.faults.parameters import strongest
    from blackstart.model.site.consent_hint import consent_hint

    functions = set(map(_function_of, selected))
    by_host: dict[str, dict[str, dict[str, Value]]] = {}
    for function, host, fault, values in config.stash.get(_WANTED, []):
        if function in functions:
            merged = by_host.setdefault(host, {}).setdefault(fault, {})
            merged |= {
                name: strongest([value, merged.get(name, value)]) for name, value in values.items()
            }
    for host, wanted in by_host.items():
        yield consent_hint(inventory, host, wanted, datetime.now(UTC).date())


def _function_of(node_id: str) -> str:
    return node_id.partition("[")[0]
