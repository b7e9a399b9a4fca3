"""The computer of the tutorial, on a network of its own, and without an ssh server."""

import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from blackstart.drivers.base import CommandResult
from tests.programs import cache
from tests.support.machines.drill_host import TIMEOUT_S, UNITS_ON_DISK, shell
from tests.support.machines.machine import WRITABLE_ETC, Machine, machine
from tests.support.machines.running_site import run_ip
from tests.support.paths import ROOT

ADDRESS = "192.0.2.10"
HOME = "/var/home"
SETUP = f"""\
set -e
hostname nas
rm -f /etc/hostname /etc/hosts /etc/resolv.conf
echo nas >/etc/hostname
printf '127.0.0.1 localhost\\n{ADDRESS} nas\\n' >/etc/hosts
touch /etc/resolv.conf
systemctl set-default multi-user.target
systemctl start multi-user.target
"""
OFFLINE_PIP = {"PIP_CONFIG_FILE": os.devnull, "PIP_NO_INDEX": "1", "PIP_NO_BUILD_ISOLATION": "0"}
"""pip inverts the last variable: 0 turns build isolation off."""
SESSION = """\
. /run/session
trap '{ export -p; printf "cd %q\\n" "$PWD"; } >/run/session' EXIT
exec 2>&1
"""


@dataclass(frozen=True)
class TutorialSite:
    host: Machine

    def run(self, commands: str) -> CommandResult:
        """Run commands in the directory and environment that the last left."""
        script = shlex.quote(SESSION + commands)
        return self.host.run("nas", f"bash -c {script}", timeout_s=TIMEOUT_S)


@contextmanager
def tutorial_site(
    directory: Path, source: Path = ROOT, network: Path | None = None
) -> Iterator[TutorialSite]:
    """Boot the computer, on its own network or in ``network``. Its shell starts in a clone."""
    disk = directory / "nas"
    home = disk / HOME.lstrip("/")
    home.mkdir(parents=True)
    (disk / "before-boot").write_text(WRITABLE_ETC + UNITS_ON_DISK)
    _copy_tracked_files(source, home / "blackstart")
    programs = [str(cache())] if cache().is_dir() else []
    with machine(disk, *programs, *_provide_dependencies(home), network=network) as host:
        if network is None:
            links = (f"link set {name} up" for name in ("lo", "eth0", "switch"))
            nic = ("link add eth0 type veth peer switch", f"address add {ADDRESS}/24 dev eth0")
            run_ip(host.own_network, *nic, *links)
        host.unit("multi-user.target", "[Unit]")
        shell(host, SETUP)
        _log_in(host)
        yield TutorialSite(host)


def _copy_tracked_files(source: Path, target: Path) -> None:
    command = ["git", "ls-files", "--", ":!tests"]
    for name in subprocess.check_output(command, cwd=source, text=True, timeout=60).splitlines():
        if (source / name).exists():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source / name, target / name, follow_symlinks=False)


def _provide_dependencies(home: Path) -> list[str]:
    """Link this environment's packages and Allure into ``home``, since no registry is reachable.

    Return the directories that the host must mount.
    """
    packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(home / ".blackstart")}))
    packages.mkdir(parents=True)
    (packages / "dependencies.pth").write_text("dependencies\n")
    (packages / "dependencies").mkdir()
    for entry in Path(sysconfig.get_path("purelib")).iterdir():
        if entry.name.partition("-")[0] not in {"pip", "blackstart"}:
            (packages / "dependencies" / entry.name).symlink_to(entry)
    (home / ".cache/blackstart").mkdir(parents=True)
    allure = [path for path in cache().parents[1].glob("allure-*") if path.is_dir()]
    for version in allure:
        (home / ".cache/blackstart" / version.name).symlink_to(version)
    return [sys.base_prefix, sys.prefix, *map(str, allure)]


def _log_in(host: Machine) -> None:
    path = f"{sys.base_prefix}/bin:/usr/sbin:/usr/bin:{cache()}/bin"
    variables = {"HOME": HOME, "USER": "root", "LANG": "C.UTF-8", "PATH": path, **OFFLINE_PIP}
    exports = shlex.join(f"{name}={value}" for name, value in variables.items())
    session = shlex.quote(f"export {exports}; cd ~/blackstart")
    shell(host, f"sed -i 's|:/root:|:{HOME}:|' /etc/passwd && echo {session} >/run/session")
