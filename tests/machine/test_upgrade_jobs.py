"""The scripts of an upgrade under a real systemd, with this computer's apt and dpkg.

The machine stands for the copy. It has a /var of its own, and all that is installed lies there.
"""

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.drivers.time import SystemClock, wait_for
from blackstart.predict.upgrades.installed import InstalledPackages
from blackstart.predict.upgrades.job_log import UpgradeLogSummary
from blackstart.predict.upgrades.jobs import SHELL
from tests.support.machines.machine import Machine, machine

pytestmark = pytest.mark.integration

PLACE = "/var/cache/apt/archives/blackstart-upgrade"
EMPTY = f"""\
mkdir -p /var/lib/dpkg/updates /var/lib/dpkg/info /var/lib/apt/lists/partial /var/log/apt {PLACE}
: >/var/lib/dpkg/status; echo 'Dir::Etc::parts "/var/log/apt";' >/var/apt.conf"""
"""Without the hooks that this computer's apt has."""
CONTROL = "Package: app\nVersion: 1:2\nArchitecture: all\nMaintainer: tests\nDescription: a test\n"


@pytest.fixture
def copy(tmp_path: Path) -> Iterator[Machine]:
    if shutil.which("apt-get") is None:
        pytest.skip("it needs apt")
    with machine(tmp_path / "disk") as booted:
        assert booted.run("copy", EMPTY, timeout_s=60).ok
        yield booted


def run(copy: Machine, part: str, arguments: str = "") -> str:
    done = copy.run("copy", f"set -- {arguments}\n{SHELL('prologue')}{SHELL(part)}", timeout_s=60)
    assert done.ok, done.stderr
    return done.stdout


def installed(copy: Machine, postinst: str) -> tuple[str, UpgradeLogSummary]:
    """The state of the job once it has ended or reads, and what it said."""
    tree, place = copy.disk.with_name("app"), copy.disk / PLACE.lstrip("/")
    files = {
        "DEBIAN/control": CONTROL,
        "DEBIAN/conffiles": "/var/app.conf\n",
        "DEBIAN/postinst": f"#!/bin/sh\n{postinst}\n",
        "var/app.conf": "new\n",
    }
    for name, text in files.items():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        (tree / name).write_text(text)
    for path in tree.rglob("*"):
        path.chmod(0o755)
    build = ["dpkg-deb", "-Znone", "--build", tree, place / "app_1%3a2_all.deb"]
    subprocess.run(build, check=True, capture_output=True, timeout=60)
    job = "export APT_CONFIG=/var/apt.conf\n" + SHELL("apt", WANTED="./app_1%3a2_all.deb")
    (place / "job.sh").write_text(job)
    for _ in range(2):  # the answer to the first may get lost
        run(copy, "start", f"packages {PLACE}")

    def decided() -> str | None:
        state = run(copy, "poll", "packages").strip()
        return None if state.startswith("running") else state

    state = wait_for(SystemClock(), decided, bound_s=300, poll_s=0.3)
    return state or "running", UpgradeLogSummary.read(run(copy, "report", "packages"))


def test_upgrade_keeps_an_edited_conffile_and_does_not_mistake_a_pipe_read_for_a_prompt(
    copy: Machine,
) -> None:
    (copy.disk / "var/app.conf").write_text("mine\n")
    state, log = installed(copy, "late=$(sleep 1)")
    assert (state, log.asked) == ("ended 0", ("replace /var/app.conf? Your version was kept",))
    assert (copy.disk / "var/app.conf").read_text() == "mine\n"
    assert InstalledPackages.read(run(copy, "packages")).versions == {"app:all": "1:2"}


def test_package_script_that_waits_for_input_is_detected_with_its_prompt(copy: Machine) -> None:
    if not copy.run(
        "copy", "cat /proc/1/syscall && grep -q '[a-z]' /proc/1/wchan", timeout_s=60
    ).ok:
        pytest.skip("this kernel does not show what a process waits for")
    state, log = installed(copy, "echo 'Go on?'; read answer")
    assert (state.split()[0], log.package, log.words) == ("reading", "app", "Go on?")
