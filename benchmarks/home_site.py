"""A home site in namespaces: a Debian server with Docker, further nodes, and a controller."""

import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests import programs
from tests.support.machines.debian.host import DebianHost, debian_host
from tests.support.machines.drill_host import SETUP, SSH, UNITS_ON_DISK, WEBSITE, shell
from tests.support.machines.machine import WRITABLE_ETC, machine
from tests.support.machines.running_site import run_ip
from tests.support.machines.tutorial import HOME, TutorialSite, tutorial_site
from tests.support.paths import ROOT
from tests.support.servers.sshd import make_key

_IMAGE = """
echo '{"storage-driver": "vfs"}' >/etc/docker/daemon.json
systemctl restart docker
mkdir -p /srv/image/bin
cp /bin/busybox /srv/image/bin/
cp -r /srv/www /srv/image/
tar -C /srv/image -c . | docker import - web:1
"""
_INSTALL = (
    "python3 -m venv ~/.venv && . ~/.venv/bin/activate && pip install -q --no-index ~/wheels/*.whl"
)


@contextmanager
def docker_server(directory: Path) -> Iterator[DebianHost]:
    """Yield the server ``home``, which has an image of a web server and no containers."""
    programs.to_path()
    directory.mkdir()
    with debian_host(directory, ["docker.io", "docker-cli"]) as server:
        server.console(_IMAGE).check()
        yield server


def run_containers(server: DebianHost, count: int) -> None:
    """Replace the server's containers with this many web servers."""
    server.console("docker ps -aq | xargs -r docker rm -f").check()
    for number in range(count):
        options = f"--init --name web{number} --restart unless-stopped -p {8100 + number}:80"
        server.console(f"docker run -d {options} web:1 /bin/busybox httpd -f -h /www").check()


@contextmanager
def controller(directory: Path, server: DebianHost) -> Iterator[TutorialSite]:
    """Yield a computer with systemd and this checkout, which can log in to ``home``."""
    with tutorial_site(directory, network=server.client_network) as desk:
        shell(
            desk.host,
            f"""set -e
            hostname desk; echo desk >/etc/hostname
            printf '127.0.0.1 localhost\\n192.0.2.10 home\\n' >/etc/hosts
            umask 077; mkdir {HOME}/.ssh; cd {HOME}/.ssh
            echo {shlex.quote((server.home / "id_ed25519").read_text())} >id_ed25519
            echo {shlex.quote((server.home / "known_hosts").read_text())} >known_hosts""",
        )
        wheels = desk.host.disk / HOME.lstrip("/") / "wheels"
        pip = (sys.executable, "-m", "pip", "wheel", "-q", f"--wheel-dir={wheels}")
        subprocess.run([*pip, f"{ROOT}[report]"], check=True, timeout=900)
        installed = desk.run(_INSTALL)
        assert installed.ok, installed.stdout
        yield desk


@contextmanager
def further_nodes(
    directory: Path, count: int, server: DebianHost, desk: TutorialSite
) -> Iterator[list[str]]:
    """Yield the names of small hosts beside the server, each with systemd, sshd and a website."""
    names = [f"node{number}" for number in range(count)]
    with ExitStack() as stack:
        for number, name in enumerate(names):
            address, disk = f"192.0.2.{100 + number}", directory / name
            keys = disk / "var/lib/keys"
            keys.mkdir(parents=True)
            (keys / "id.pub").write_text((server.home / "id_ed25519.pub").read_text())
            host_key = make_key(keys / "host")
            (disk / "before-boot").write_text(WRITABLE_ETC + UNITS_ON_DISK)
            node = stack.enter_context(machine(disk, str(programs.cache())))
            install = ("[Install]", "WantedBy=all.target")
            node.unit("ssh.service", SSH.format(sshd=shutil.which("sshd")), *install)
            node.unit("website.service", WEBSITE.replace("127.0.0.9", address), *install)
            port = f"{directory.name}{number}"
            nic = f"link add eth0 type veth peer {port} netns {server.client_network}"
            links = ("link set lo up", "link set eth0 up")
            run_ip(node.own_network, nic, f"address add {address}/24 dev eth0", *links)
            run_ip(server.client_network, f"link set {port} master lan0 up")
            shell(node, f"{SETUP}hostname {name}; echo {number + 1:032x} >/etc/machine-id")
            shell(
                desk.host,
                f"""sed -i '/\\b{name}\\b/d' /etc/hosts {HOME}/.ssh/known_hosts
                echo {address} {name} >>/etc/hosts
                echo {address},{name} {host_key} >>{HOME}/.ssh/known_hosts""",
            )
        yield names
