"""Run ``tests/release.py`` with the real tox, on a project with three small stages."""

import re
import subprocess
import sys

import pytest

from tests.support.paths import TESTS

pytestmark = pytest.mark.extended

TOX_INI = """\
[testenv:{first,second,third}]
labels = release
package = skip
allowlist_externals = sh
commands = sh -c 'echo $0 >>build/runs; [ ! -e build/$0.sh ] || . build/$0.sh' {env_name}
"""
ALL = ["first", "second", "third"]


@pytest.fixture
def project(tmp_path, monkeypatch):
    monkeypatch.delenv("TOX_WORK_DIR", raising=False)
    (tmp_path / "tox.ini").write_text(TOX_INI)
    (tmp_path / ".gitignore").write_text("build/\n.tox/\n.venv\n")
    (tmp_path / "build").mkdir()
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    commit(tmp_path)
    return tmp_path


def commit(project):
    author = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
    for arguments in (["add", "."], [*author, "commit", "--quiet", "--allow-empty", "-m", "Test"]):
        subprocess.run(["git", *arguments], cwd=project, check=True)


def run_check(project, *arguments):
    """Return the exit code, the stages that ran, and the table's result for each stage."""
    runs = project / "build/runs"
    runs.write_text("")
    command = [sys.executable, TESTS / "release.py", *arguments]
    process = subprocess.run(
        command, cwd=project, stdout=subprocess.PIPE, text=True, timeout=240, check=False
    )
    table = re.findall(rf"(?m)^(?:{'|'.join(ALL)})  +(.+?)(?: +\d+m\d\ds)?$", process.stdout)
    return process.returncode, runs.read_text().split(), table


def test_failed_stage_stops_no_other_and_only_it_is_repeated(project):
    planted = project / "build/second.sh"
    planted.write_text("exit 1")

    assert run_check(project) == (1, ALL, ["passed", "failed", "passed"])
    assert run_check(project) == (1, ["second"], ["passed", "failed", "passed"])
    planted.unlink()
    assert run_check(project) == (0, ["second"], ["passed"] * 3)
    assert run_check(project) == (0, [], ["passed"] * 3)


def test_result_counts_only_for_the_source_that_was_tested(project):
    assert run_check(project, "first") == (0, ["first"], ["passed", "not run", "not run"])

    for change in (project / "untracked").touch, lambda: commit(project):
        change()
        assert run_check(project, "--status") == (1, [], ["not run"] * 3)


def test_change_of_the_source_during_a_stage_ends_the_run(project):
    (project / "build/first.sh").write_text("echo >>tox.ini")

    assert run_check(project) == (1, ["first"], ["source changed", "not run", "not run"])


def test_unknown_stage_is_a_usage_error(project):
    assert run_check(project, "fourth") == (2, [], [])
