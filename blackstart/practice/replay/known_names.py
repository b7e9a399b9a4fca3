"""The names that incidents may use: checks, scenarios, invariants, guards, hosts, targets."""

import ast
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from blackstart.drills.invariants import (
    default_invariants,
    dns_stays_available,
    maas_answers,
    no_oom_kills,
)
from blackstart.drills.safety.guard import NEVER_WAIVED, guard_names
from blackstart.model.outages.operation import parse_act
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.redundancy import declared_guest_clusters

OF_EVERY_DRILL = ("reverted", "healed", "never-down", "stop-condition")
"""The judgements that every drill makes in addition to its invariants."""
CLUSTER = "k3s"
"""The target of judgements about all k3s nodes together."""


@dataclass(frozen=True)
class ValidIncidentNames:
    """The names that an incident file may refer to; any other name is an error."""

    checks: frozenset[str]
    scenarios: frozenset[str]
    promises: frozenset[str]
    guards: frozenset[str]
    hosts: frozenset[str]
    targets: frozenset[str]
    inventory: Inventory

    @classmethod
    def collect_names(
        cls, checks: Path, scenarios: Path, inventory: Inventory
    ) -> ValidIncidentNames:
        """Collect the names from the directories of checks and scenarios, and from an inventory."""
        promised = (*default_invariants(inventory), no_oom_kills(), dns_stays_available())
        return cls(
            checks=frozenset(name for _, name in _test_functions(checks)),
            scenarios=frozenset(
                f"{file}::test_{name}" for file, name in _test_functions(scenarios)
            ),
            promises=frozenset((*(item.name for item in promised), *OF_EVERY_DRILL)),
            guards=frozenset(guard_names()) - NEVER_WAIVED,
            hosts=frozenset((*inventory.nodes, *inventory.guests)),
            targets=frozenset(_target_names(inventory)),
            inventory=inventory,
        )

    def operation_error(self, text: str) -> str | None:
        """Return why a text is not a valid operation on the site, or ``None`` if it is valid."""
        try:
            parse_act(text, self.inventory)
        except ValueError as error:
            return str(error)
        return None


def _test_functions(directory: Path) -> Iterator[tuple[str, str]]:
    """Yield the file and name (without ``test_``) of every test in a directory, without
    running it.
    """
    for path in sorted(directory.glob("test_*.py")):
        for name in _parse_test_names(path.read_text()):
            yield path.name, name


@cache  # The same files are read for each rack.
def _parse_test_names(source: str) -> tuple[str, ...]:
    return tuple(
        node.name.removeprefix("test_")
        for node in ast.parse(source).body
        if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")
    )


def _target_names(inventory: Inventory) -> Iterator[str]:
    yield inventory.site
    for part in (
        *(inventory.nodes, inventory.guests, inventory.mounts, inventory.services),
        *(inventory.compose, inventory.dhcp, inventory.certificates, inventory.virtual_addresses),
    ):
        yield from part
    yield from inventory.dns.servers if inventory.dns else ()
    yield from declared_guest_clusters(inventory)
    yield from inventory.never_down
    yield from maas_answers().targets(inventory)
    if inventory.k3s is not None:
        yield CLUSTER
