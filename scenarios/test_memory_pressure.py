"""Memory runs short: does a killed guest recover fully, and does everything else survive?

On a hypervisor, a runaway process can use up memory until the OOM killer kills the biggest process,
a guest. Nothing restarts such a guest, so the drill's undo starts it, and the report says so.
"""

from __future__ import annotations

import pytest

from blackstart import Drill, everything_well, memory_share, memory_until_oom

SHORT_S = 10
"""A short hold, because nothing more happens once a guest has been killed."""
PRESSED_S = 30
"""Long enough for caches to be dropped and read again."""


@pytest.mark.drill(fault="memory", budget="8m")
def test_memory_until_oom(drill: Drill, node: str) -> None:
    """A guest that the OOM killer killed recovers fully once it is started."""
    with drill.fault(memory_until_oom(node)):
        drill.recovers(*everything_well(drill.inventory))
        drill.hold(SHORT_S)


@pytest.mark.drill(fault="memory", budget="5m")
def test_memory_share_of_a_node(drill: Drill, node: str) -> None:
    """Everything on a hypervisor keeps working with 80% of its memory in use."""
    with drill.fault(memory_share(node, "80%")):
        drill.recovers(*everything_well(drill.inventory))
        drill.hold(PRESSED_S)


@pytest.mark.drill(fault="memory", budget="5m")
def test_memory_share_of_a_guest(drill: Drill, willing_guest: str) -> None:
    """A guest's services keep working with 80% of its memory in use."""
    with drill.fault(memory_share(willing_guest, "80%")):
        drill.recovers(*everything_well(drill.inventory))
        drill.hold(PRESSED_S)
