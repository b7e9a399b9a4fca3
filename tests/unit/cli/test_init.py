"""``blackstart init``: writes a project's files, and overwrites nothing."""

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner
from ruamel.yaml import YAML

from blackstart.cli import init as cli_init
from blackstart.cli.init import init
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import CONFTEST, inventory_text
from tests.support.paths import ROOT


def write(folder: Path) -> int:
    return CliRunner().invoke(init, [str(folder)]).exit_code


def test_init_never_overwrites_existing_files(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text("# mine\n")
    assert write(tmp_path) != 0
    assert [path.name for path in tmp_path.iterdir()] == ["conftest.py"]


def test_init_keeps_the_files_of_an_existing_repository(tmp_path):
    (tmp_path / "reports").mkdir()
    files = [tmp_path / name for name in ("tox.ini", ".gitignore", "reports/.gitignore")]
    for file in files:
        file.write_text("# mine\n")
    assert write(tmp_path) == 0
    assert {file.read_text() for file in files} == {"# mine\n"}


@pytest.mark.extended
@pytest.mark.parametrize("has_gitignore", [False, True])
def test_git_tracks_the_project_but_not_its_record(tmp_path, has_gitignore):
    if has_gitignore:
        (tmp_path / ".gitignore").touch()
    assert write(tmp_path) == 0
    (tmp_path / "reports/drill.log").touch()
    script = "git init -q && git add . && git ls-files"
    tracked = subprocess.check_output(["sh", "-c", script], cwd=tmp_path, text=True).split()
    assert {".blackstart-inventory", ".gitignore", "tox.ini", "inventory/site.yaml"} <= {*tracked}
    assert not [path for path in tracked if path.startswith("reports")]


@pytest.mark.extended
def test_example_check_written_by_init_passes_on_a_healthy_site(pytester: pytest.Pytester) -> None:
    assert write(pytester.path) == 0
    pytester.makeconftest(CONFTEST.format(lies=""))
    pytester.path.joinpath("lab.yaml").write_text(inventory_text())
    pytester.syspathinsert(ROOT)
    done = inline_pytest.run(pytester, "checks", "--inventory", "lab.yaml", "--shipped=none")
    done.assert_outcomes(passed=2)


def job(folder: Path) -> dict[str, Any]:
    """The nightly job, as a CI system reads it."""
    read: dict[str, Any] = YAML(typ="safe", pure=True).load(
        folder / ".github/workflows/checks.yaml"
    )
    return read


def test_ci_workflow_written_by_init_installs_the_same_blackstart_revision_as_is_running(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    known = "blackstart[report] @ git+https://git.example.org/ops/blackstart@3f2a0c8d"
    monkeypatch.setattr(cli_init, "portable_requirement", lambda *_, **__: known)
    done = CliRunner().invoke(init, [str(tmp_path)])
    assert job(tmp_path)["env"] == {"BLACKSTART": known}
    assert "nightly" not in done.output
    assert f"deps = {{env:BLACKSTART:{known}}}" in (tmp_path / "tox.ini").read_text()


def test_ci_workflow_written_by_init_fails_with_a_hint_when_the_install_source_is_unknown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cli_init, "portable_requirement", lambda *_, **__: None)
    done = CliRunner().invoke(init, [str(tmp_path)])
    assert "set BLACKSTART in .github/workflows/checks.yaml" in done.output
    whole = job(tmp_path)
    (install,) = (
        it["run"] for it in whole["jobs"]["verify"]["steps"] if "pip" in it.get("run", "")
    )
    given = {**os.environ, **whole["env"]}
    ended = subprocess.run(
        ["sh", "-e", "-c", install], cwd=tmp_path, env=given, capture_output=True, check=False
    )
    assert ended.returncode != 0
    assert b"set BLACKSTART in .github/workflows/checks.yaml" in ended.stderr
    assert not (tmp_path / ".venv").exists()
