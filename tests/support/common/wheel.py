"""The wheel, installed into an environment of its own, as a new user has it.

No registry is asked: everything else is that of the environment in which the tests run.
"""

import os
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path
from typing import Literal

from tests.support.paths import ROOT

BUILD = "import sys; from hatchling import build; print(getattr(build, sys.argv[1])(sys.argv[2]))"
BOUND_S = 280.0
OURS = ("PYTHONPATH", "PYTHONHOME", "PYTEST_", "VIRTUAL_ENV")


def environment() -> dict[str, str]:
    """This process's environment, without what would lead to the checkout."""
    return {name: value for name, value in os.environ.items() if not name.startswith(OURS)}


def build(kind: Literal["wheel", "sdist"], source: Path, folder: Path) -> Path:
    """Build the package from its source, as pip does; the file in ``folder``."""
    command = [sys.executable, "-c", BUILD, f"build_{kind}", str(folder)]
    return folder / _run(command, source, dict(os.environ)).split()[-1]


def installed(folder: Path) -> Path:
    """Build the wheel and install it below ``folder``; the directory of its commands."""
    built = build("wheel", ROOT, folder)
    home = folder / "venv"
    venv.create(home, symlinks=True)
    paths = sysconfig.get_paths("venv", {"base": str(home), "platbase": str(home)})
    # Its own packages come first, so that blackstart is that of the wheel.
    others = dict.fromkeys(sysconfig.get_path(name) for name in ("purelib", "platlib"))
    Path(paths["purelib"], "others.pth").write_text("".join(f"{path}\n" for path in others))
    scripts = Path(paths["scripts"])
    install = [
        "-m",
        "pip",
        "install",
        "--isolated",
        "--no-index",
        "--no-deps",
        "--no-compile",
        "--ignore-installed",
    ]
    _run([str(scripts / "python"), *install, str(built)], folder)
    return scripts


def _run(command: list[str], where: Path, given: dict[str, str] | None = None) -> str:
    done = subprocess.run(
        command,
        cwd=where,
        env=given or environment(),
        capture_output=True,
        text=True,
        timeout=BOUND_S,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
