"""Copy a recorded site, edit its inventory, and verify it."""

import json
import shutil
from datetime import UTC, datetime
from urllib.parse import quote, unquote

import yaml

from blackstart.connect import wiring
from blackstart.drills.safety.guard import GUARDS
from blackstart.drivers.base import CommandResult
from blackstart.drivers.proxmox import pvesh
from blackstart.drivers.proxmox.api import ProxmoxApiClient
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import Rejected, Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.hypervisors.proxmox_guests import PROXMOX
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import FINDINGS, decide
from blackstart.model.site.census import UndeclaredSiteWorkloads, with_census_additions
from tests.support.checks.check_runner import CHECKS
from tests.support.common import inline_pytest
from tests.support.sites import site_loader

TODAY = datetime.now(UTC).date()
FILES = ("guest_boot", "guest_volumes", "mounts", "visibility")
ASKED_GUARDS = [it for it in GUARDS if it.name in ("guest-identity", "healthy", "guest-locks")]
SHARE = "192.0.2.20:/srv/media /mnt/media nfs4 rw,vers=4.2"
MEDIA = {"host": "pve1", "path": "/mnt/media", "server": "nas", "export": "/srv/media"}
GUESTS = {"web": "qemu/100", "pihole": "lxc/101"}


class Lab:
    """A recorded site whose state a test changes."""

    def __init__(self, name, tmp_path, monkeypatch):
        self.path = shutil.copytree(site_loader.HERE / name, tmp_path / name)
        self.document = yaml.safe_load((self.path / "inventory.yaml").read_text())
        common = ["cluster.yaml"] * (name == "two-nodes") + ["proxmox.yaml"]
        self.api = site_loader.Api(
            self.path / "proxmox.yaml", *(site_loader.COMMON / it for it in common)
        )
        self.changed, self.silent = {}, set()
        self.api.answers.insert(0, self.changed)
        if name == "debian-nfs":
            self.document["mounts"] = {"media": MEDIA}
            self.append(
                "pve1", f"== file /etc/fstab +\n{SHARE},nofail 0 0\n== mounted +\n{SHARE} 0 0"
            )
        self.reload()
        monkeypatch.setenv("TOKEN", "look@pve!audit=00000000-0000-4000-8000-000000000000")
        monkeypatch.setattr(wiring, "SystemClock", site_loader.Clock)
        monkeypatch.setattr(pvesh, "COLLECT_S", 0.0)
        monkeypatch.setattr(pvesh, "RECENT_S", 0.05)
        monkeypatch.setattr(SshRunner, "run", lambda _, *given, **more: self.run(*given, **more))
        monkeypatch.setattr(
            ProxmoxApiClient, "get", lambda _, path, /, **it: self.api.get(path, **it)
        )
        monkeypatch.setattr(ProxmoxApiClient, "check_reachable", lambda *_: None)

    def append(self, host, text):
        with (self.path / f"{host}.look").open("a") as file:
            file.write(f"{text}\n")

    def reload(self):
        self.hosts = {}
        for name, node in self.document["nodes"].items():
            self.hosts[name] = site_loader.host(name, node["address"], self.path / f"{name}.look")
            self.hosts[name]["kinds"] = ScriptSectionOutput(("proxmox",) if node.get("api") else ())

    def run(self, host, command, *, timeout_s, stdin=None):
        if command.startswith("perl "):
            lines = (self.pvesh(*it) for it in enumerate(stdin.splitlines()))
            return CommandResult(0, "".join(lines), "")
        if command == PROXMOX.running:
            return CommandResult(0, "".join(self.running_on(host)), "")
        if "kinds" in (stdin or "") and host in self.silent:
            raise Unreachable(f"{host}: the connection broke")
        return site_loader.Runner(self.hosts).run(host, command, timeout_s=timeout_s, stdin=stdin)

    def pvesh(self, index, line):
        try:
            answer = self.api.get(unquote(line.split("\t")[1])[1:])
        except Rejected as error:
            return f"{index}\t255\t\t{quote(str(error))}\n"
        return f"{index}\t0\t{quote(json.dumps(answer))}\t\n"

    def running_on(self, node):
        for name, guest in self.document["guests"].items():
            status = self.api.get(self.api_path(name, "status/current"))["status"]
            if guest["node"] == node and status == "running":
                yield f"{'qm' if guest['kind'] == 'qemu' else 'pct'} {guest['vmid']}\n"

    def node_of(self, guest):
        return self.document["guests"][guest]["node"]

    def api_path(self, guest, what):
        return f"nodes/{self.node_of(guest)}/{GUESTS[guest]}/{what}"

    def change(self, guest, what, **values):
        path = self.api_path(guest, what)
        self.changed[path] = {**self.api.get(path), **values}


def inventory_of(document):
    return parse(yaml.safe_dump(document), "the test's inventory")


def verify(pytester, document, node):
    """Decide as ``blackstart verify --before reboot:NODE`` does."""
    (pytester.path / "lab.yaml").write_text(yaml.safe_dump(document))
    files = (str(CHECKS / f"test_{name}.py") for name in FILES)
    options = ("--inventory", "lab.yaml", "--findings", "found.json", "--census-file=census.json")
    quiet = ("-q", "--tb=no", "--assert=plain", "--together", "-p", "blackstart.plugin.census")
    inline_pytest.run(pytester, *files, *options, *quiet)
    census = UndeclaredSiteWorkloads.model_validate_json(
        (pytester.path / "census.json").read_bytes()
    )
    inventory = with_census_additions(inventory_of(document), census)
    found = FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
    return decide(found, parse_act(f"reboot:{node}", inventory), inventory, TODAY)
