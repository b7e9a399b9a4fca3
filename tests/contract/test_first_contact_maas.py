"""discover and doctor at a MAAS as recorded: what it reserves is used, and all is GET."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import pytest

from blackstart.loader.inventory import load
from tests.support.servers.tls_server import Authority, Reply, Server, fingerprint, serving
from tests.support.vendors.maas_endpoint import endpoint
from tests.support.vendors.maas_recorded import (
    BASE,
    CONSUMER,
    SCHEMA_FILE,
    SECRET,
    TOKEN,
    Replay,
    administrators_scene,
    exchanges,
    needs_recordings,
)
from tests.support.vendors.pve_recorded_cluster import BASE as PVE
from tests.support.vendors.pve_recorded_cluster import Typed, genuine, has_guest, listed, typed
from tests.support.vendors.pve_responses import data, needs_captures

pytestmark = [needs_recordings, needs_captures]
KEY = f"{CONSUMER}:{TOKEN}:{SECRET}"
WHOAMI = "GET users/?op=whoami"


@dataclass
class Home:
    """A node with a guest that nobody sees inside of, and MAAS; both on loopback."""

    pve: Server
    maas: Server
    replay: Replay
    ca: Path
    pinned: str
    file: Path

    def discover(self, *words: str) -> Typed:
        reached = ("--proxmox", f"127.0.0.1:{self.pve.port}", "--token", "env:PVE_TOKEN")
        url = f"https://127.0.0.2:{self.maas.port}/MAAS/"
        trusted = ("--ca", str(self.ca), "--maas-fingerprint", self.pinned)
        asked = ("--maas", url, "--key", "env:MAAS_KEY", "-o", str(self.file))
        return typed("discover", *reached, *trusted, *asked, *words)


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Home]:
    """The guest's card is one for which MAAS has reserved an address."""
    monkeypatch.setenv("MAAS_KEY", KEY)
    authority, replay = Authority.make(tmp_path), Replay(administrators_scene())
    own = authority.issue(tmp_path, "127.0.0.2")
    with (
        serving(authority.issue(tmp_path, "127.0.0.1")) as pve,
        serving(own, "127.0.0.2") as maas,
    ):
        genuine(pve)
        maas.otherwise = replay
        mac, _ = reserved()
        pve.answers[f"{PVE}/cluster/resources"] = data(
            [{"type": "node", "node": "pve1", "status": "online"}, listed(101), listed(102)]
        )
        has_guest(pve, 101, {"net0": f"virtio={mac.upper()},bridge=vmbr0"})
        silent = Reply(500, "QEMU guest agent is not running")
        pve.answers[f"{PVE}/nodes/pve1/qemu/101/agent/network-get-interfaces"] = silent
        has_guest(pve, 102, {"net0": "virtio=BC:24:11:00:00:02,bridge=vmbr0"}, "127.0.0.2")
        yield Home(pve, maas, replay, authority.ca, fingerprint(own), tmp_path / "home.yaml")


def reserved() -> tuple[str, str]:
    """MAC and address of the last recorded list of reserved IPs."""
    lists = [it for it in exchanges() if it.endpoint == ("GET", "reservedips/") and it.body]
    held = lists[-1].body[-1]
    return str(held["mac_address"]), str(held["ip"])


def test_a_guest_that_nobody_sees_has_the_address_that_maas_reserves(home: Home) -> None:
    done = home.discover()
    assert done.code == 0, done.stderr
    inventory = load(home.file)
    mac, address = reserved()
    assert (inventory.guests["vm101"].mac, str(inventory.guests["vm101"].address)) == (mac, address)
    text = home.file.read_text()
    assert "# decide: vm101's address: reserved by MAAS, but the guest did not report it" in text
    assert SECRET not in text
    assert inventory.maas is not None
    assert inventory.maas.key == "env:MAAS_KEY"
    assert inventory.maas.fingerprint == home.pinned.replace(":", "").lower()


def test_all_is_get_and_in_the_schema(home: Home) -> None:
    assert home.discover().code == 0
    seen = typed("doctor", "--inventory", str(home.file))
    assert seen.code == 0, seen.stdout
    assert "reached   maas: as an administrator" in seen.stdout
    assert {asked.method for asked in (*home.maas.asked, *home.pve.asked)} == {"GET"}
    paths = json.loads(SCHEMA_FILE.read_text())["paths"]
    for request in home.maas.asked:
        parts = urlsplit(request.path)
        query = dict(parse_qsl(parts.query))
        operation = f"?op={query.pop('op')}" if "op" in query else ""
        method, path = endpoint(request.method, parts.path.removeprefix(BASE) + operation)
        described = paths[f"/{path.replace('?op=', 'op-')}"][method.lower()]
        assert {*query} <= {item["name"] for item in described.get("parameters", ())}, path


