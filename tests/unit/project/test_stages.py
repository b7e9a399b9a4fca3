"""Check that CI or a stage of the release check runs every test file."""

import re
from configparser import ConfigParser

import pytest

from tests import suites
from tests.support.paths import ROOT, TESTS

TOX = ConfigParser(interpolation=None)
TOX.read(ROOT / "tox.ini")
CI_SCRIPT = (ROOT / ".ci/run").read_text()
STAGES = [name for name in TOX if TOX[name].get("base") == "stage, testenv"]
CI_ENVIRONMENTS = [f"testenv:{name}" for name in ("test", "extended")]
"""The other environments in CI run only tests that a stage repeats."""


def expand(text):
    """Replace tox's references to other sections, and join continued lines."""
    text = re.sub(r"\{\[([\w:-]+)\](\w+)\}", lambda match: expand(TOX[match[1]][match[2]]), text)
    return text.replace("\\\n", " ")


def files_run_by(command):
    """Return the files whose tests a pytest command runs, with the other suites' commands."""
    paths = [str(ROOT / word) for word in command.split() if re.fullmatch(r"tests(/\S+)?", word)]
    files = suites.files_in(paths)
    if "--suite=integration" in command:
        # A file that is not marked as a whole may have tests that this suite omits.
        return {file for file in files if suites.is_integration_module(file)}
    return set(files)


def files_run_in(sections):
    commands = (line for name in sections for line in expand(TOX[name]["commands"]).splitlines())
    return {file for command in commands if "pytest" in command for file in files_run_by(command)}


def unstaged_files(sections):
    files = set(TESTS.rglob("test_*.py")) - files_run_in(sections)
    return sorted(str(file.relative_to(ROOT)) for file in files)


def test_every_test_file_belongs_to_ci_or_a_release_stage():
    assert unstaged_files([*CI_ENVIRONMENTS, *STAGES]) == [], "add these to tox.ini"


def test_file_is_unstaged_without_its_stage():
    stages = [name for name in STAGES if name != "testenv:release-rack-kills"]

    assert unstaged_files([*CI_ENVIRONMENTS, *stages]) == ["tests/rack/test_kill_sweep.py"]


def test_each_rack_file_is_in_one_stage():
    files = [file for stage in STAGES for file in files_run_in([stage])]

    assert sorted(file for file in files if file.parent == TESTS / "rack") == sorted(
        TESTS.glob("rack/test_*.py")
    )


def test_integration_suite_does_not_count_for_an_unmarked_file():
    files = files_run_by("pytest --suite=integration tests")

    assert TESTS / "machine/test_tutorial.py" in files
    assert TESTS / "rack/test_nas_outage.py" not in files


def test_every_stage_has_the_label():
    assert TOX["stage"]["labels"] == "release"
    assert [name for name in TOX if name.startswith("testenv:release-")] == STAGES


@pytest.mark.parametrize("step", ["-e lint,docs", '"$test_command -- ', "-e extended"])
def test_ci_runs_its_cheap_checks_before_the_virtual_machines(step):
    assert CI_SCRIPT.index(step) < CI_SCRIPT.index("tox -e demo -- --only")
