"""The README's commands work in any order, and the test settings name the right files."""

from __future__ import annotations

from configparser import ConfigParser
from pathlib import Path

from tests.conftest import LONG

ROOT = Path(__file__).parents[2]


def test_tox_leaves_no_file_where_the_readme_creates_its_environment() -> None:
    settings = ConfigParser(interpolation=None)
    settings.read(ROOT / "tox.ini")
    assert settings.getboolean("tox", "venv_redirect") is False


def test_ci_runs_the_rack_support_tests_that_the_main_command_leaves_out() -> None:
    settings = ConfigParser(interpolation=None)
    settings.read(ROOT / "tox.ini")
    assert "tests/rack_support" not in settings["testenv:test"]["commands"]
    assert "tests/rack_support" in settings["testenv:rack-support"]["commands"]
    assert "tox -qe rack-support" in (ROOT / ".ci/run").read_text()


def test_the_files_that_are_scheduled_first_exist() -> None:
    assert [name for name in LONG if not (ROOT / name).is_file()] == []
