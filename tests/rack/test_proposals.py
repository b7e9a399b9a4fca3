"""Three proposals shorten a real reboot: each is applied as printed, between two drills.

The rack is slowed down first, as owners' sites are. A case takes about a quarter of an hour.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from blackstart.loader.inventory import load
from blackstart.predict.forecast.model import SpeedupSuggestion
from blackstart.reports.drill.summary import DrillSummary
from tests.rack.verify_commands import BACKUPS_S, RESET_S, VERIFY_S, _idle, typed
from tests.support.rack.command import eventually, on, rack, slowness
from tests.support.rack.drills import BOUND_S, INVENTORY, DrillRoom

LEAST_GAIN_S = 20.0
"""More than two reboots of the rack usually differ by."""

pytestmark = pytest.mark.timeout(4 * BOUND_S + 2 * BACKUPS_S)


@dataclass(frozen=True)
class Case:
    """``spoil`` runs on the ``node`` that is then rebooted."""

    kind: str
    node: str
    spoil: str


CASES = (
    Case("start-delay", "pve1", "qm set 102 --startup order=1,up=240"),
    Case(
        "start-order",
        "pve2",
        "pct set 120 --startup order=1,up=120 && pct set 103 --startup order=2",
    ),
)


@pytest.fixture
def room(tmp_path: Path) -> Iterator[DrillRoom]:
    """A place to drill; the rack is as new before and afterwards."""
    rack("reset", timeout=RESET_S)
    yield DrillRoom(tmp_path)
    rack("reset", timeout=RESET_S)


def reboot(room: DrillRoom, node: str) -> DrillSummary:
    """A drill with budgets that let the slowed rack be measured to the end."""
    site = load(INVENTORY)
    assert site.dns is not None
    declared = {"guests": site.guests, "services": site.services, "dns/servers": site.dns.servers}
    budgets = {f"{path}/{name}": "8m" for path, names in declared.items() for name in names}
    for each in ("pve1", "pve2"):
        eventually(partial(_idle, each), BACKUPS_S)
    summary = DrillSummary.model_validate(room.run("test_node_reboot", node, budgets).summary)
    assert summary.marks.recovered_at is not None, summary.reason
    return summary


def back_s(summary: DrillSummary, subject: str) -> float:
    """Seconds from the fault until the subject was back for good."""
    back = [it.recovered_at for it in summary.probes if it.subject == subject and it.recovered_at]
    assert back, f"{subject} was not seen to go down"
    assert summary.marks.injected_at is not None
    return max(back) - summary.marks.injected_at


def proposed(room: DrillRoom, case: Case) -> tuple[SpeedupSuggestion, list[tuple[str, str]]]:
    """The best proposal of this kind, and every host and command that the terminal shows."""
    file = room.directory / "decision.json"
    words = ["--inventory", str(INVENTORY), "--drills", str(room.drills), "--json", str(file)]
    words += ["--before", f"reboot:{case.node}", "--all"]
    done = typed("verify", *words, within_s=2 * VERIFY_S * slowness(), at=room.directory)
    outage = json.loads(file.read_text("utf-8"))["outage"]
    found = [it for it in outage["proposals"] if it["kind"] == case.kind]
    assert found, outage
    printed = re.findall(r"^shorter .*\n +on (\S+): (.+)$", done.said, re.MULTILINE)
    return SpeedupSuggestion.model_validate(found[0]), printed


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.kind)
def test_applying_a_suggested_speedup_shortens_the_reboot(room: DrillRoom, case: Case) -> None:
    on(case.node, case.spoil)
    before = reboot(room, case.node)
    proposal, printed = proposed(room, case)
    assert (proposal.host, proposal.command) in printed
    on(proposal.host, proposal.command)
    after = reboot(room, case.node)
    was_s, is_s = back_s(before, proposal.subject), back_s(after, proposal.subject)
    print(
        f"{case.kind}: {proposal.subject} was back after {was_s:.0f} s, and now after {is_s:.0f} s;"
        f" {proposal.gain_s:.0f} s less were promised. {after.verdict}; {after.score}"
    )
    assert was_s - is_s >= max(LEAST_GAIN_S, proposal.gain_s / 2)
