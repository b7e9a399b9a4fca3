"""Check that every machine could be inspected, and that each one is the intended machine."""

import pytest

from blackstart.checking import Unproven, expect, value_of
from blackstart.facts import SiteFacts

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="visibility")
def test_machine_shows_itself(machine: str, facts: SiteFacts) -> None:
    """The machine could be inspected, and its address does not lead to another machine.

    Its guests and the other nodes of its cluster could also be listed, so that undeclared ones are
    checked too.
    """
    if machine not in facts.hosts:
        raise Unproven(f"host {machine} was not inspected")
    own = facts.hosts[machine].boot_id
    boot_id = value_of(own)
    same = tuple(
        name
        for name, host in facts.hosts.items()
        if name != machine and host.boot_id.value == boot_id
    )
    expect(
        not same,
        f"{machine} and {', '.join(same)} are the same machine: they report the same boot id",
        evidence=own.source,
        fix=f"correct the address of nodes.{machine}, or that of the other node, in the inventory",
        touches=same,
    )
    gaps = (
        facts.undeclared_at_start.gaps_on(machine) if facts.undeclared_at_start is not None else ()
    )
    if gaps:
        raise Unproven("; ".join(gap.problem for gap in gaps), because=gaps[0])
