"""The shipped incidents."""

from blackstart.practice.replay.loading import cases, load_all
from tests.support.paths import ROOT
from tests.support.rack.incident_drifts import KNOWN

OURS = load_all(ROOT / "incidents", KNOWN)
CASES = cases(OURS)
