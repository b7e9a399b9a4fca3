"""A stopped service is certainly down from the fault's proof until its start."""

from types import SimpleNamespace

import pytest

from blackstart.drills.engine.measurements.service_outages import ServiceOutageRecorder
from blackstart.drills.faults.base import FaultReversibility
from blackstart.model.outages.service_outages import HostOutages, ServiceOutage


@pytest.mark.parametrize(
    ("fault", "expected"), [("service-stop", "5.6s to 6.0s"), ("memory", "0.0s to 6.0s")]
)
def test_outage_of_a_stopped_service_begins_with_the_proof_of_its_fault(fault, expected):
    outages = [
        ServiceOutage(service=name, down_s=6, lower_s=6, upper_s=6) for name in ("smbd", "backup")
    ]
    host = HostOutages(host="nas", budget_s=60, services=outages)
    drill = SimpleNamespace(
        plan=SimpleNamespace(
            fault=fault,
            target="nas",
            reversibility=FaultReversibility.REVERSIBLE,
            targeted_services=("smbd.service",),
        ),
        began_at=100.0,
        site=SimpleNamespace(clock=SimpleNamespace(monotonic=lambda: 100.4)),
    )
    recorder = ServiceOutageRecorder(drill, pods=None, resolvers=None)

    recorder.on_fault_active()
    stopped, other = recorder._with_proven_stop(host).services

    assert (stopped.describe_length(), other.describe_length()) == (expected, "0.0s to 6.0s")
