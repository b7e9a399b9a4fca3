"""The shipped rehearsal scenario, and a batch of guests for it."""

import runpy

from blackstart.copies.rehearsal.model import RestoreBatch
from tests.support.drills.fault_families import copies
from tests.support.paths import ROOT

SCENARIOS = ROOT / "scenarios"
SCENARIO = runpy.run_path(str(SCENARIOS / "test_restore.py"))
TURN = RestoreBatch(host="a1", copies=copies("box", "dns1"))
