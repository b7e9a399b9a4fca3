"""Memory runs short: does what is killed recover fully, and does everything else survive?

On a hypervisor, a runaway process can use up memory until the OOM killer kills the biggest process,
a guest. Only high availability restarts it; otherwise the undo does, and the report says so.
On a host without guests the kernel kills a service or container, which must return by itself.
``test_oom_kill`` has it kill each service in the consent's ``units:`` in turn
(docs/how-to/memory.md).
"""

import pytest

from blackstart import (
    Drill,
    ServiceTarget,
    default_invariants,
    fill_memory,
    fill_memory_until_oom,
    oom_kill,
)


@pytest.mark.drill(fault="memory", budget="8m", duration="10s", named_without_guests=True)
def test_memory_until_oom(drill: Drill, node: str) -> None:
    """A guest that the OOM killer killed recovers once started; a service returns by itself."""
    with drill.fault(fill_memory_until_oom(node)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="memory", budget="6m")
def test_oom_kill(drill: Drill, target_unit_or_container: ServiceTarget) -> None:
    """A service's largest process returns by itself after an OOM kill, and its clients recover."""
    with drill.fault(oom_kill(target_unit_or_container)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="memory", budget="5m", duration="30s")
def test_memory_share_of_a_node(drill: Drill, node: str) -> None:
    """A node and everything on it are healthy after 80% of its memory was in use."""
    with drill.fault(fill_memory(node, "80%")):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="memory", budget="5m", duration="30s")
def test_memory_share_of_a_guest(drill: Drill, target_guest: str) -> None:
    """A guest's services are healthy after 80% of its memory was in use."""
    with drill.fault(fill_memory(target_guest, "80%")):
        drill.recovers(*default_invariants(drill.inventory))
