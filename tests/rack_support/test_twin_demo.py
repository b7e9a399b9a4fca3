"""The demo succeeds only if its twin reports the broken service with the cause."""

from __future__ import annotations

import pytest

from blackstart.rack.errors import MachineError
from blackstart.rack.twin_demo.tour import require_detection

DETECTED = {
    "check": "twin_runs_units",
    "verdict": "fail",
    "problem": "photos.service has failed (photos: 4: directory: parameter not set)",
}


@pytest.mark.parametrize(
    "difference",
    [
        {"verdict": "unproven"},
        {"check": "unit_is_running"},
        {"problem": "photos.service has failed (status=2/INVALIDARGUMENT)"},
    ],
)
def test_demo_fails_unless_the_twin_reports_the_cause(difference):
    other = DETECTED | difference
    require_detection([other, DETECTED])
    with pytest.raises(MachineError, match=r"did not report why photos\.service fails"):
        require_detection([other])
