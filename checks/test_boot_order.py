"""Check the boot graph for circular dependencies after a power cut (docs/how-to/forecast.md)."""

import pytest

from blackstart.checking import FindingRootCause, expect
from blackstart.facts import BootGraph, BootGraphPartKind, Inventory
from blackstart.helpers.boot import (
    BootDependencyCycle,
    find_boot_dependency_cycles,
    require_graph_parts_known,
)

pytestmark = pytest.mark.check

MOUNTS = "2026-04-13-nas-mounts-after-power-loss"


@pytest.mark.claim(severity="critical", breaks="boot", incident=MOUNTS)
def test_boot_does_not_wait_for_itself(
    machine: str, boot_graph: BootGraph, inventory: Inventory
) -> None:
    """A hypervisor's boot does not wait for a mount that depends on one of its own guests."""
    if inventory.nodes[machine].role != "hypervisor" and inventory.nodes[machine].api is None:
        pytest.skip(f"{machine} is not a hypervisor (inventory: nodes.{machine}.role)")
    boot = f"{BootGraphPartKind.BOOT}/{machine}"
    found = [cycle for cycle in find_boot_dependency_cycles(boot_graph) if boot in cycle.parts]
    _expect_no_cycles(found, f"the boot of {machine} has a circular dependency", boot_graph)
    require_graph_parts_known(boot_graph, boot_graph.behind(boot))


@pytest.mark.claim(severity="critical", breaks="boot", incident=MOUNTS)
@pytest.mark.usefixtures("requires_proxmox")
def test_guest_start_does_not_wait_for_itself(guest: str, boot_graph: BootGraph) -> None:
    """A guest's storage does not depend on that guest, or on a guest that starts later.

    Notes: Not checked: recovery time budgets, which drills enforce. ``blackstart graph`` shows the
    longest dependency chain.
    """
    start = f"{BootGraphPartKind.START}/{guest}"
    found = [
        cycle
        for cycle in find_boot_dependency_cycles(boot_graph)
        if start in cycle.parts and not any(_is_boot_part(part) for part in cycle.parts)
    ]
    _expect_no_cycles(found, f"{guest} depends on something that starts only after it", boot_graph)
    needed = boot_graph.behind(start)
    boots = [part for part in needed if _is_boot_part(part)]
    require_graph_parts_known(
        boot_graph, needed.difference(*(boot_graph.behind(boot) for boot in boots))
    )


def _expect_no_cycles(found: list[BootDependencyCycle], problem: str, graph: BootGraph) -> None:
    parts = [graph.by_id[part] for cycle in found for part in cycle.parts]
    names = {name for part in parts for name in (part.host, part.guest) if name}
    expect(
        not found,
        "; ".join([problem, *(" > ".join((*cycle.parts, cycle.parts[0])) for cycle in found)]),
        evidence=tuple(dict.fromkeys(line for cycle in found for line in cycle.evidence)),
        fix="; ".join(dict.fromkeys(cycle.fix for cycle in found)),
        touches=tuple(sorted(names)),
        harms=(
            "cold-start",
            *sorted(set().union(*(_reboots_triggering_cycle(cycle, graph) for cycle in found))),
        ),
        because=_cycle_cause(found[0]) if len(found) == 1 else None,
    )


def _reboots_triggering_cycle(cycle: BootDependencyCycle, graph: BootGraph) -> set[str]:
    """Return the operation ``reboot:NODE`` if the whole cycle is on one machine, else nothing."""
    hosts = {graph.by_id[part].host for part in cycle.parts} - {None}
    return {f"reboot:{host}" for host in hosts} if len(hosts) == 1 else set()


def _cycle_cause(cycle: BootDependencyCycle) -> FindingRootCause:
    """Build the root cause that all machines and guests in a dependency cycle share."""
    first = min(cycle.parts)
    return FindingRootCause(
        first, f"{first} has a circular dependency: {' > '.join(cycle.parts)}", cycle.fix
    )


def _is_boot_part(part: str) -> bool:
    return part.startswith(f"{BootGraphPartKind.BOOT}/")
