"""Mains power fails and returns at various moments: does every machine come back by itself?

These drills run only on the rack, whose UPS can be scripted. Budgets count from the last power
event.
"""

import pytest

from blackstart import (
    Drill,
    battery_low_event,
    default_invariants,
    mains_failure_event,
    mains_return_event,
    play_power_events,
)

on_the_rack = pytest.mark.drill(
    fault="power-history", budget="12m", serving="practice-ups", optional=True
)


def assert_no_node_restarted(drill: Drill) -> None:
    """Assert that every node is still in the boot that it was in before the fault."""
    hosts = drill.site.facts().hosts
    for name in drill.inventory.nodes:
        before, now = drill.before.hosts[name].boot_id, hosts[name].boot_id
        assert now.value == before.value, (
            f"{name} did not stay up during the outage: {now.error or 'it has a new boot ID'}"
        )


@on_the_rack
def test_clean_power_cycle(drill: Drill, whole_site: str) -> None:
    """Every machine shuts down, the UPS cuts its outlets, and mains power restarts everything."""
    history = (
        mains_failure_event(),
        battery_low_event(after_s=5),
        mains_return_event(after_outlets_off=True, after_s=5),
    )
    with drill.fault(play_power_events(whole_site, *history)):
        drill.recovers(*default_invariants(drill.inventory))


@on_the_rack
def test_mains_return_too_early(drill: Drill, whole_site: str) -> None:
    """Everything restarts although mains power returns after the shutdown has begun."""
    history = (
        mains_failure_event(),
        battery_low_event(after_s=5),
        mains_return_event(while_stopping="pve1"),
    )
    with drill.fault(play_power_events(whole_site, *history)):
        drill.recovers(*default_invariants(drill.inventory))


@on_the_rack
def test_mains_fail_again(drill: Drill, whole_site: str) -> None:
    """Everything restarts although mains power returns briefly in the middle of the shutdown."""
    history = (
        mains_failure_event(),
        battery_low_event(after_s=5),
        mains_return_event(while_stopping="pve1"),
        mains_failure_event(after_s=10),
        mains_return_event(after_outlets_off=True, after_s=5),
    )
    with drill.fault(play_power_events(whole_site, *history)):
        drill.recovers(*default_invariants(drill.inventory))


@on_the_rack
def test_short_outage(drill: Drill, whole_site: str) -> None:
    """The UPS battery bridges a 45 s outage, and no node shuts down."""
    with drill.fault(
        play_power_events(whole_site, mains_failure_event(), mains_return_event(after_s=45))
    ):
        drill.recovers(*default_invariants(drill.inventory))
        assert_no_node_restarted(drill)
