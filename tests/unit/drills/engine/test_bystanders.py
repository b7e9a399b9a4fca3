"""The probe timeouts of a host that stayed up are no outage."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.measurements.bystanders import STEP, BystanderTimeoutFilter
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.reports.drill.recovery_times import summarise_probes
from tests.support.drills.fault_families import shared_site
from tests.support.states.behaviour_states import host


def failure(name):
    return Judgement(name=name, target="a2", verdict=Verdict.FAIL, reason="failed")


def filter_samples(*, target="a1", kind="icmp", down_s=3, latency_s=9, boot_id="1", verdicts=()):
    """Let the probe of a2 fail for a time. Return the probe's outcome, and the journal."""
    samples = (
        ProbeSample(at=at, ok=False, latency_s=latency_s)
        if 10 <= at < 10 + down_s
        else ProbeSample(at=at, ok=True)
        for at in range(100)
    )
    series = ProbeSeries(
        probe="a2", kind=kind, subject="node/a2", period_s=1, samples=tuple(samples), asked=100
    )
    journal, saved, inventory = {}, [], shared_site()
    probes = SimpleNamespace(series=(series,), save=lambda: saved.extend(probes.series))
    states = HostStatesAroundFault(host({}, "1"), boot_id and host({}, boot_id))
    drill = SimpleNamespace(
        probes=probes,
        hosts=SimpleNamespace(records={"a2": states}),
        site=SimpleNamespace(inventory=inventory),
        log=SimpleNamespace(
            verdicts=verdicts, write=lambda step, **data: journal.update({step: data})
        ),
    )
    evidence = SimpleNamespace(
        inventory=inventory, target=target, blast_radius=(), began_at=5, recovery_wait_ended_at=100
    )
    BystanderTimeoutFilter(drill).judge(evidence)
    (outcome,) = summarise_probes(saved or [series], 5, 100)
    return outcome, journal


@pytest.mark.parametrize(
    "case",
    [{}, {"kind": "ssh", "down_s": 30}, {"verdicts": [failure("scenario")]}],
    ids=["lost pings", "slow logins", "failed assertion"],
)
def test_timeouts_move_from_the_samples_to_the_journal(case):
    outcome, journal = filter_samples(target="nas1", **case)
    assert (outcome.outage, outcome.distrusted) == (None, None)
    assert journal[STEP]["at"][:3] == [10, 11, 12]


OUTAGES = {
    "the fault's target": {"target": "a2"},
    "a long loss of pings": {"down_s": 30},
    "an error": {"latency_s": 0.1},
    "a reboot": {"boot_id": "2"},
    "an unreadable host": {"boot_id": None},
    "a failed invariant": {"verdicts": [failure("hosts-return")]},
}


@pytest.mark.parametrize("case", OUTAGES)
def test_real_outage_is_kept(case):
    outcome, journal = filter_samples(**{"target": "nas1"} | OUTAGES[case])
    assert outcome.outage is not None
    assert not journal
