"""Whatever is made of a simulated drill says so, wherever a verdict stands."""

import json
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.faults.reboot import reboot
from blackstart.errors import Unproven, UsageError
from blackstart.practice.simulation.drivers import simulated_site
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.allure_results import environment, write_result
from blackstart.reports.drill.directory import RecordedDrill, read_directory
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.summary import DrillSummary, summary_of
from blackstart.reports.evidence import pack as packing
from blackstart.reports.evidence.pack import pack, verify_pack
from blackstart.verify.automation.message import compose_drill_message
from tests.support.drills.command_line import run
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.paths import ROOT
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.extended


def drill(root: Path, *, simulated: bool) -> RecordedDrill:
    world = SimulatedSiteState(shared_site())
    harness = Harness(root, world, simulated_site(world) if simulated else site_of(world))
    assert harness.run(reboot("a1")) == "pass"
    write_files(harness.drills / "one", pictures=False)
    return read_directory(harness.drills / "one")


@pytest.fixture(scope="module")
def simulated(tmp_path_factory: pytest.TempPathFactory) -> RecordedDrill:
    return drill(tmp_path_factory.mktemp("simulated"), simulated=True)


def test_summary_json_has_the_simulated_flag_only_for_a_simulated_drill(
    simulated: RecordedDrill, tmp_path: Path
) -> None:
    told, real = (
        json.loads((it.directory / "summary.json").read_text())
        for it in (simulated, drill(tmp_path, simulated=False))
    )
    assert told["simulated"] is True
    assert told.keys() - real.keys() == {"simulated", "not_permitted"}


def test_notification_of_a_simulated_drill_says_simulated_in_title_and_body(
    simulated: RecordedDrill,
) -> None:
    said = compose_drill_message("lab", [simulated])
    assert "SIMULATED, proves nothing about the site" in said.title
    assert "PASS SIMULATED one" in said.body


def test_exporting_a_simulated_drill_as_an_evidence_archive_is_a_usage_error(
    simulated: RecordedDrill,
) -> None:
    with pytest.raises(UsageError, match="one is a simulated drill, so it is not evidence"):
        pack(simulated.directory, made_at="", made_by="")


def test_verifying_an_evidence_archive_of_a_simulated_drill_is_unproven(
    simulated: RecordedDrill, monkeypatch: pytest.MonkeyPatch
) -> None:
    def taken_for_real(recorded: RecordedDrill) -> DrillSummary:
        return summary_of(recorded).model_copy(update={"simulated": False})

    with monkeypatch.context() as patched:
        patched.setattr(packing, "summary_of", taken_for_real)
        made = pack(simulated.directory, made_at="", made_by="")
    with pytest.raises(Unproven, match="pack's drill was simulated"):
        verify_pack(made)


def test_allure_results_mark_a_simulated_drill_live_and_when_regenerated(tmp_path: Path) -> None:
    """Both are the same test to Allure, and another one than the real drill."""
    scenario = f"{ROOT}/scenarios/test_node_reboot.py::test_node_reboot[pve1]"
    site = f"--inventory={ROOT}/inventory/rack.yaml"
    ran = run(tmp_path, "pytest", "--simulated", site, scenario, "--rootdir=.", "--alluredir=live")
    assert ran.code == 0, ran.said
    (directory,) = ran.drills
    write_result(directory, tmp_path / "made")
    live, made = (_result(tmp_path / name) for name in ("live", "made"))
    for result in (live, made):
        assert result["name"] == "SIMULATED test_node_reboot[pve1]"
        assert {"name": "tag", "value": "simulated"} in result["labels"]
        assert "the real site was not tested" in result["descriptionHtml"]
    assert live["historyId"] == made["historyId"]
    summary = summary_of(read_directory(directory))
    assert environment([summary], {})["SIMULATED"] == "1 of 1 drills; the real site was not tested"


def _result(folder: Path) -> dict[str, Any]:
    (file,) = folder.glob("*-result.json")
    found: dict[str, Any] = json.loads(file.read_text())
    return found
