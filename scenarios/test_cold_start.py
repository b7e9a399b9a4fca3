"""The mains fail and return: does the whole site come back, in time, with its storage last?"""

import pytest

from blackstart import (
    BootPredictionInputs,
    Drill,
    boot_order_as_predicted,
    cold_start,
    default_invariants,
)


@pytest.mark.drill(fault="cold-start", budget="12m")
def test_cold_start(drill: Drill, whole_site: str, boot_prediction: BootPredictionInputs) -> None:
    """After all machines were off, with the NAS back last, they start in the predicted order."""
    with drill.fault(cold_start(whole_site, off_s=30, nas_later_s=120)):
        predicted = boot_order_as_predicted(boot_prediction)
        drill.recovers(*default_invariants(drill.inventory), predicted)
