"""The time for which a drill held its fault, which no budget counts."""

from pathlib import Path

import pytest

from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness


@pytest.mark.parametrize(("arm_refused", "least_s", "most_s"), [(False, 10, 60), (True, 0, 0)])
def test_recorded_fault_duration_counts_from_injection_and_is_zero_without_injection(
    tmp_path: Path, arm_refused: bool, least_s: float, most_s: float
) -> None:
    harness = Harness(
        tmp_path, SimulatedSiteState(shared_site(), SimulatedFailures(arm_refused=arm_refused))
    )
    harness.run(fault_of("cpu-load"), hold_s=10)
    (held,) = harness.journal().of("fault.held")
    assert least_s <= held.data["withheld_s"] <= most_s
