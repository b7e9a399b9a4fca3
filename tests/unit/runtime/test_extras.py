"""What needs a missing package names the command that installs it; a drill goes on."""

import subprocess
import sys
from pathlib import Path

import pytest

from blackstart.runtime.installation import install_command

pytestmark = pytest.mark.integration

RACK = """
sys.modules["aiohttp"] = None
sys.argv = ["blackstart", "rack", "status"]
from blackstart.cli.main import main
main()
"""
PICTURES = """
sys.modules["matplotlib"] = None
from pathlib import Path
from types import SimpleNamespace
from blackstart.reports.drill.files import _draw_charts
_draw_charts(SimpleNamespace(directory=Path.cwd()), None)
"""


def run(program: str, where: Path) -> tuple[int, str]:
    words = [sys.executable, "-c", f"import sys{program}"]
    done = subprocess.run(
        words, cwd=where, capture_output=True, text=True, timeout=120, check=False
    )
    return done.returncode, done.stderr


def missing(package: str, version: str) -> str:
    command = install_command(f"{package}>={version}")
    return f"the optional package {package} is not installed; run: {command}\n"


def test_the_rack_without_its_server(tmp_path: Path) -> None:
    said = f"blackstart: {missing('aiohttp', '3.14.5')}"
    assert run(RACK, tmp_path) == (2, said)


def test_a_drill_without_pictures(tmp_path: Path) -> None:
    assert run(PICTURES, tmp_path) == (0, "")
    said = (tmp_path / "no-pictures.txt").read_text()
    assert said == missing("matplotlib", "3.11.2")


IPMI = """
sys.modules["pyghmi"] = None
from blackstart.cli.main import main
sys.argv = ["blackstart", "doctor", "--inventory", "site.yaml"]
main()
"""
SITE = """
site: lab
domain: lab.test
ssh: none
nodes:
  nas:
    address: 127.0.0.1
    role: nas
    ipmi: {address: 127.0.0.1, user: ops, password: env:BMC}
"""


def test_a_controller_that_speaks_ipmi(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("BMC", "correct-horse")
    (tmp_path / "site.yaml").write_text(SITE)
    code, said = run(IPMI, tmp_path)
    assert code == 2
    assert said.endswith(missing("pyghmi", "1.6.20"))


WITHOUT_RACK = """
sys.modules["blackstart.practice.rack"] = None
from click.testing import CliRunner
from blackstart.cli.main import COMMANDS, blackstart
for name in COMMANDS.keys() - {"rack"}:
    done = CliRunner().invoke(blackstart, [name, "--help"])
    assert done.exit_code == 0, (name, done.exception)
import pytest
words = ["--inventory", "site.yaml", "--plan", "-p", "no:cacheprovider", "own.py"]
sys.exit(pytest.main(words))
"""


def test_an_owners_site_does_without_the_rack(tmp_path: Path) -> None:
    (tmp_path / "site.yaml").write_text(SITE.partition("    ipmi:")[0])
    (tmp_path / "own.py").write_text("def test_site(site): assert site.inventory.site == 'lab'\n")
    assert run(WITHOUT_RACK, tmp_path) == (0, "")
