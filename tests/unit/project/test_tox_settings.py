"""The README's commands work in any order, and the test settings name the right files."""

import os
import re
import subprocess
from configparser import ConfigParser
from pathlib import Path

import pytest

from tests import preloaded, suites
from tests.conftest import LONG
from tests.mutation import scope
from tests.support.paths import ROOT


def test_tox_leaves_no_file_where_the_readme_creates_its_environment() -> None:
    settings = ConfigParser(interpolation=None)
    settings.read(ROOT / "tox.ini")
    assert settings.getboolean("tox", "venv_redirect") is False


def test_fixes_are_not_repeated_in_the_integration_suite() -> None:
    assert suites.files_with_marker([str(ROOT / "tests/fixes")], "integration") == []


def test_files_with_special_scheduling_exist() -> None:
    assert [name for name in LONG if not (ROOT / name).is_file()] == []


def test_each_pattern_of_the_mutation_scope_matches_a_file() -> None:
    patterns = [f"blackstart/{pattern}" for area in scope.AREAS.values() for pattern in area]
    patterns += [f"tests/{pattern}" for pattern in scope.TESTS]
    assert [pattern for pattern in patterns if not any(ROOT.glob(pattern))] == []


@pytest.mark.parametrize("name", ["demo -- --quick", "test"])
def test_readme_has_the_commands_that_ci_runs(name: str) -> None:
    command = rf"^    python3 .* && \.venv/bin/tox -q?e {name}$"
    assert re.search(command, (ROOT / "README.md").read_text(), re.MULTILINE)


def test_machine_tests_are_integration_tests() -> None:
    files = suites.files_in([str(ROOT / "tests/machine")])
    assert [file.name for file in files if not suites.is_integration_module(file)] == []


def collected(*options: str) -> set[str]:
    """Return the test IDs that pytest selects from files of each suite and from mixed files."""
    names = ("test_pace", "runtime/test_installation", "drivers/test_ipmi")
    names += ("predict/graph/test_properties",)
    words = ["--collect-only", "-q", "-pno:hypothesispytest", "-pno:cacheprovider", *options]
    words += [f"tests/unit/{name}.py" for name in names]
    command = [preloaded.executable(), "-m", "pytest", *words]
    output = subprocess.check_output(command, cwd=ROOT, text=True, timeout=240)
    return {line for line in output.splitlines() if "::" in line}


@pytest.mark.extended
def test_each_test_is_in_exactly_one_suite() -> None:
    fast, integration = collected("--suite=fast"), collected("--suite=integration")
    extended = collected("--suite=extended")
    assert sorted([*fast, *extended, *integration]) == sorted(collected())
    assert {Path(it.partition("::")[0]).stem for it in fast} == {"test_pace", "test_installation"}
    assert len([it for it in integration if "test_installation" in it]) == 1


def test_each_worker_has_its_own_state_directory() -> None:
    """In a shared one, the open fault of one test makes ``verify`` NO-GO in another."""
    assert f"blackstart-state-{os.getpid()}-" in os.environ["BLACKSTART_STATE"]