def test_a_key_of_no_administrator(home: Home) -> None:
    home.replay.instead[WHOAMI] = Reply(body=b'{"is_superuser": false, "username": "x"}')
    assert home.discover().code == 0
    assert "vm101" not in load(home.file).guests
    assert "# decide: the reserved addresses in MAAS could not be read: " in home.file.read_text()
    seen = typed("doctor", "--inventory", str(home.file))
    assert seen.code == 1
    assert "wrong     maas: the API key's owner is not an administrator" in seen.stdout


def test_a_key_that_is_refused_writes_nothing(home: Home, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MAAS_KEY", f"{CONSUMER}:{TOKEN}:wrongwrongwrong")
    done = home.discover()
    assert (done.code, home.file.exists()) == (1, False)
    assert "401 the secret (the third part of the API key) is wrong" in done.stderr
    assert "wrongwrong" not in done.stderr
    assert SECRET not in done.stderr


def test_another_certificate_hears_nothing(home: Home) -> None:
    done = home.discover("--maas-fingerprint", "ab" * 32)
    assert (done.code, home.file.exists(), home.maas.asked) == (3, False, [])
    assert "MAAS: the server's certificate is not the pinned one" in done.stderr


def machine(name: str, address: str | None, power: str = "ipmi", pod: str | None = None) -> object:
    """An entry of ``machines/``."""
    last = int(address.rpartition(".")[2]) if address else 0
    subnet = {"id": 1}
    link = {"mode": "static" if address else "link_up", "ip_address": address, "subnet": subnet}
    card = {"name": "eth0", "mac_address": f"52:54:00:00:00:{last:02X}", "links": [link]}
    return {
        "system_id": name[:6],
        "hostname": name,
        "fqdn": f"{name}.lab.example.net",
        "interface_set": [card],
        "power_type": power,
        "pod": {"id": 1, "name": pod} if pod else None,
    }


def alone(home: Home, *words: str) -> Typed:
    """MAAS, and nothing else."""
    url = f"https://127.0.0.2:{home.maas.port}/MAAS"
    trusted = ("--maas-fingerprint", home.pinned, "-o", str(home.file))
    return typed("discover", "--maas", url, "--key", "env:MAAS_KEY", *trusted, *words)


def test_maas_and_libvirt_without_proxmox(home: Home) -> None:
    """Its machines are the nodes, and those that a VM host made are its guests."""
    machines = [
        machine("web", "192.0.2.60", "virsh", "kvm2"),
        machine("kvm1", "192.0.2.11"),
        machine("kvm2", "192.0.2.12"),
        machine("maas", "127.0.0.2", "virsh", "kvm1"),
        machine("lost", "192.0.2.61", "virsh", "elsewhere"),
        machine("new", None),
    ]
    home.replay.instead["GET machines/"] = Reply(body=json.dumps(machines).encode())
    done = alone(home)
    assert done.code == 0, done.stderr
    assert home.pve.asked == []
    inventory = load(home.file)
    assert (inventory.domain, inventory.proxmox) == ("lab.example.net", None)
    assert {name: str(node.address) for name, node in inventory.nodes.items()} == {
        "kvm1": "192.0.2.11",
        "kvm2": "192.0.2.12",
    }
    assert {name: guest.node for name, guest in inventory.guests.items()} == {
        "web": "kvm2",
        "maas": "kvm1",
    }
    assert inventory.maas is not None
    assert inventory.maas.guest == "maas"
    text = home.file.read_text()
    assert "# left out: lost: a virtual machine at 192.0.2.61 (52:54:00:00:00:3d), but" in text
    assert "# left out: new: MAAS has no address for it yet" in text


def test_maas_alone_must_show_its_machines(home: Home) -> None:
    home.replay.instead["GET machines/"] = Reply(body=b"[]")
    done = alone(home)
    assert (done.code, home.file.exists()) == (3, False)
    assert "MAAS lists no usable node" in done.stderr
    home.replay.instead[WHOAMI] = Reply(body=b'{"is_superuser": false, "username": "x"}')
    done = alone(home)
    assert (done.code, home.file.exists()) == (1, False)
    assert "does not belong to an administrator" in done.stderr


def test_one_api_must_be_named(home: Home) -> None:
    assert typed("discover").code == 2
    assert "--proxmox with --token, or --maas with --key" in typed("discover").stderr
    done = alone(home, "--ca", str(home.ca))
    assert (done.code, home.file.exists()) == (2, False)
    assert "--proxmox and --token must be given together" in done.stderr


def test_maas_on_a_machine_of_its_own(home: Home) -> None:
    machines = [machine("region", "127.0.0.2")]
    home.replay.instead["GET machines/"] = Reply(body=json.dumps(machines).encode())
    assert alone(home).code == 0
    inventory, text = load(home.file), home.file.read_text()
    assert (inventory.maas.guest, [*inventory.nodes]) == ("region", ["region"])
    assert "No machine above" not in text
    assert re.search(r"fingerprint: '?([0-9A-F]{2}:){31}", text)
