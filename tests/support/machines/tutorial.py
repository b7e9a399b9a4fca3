"""The two computers of the tutorial, on a network of their own: a workstation and a host."""

from __future__ import annotations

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
from tests.support.machines.drill_host import SSH, TIMEOUT_S, UNITS_ON_DISK, shell
from tests.support.machines.machine import WRITABLE_ETC, Machine, machine
from tests.support.machines.running_site import run_ip
from tests.support.paths import ROOT
from tests.support.servers.sshd import SSHD, make_key

HOST_ADDRESS, WORKSTATION_ADDRESS = "192.0.2.10", "192.0.2.1"
HOME = "/var/home"
IDENTITY = """\
set -e
cat /proc/sys/kernel/random/uuid >/run/boot-id
mount --bind /run/boot-id /proc/sys/kernel/random/boot_id
hostname {name}
rm -f /etc/hostname /etc/hosts /etc/resolv.conf
echo {name} >/etc/hostname
printf '127.0.0.1 localhost\\n{host} nas\\n{workstation} workstation\\n' >/etc/hosts
touch /etc/resolv.conf
"""
HOST_SETUP = """\
set -e
id sshd || useradd -r sshd
usermod -p '*' root
systemctl set-default multi-user.target
systemctl enable ssh.service
systemctl start multi-user.target
until grep -q ':0016 0*:0000 0A' /proc/net/tcp; do sleep 0.1; done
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
    workstation: Machine
    host: Machine

    def run(self, commands: str) -> CommandResult:
        """Run commands on the workstation, in the directory and environment that the last left."""
        script = shlex.quote(SESSION + commands)
        return self.workstation.run("workstation", f"bash -c {script}", timeout_s=TIMEOUT_S)


@contextmanager
def tutorial_site(directory: Path, source: Path = ROOT) -> Iterator[TutorialSite]:
    """Boot both computers. The workstation's shell starts in a copy of ``source``."""
    host_disk, workstation_disk = directory / "nas", directory / "workstation"
    keys, home = host_disk / "var/lib/keys", workstation_disk / HOME.lstrip("/")
    keys.mkdir(parents=True)
    (home / ".ssh").mkdir(parents=True)
    (keys / "id.pub").write_text(make_key(home / ".ssh/id_ed25519"))
    (home / ".ssh/known_hosts").write_text(f"nas {make_key(keys / 'host')}\n")
    for disk in (host_disk, workstation_disk):
        (disk / "before-boot").write_text(WRITABLE_ETC + UNITS_ON_DISK)
    _copy_tracked_files(source, home / "blackstart")
    programs = [str(cache())] if cache().is_dir() else []
    with (
        machine(host_disk, *programs) as host,
        machine(workstation_disk, *programs, *_provide_dependencies(home)) as workstation,
    ):
        run_ip(
            host.own_network, f"link add eth0 type veth peer eth0 netns {workstation.own_network}"
        )
        _configure(host, "nas", HOST_ADDRESS)
        _configure(workstation, "workstation", WORKSTATION_ADDRESS)
        host.unit("multi-user.target", "[Unit]")
        host.unit("ssh.service", SSH.format(sshd=SSHD), "[Install]", "WantedBy=multi-user.target")
        shell(host, HOST_SETUP)
        _log_in(workstation)
        yield TutorialSite(workstation, host)


def _copy_tracked_files(source: Path, target: Path) -> None:
    command = ["git", "ls-files", "--", ":!tests"]
    for name in subprocess.check_output(command, cwd=source, text=True, timeout=60).splitlines():
        if (source / name).exists():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source / name, target / name, follow_symlinks=False)


def _provide_dependencies(home: Path) -> list[str]:
    """Link this environment's packages and Allure into ``home``, since no registry is reachable.

    Return the directories that the workstation must mount.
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


def _configure(computer: Machine, name: str, address: str) -> None:
    links = ("link set lo up", "link set eth0 up")
    run_ip(computer.own_network, f"address add {address}/24 dev eth0", *links)
    shell(computer, IDENTITY.format(name=name, host=HOST_ADDRESS, workstation=WORKSTATION_ADDRESS))


def _log_in(workstation: Machine) -> None:
    path = f"{sys.base_prefix}/bin:/usr/sbin:/usr/bin:{cache()}/bin"
    variables = {"HOME": HOME, "USER": "root", "LANG": "C.UTF-8", "PATH": path, **OFFLINE_PIP}
    exports = shlex.join(f"{name}={value}" for name, value in variables.items())
    session = shlex.quote(f"export {exports}; cd ~/blackstart")
    shell(workstation, f"sed -i 's|:/root:|:{HOME}:|' /etc/passwd && echo {session} >/run/session")
