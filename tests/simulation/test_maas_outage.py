"""Tests of drills during which MAAS gives only errors, for each error that its driver knows."""

import json
import re
import shutil
from pathlib import Path

import pytest

from blackstart.errors import DriverError, Refusal
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import CASES, fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.maas_site import WELL, rack

from .cases import tell

pytestmark = pytest.mark.extended

REASONS = {
    "wrong key": "401 the key's secret (its third part) is wrong",
    "expired clock": "401 the clocks differ: this machine's is 4000 s behind MAAS', "
    "which accepts 300 s",
    "TLS": "MAAS: certificate verify failed: unable to get local issuer certificate; "
    "see `ca:` of maas",
    "down": "MAAS: Connection refused",
    "503": "MAAS answers 503: Service Unavailable",
}
MID_DRILL, FOR_EVER = 8.0, 9999.0


def told(tmp_path: Path, reason: str, begins: float, ends: float, verdict: str) -> str:
    """The story of a drill whose MAAS is away for a time (seconds since the world began)."""
    folder = Path(shutil.copytree(CASES / "maas-answers-503", tmp_path / "case"))
    world = {"maas_refuses": {reason: [begins, ends]}}
    (folder / "world.yaml").write_text(json.dumps(world))
    commands = folder / "commands"
    commands.write_text(commands.read_text().replace("verdict fail", f"verdict {verdict}"))
    root = tmp_path / "root"
    root.mkdir()
    return tell(folder, root)


@pytest.mark.parametrize("reason", REASONS.values(), ids=REASONS)
def test_drill_fails_and_reverts_its_fault_when_maas_stops_responding(
    reason: str, tmp_path: Path
) -> None:
    story = told(tmp_path, reason, MID_DRILL, FOR_EVER, "fail")
    assert "verdict=fail name=maas-answers" in story
    assert f"maas/version after: {reason}" in story
    assert "fault.closed how=reverted" in story


@pytest.mark.parametrize("reason", REASONS.values(), ids=REASONS)
def test_drill_is_refused_while_maas_does_not_answer(reason: str, tmp_path: Path) -> None:
    harness = Harness(
        tmp_path,
        SimulatedSiteState(
            shared_site(), SimulatedFailures(maas_refuses={reason: (0.0, FOR_EVER)})
        ),
    )
    with pytest.raises(Refusal, match=re.escape(reason)):
        harness.run(fault_of("service-restart"))
    assert not harness.world.bitten


def test_drill_is_refused_while_maas_reports_dhcpd_as_dead(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    dead = WELL.model_copy(update={"racks": seen((rack("dead"),))})
    monkeypatch.setattr("blackstart.practice.simulation.snapshot.QUIET_MAAS", dead)
    with pytest.raises(Refusal, match="MAAS reports dhcpd on maas as dead"):
        Harness(tmp_path, SimulatedSiteState(shared_site())).run(fault_of("service-restart"))


def test_drill_passes_when_maas_recovers_in_time(tmp_path: Path) -> None:
    story = told(tmp_path, REASONS["503"], MID_DRILL, MID_DRILL + 4, "pass")
    assert "nothing-else-changed x1" in story


@pytest.mark.parametrize("reason", REASONS.values(), ids=REASONS)
@pytest.mark.parametrize("begins", [6.2, MID_DRILL], ids=["at the import", "while it imports"])
def test_image_import_fault_is_reverted_even_when_maas_stops_answering(
    reason: str, begins: float, tmp_path: Path
) -> None:
    folder = Path(shutil.copytree(CASES / "image-sync", tmp_path / "case"))
    (folder / "world.yaml").write_text(json.dumps({"maas_refuses": {reason: [begins, FOR_EVER]}}))
    commands = folder / "commands"
    verdict = "fail" if begins == MID_DRILL else "unproven"  # the import never began
    commands.write_text(commands.read_text().replace("verdict pass", f"verdict {verdict}"))
    root = tmp_path / "root"
    root.mkdir()
    story = tell(folder, root)
    said = f"maas/version after: {reason}" if begins == MID_DRILL else f"Rejected: {reason}"
    assert said in story
    assert "memory use of dns1 has not grown for 30 s" in story
    assert "fault.closed how=reverted" in story


@pytest.mark.parametrize("reason", REASONS.values(), ids=REASONS)
def test_image_import_is_not_started_when_maas_does_not_answer(reason: str, tmp_path: Path) -> None:
    harness = Harness(
        tmp_path,
        SimulatedSiteState(
            shared_site(), SimulatedFailures(maas_refuses={reason: (0.0, FOR_EVER)})
        ),
    )
    with pytest.raises(DriverError, match=re.escape(reason)):
        harness.run(fault_of("image-sync"))
    assert "import" not in harness.world.bitten
    assert not harness.open()
    assert harness.verdict() == "unproven"
