"""The commands of docs/how-to/install.md, run with the real uv and pipx.

They download packages, so they run only if ``BLACKSTART_TEST_INSTALL`` is set.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.common import wheel

pytestmark = pytest.mark.release

EXAMPLE_URL = "https://git.example.org/blackstart"
COMMANDS = re.findall(
    r"^    ((?:uv tool|pipx) install .*)",
    (wheel.ROOT / "docs/how-to/install.md").read_text(),
    re.MULTILINE,
)
IDS = [f"{it.split()[0]}-{'git' if EXAMPLE_URL in it else 'clone'}" for it in COMMANDS]


def test_the_manual_has_both_installers_with_both_sources():
    assert sorted(IDS) == ["pipx-clone", "pipx-git", "uv-clone", "uv-git"]
    assert COMMANDS[IDS.index("uv-clone")] in (wheel.ROOT / "README.md").read_text()


@pytest.mark.timeout(900)
@pytest.mark.skipif(
    not os.environ.get("BLACKSTART_TEST_INSTALL"),
    reason="downloads packages: set BLACKSTART_TEST_INSTALL=1",
)
@pytest.mark.parametrize("command", COMMANDS, ids=IDS)
def test_the_installed_command_verifies_a_host_without_the_source(command: str, tmp_path: Path):
    if shutil.which(installer := command.partition(" ")[0]) is None:
        pytest.skip(f"needs {installer}: pip install {installer}")
    clone, programs, work = tmp_path / "clone", tmp_path / "bin", tmp_path / "work"
    environment = wheel.environment() | {
        "BLACKSTART_NO_STATE": "1",
        "UV_TOOL_DIR": str(tmp_path / "tools"),
        "UV_TOOL_BIN_DIR": str(programs),
        "UV_PYTHON": sys.executable,
        "UV_PYTHON_DOWNLOADS": "never",
        "PIPX_HOME": str(tmp_path / "tools"),
        "PIPX_BIN_DIR": str(programs),
        "PIPX_MAN_DIR": str(tmp_path / "man"),
    }

    def run(arguments, directory, codes=(0,)):
        done = subprocess.run(
            arguments, cwd=directory, env=environment, capture_output=True, text=True, check=False
        )
        assert done.returncode in codes, done.stdout + done.stderr
        return done.stdout

    run(["git", "clone", "--quiet", wheel.ROOT, clone], tmp_path)
    work.mkdir()
    arguments = shlex.split(command.replace(EXAMPLE_URL, clone.as_uri()))
    directory = work if EXAMPLE_URL in command else clone
    run(arguments, directory)
    interpreter = (programs / "blackstart").resolve().with_name("python")
    if installer == "uv":
        # A failed upgrade keeps the interpreter that timers name, and so does the next one.
        run([*arguments, "--with", "./missing.whl"], directory, (1, 2))
        run([interpreter, "-m", "blackstart", "--version"], work)
        run(arguments, directory)
    shutil.rmtree(clone)

    run([programs / "blackstart", "verify", "localhost", "--json=decision.json"], work, (0, 1, 3))
    findings = json.loads((work / "decision.json").read_text())["findings"]
    assert any(it["verdict"] == "pass" and "not_applicable" not in it for it in findings)
    extra = "paho.mqtt" if "mqtt" in command else "matplotlib"
    script = f"import apprise, {extra}, blackstart.cli.watch as watch; print(watch.__file__)"
    assert run([interpreter, "-c", script], work).startswith(str(tmp_path / "tools"))
