"""Loads a site from a folder of answers, behind the drivers that real sites have.

inventory.yaml     as its owner writes it
HOST.look          what a host says (``tests/looks``), with its short tables (``look_tables.py``).
                   It begins with what it is; ``like: FILE`` takes another one of ``common`` first,
                   where ``@name`` and ``@address`` are the host's
proxmox.yaml       answers of the Proxmox VE API by path, the data alone; ``*`` is any text, and
                   ``common/proxmox.yaml`` answers what is not there
maas.yaml          the same of MAAS
warnings.txt       ``CHECK [TARGET]: WHY``: what its owner is thankful to be told
"""

import re
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from fnmatch import fnmatchcase
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import yaml

from blackstart.drivers.base import CommandResult
from blackstart.drivers.maas.driver import MaasDriver
from blackstart.drivers.null_drivers import NullClusterReader, NullGuestControl
from blackstart.drivers.proxmox.cluster import ProxmoxClusterReader
from blackstart.drivers.proxmox.guests import ProxmoxGuestDriver
from blackstart.drivers.proxmox.snapshot import ProxmoxFactsReader
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import Rejected
from blackstart.loader.inventory import load
from blackstart.model.hosts.fstab import DISK, is_network_fstype
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
from blackstart.observe.clusters.read import ClusterReportReader
from blackstart.observe.clusters.script import ABSENT, cluster_sections
from blackstart.observe.collect.host.boot import SECTIONS, HostBootFactsCollector
from blackstart.observe.collect.host.mounts import read_mounted
from blackstart.observe.collect.precondition_facts import GuardFactsCollector
from blackstart.observe.collect.readiness import HypervisorAndBmcCollector
from blackstart.observe.collect.site import SiteFactsCollector
from blackstart.observe.probes.plan import probes_for
from blackstart.observe.probes.runner import ProbeRunner
from tests.support.checks.look_files import shown, tell
from tests.support.checks.look_tables import TABLES
from tests.support.paths import ROOT
from tests.support.states.host_states import uneventful_state

HERE = ROOT / "tests/sites"
COMMON = HERE / "common"
SITES = sorted(path.parent for path in HERE.glob("*/inventory.yaml"))
NOW = 1_800_000_000
RIGHTS = (
    *(
        "Datastore.Allocate",
        "Datastore.Audit",
        "Mapping.Audit",
        "Pool.Audit",
        "Sys.Audit",
        "VM.Audit",
    ),
    *("VM.Backup", "VM.Config.Disk", "VM.GuestAgent.Audit"),
)
WHERE = ("/", "/access", "/mapping", "/nodes", "/pool", "/storage", "/vms")


def site_answer(path: str, site: str = "ceph") -> Any:
    """Return a site's own answer to a path of the Proxmox VE API."""
    return yaml.safe_load((HERE / site / "proxmox.yaml").read_text())[path]


def host(name: str, address: str, path: Path) -> dict[str, ScriptSectionOutput]:
    """All that a host answers, to any script of the product."""
    files: dict[str, str] = {}
    tables: dict[str, list[str]] = {table: [] for table in TABLES}
    said = {section.name: ScriptSectionOutput() for section in SECTIONS}
    _take(path, {"@name": name, "@address": address}, files, tables, said)
    for table, rows in tables.items():
        said |= {
            key: ScriptSectionOutput(tuple(lines)) for key, lines in TABLES[table](rows).items()
        }
    mounts = [
        item
        for item in read_mounted(said["mounted"].lines)
        if item.fstype in DISK or item.fstype == "zfs" or is_network_fstype(item.fstype)
    ]
    state = {
        "boot_id": str(uuid.uuid5(uuid.NAMESPACE_DNS, name)),
        "uptime": "864000.00 1700000.00",
        "kernel": said["kernels"].lines[0].split()[1],
        "memory": "MemAvailable: 8000000 kB",
        "state": "running",
        "arc": "0",
    }
    return {
        **{section: ScriptSectionOutput((line,)) for section, line in state.items()},
        **dict.fromkeys(("programs", "packages", "snaps", "zfs", "btrfs"), ScriptSectionOutput()),
        "inhibitors": ScriptSectionOutput(),
        **{
            section.name: ScriptSectionOutput((ABSENT,))
            for section in cluster_sections(within_host=False)
        },
        "quorum": ScriptSectionOutput(error="corosync-quorumtool: not found"),
        "mounts": ScriptSectionOutput(
            tuple(f"yes {it.fstype} {it.source} {it.target}" for it in mounts)
        ),
        "addresses": ScriptSectionOutput(("lo UNKNOWN 127.0.0.1/8",)),
        **said,
        "content": ScriptSectionOutput(tuple(f". {it.target}" for it in mounts)),
        **shown(files),
    }


