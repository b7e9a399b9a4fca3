"""What a person reads while a site recovers."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import Any

from blackstart.drill.steady_state import RecoveryWait
from blackstart.simulation.world import World
from tests.simulation.families import shared_site
from tests.simulation.site import site_of


def test_recovery_progress_does_not_count_a_stopped_guest_as_responding() -> None:
    held = {"guest/box": None, "guest/k1": None, "guest/k2": 1.0}
    probes: Any = SimpleNamespace(subjects=lambda: frozenset(held), held=held.get)
    told: list[str] = []
    wait = RecoveryWait(
        site=site_of(World(shared_site())),
        probes=probes,
        hold_s=5.0,
        progress=told.append,
        lost_guests=lambda: {"box": "its node has started its guests, and box is stopped"},
    )
    wait.run(bound_s=2.0)
    assert told == ["1 of 3 probed targets respond; waiting for guest/k1"]


def test_wait_for_recovery_ends_as_soon_as_targets_have_stayed_up_for_the_required_time() -> None:
    site = replace(site_of(World(shared_site())), poll_s=0.1)
    back_at = site.clock.monotonic() + 0.25
    probes: Any = SimpleNamespace(
        subjects=lambda: {"guest/box"}, held=lambda _: site.clock.monotonic() - back_at
    )
    assert RecoveryWait(site, probes, 5.0, lambda _: None).run(bound_s=60.0).missing == ()
    assert 5.0 <= site.clock.monotonic() - back_at <= 5.1
