"""Was every machine read, and is each the intended one?"""

from __future__ import annotations

import pytest

from blackstart.checking import expect, value_of
from blackstart.errors import Unproven
from blackstart.model.facts import SiteFacts

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="visibility")
def test_machine_shows_itself(machine: str, facts: SiteFacts) -> None:
    """A machine's own facts (mounts, units, kernel) were read there, and not on another machine.

    Its guests, and the nodes of its cluster, could be listed: undeclared ones are judged, too.
    """
    if machine not in facts.hosts:
        raise Unproven(f"{machine} was not read")
    own = facts.hosts[machine].boot_id
    boot_id = value_of(own)
    same = tuple(
        name
        for name, host in facts.hosts.items()
        if name != machine and host.boot_id.value == boot_id
    )
    expect(
        not same,
        f"{machine} and {', '.join(same)} are one and the same machine: same boot id",
        evidence=own.source,
        fix=f"correct the address of nodes.{machine} in the inventory, or of the other",
        touches=same,
    )
    gaps = facts.census.gaps_on(machine) if facts.census is not None else ()
    if gaps:
        raise Unproven("; ".join(gap.problem for gap in gaps), because=gaps[0])
