"""From ``blackstart discover`` to GO by nothing but what is printed.

The site is Proxmox VE with a NAS, without MAAS and without a management controller: what its API
does not show, its owner declares as the output says.
"""

import re
import shlex
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from ruamel.yaml import YAML

from blackstart.observe.collect.configuration_copy import config_backup_section
from tests.support.servers.app_server import served
from tests.support.sites.loopback_site import LOCAL, Host, guest, host, shown_node
from tests.support.vendors.pve_site import LOOPBACK, SiteNode, members_file
from tests.support.vendors.recording_servers import blackstart, full_token

pytestmark = pytest.mark.integration

MOST = 12
"""Commands from nothing to GO."""
NEXT = re.compile(r"^next:? +blackstart (.+)$", re.MULTILINE)
ENTRY = re.compile(r"`(\w+: \{.*?\})`(?=[ ,;\n]|$)")
"""A line for the inventory, as it is printed."""


@dataclass
class Owner:
    """A person who types what is printed, and writes into the inventory what is asked for."""

    home: Path
    node: SiteNode
    machine: Host
    nas: Host
    token: str
    typed: list[str] = field(default_factory=list)
    said: str = ""

    def types(self, words: str) -> int:
        """Run one command; its exit code."""
        self.typed.append(words)
        done = blackstart(self.home, *shlex.split(words), token=self.token)
        self.said = f"{done.stdout}{done.stderr}"
        print(f"$ blackstart {words}\n{self.said}")
        return done.returncode

    def goes_on(self) -> int:
        """Run the command that was printed last."""
        (following,) = NEXT.findall(self.said)
        return self.types(following)

    def declares(self) -> None:
        """Put every printed entry into the inventory, with the owner's own words in it."""
        yaml, file = YAML(), self.home / "home.yaml"
        document = yaml.load(file.read_text())
        for entry in ENTRY.findall(self.said):
            filled = entry.replace("HOST", "nas1").replace("/DIRECTORY", "/srv/copies")
            self._puts(document, yaml.load(filled))
        with file.open("w") as stream:
            yaml.dump(document, stream)

    def confirms_that_power_returns(self) -> None:
        (command,) = re.findall(r"blackstart (inventory power-returns .*)", self.said)
        filled = command.replace("DATE", "2099-12-31").replace("WHAT", "firmware")
        for node in ("pve1", "nas1"):
            done = blackstart(self.home, *shlex.split(filled.replace("NODE", node)), token="")
            assert done.returncode == 0, done.stderr

    def _puts(self, document: dict[str, Any], entry: Mapping[str, Any]) -> None:
        if "ssh" in entry:  # our hosts have ports of their own
            document["ssh"] = self.machine.access
            nas = {"address": LOOPBACK["nas1"], "role": "nas", "ssh": self.nas.access}
            document["nodes"].setdefault("nas1", {}).update(nas)
        else:
            document.update(entry)

    def copies_the_configuration(self) -> None:
        """``tar``, as printed; the NAS then shows the archive."""
        assert "inspect   create a tar archive of /etc/pve" in self.said
        copies = self.home / "copies"
        copies.mkdir()
        root = self.node.etc_pve.parent
        words = ["tar", "-C", str(root), "-cf", str(copies / "pve.tar"), "pve"]
        subprocess.run(words, check=True, timeout=60)
        shown = ["sh", "-c", config_backup_section(str(copies)).line]
        done = subprocess.run(shown, capture_output=True, text=True, check=True, timeout=60)
        self.nas.says({"copy": done.stdout})


@pytest.fixture
def owner(tmp_path: Path, pve_secrets: Path) -> Iterator[Owner]:
    """One node with two guests, a store for backups, and a NAS."""
    node = shown_node(tmp_path / "pve1", "pve1", pve_secrets)
    for vmid, name in ((100, "web"), (101, "dns1")):
        guest(node, vmid, name)
    node.put(".members", members_file({"pve1": True}, "pve1"))
    node.measure()
    home = tmp_path / "home"
    home.mkdir()
    with (
        served(node) as server,
        host(tmp_path / "machine", 1, LOCAL) as machine,
        host(tmp_path / "nas", 2, LOOPBACK["nas1"]) as nas,
    ):
        node.base_url = server.base_url
        yield Owner(home, node, machine, nas, full_token(pve_secrets))


def test_what_is_printed_leads_from_nothing_to_go(owner: Owner, pve_secrets: Path) -> None:
    trusted = f"--token env:PVE_TOKEN --ca {pve_secrets / 'ca.crt'}"
    assert owner.types(f"discover --proxmox {owner.node.base_url} {trusted} -o home.yaml") == 0
    assert "declare a NAS as a node (role: nas)" in (owner.home / "home.yaml").read_text()
    assert owner.goes_on() == 0  # doctor
    assert owner.goes_on() == 3  # verify: what cannot be seen, and what would show it
    assert owner.said.startswith("UNPROVEN")
    assert "pve1 is not inspected" in owner.said
    owner.declares()
    owner.confirms_that_power_returns()
    assert owner.goes_on() == 0  # explain
    assert owner.goes_on() == 1  # verify: what is wrong
    assert "there is no backup of /etc/pve, so" in owner.said
    assert owner.goes_on() == 0  # explain
    owner.copies_the_configuration()
    assert owner.goes_on() == 0  # verify
    assert owner.said.startswith("GO ")
    assert len(owner.typed) <= MOST
