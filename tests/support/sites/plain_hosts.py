"""Plain hosts behind a real sshd, and a runner of commands against them."""

import re
import shlex
from dataclasses import dataclass, field
from pathlib import Path

from ruamel.yaml import YAML

from tests.support.sites.loopback_site import Host, sections
from tests.support.vendors.recording_servers import blackstart

NEXT = re.compile(r"^next:? +blackstart (.+)$", re.MULTILINE)
ENTRY = re.compile(r"`?(power_returns): (\{.*?\}\}?)")


@dataclass
class Owner:
    """A person who types what is printed, and writes into the inventory what is asked for."""

    home: Path
    typed: list[str] = field(default_factory=list)
    said: str = ""

    def types(self, words: str) -> int:
        """Run one command; its exit code."""
        self.typed.append(words)
        done = blackstart(self.home, *shlex.split(words))
        self.said = f"{done.stdout}{done.stderr}"
        print(f"$ blackstart {words}\n{self.said}")
        return done.returncode

    def goes_on(self) -> int:
        """Run the command that was printed last."""
        (following,) = NEXT.findall(self.said)
        return self.types(following)

    def allows(self) -> None:
        """Run the printed command that gives a consent."""
        (arguments,) = re.findall(r"blackstart (inventory allow .+)", self.said)
        assert blackstart(self.home, *shlex.split(arguments)).returncode == 0

    def declares(self) -> None:
        """Put every printed entry at each node that can have it."""
        yaml, file = YAML(), self.home / "home.yaml"
        document = yaml.load(file.read_text())
        found = ENTRY.findall(self.said)
        assert found, "nothing is printed that could be declared"
        for key, entry in found:
            filled = entry.replace("DATE", "2099-12-31").replace("WHAT", "its firmware")
            for node in document["nodes"].values():
                node.setdefault(key, {}).update(yaml.load(filled))
        with file.open("w") as stream:
            yaml.dump(document, stream)


def plain(machine: Host, name: str) -> None:
    """A Debian host that serves a web page, and nothing by NFS."""
    said = sections()
    table = said["files"].replace("a1", name).replace(":192.0.2.20:", ":# 192.0.2.20:")
    parts = table.split("\nfile ")
    files = [part for part in parts if not part.startswith(("/var/lib/nfs", "/etc/exports"))]
    own = {"own_name": said["own_name"].replace("a1", name), "files": "\nfile ".join(files)}
    local = [line for line in said["mounted"].splitlines() if " nfs4 " not in line]
    quiet = dict.fromkeys(("kinds", "md", "programs", "packages", "lvm", "zfs", "btrfs"), "")
    quiet |= {"ceph": "absent", "snaps": "", "inhibitors": ""}
    ports = "00000000:0016\n00000000:0050"
    machine.says({**quiet, **own, "mounted": "\n".join(local), "listeners": ports})
