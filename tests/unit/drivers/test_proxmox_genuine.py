"""Answers of genuine nodes that are ill, and what a person is told to do about each."""

import json
import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from blackstart.drivers.maas.api import MaasApiClient, MaasApiKey
from blackstart.drivers.proxmox.access import fetch_hidden_paths, request_as_fact
from blackstart.drivers.proxmox.api import ProxmoxApiClient, ProxmoxApiToken
from blackstart.drivers.proxmox.cluster import ProxmoxClusterReader
from blackstart.drivers.proxmox.queries import ProxmoxRequestFactory
from blackstart.drivers.proxmox.snapshot import ProxmoxFactsReader
from blackstart.drivers.time import SystemClock
from blackstart.errors import DriverError, Unreachable
from blackstart.model.hypervisors.proxmox_facts import ZfsPool
from tests.support.servers.tls_server import Asked, Authority, Reply, Server
from tests.support.vendors.pve_responses import data, needs_captures, replay

from .proxmox_guests import BASE

TOKEN = ProxmoxApiToken("drill@pve", "t1", "5e3a9f10-0000-4000-8000-7c0ffee00001")


def refusal(api: ProxmoxApiClient | MaasApiClient, path: str) -> DriverError:
    with pytest.raises(DriverError) as caught:
        api.get(path)
    api.close()
    return caught.value


@needs_captures
@pytest.mark.parametrize(
    ("capture", "path", "told"),
    [
        (
            "595-pvedaemon-down",
            "nodes/pve1/qemu/100/status/current",
            "pvedaemon is not running on pve1: systemctl status pvedaemon; "
            "systemctl start pvedaemon",
        ),
        ("595-pvedaemon-down", "cluster/status", "pvedaemon is not running on pve1: systemctl"),
        (
            "595-refused",
            "nodes/pve2/status",
            "pveproxy or pvedaemon is not running on pve2: systemctl status pveproxy pvedaemon; ",
        ),
    ],
)
def test_a_daemon_that_is_stopped_is_named(
    capture: str, path: str, told: str, node: Server, api: ProxmoxApiClient
) -> None:
    node.answers[f"{BASE}/{path}"] = replay(capture)
    assert str(refusal(api, path)).startswith(f"via pve1: 595 Connection refused; {told}")


@needs_captures
def test_a_node_without_a_route_has_no_daemon_to_start(node: Server, api: ProxmoxApiClient) -> None:
    node.answers[f"{BASE}/nodes/pve4/status"] = replay("595-noroute")
    assert str(refusal(api, "nodes/pve4/status")) == "via pve1: 595 No route to host"


@pytest.mark.parametrize(
    ("said", "pools"), [("zfsutils-linux not installed", ()), ("command 'zpool list' failed", None)]
)
def test_a_node_without_zfs_has_no_pool(
    said: str, pools: tuple[ZfsPool, ...] | None, node: Server, api: ProxmoxApiClient
) -> None:
    node.answers[f"{BASE}/nodes/pve1/disks/zfs"] = Reply(500, said)
    _, ask = ProxmoxRequestFactory(api, SystemClock()).node_requests("pve1")["zfs_pools"]
    assert request_as_fact(api, "api", ask).value == pools


@needs_captures
def test_what_no_access_hides_is_found_in_the_access_list(
    node: Server, authority: Authority
) -> None:
    """The list of permissions leaves it out, and a role beside NoAccess shows nothing."""
    node.answers |= {
        f"{BASE}/access/permissions": replay("200-permissions-noaccess-below"),
        f"{BASE}/access/acl": replay("200-acl-as-auditor"),
    }
    token = ProxmoxApiToken("blackstart@pve", "look", "0")
    api = ProxmoxApiClient({"pve1": "127.0.0.1"}, token=token, ca=authority.ca, port=node.port)
    assert fetch_hidden_paths(api) == {
        "/vms/100": "unless /vms/100 is hidden on purpose: "
        "pveum acl delete /vms/100 --users blackstart@pve --tokens "
        "'blackstart@pve!look' --roles NoAccess"
    }
    api.close()


@pytest.mark.parametrize(
    ("path", "has", "fix"),
    [
        ("/storage/nas", {"VM.Audit": 1}, "pveum acl modify /storage/nas --users drill@pve"),
        ("/storage/nas", {"Datastore.Audit": 1}, None),
        ("/pool/prod", {}, "pveum acl modify /pool/prod --users drill@pve"),
        ("/pool/prod", {"VM.Audit": 1}, None),
        ("/realm/pam", {}, None),
        ("/vms", {}, None),
    ],
)
def test_a_role_of_a_path_replaces_those_from_above(
    path: str, has: dict[str, int], fix: str | None, node: Server, api: ProxmoxApiClient
) -> None:
    entry = {"path": path, "type": "group", "ugid": "family", "roleid": "Some"}
    node.answers |= {
        f"{BASE}/access/permissions": data({"/access": {"Sys.Audit": 1}, path: has}),
        f"{BASE}/access/acl": data([entry]),
        f"{BASE}/version": data({"version": "9.2.11"}),
    }
    found = fetch_hidden_paths(api)
    assert (fix or "") in found.get(path, "")
    assert bool(found) is bool(fix)


