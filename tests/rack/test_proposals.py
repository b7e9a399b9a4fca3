"""A suggested speedup shortens a reboot when it is applied as printed, between two drills."""

import json
import re
from pathlib import Path

import pytest

from blackstart.predict.forecast.model import SpeedupSuggestion
from blackstart.reports.drill.summary import DrillSummary
from tests.rack.verify_commands import RESET_S, VERIFY_S, typed
from tests.support.rack.command import on, rack, slowness
from tests.support.rack.docker_guest import NODE
from tests.support.rack.drills import DrillRoom
from tests.support.rack.small_sites import quick_inventory

LEAST_GAIN_S = 20.0
"""More than two reboots of the rack usually differ by."""
SLOW_SETTINGS = {
    "start-delay": "qm set 102 --startup order=1,up=40",
    "start-order": "qm set 110 --startup order=1,up=40 && qm set 102 --startup order=2",
}
"""For each kind of suggestion, the command that slows down the node's boot."""

pytestmark = pytest.mark.topology("quick")


@pytest.fixture
def room(tmp_path: Path) -> DrillRoom:
    """Reset the rack, and give it budgets in which the slowed boot completes."""
    rack("reset", timeout=RESET_S)
    return DrillRoom(tmp_path, quick_inventory(tmp_path, budget="5m"))


def reboot(room: DrillRoom) -> DrillSummary:
    summary = DrillSummary.model_validate(room.run("test_node_reboot", NODE).summary)
    assert summary.marks.recovered_at is not None, summary.reason
    return summary


def back_s(summary: DrillSummary, proposal: SpeedupSuggestion) -> float:
    """Return the seconds from the fault until the last subject that a suggestion helps was back.

    A single subject would not do: the slow DHCP probe can miss a container's whole reboot.
    """
    probes = (probe for probe in summary.probes if probe.subject in proposal.helps)
    back = [probe.recovered_at for probe in probes if probe.recovered_at]
    assert back, f"none of {list(proposal.helps)} was seen to go down"
    assert summary.marks.injected_at is not None
    return max(back) - summary.marks.injected_at


def proposed(room: DrillRoom, kind: str) -> tuple[SpeedupSuggestion, list[tuple[str, str]]]:
    """The best proposal of this kind, and every host and command that the terminal shows."""
    file = room.directory / "decision.json"
    words = ["--inventory", str(room.inventory), "--drills", str(room.drills), "--json", str(file)]
    words += ["--before", f"reboot:{NODE}", "--all"]
    done = typed("verify", *words, within_s=2 * VERIFY_S * slowness(), at=room.directory)
    outage = json.loads(file.read_text())["outage"]
    found = [it for it in outage["proposals"] if it["kind"] == kind]
    assert found, outage
    printed = re.findall(r"^shorter .*\n +on (\S+): (.+)$", done.said, re.MULTILINE)
    return SpeedupSuggestion.model_validate(found[0]), printed


@pytest.mark.sweep(1)
@pytest.mark.parametrize("kind", SLOW_SETTINGS)
def test_applying_a_suggested_speedup_shortens_the_reboot(room: DrillRoom, kind: str) -> None:
    on(NODE, SLOW_SETTINGS[kind])
    before = reboot(room)
    proposal, printed = proposed(room, kind)
    assert (proposal.host, proposal.command) in printed
    on(proposal.host, proposal.command)
    after = reboot(room)
    was_s, is_s = back_s(before, proposal), back_s(after, proposal)
    print(
        f"{kind}: {proposal.subject} was back after {was_s:.0f} s, and now after {is_s:.0f} s;"
        f" {proposal.gain_s:.0f} s less were promised. {after.verdict}; {after.score}"
    )
    assert was_s - is_s >= max(LEAST_GAIN_S, proposal.gain_s / 2)
