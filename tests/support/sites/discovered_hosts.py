"""Hosts behind a real sshd, for ``blackstart discover``."""

import json
import os
import pwd
import shlex
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.servers import sshd
from tests.support.sites.loopback_site import PLAYER
from tests.support.vendors.pve_recorded_cluster import Typed, typed

ME = pwd.getpwuid(os.getuid()).pw_name
ABSENT = "absent"


def card(*addresses: str, name: str = "eth0") -> str:
    """ip(8) of one card."""
    found = [{"local": it, "prefixlen": 24} for it in addresses]
    body = {"ifname": name, "flags": ["UP"], "operstate": "UP", "link_type": "ether"}
    return json.dumps(
        [{**body, "addr_info": found, "stats64": {"rx": {"errors": 0}, "tx": {"errors": 0}}}]
    )


def plain(name: str, *addresses: str, **more: str) -> dict[str, str]:
    """What a Debian host without any duty answers."""
    said = {
        "own_name": f"{name}\n192.0.2.1 STREAM {name}",
        "cards": card(*addresses),
        "mounted": "/dev/sda1 / ext4 rw 0 0",
        "files": "file /etc/resolv.conf\n1:search lab.test|",
        "docker": ABSENT,
        "container": "container ",
        "kinds": "",
        "power": "",
        "daemons": "",
        "neighbours": "",
        "automounts": "",
        "podman_projects": "",
        "listeners": "00000000:0016",
    }
    return {**said, **more}


@dataclass
class Site:
    """Hosts on loopback, which all have one key, and a file with their host keys."""

    home: Path
    ports: Mapping[str, int]
    key: Path

    def discover(self, *words: str, known: str = "known_hosts") -> Typed:
        access = ("--ssh-key", str(self.key), "--known-hosts", str(self.home / known))
        return typed("discover", *access, *words)

    def all(self, *words: str) -> Typed:
        """At every host."""
        hosts = (f"{ME}@{address}:{port}" for address, port in self.ports.items())
        return self.discover(*(word for host in hosts for word in ("--host", host)), *words)


@contextmanager
def site(home: Path, hosts: Mapping[str, Mapping[str, str] | str]) -> Iterator[Site]:
    """Each host by its address; a text is the command that answers in place of it."""
    with ExitStack() as stack:
        ports: dict[str, int] = {}
        known: list[str] = []
        allowed: list[str] = []
        for number, (address, said) in enumerate(hosts.items()):
            folder = home / f"host{number}"
            (folder / "said").mkdir(parents=True)
            run = said
            if not isinstance(said, str):
                for section, text in said.items():
                    (folder / "said" / section).write_text(text)
                run = shlex.join([sys.executable, "-S", str(PLAYER), str(folder / "said")])
            options = (f"ForceCommand {run}", f"ListenAddress {address}")
            server = stack.enter_context(sshd.running(folder, *options))
            allowed.append((folder / "authorized_keys").read_text())
            (folder / "authorized_keys").write_text(allowed[0])
            ports[address] = server.port
            known.append(f"[{address}]:{server.port} {server.host_key}\n")
        (home / "known_hosts").write_text("".join(known))
        yield Site(home, ports, home / "host0" / "id")


ONE, TWO, THREE = "127.0.0.11", "127.0.0.12", "127.0.0.13"
