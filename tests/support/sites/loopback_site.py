"""A made-up site on loopback: the stand-in's API over TLS, and an sshd that plays its hosts."""

import os
import pwd
import shlex
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from blackstart.observe.clusters.script import ABSENT, NAMES, cluster_sections
from blackstart.observe.collect.host.boot import SECTIONS
from blackstart.practice.rack.standins.pve.node import make_node
from tests.support.paths import ROOT
from tests.support.servers import sshd
from tests.support.servers.app_server import served
from tests.support.vendors.pve_site import MemoryRuntime, SiteNode, make_site_node, members_file

PLAYER = Path(__file__).with_name("loopback_host.py")
HEALTHY = ROOT / "tests/unit/boots/healthy.txt"
STATE = {
    "user": "0",
    "journal": "a line",
    "boot_id": "{boot_id}",
    "uptime": "86400.00 80000.00",
    "kernel": "6.14.11-4-pve",
    "memory": "MemAvailable: 16000000 kB",
    "oom_count": "0",
    "addresses": "vmbr0            UP             {address}/24",
    "mounts": "yes ext4 /dev/mapper/pve-root /",
    "state": "running",
    "quorum": "",
    "arc": "0",
    "copy": "none",
    "kinds": "",
}
"""What every host says of its present state."""
LOCAL = "127.0.0.1"
VM = """\
agent: 1
boot: order=scsi0
memory: 256
name: {name}
net0: virtio=BC:24:11:00:00:{vmid:02X},bridge=vmbr0
onboot: 1
scsi0: local:{vmid}/disk.raw,size=1G
"""


def sections(file: Path = HEALTHY) -> dict[str, str]:
    """What a host answers to each section, from a data file: ``== SECTION``, then its lines."""
    parts = file.read_text().removeprefix("== ").split("\n== ")
    return {name: text for name, _, text in (part.partition("\n") for part in parts)}


@dataclass
class Host:
    """A host that answers by ssh."""

    folder: Path
    port: int
    key: Path
    known_hosts: Path

    def says(self, answers: Mapping[str, str]) -> None:
        """Put these answers in place of others."""
        for name, text in answers.items():
            (self.folder / name).write_text(text)

    @property
    def access(self) -> dict[str, object]:
        """``ssh:`` of the inventory."""
        user = pwd.getpwuid(os.getuid()).pw_name
        known = f"file:{self.known_hosts}"
        return {"user": user, "port": self.port, "key": f"file:{self.key}", "known_hosts": known}


@contextmanager
def host(directory: Path, number: int, address: str) -> Iterator[Host]:
    """A healthy host on 127.0.0.1, which says that it has this address."""
    answers = directory / "answers"
    answers.mkdir(parents=True)
    run = shlex.join([sys.executable, "-S", str(PLAYER), str(answers)])
    options = (f"ForceCommand {run}", *([f"ListenAddress {address}"] if address != LOCAL else []))
    with sshd.running(directory, *options) as server:
        server.write_known_hosts(f"[{address}]:{server.port} {server.host_key}")
        played = Host(answers, server.port, server.key, server.known_hosts)
        boot_id = f"{number:08d}-0000-4000-8000-000000000000"
        state = {
            name: text.format(boot_id=boot_id, address=address) for name, text in STATE.items()
        }
        played.says({section.name: ABSENT for section in cluster_sections()})
        played.says({NAMES.name: f"{boot_id}\n{address}"})
        played.says({item.name: "" for item in SECTIONS} | sections() | state)
        yield played


class Shown(MemoryRuntime):
    """Guests whose agents show the card and the address that go with their number."""

    def interfaces(self, vmid: int) -> list[dict[str, Any]]:
        loopback, card = super().interfaces(vmid)
        inside = {"family": "inet", "local": f"10.98.0.{vmid}", "prefixlen": 24}
        return [
            loopback,
            card | {"address": f"bc:24:11:00:00:{vmid:02x}", "addr_info": [inside]},
        ]


def shown_node(directory: Path, name: str, secrets: Path) -> SiteNode:
    """A node with such guests."""
    site = make_site_node(directory, name, secrets)
    runtime = Shown()
    return SiteNode(make_node(site.node.layout, runtime), runtime)


def guest(site: SiteNode, vmid: int, name: str, *, running: bool = True) -> None:
    """A guest of the node that is well, with its disk."""
    site.guest(vmid, VM.format(name=name, vmid=vmid), running=running)
    site.disk(f"{vmid}/disk.raw")


@contextmanager
def half_a_cluster(directory: Path, secrets: Path, guests: int) -> Iterator[SiteNode]:
    """pve1, which sees that pve2 is off, with guests on both; its API is served."""
    first = shown_node(directory / "pve1", "pve1", secrets)
    second = shown_node(directory / "pve2", "pve2", secrets)
    for vmid in range(100, 100 + guests):
        guest(first, vmid, f"vm{vmid}")
        other = VM.format(name=f"vm{vmid + guests}", vmid=vmid + guests)
        second.guest(vmid + guests, other, running=True)
        first.put(f"nodes/pve2/qemu-server/{vmid + guests}.conf", other)
    for site in (first, second):
        site.put(".members", members_file({"pve1": True, "pve2": True}, site.node.name))
        site.measure()
    for key, (_at, value) in second.node.broadcast.local_values().items():
        first.node.broadcast.receive("pve2", key, value)
    first.put(".members", members_file({"pve1": True, "pve2": False}, "pve1"))
    with ExitStack() as stack:
        server = stack.enter_context(served(first))
        first.base_url = server.base_url
        yield first
