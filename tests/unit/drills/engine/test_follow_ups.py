"""A follow-up fault shares the guards' reads, and waits for answers after the first fault."""

import asyncio
from dataclasses import replace

import pytest

from blackstart.drills.engine import follow_ups
from blackstart.drivers.time import SystemClock, wait_for
from blackstart.model.outages.subjects import subjects_of
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import shared_site
from tests.support.drills.guard_inputs import request_for
from tests.support.drills.scripted_probe import Scripted
from tests.support.sites.simulated import site_of


@pytest.mark.parametrize(("is_back", "unrecovered"), [(True, ""), (False, "guest/box")])
def test_required_service_must_answer_after_the_fault(monkeypatch, is_back, unrecovered):
    clock, is_up = SystemClock(), True
    site = replace(site_of(SimulatedSiteState(shared_site())), clock=clock)
    budget = {"budget_s": 60.0 if is_back else 2.0}
    subjects = [subject.model_copy(update=budget) for subject in subjects_of(site.inventory)]
    monkeypatch.setattr(follow_ups, "subjects_of", lambda _: subjects)
    monkeypatch.setattr(follow_ups, "STEADY_S", 0.001)

    async def answer_slowly():
        was_up = is_up
        await asyncio.sleep(0.1)
        return ProbeResult(was_up)

    probes = ProbeRunner([Scripted("box", answer_slowly)], clock, 2.0)
    probes.start()
    try:
        assert wait_for(clock, lambda: probes.held("guest/box"), bound_s=60.0)
        is_up = is_back
        waiter = follow_ups.RequiredServiceWaiter(site, probes, clock.monotonic())
        assert waiter.format_unrecovered(["guest/box"]) == unrecovered
    finally:
        probes.stop()


def test_guards_of_a_follow_up_fault_read_only_new_hosts(tmp_path):
    reads = []

    def read(hosts):
        reads.append(list(hosts))
        return {host: f"{host}, read {len(reads)}" for host in hosts}

    first = request_for(tmp_path)
    first.read_hosts("busy", read, ["a1", "dns1"])
    follow_up = first.for_follow_up(first.plan)
    results = follow_up.read_hosts("busy", read, ["a1", "box"])
    follow_up.read_hosts("storage", read, ["a1"])
    assert results == {"a1": "a1, read 1", "box": "box, read 2"}
    assert reads == [["a1", "dns1"], ["box"], ["a1"]]