def _take(
    path: Path,
    own: Mapping[str, str],
    files: dict[str, str],
    tables: dict[str, list[str]],
    said: dict[str, ScriptSectionOutput],
) -> None:
    text = "\n" + path.read_text()
    for word, value in own.items():
        text = text.replace(word, value)
    head, *parts = text.split("\n== ")
    for other in re.findall(r"^like: (\S+)$", head, re.MULTILINE):
        _take(COMMON / f"{other}.look", own, files, tables, said)
    given = {
        title: text.rstrip("\n") for title, _, text in (part.partition("\n") for part in parts)
    }
    for title, text in given.items():
        name, _, how = title.partition(" ")
        if name in tables:
            kept = [row for row in tables[name] if how == "+" or (how and how[1:] not in row)]
            tables[name] = kept + list(filter(None, text.split("\n")))
        elif name not in said and name not in ("file", "no"):
            said[name] = ScriptSectionOutput()  # of another script than that of boots
    others = {title: text for title, text in given.items() if title.split(" ")[0] not in tables}
    tell(others, files, said)


class Runner:
    """ssh to hosts that answer each section of a script as their files say.

    One without a file has ``ssh: none``.
    """

    def __init__(self, hosts: Mapping[str, Mapping[str, ScriptSectionOutput]]) -> None:
        self.hosts = hosts

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        if host not in self.hosts:
            return SshRunner({}, {host}).run(host, command, timeout_s=timeout_s)
        found = re.search(r"^mark='?(@@\w+)", stdin or "")
        if found is None:
            status = (
                self.hosts[host].get("upsc", ScriptSectionOutput())
                if " upsc " in command
                else ScriptSectionOutput()
            )
            return CommandResult(0, "".join(status.lines), "")
        out = errors = ""
        for name in re.findall(r"\nbegin (\w+)\n", stdin or ""):
            answer = self.hosts[host].get(
                name, ScriptSectionOutput(error="the site has no answer for it")
            )
            begin, end = f"{found[1]} begin {name}\n", f"\n{found[1]} end {name} "
            status = 0 if answer.error is None else 1
            out += begin + "".join(f"{line}\n" for line in answer.lines) + f"{end}{status}\n"
            errors += f"{begin}{answer.error or ''}{end}{status}\n"
        return CommandResult(0, out, errors)

    def forget(self, host: str) -> None:
        """There is no connection."""


class Api:
    """Answers of an API, by path."""

    who = "look@pve!audit"

    def __init__(self, *files: Path, nodes: tuple[str, ...] = ()) -> None:
        self.nodes = nodes
        self.reachability = UnreachableEndpoints()
        self.answers = [yaml.load(file.read_text(), yaml.CSafeLoader) for file in files]

    def get(self, path: str, /, **fields: Any) -> Any:
        if path == "access/permissions":
            return {path: dict.fromkeys(RIGHTS, 1) for path in (fields.get("path", "/"), *WHERE)}
        if "op" in fields:
            path += f"?op={fields['op']}"
        for answers in self.answers:
            for pattern, answer in answers.items():
                if fnmatchcase(path, pattern):
                    return answer
        raise Rejected(f"501 Method 'GET /{path}' not implemented")

    def check_reachable(self, *nodes: str) -> None:
        """It is there."""


