"""Build a snapshot collector with fake drivers."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from blackstart.drivers.base import CommandResult
from blackstart.drivers.null_drivers import NullClusterReader, NullGuestControl
from blackstart.drivers.time import SystemClock
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import CertificateFacts, GuestFacts, Observed, unknown_record
from blackstart.observe.collect.site import SiteFactsCollector
from tests.support.hosts.local_runner import ScriptedRunner
from tests.support.paths import ROOT

INVENTORY = Inventory.model_validate(
    {
        "site": "lab",
        "domain": "lab.test",
        "nodes": {
            "pve1": {"address": "10.0.0.11", "api": "proxmox"},
            "pve2": {"address": "10.0.0.12", "api": "proxmox"},
            "nas1": {"address": "10.0.0.20", "role": "nas"},
        },
        "guests": {
            "box": {
                "vmid": 101,
                "kind": "qemu",
                "node": "pve1",
                "address": "10.0.0.101",
                "mac": "bc:24:11:00:00:01",
                "names": ["box.lab.test"],
                "ssh": True,
            }
        },
        "dns": {
            "servers": {"one": {"address": "10.0.0.53"}, "two": {"address": "10.0.0.54"}},
            "names": {"box.lab.test": {"addresses": ["10.0.0.101"]}},
        },
        "compose": {
            "web": {
                "guest": "box",
                "directory": "/opt/web",
                "services": ["web"],
                "sentinel": "data/s",
            }
        },
        "certificates": {"api": {"guest": "box", "port": 6443, "ca": "file:/ca.crt"}},
    }
)
HEALTHY = (ROOT / "tests/unit/observe/collect/hosts/proxmox-healthy.txt").read_text()


def healthy(script: str) -> CommandResult:
    """A hypervisor that answers; the token is the script's own."""
    token = script.partition("@@")[2].partition("\n")[0].strip("'")
    return CommandResult(0, HEALTHY.replace("TOKEN", token), "")


class Names:
    """Every server knows every name."""

    def ask(self, server: str, name: str, kind: str = "A") -> Observed[tuple[str, ...]]:
        return Observed(source=f"dns @{server}", value=("10.0.0.101",))

    def pointers(self, server: str, address: str) -> Observed[tuple[str, ...]]:
        return Observed(source=f"dns @{server}", value=("box.lab.test",))


class Certificates:
    """Remembers what it was asked to look at."""

    def __init__(self) -> None:
        self.looked: list[tuple[str, int, Path | None]] = []

    def look(self, host: str, port: int, ca: Path | None) -> CertificateFacts:
        self.looked.append((host, port, ca))
        return unknown_record(CertificateFacts, "tls", "none here")


class Offers:
    """One server offers, on whatever interface."""

    def scan(self, interface: str) -> Observed[tuple[DhcpOffer, ...]]:
        offer = DhcpOffer(server="10.0.0.53", address="10.0.0.200", lease_s=600)
        return Observed(source=f"dhcp {interface}", value=(offer,))


class Guests(NullGuestControl):
    """An API that shows the guest running."""

    def observe(self) -> Mapping[str, GuestFacts]:
        facts = unknown_record(GuestFacts, "api", "not asked")
        return {"box": facts.model_copy(update={"status": Observed(source="api", value="running")})}


def collector(**changes: Any) -> SiteFactsCollector:
    """A collector of the lab, with parts changed by a test."""
    hosts = dict.fromkeys(("pve1", "pve2", "nas1", "box"), healthy)
    parts: dict[str, Any] = {
        "inventory": INVENTORY,
        "clock": SystemClock(),
        "runner": ScriptedRunner(hosts),
        "guests": Guests({}),
        "cluster": NullClusterReader(),
        "names": Names(),
        "certificates": Certificates(),
        "authorities": {"api": Path("/ca.crt")},
        "offers": Offers(),
    }
    return SiteFactsCollector(**(parts | changes))
