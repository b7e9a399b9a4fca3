"""``verify`` knows when the site's latest drills ran."""

import os

from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.runtime.directories import SiteDirectories, using_directories
from blackstart.verify.verification.reboots import recent_drills
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness


def test_only_recent_drills_of_the_site_count(tmp_path):
    harness = Harness(tmp_path / "reports", SimulatedSiteState(shared_site()))
    harness.run(fault_of("service-stop"))
    injected_at = harness.journal().of("fault.injecting")[0].wall
    ended_at = harness.journal().entries[-1].wall
    os.utime(harness.drills / "one/journal.jsonl", (ended_at, ended_at))
    now = ended_at + 60
    with using_directories(SiteDirectories(results=tmp_path)):
        assert recent_drills("lab", now) == ((now - injected_at, 60),)
        assert recent_drills("other", now) == ()
        assert recent_drills("lab", now + 3600) == ()
