"""A site of which one guest, ``far``, gives the others their addresses.

``== dhcp server`` has the command line of the process, ``== dhcp /PATH`` a file of its. The guest
``box`` has the MAC bc:24:11:00:00:01 and is declared at 192.0.2.61; its card asks for DHCP.
"""

import shlex
import tempfile
from collections.abc import Mapping, Sequence
from itertools import takewhile
from pathlib import Path
from typing import Any

from blackstart.drivers.base import CommandRunner
from blackstart.model.network.dhcp_facts import DhcpFacts
from blackstart.observe.collect.dhcp_servers import collect_dhcp_servers
from tests.support.hosts.local_runner import LocalRunner
from tests.support.sites import guest_addresses

SERVER = "dhcp server"


def served(
    command: str, files: Mapping[str, str], runner: CommandRunner | None = None
) -> DhcpFacts | None:
    """What the real reader says of such a process; its root directory has only these files."""
    return served_by([command], files, runner)


def served_by(
    commands: Sequence[str],
    files: Mapping[str, str],
    runner: CommandRunner | None = None,
    addresses: Sequence[str] = (),
) -> DhcpFacts | None:
    """As ``served``, for several processes; ``NAME=VALUE`` before a command is its environment."""
    with tempfile.TemporaryDirectory() as top:
        Path(top, "self/ns").mkdir(parents=True)
        Path(top, "self/ns/mnt").symlink_to("mnt:[1]")
        for number, command in enumerate(commands, 1):
            _process(Path(top, str(number)), command, files)
        return collect_dhcp_servers(
            runner or LocalRunner(), "far", timeout_s=60, processes=top, addresses=addresses
        )


def _process(process: Path, command: str, files: Mapping[str, str]) -> None:
    (process / "ns").mkdir(parents=True)
    (process / "ns/mnt").symlink_to("mnt:[2]")
    variables = list(takewhile(lambda word: "=" in word, shlex.split(command)))
    words = shlex.split(command)[len(variables) :]
    (process / "comm").write_text(Path(words[0]).name + "\n")
    (process / "cmdline").write_text("".join(f"{word}\0" for word in words))
    (process / "environ").write_text("".join(f"{word}\0" for word in variables))
    (process / "cgroup").write_text("0::/system.slice/docker-0a.scope\n")
    (process / "root/etc").mkdir(parents=True)
    for name, text in files.items():
        path = Path(f"{process}/root{name}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text + "\n")


def site(parts: Mapping[str, str]) -> dict[str, Any]:
    """What a check of addresses asks for."""
    files = {
        title.removeprefix("dhcp "): text
        for title, text in parts.items()
        if title.startswith("dhcp /")
    }
    found = served(parts[SERVER], files)
    server = {"address": "192.0.2.62", "interface": "eth0", "guest": "far"}
    facts = guest_addresses.agreeing(dhcp={"far": found} if found else {}, maas=None)
    return {
        "node_or_guest": "box",
        "facts": facts,
        "inventory": guest_addresses.inventory(maas=None, dhcp={"lan": server}),
    }
