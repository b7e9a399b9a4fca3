"""What takes long is done once: Allure's installation, and a real pytest session that told it."""

import fcntl
import os
from pathlib import Path

import pytest

from blackstart.reports.drill import allure_program, files
from blackstart.reports.drill.allure_program import ReportGenerationError
from tests.unit.reports import live_session


@pytest.fixture(scope="session")
def allure() -> None:
    """Allure, installed as a user's first report does it."""
    cache = allure_program.cache_directory()
    try:
        there = allure_program.allure_cli_path(cache).exists()
        allure_program.ensure_allure_installed(allure_program.find_node(with_npm=not there), cache)
    except ReportGenerationError as error:
        pytest.skip(str(error))


@pytest.fixture
def without_pictures(monkeypatch: pytest.MonkeyPatch) -> None:
    """They take a second for each drill, and have tests of their own."""
    monkeypatch.setattr(files, "_draw_charts", lambda *_: None)


@pytest.fixture(scope="session")
def live_results(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """``reports/results`` of that session; not to be written to.

    The first worker that needs it runs it for all: their own directories are in the same one.
    """
    base = tmp_path_factory.getbasetemp()
    shared = (base.parent if "PYTEST_XDIST_WORKER" in os.environ else base) / "live-session"
    shared.mkdir(exist_ok=True)
    with (shared / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        found = shared / "found"
        if not found.exists():
            (shared / "home").mkdir()
            found.write_text(str(live_session.run(shared / "home")))
        return Path(found.read_text())
