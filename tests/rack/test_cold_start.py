"""A cold start of real machines: one that did not go dark is named, and nobody needs us."""

import subprocess
import sys

import pytest

from blackstart.drills.safety.open_faults import open_faults
from blackstart.practice.rack.topology import DEMO
from tests.support.paths import ROOT
from tests.support.rack.command import boot_id, eventually, reachable, status
from tests.support.rack.drills import DrillRoom
from tests.support.rack.power_failures import swallow_next_power_command

BEGIN_S = 180.0
"""Guard and steady state, before the first machine goes."""
DARK_S = 30.0 + 120.0
"""For how long the scenario holds the storage off, the last to come back."""
BOOT_S = 300.0
FILE = "test_cold_start.py"

pytestmark = pytest.mark.topology("demo")


def test_cold_start_names_the_bmc_that_ignored_its_power_command(demo_room: DrillRoom) -> None:
    swallow_next_power_command("nas1")
    told = demo_room.run("test_cold_start", DEMO.site, file=FILE)
    assert (told.exit_code, told.summary["verdict"]) == (3, "unproven")
    reason = told.in_terminal("unproven")["fault-bit", DEMO.site]
    assert "nas1" in reason
    assert "pve" not in reason
    assert open_faults(demo_room.drills, DEMO.site) == ()


def powers() -> set[str]:
    """What the machines' controllers say."""
    return {machine["power"] for machine in status()["machines"].values()}


def test_machines_power_on_again_if_blackstart_is_killed_during_a_cold_start(
    demo_room: DrillRoom,
) -> None:
    names = [machine.name for machine in DEMO.machines]
    before = {name: boot_id(name) for name in names}
    with demo_room.under_way(f"scenarios/{FILE}"):
        eventually(lambda: powers() == {"Off"}, BEGIN_S)
    (fault,) = open_faults(demo_room.drills, DEMO.site)
    assert fault.plan.fault == "cold-start"
    eventually(lambda: powers() == {"On"}, DARK_S + 10.0)
    eventually(lambda: all(map(reachable, names)), BOOT_S)
    assert not {name for name in names if boot_id(name) == before[name]}
    words = ["recover", "--inventory", str(demo_room.inventory), "--drills", str(demo_room.drills)]
    recovered = subprocess.run(
        [sys.executable, "-m", "blackstart", *words],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=BOOT_S,
        check=False,
    )
    assert recovered.returncode == 0, recovered.stdout + recovered.stderr
    assert "timer, as planned: pve1, nas1" in recovered.stdout
    assert open_faults(demo_room.drills, DEMO.site) == ()