class Names:
    """Name servers that know what the inventory declares."""

    def __init__(self, inventory: Inventory) -> None:
        names = inventory.dns.names if inventory.dns else {}
        self.names = {name: [str(it) for it in item.addresses] for name, item in names.items()}

    def ask(self, server: str, name: str, kind: str = "A") -> Observed[tuple[str, ...]]:
        found = tuple(it for it in self.names[name] if (":" in it) == (kind == "AAAA"))
        return Observed(source=f"dns @{server}: {name} {kind}", value=found)

    def pointers(self, server: str, address: str) -> Observed[tuple[str, ...]]:
        found = (name for name, addresses in self.names.items() if address in addresses)
        return Observed(source=f"dns @{server}: {address} PTR", value=tuple(sorted(found)))


class Clock:
    """It is always the same moment."""

    def monotonic(self) -> float:
        return 0.0

    def wall(self) -> float:
        return float(NOW)

    def sleep(self, seconds: float) -> None:
        """No time passes."""


def state_reader(file: Path) -> SimpleNamespace:
    """Return a reader whose state has the containers of a host's ``podman`` section."""
    section = file.read_text().partition("== podman\n")[2].partition("\n== ")[0]
    names = [line.partition("|")[0] for line in section.splitlines() if "|" in line]
    return SimpleNamespace(read=lambda: uneventful_state(names))


@contextmanager
def connect(path: Path) -> Iterator[Any]:
    """The site's drivers, as ``blackstart.connect.wiring`` connects them."""
    inventory, clock = load(path / "inventory.yaml"), Clock()
    addresses = {**inventory.guests, **inventory.nodes}
    hosts = {
        file.stem: host(file.stem, str(addresses[file.stem].address), file)
        for file in path.glob("*.look")
    }
    runner = Runner(hosts)
    guests: Any = NullGuestControl(inventory.guests)
    cluster = look = maas = None
    if inventory.proxmox is not None:
        nodes = tuple(name for name, node in inventory.nodes.items() if node.api)
        files = (path / "proxmox.yaml", COMMON / "cluster.yaml", COMMON / "proxmox.yaml")
        api: Any = Api(*files[: 2 if len(nodes) > 1 else 1], files[2], nodes=nodes)
        guests, cluster = (
            ProxmoxGuestDriver(api, inventory.guests, clock),
            ProxmoxClusterReader(api),
        )
        look = ProxmoxFactsReader(api, clock)
    if inventory.maas is not None:
        told: Any = Api(path / "maas.yaml")
        maas = MaasDriver(told)
    offers = {it.interface: (str(it.address),) for it in inventory.dhcp.values()}
    power: Any = SimpleNamespace(supports=lambda host: False)
    yield SimpleNamespace(
        state_readers={name: state_reader(path / f"{name}.look") for name in hosts},
        names=Names(inventory),
        clock=clock,
        runner=runner,
        cluster=cluster or NullClusterReader(),
        circumstances=GuardFactsCollector(runner),
        probes=lambda: ProbeRunner(probes_for(inventory, Path, runner), clock, 1.0),
        twin=False,
        simulated=False,
        cluster_views=ClusterReportReader(inventory, runner),
        inventory=inventory,
        facts=SiteFactsCollector(
            inventory=inventory,
            clock=clock,
            runner=runner,
            guests=guests,
            cluster=cluster,
            names=Names(inventory),
            certificates=SimpleNamespace(),
            authorities={},
            offers=SimpleNamespace(
                scan=lambda card: Observed(
                    source=f"dhcp {card}",
                    value=tuple(
                        DhcpOffer(server=server, address="192.0.2.200", lease_s=600)
                        for server in offers[card]
                    ),
                )
            ),
            maas=maas,
        ),
        host_boots=HostBootFactsCollector(inventory, runner),
        readiness=HypervisorAndBmcCollector(inventory, runner, power, look),
        greetings={},
        reachability=UnreachableEndpoints(),
    )
