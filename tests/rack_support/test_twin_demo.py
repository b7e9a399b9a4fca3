"""The demo succeeds only if its twin reports the broken service with the cause."""

import json
import os

import pytest

from blackstart.practice.rack import host
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.phases import PhaseProgressDisplay
from blackstart.practice.rack.twin_demo import image, tour
from blackstart.practice.rack.twin_demo.tour import require_detection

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
def test_twin_demo_fails_unless_the_twin_reports_the_planted_defect(difference):
    other = DETECTED | difference
    require_detection([other, DETECTED])
    with pytest.raises(RackMachineError, match=r"did not report why photos\.service fails"):
        require_detection([other])


def test_demo_under_sudo_finds_its_disk_in_the_cache_of_the_caller(tmp_path, monkeypatch):
    built = image.image_location_in_cache(tmp_path / "caller/blackstart/rack")
    built.directory.mkdir(parents=True)
    (file := tmp_path / "environment").write_text(
        json.dumps({"XDG_CACHE_HOME": str(tmp_path / "caller")})
    )
    sudo = {"SUDO_UID": str(os.geteuid()), "SUDO_GID": "0", "SUDO_USER": "caller"}
    of_root = {"XDG_CACHE_HOME": str(tmp_path / "root"), host.ENVIRONMENT_FILE: str(file)}
    monkeypatch.setattr(os, "environ", sudo | of_root)
    monkeypatch.setattr(host, "require_root", lambda: pytest.fail("the disk is built again"))
    monkeypatch.setattr(tour.emulator, "find", lambda _: None)
    assert tour.prepare(PhaseProgressDisplay())[0] == built
