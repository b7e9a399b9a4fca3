"""Tests of the wait for recovery and of its progress messages."""

import asyncio
import threading
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.drills.engine.steady_state import FIRST_REQUEST_S, RecoveryWaiter
from blackstart.drills.invariants.recovering import measure_recovery
from blackstart.drivers.time import SystemClock, wait_for
from blackstart.errors import ProbeBroken
from blackstart.model.outages.samples import ProbeSample
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import shared_site
from tests.support.drills.scripted_probe import Scripted
from tests.support.sites.simulated import site_of


def test_recovery_progress_does_not_count_a_stopped_guest_as_responding() -> None:
    held = {"guest/box": None, "guest/k1": None, "guest/k2": 1.0}
    probes: Any = SimpleNamespace(subjects=lambda: frozenset(held), held=held.get)
    probes.samples = lambda _: (ProbeSample(at=0, ok=False, detail="No route to host"),)
    told: list[str] = []
    wait = RecoveryWaiter(
        site=site_of(SimulatedSiteState(shared_site())),
        probes=probes,
        hold_s=5.0,
        progress=told.append,
        lost_guests=lambda: {"box": "its node has started its guests, and box is stopped"},
    )
    wait.run(timeout_s=2.0)
    assert told == [
        "1 of 3 probed targets respond; waiting for guest/k1 (at most 2.0s): No route to host"
    ]


def test_wait_for_recovery_ends_as_soon_as_targets_have_stayed_up_for_the_required_time() -> None:
    site = replace(site_of(SimulatedSiteState(shared_site())), poll_s=0.1)
    back_at = site.clock.monotonic() + 0.25
    probes: Any = SimpleNamespace(
        subjects=lambda: {"guest/box"}, held=lambda _: site.clock.monotonic() - back_at
    )
    assert RecoveryWaiter(site, probes, 5.0, lambda _: None).run(timeout_s=60.0).missing == ()
    assert 5.0 <= site.clock.monotonic() - back_at <= 5.1


def test_hold_time_of_a_target_that_never_failed_begins_with_the_fault():
    site = site_of(SimulatedSiteState(shared_site()))
    began_at = site.clock.monotonic()
    probes: Any = SimpleNamespace(subjects=lambda: {"guest/box"}, held=lambda _: 600.0)
    result = RecoveryWaiter(site, probes, 5.0, print, fault_began_at=began_at).run(60.0)
    assert result.missing == ()
    assert 5.0 <= result.confirmed_at - began_at <= 6.0


def test_wait_ends_if_a_probe_sends_no_request_after_the_revert(monkeypatch):
    site = site_of(SimulatedSiteState(shared_site()))
    probes = ProbeRunner([Scripted("box", None)], site.clock, 1.0)  # never started
    monkeypatch.setattr(probes, "held", lambda _: 600.0)
    reverted_at = site.clock.monotonic()
    result = RecoveryWaiter(site, probes, 5.0, print).run(10.0, reverted_at)
    assert (result.missing, result.confirmed_at) == (("guest/box",), None)
    assert site.clock.monotonic() - reverted_at <= 11.0 + FIRST_REQUEST_S


def test_recovery_wait_is_extended_when_an_in_flight_probe_request_fails():
    clock, hold_s, dropped = SystemClock(), 0.1, threading.Event()

    async def drop_one_request():
        if dropped.is_set() or (probes.held("guest/box") or 0) < hold_s:
            return ProbeResult(True)
        dropped.set()
        await asyncio.sleep(0.3)
        return ProbeResult(False, "timed out")

    probes = ProbeRunner([Scripted("box", drop_one_request)], clock, 50.0)
    site = replace(site_of(SimulatedSiteState(shared_site())), clock=clock, poll_s=0.02)
    began_at = clock.monotonic()
    probes.start()
    try:
        assert dropped.wait(60)
        result = RecoveryWaiter(site, probes, hold_s, lambda _: None).run(timeout_s=60.0)
    finally:
        (series,) = probes.stop()
    assert result.missing == ()
    assert measure_recovery(series, began_at, result.confirmed_at, hold_s).upper_s is not None


@pytest.mark.extended
def test_recovery_is_not_confirmed_by_samples_from_before_the_revert():
    clock = SystemClock()

    async def succeed():
        return ProbeResult(True)

    probes = ProbeRunner([Scripted("box", succeed)], clock, 2.0)
    site = replace(site_of(SimulatedSiteState(shared_site())), clock=clock, poll_s=0.02)
    probes.start()
    try:
        RecoveryWaiter(site, probes, 0.0, lambda _: None).run(timeout_s=60.0)
        reverted_at = clock.monotonic()
        result = RecoveryWaiter(site, probes, 0.0, lambda _: None).run(0.0, reverted_at)
    finally:
        (series,) = probes.stop()
    assert result.missing == ()
    assert any(reverted_at <= sample.at <= result.confirmed_at for sample in series.samples)


@pytest.mark.extended
def test_broken_probe_is_not_awaited_after_the_revert():
    clock = SystemClock()

    async def fail_to_send():
        raise ProbeBroken("no socket")

    probes = ProbeRunner([Scripted("box", fail_to_send)], clock, 50.0)
    probes.start()
    try:
        wait_for(clock, lambda: probes.local_errors() or None, bound_s=60.0)
        assert not probes.unprobed_since(clock.monotonic())
    finally:
        probes.stop()