SILENT = Reply(595, "Connection timed out")
RIGHTS = {"/access": {"Sys.Audit": 1}, "/storage": {"Datastore.Audit": 1}, "/vms": {"VM.Audit": 1}}
CONTENT = f"{BASE}/nodes/pve1/storage/local/content"


def one_dead_nas(node: Server, told: Any) -> None:
    """Its two stores keep pve1 from saying anything of all the others."""
    rows = [{"type": "qemu", "vmid": 100, "node": "pve1", "status": "running"}]

    def resources(asked: Asked) -> Reply:
        return data(told if "type=storage" in asked.path else rows)

    node.answers |= {
        f"{BASE}/access/permissions": data(RIGHTS),
        f"{BASE}/cluster/status": data([{"type": "node", "name": "pve1", "online": 1}]),
        f"{BASE}/cluster/resources": resources,
        f"{BASE}/nodes/pve1/storage": SILENT,
        f"{BASE}/nodes/pve1/time": data({"time": 1_800_000_000}),
        CONTENT: data([{"volid": "local:iso/debian.iso", "content": "iso"}]),
    }


def recorded() -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(replay("200-resources-storage-dead-nfs").body)["data"]
    return found


@needs_captures
def test_the_dead_store_is_named_and_the_others_are_known(
    node: Server, api: ProxmoxApiClient
) -> None:
    one_dead_nas(node, recorded())
    facts = ProxmoxFactsReader(api, SystemClock())()
    stores = facts.hypervisors["pve1"].storages
    assert {it.name: it.active for it in stores.value or ()} == {
        **{"nas": False, "nasbackup": False},
        "local": True,
    }
    assert stores.source.startswith("api GET cluster/resources?type=storage; ")
    assert "595 Connection timed out" in stores.source
    assert [it.volid for it in facts.volumes_by_storage["pve1/local"].value or ()] == [
        "local:iso/debian.iso"
    ]
    assert not any("/storage/nas" in line for line in node.lines())
    guard = ProxmoxClusterReader(api).stores().value
    assert guard is not None
    assert sorted(it.name for it in guard if not it.active) == ["nas", "nasbackup"]


@needs_captures
def test_a_nas_that_has_just_died_is_doubted_and_not_asked(
    node: Server, api: ProxmoxApiClient
) -> None:
    """The cluster remembers for five minutes that a store was active."""
    one_dead_nas(node, [{**it, "status": "available"} for it in recorded()])
    facts = ProxmoxFactsReader(api, SystemClock())()
    stores = facts.hypervisors["pve1"].storages.value or ()
    assert {it.name: it.active for it in stores} == {"nas": None, "nasbackup": None, "local": True}
    assert list(facts.volumes_by_storage) == ["pve1/local"]
    assert "595 Connection timed out" in str(ProxmoxClusterReader(api).stores().error)


@needs_captures
@pytest.mark.parametrize("kept", [{"status": "unknown"}, {"shared": 0, "status": "available"}])
def test_what_the_cluster_cannot_tell_stays_unknown(
    kept: dict[str, Any], node: Server, api: ProxmoxApiClient
) -> None:
    one_dead_nas(node, [{**it, **kept} for it in recorded()])
    stores = ProxmoxFactsReader(api, SystemClock())().hypervisors["pve1"].storages
    assert (stores.value, stores.error) == (None, "via pve1: 595 Connection timed out")


@pytest.fixture
def closing() -> Iterator[int]:
    """The port of a server that hangs up once it was greeted, as one does that denies a host."""
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def serve() -> None:
            with suppress(OSError):
                while True:
                    client, _ = listener.accept()
                    client.recv(1 << 16)
                    client.close()

        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1]
        listener.shutdown(socket.SHUT_RDWR)


def test_a_connection_that_is_closed_early_is_no_matter_of_certificates(
    closing: int, authority: Authority
) -> None:
    url, key = f"https://127.0.0.1:{closing}/MAAS", MaasApiKey("a", "b", "c")
    for api, path in (
        (
            ProxmoxApiClient({"pve1": "127.0.0.1"}, token=TOKEN, ca=authority.ca, port=closing),
            "version",
        ),
        (MaasApiClient(url, key=key, ca=authority.ca), "version/"),
    ):
        error = refusal(api, path)
        assert isinstance(error, Unreachable)
        assert "the connection was closed during the TLS handshake" in str(error)
        assert "`ca:`" not in str(error)
