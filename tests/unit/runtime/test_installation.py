"""The commands that blackstart names for installing what is missing: they work as printed."""

import json
import re
import subprocess
import sys
import tomllib
import venv
from itertools import chain
from pathlib import Path
from typing import Any
from zipfile import ZipFile

import pytest

from blackstart.runtime import installation
from blackstart.runtime.installation import REQUIREMENTS, install_command, portable_requirement
from tests.support.common import wheel
from tests.support.paths import ROOT

COMMIT = "3f2a0c8d1e5b4a69788796a5b4c3d2e1f0a9b8c7"
ASK = (
    "from blackstart.runtime.installation import install_command;"
    "print(install_command('missing>=1'))"
)


def test_requirements_are_those_of_the_package() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    declared = {*project["dependencies"], *chain(*project["optional-dependencies"].values())}
    assert set(REQUIREMENTS.values()) <= declared


def wheel_of(name: str, folder: Path) -> None:
    """A package with one empty module, as a wheel."""
    with ZipFile(folder / f"{name}-1-py3-none-any.whl", "w") as made:
        about = f"{name}-1.dist-info"
        made.writestr(f"{name}.py", "")
        made.writestr(f"{about}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
        tag = "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
        made.writestr(f"{about}/WHEEL", tag)
        made.writestr(f"{about}/RECORD", "")


@pytest.mark.integration
def test_the_printed_command_installs_with_pip_and_without(tmp_path: Path) -> None:
    wheel_of("missing", tmp_path)
    home = tmp_path / "an environment; of one's own"
    venv.create(home, symlinks=True, with_pip=False)
    python = str(home / "bin/python")
    given = wheel.environment() | {"PYTHONPATH": str(ROOT), "PATH": "/usr/bin:/bin"}
    given |= {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path), "PIP_CONFIG_FILE": "/dev/null"}

    def run(*words: str) -> str:
        done = subprocess.run(
            words, cwd=tmp_path, env=given, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    without = run(python, "-c", ASK)
    assert "-m ensurepip" in without
    run("sh", "-c", without)
    run(python, "-c", "import missing")
    run(python, "-m", "pip", "uninstall", "--yes", "missing")
    with_pip = run(python, "-c", ASK)
    assert "ensurepip" not in with_pip
    run("sh", "-c", with_pip)
    run(python, "-c", "import missing")


def test_uv_installs_where_it_made_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(installation, "find_spec", lambda _: None)
    monkeypatch.setattr(installation.shutil, "which", lambda name: f"/usr/bin/{name}")
    assert install_command("a>=1") == f"uv pip install --python {sys.executable} 'a>=1'"


@pytest.fixture
def recorded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """Installs a blackstart of which only this record exists, in front of the real one."""

    def record(origin: dict[str, Any] | None) -> None:
        about = tmp_path / "blackstart-0.1.0.dist-info"
        about.mkdir()
        (about / "METADATA").write_text("Metadata-Version: 2.1\nName: blackstart\nVersion: 0.1.0\n")
        if origin is not None:
            (about / "direct_url.json").write_text(json.dumps(origin))
        monkeypatch.syspath_prepend(str(tmp_path))

    return record


def test_outside_an_environment_pip_is_told_so(
    recorded: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    recorded(None)
    monkeypatch.setattr(sys, "prefix", sys.base_prefix)
    monkeypatch.setattr(installation.site, "getusersitepackages", lambda: str(tmp_path))
    monkeypatch.setattr(installation.sysconfig, "get_path", lambda _: str(tmp_path))
    assert install_command("a").endswith(" -m pip install --user a")
    (tmp_path / "EXTERNALLY-MANAGED").touch()
    assert install_command("a").endswith(" -m pip install --user --break-system-packages a")


GIT = {"vcs": "git", "commit_id": COMMIT}


@pytest.mark.parametrize(
    ("origin", "found"),
    [
        (
            {"url": "https://git.example.org/ops/blackstart.git", "vcs_info": GIT},
            f"blackstart[report] @ git+https://git.example.org/ops/blackstart.git@{COMMIT}",
        ),
        (
            {"url": "https://token:x@git.example.org:8443/b", "vcs_info": GIT},
            f"blackstart[report] @ git+https://git.example.org:8443/b@{COMMIT}",
        ),
        (
            {"url": "ssh://git@git.example.org/b", "vcs_info": GIT, "subdirectory": "tools/b"},
            f"blackstart[report] @ git+ssh://git@git.example.org/b@{COMMIT}#subdirectory=tools/b",
        ),
        (
            {"url": "https://files.example.org/blackstart-0.1.0.whl", "archive_info": {}},
            "blackstart[report] @ https://files.example.org/blackstart-0.1.0.whl",
        ),
        ({"url": "file:///srv/blackstart", "vcs_info": GIT}, None),
        ({"url": "file:///srv/blackstart", "dir_info": {"editable": True}}, None),
        ({"url": "file:///srv/blackstart-0.1.0.whl", "archive_info": {}}, None),
        (None, None),
    ],
    ids=["git", "login", "ssh", "archive", "git-here", "editable", "wheel-here", "by-name"],
)
def test_another_computer_installs_what_this_one_has(
    recorded: Any, origin: dict[str, Any] | None, found: str | None
) -> None:
    recorded(origin)
    assert portable_requirement("report") == found


def test_local_source_is_used_only_if_allowed(recorded: Any) -> None:
    recorded({"url": "file:///srv/blackstart", "dir_info": {}})
    assert portable_requirement(allow_local=True) == "blackstart @ file:///srv/blackstart"
    assert portable_requirement() is None


OTHERS = {"CHANGELOG.md"}
BY_NAME = re.compile(
    r"""install(?: [^\s`#]+)*? ['"]?blackstart(?:\[[\w,]+\])?['"]?(?! @)(?![\w./\[-])"""
)


def test_a_name_alone_would_be_seen() -> None:
    assert BY_NAME.search("pip install -q 'blackstart[rack,report]'")
    assert BY_NAME.search("run `pipx install blackstart`")
    assert not BY_NAME.search("pip install 'blackstart[report] @ git+https://example.org/b'")
    assert not BY_NAME.search("pip install 'apprise>=1.9'` in blackstart's environment")


def test_nobody_is_told_to_install_blackstart_by_its_name() -> None:
    """A registry may have other people's code under that name."""
    listed = subprocess.run(
        ["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True
    )
    files = [ROOT / name for name in listed.stdout.splitlines() if name != "CHANGELOG.md"]
    told = [
        f"{file.relative_to(ROOT)}: {found[0]}"
        for file in files
        if file.is_file() and file != Path(__file__)
        for found in BY_NAME.finditer(file.read_text(errors="replace"))
    ]
    assert not told
