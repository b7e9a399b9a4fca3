"""The README's commands work in any order."""

from __future__ import annotations

from configparser import ConfigParser
from pathlib import Path


def test_tox_leaves_no_file_where_the_readme_creates_its_environment() -> None:
    settings = ConfigParser(interpolation=None)
    settings.read(Path(__file__).parents[2] / "tox.ini")
    assert settings.getboolean("tox", "venv_redirect") is False
