"""A NAS goes away under its clients: do they wait without harm, and recover?

Programs on the mounts wait; they must not fail, and no snapshot of the site may hang with them.
Every host and guest stays up: only mounts from the NAS are affected.
"""

from __future__ import annotations

import pytest

from blackstart import (
    Drill,
    Plan,
    everything_well,
    has_booted,
    nas_block,
    nas_stale,
    nas_stop,
    reboot,
)

AWAY_S = 20
"""Longer than a short interruption, shorter than users would wait."""
SNAPSHOT_S = 60
"""The bound of a snapshot of the site, even with dead mounts."""


def nobody_hangs(drill: Drill, plan: Plan) -> None:
    """A snapshot of the site is possible while the NAS is down, and shows that it is."""
    if drill.terms.plan_only:
        return
    clock = drill.site.clock
    began = clock.monotonic()
    facts = drill.site.facts()
    took_s = clock.monotonic() - began
    assert took_s < SNAPSHOT_S, (
        f"reading the site's state took {took_s:.0f} s while {plan.target} was down"
    )
    for full_name in plan.blast_radius:
        kind, _, name = full_name.partition("/")
        if kind == "mount":
            seen = facts.mounts[name]
            assert seen.value, (
                f"{full_name} could not be read: {seen.error or 'nothing is mounted'}"
            )
            assert not any(mount.answers for mount in seen.value), (
                f"{full_name} still responds although its NAS is down"
            )


def boots_without_it(drill: Drill, client: str) -> None:
    """The boot of a client ends within its budget, although the NAS is away."""
    if drill.terms.plan_only:
        return
    budget_s = drill.inventory.nodes[client].boot_budget
    drill.hold_until(lambda: has_booted(drill.site, client), budget_s)
    assert has_booted(drill.site, client), (
        f"{client} did not finish booting within {budget_s:.0f} s while the NAS was down"
    )


@pytest.mark.drill(fault="nas-stop", budget="8m")
def test_nas_stops(drill: Drill, node: str) -> None:
    """The NFS server is stopped and started: its clients hang, and continue by themselves."""
    with drill.fault(nas_stop(node)) as plan:
        drill.hold(AWAY_S)
        nobody_hangs(drill, plan)
        drill.recovers(*everything_well(drill.inventory))


@pytest.mark.drill(fault="nas-block", budget="8m")
def test_nas_is_cut_off(drill: Drill, node: str) -> None:
    """Packets to the NFS server vanish, as behind a broken switch: no client gives up."""
    with drill.fault(nas_block(node)) as plan:
        drill.hold(AWAY_S)
        nobody_hangs(drill, plan)
        drill.recovers(*everything_well(drill.inventory))


@pytest.mark.drill(fault="nas-stale", budget="8m")
def test_nas_handles_go_stale(drill: Drill, node: str) -> None:
    """The server runs without its exports: stale handles become valid again by themselves."""
    with drill.fault(nas_stale(node)) as plan:
        drill.hold(AWAY_S)
        nobody_hangs(drill, plan)
        drill.recovers(*everything_well(drill.inventory))


@pytest.mark.drill(fault="nas-block", budget="12m")
def test_nas_is_away_while_a_client_boots(drill: Drill, node: str) -> None:
    """A client is rebooted meanwhile: its boot ends without the NAS, which it mounts later."""
    clients = [it.host for it in drill.inventory.mounts.values() if it.server == node]
    booting = next((host for host in clients if host in drill.inventory.nodes), None)
    if booting is None:
        pytest.skip(f"no declared node mounts anything from {node}")
    with drill.fault(nas_block(node), reboot(booting)):
        drill.recovers(*everything_well(drill.inventory))
        boots_without_it(drill, booting)
