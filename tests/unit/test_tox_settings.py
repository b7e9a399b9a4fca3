"""The README's commands work in any order, and the test settings name the right files."""

from __future__ import annotations

import re
import subprocess
from configparser import ConfigParser
from pathlib import Path

import pytest

from tests import preloaded, suites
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


def test_ci_runs_both_suites_before_the_demo() -> None:
    settings = ConfigParser(interpolation=None)
    settings.read(ROOT / "tox.ini")
    assert "--suite=fast" in settings["testenv:test"]["commands"]
    assert "--suite=integration" in settings["testenv:integration"]["commands"]
    first = (ROOT / ".ci/run").read_text().partition('bash -euxc "$twin"')[0]
    for name in ("test", "integration"):
        assert f'bash -euxc "${name}"' in first
        assert f" .venv/bin/tox -e {name}\n" in (ROOT / "README.md").read_text()


@pytest.mark.parametrize("entry", suites.INTEGRATION)
def test_each_listed_integration_test_exists(entry: str) -> None:
    path, _, name = entry.partition("::")
    assert (ROOT / path).exists()
    if name:
        assert re.search(rf"^(def|class) {name}\b", (ROOT / path).read_text(), re.MULTILINE)


def collected(*options: str) -> set[str]:
    """Return the test IDs that pytest selects from a fast, a mixed and an integration file."""
    names = ("test_pace", "test_installation", "drivers/test_ipmi")
    words = ["--collect-only", "-q", "-pno:hypothesispytest", "-pno:cacheprovider", *options]
    words += [f"tests/unit/{name}.py" for name in names]
    command = [preloaded.executable(), "-m", "pytest", *words]
    output = subprocess.check_output(command, cwd=ROOT, text=True, timeout=240)
    return {line for line in output.splitlines() if "::" in line}


def test_each_test_is_in_exactly_one_suite() -> None:
    fast, integration = collected("--suite=fast"), collected("--suite=integration")
    assert fast | integration == collected()
    assert not fast & integration
    assert {Path(it.partition("::")[0]).stem for it in fast} == {"test_pace", "test_installation"}
    assert len([it for it in integration if "test_installation" in it]) == 1
