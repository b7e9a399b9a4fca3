"""Every https client and the HTTP probe at ``[::1]``: URLs in brackets, certificates by address."""

import json
import socket
import threading
from collections.abc import Iterator
from http.server import HTTPServer
from ipaddress import ip_address
from pathlib import Path

import pytest

from blackstart.drivers.k3s import K3sClient
from blackstart.drivers.maas.api import MaasApiClient, MaasApiKey
from blackstart.drivers.proxmox.api import ProxmoxApiClient
from blackstart.drivers.redfish import RedfishEndpoint, RedfishPowerDriver
from blackstart.drivers.tls import TlsCertificateReader
from blackstart.loader.inventory import parse
from blackstart.observe.probes.http import HttpProbe, create_tls_context
from tests.support.servers.tls_server import Authority, Reply, Server, _Handler, serving
from tests.support.vendors.pve_responses import data
from tests.support.vendors.pve_token import TOKEN
from tests.support.vendors.redfish_responses import SYSTEM, system
from tests.unit.drivers import k3s_responses as k3s

LOOPBACK = "::1"


def _has_ipv6() -> bool:
    """Whether this machine has the IPv6 loopback address."""
    try:
        with socket.socket(socket.AF_INET6) as free:
            free.bind((LOOPBACK, 0))
    except OSError:
        return False
    return True


pytestmark = pytest.mark.skipif(not _has_ipv6(), reason="this machine has no IPv6 loopback (::1)")


@pytest.fixture
def server(authority: Authority, tmp_path: Path) -> Iterator[Server]:
    """An https server whose certificate is for ``::1``."""
    with serving(authority.issue(tmp_path, LOOPBACK), LOOPBACK) as found:
        yield found


def at(server: Server, path: str = "") -> str:
    return f"https://[{LOOPBACK}]:{server.port}{path}"


def test_the_api_of_proxmox_ve(server: Server, authority: Authority) -> None:
    server.answers["GET /api2/json/version"] = data({"version": "9.1.7"})
    api = ProxmoxApiClient({"pve1": LOOPBACK}, token=TOKEN, ca=authority.ca, port=server.port)
    assert api.get("version") == {"version": "9.1.7"}
    api.close()


def test_the_api_of_maas(server: Server, authority: Authority) -> None:
    server.answers["GET /MAAS/api/2.0/version/"] = Reply(body=b'{"version": "3.7.0"}')
    api = MaasApiClient(at(server, "/MAAS"), key=MaasApiKey("a", "b", "c"), ca=authority.ca)
    assert api.get("version/") == {"version": "3.7.0"}
    api.close()


def test_the_api_of_k3s(server: Server, authority: Authority) -> None:
    server.answers[k3s.NODES] = k3s.nodes(k3s.node("k1", "2001:db8::71"))
    api = K3sClient({"k1": (LOOPBACK, server.port)}, token=k3s.TOKEN, ca=authority.ca)
    (node,) = api.nodes()
    assert (node.name, node.addresses) == ("k1", ("2001:db8::71",))
    api.close()


def test_a_management_controller(server: Server, authority: Authority) -> None:
    root = {"Id": "RootService", "Name": "root", "Systems": {"@odata.id": "/redfish/v1/Systems"}}
    server.answers["GET /redfish/v1/"] = Reply(body=json.dumps(root).encode())
    server.answers[f"GET {SYSTEM}"] = system("On")
    controller = RedfishEndpoint(at(server), "pve1", "drill", "correct-horse", authority.ca)
    assert RedfishPowerDriver({"pve1": controller}).state("pve1") == "on"


def test_a_certificate_is_compared_by_its_address(
    server: Server, authority: Authority, tmp_path: Path
) -> None:
    facts = TlsCertificateReader().look(LOOPBACK, server.port, authority.ca)
    assert (facts.verified.value, facts.addresses.value) == (True, (LOOPBACK,))
    server.present(authority.issue(tmp_path, "2001:db8::9"))
    facts = TlsCertificateReader().look(LOOPBACK, server.port, authority.ca)
    assert (facts.verified.value, facts.addresses.value) == (False, ("2001:db8::9",))


def probe(url: str, ca: Path | None = None) -> HttpProbe:
    return HttpProbe("http web", "service/web", url, 200, 30.0, create_tls_context(ca))


async def test_a_service_with_tls(server: Server, authority: Authority, tmp_path: Path) -> None:
    server.answers["GET /"] = Reply()
    asking = probe(at(server, "/"), authority.ca)
    assert (await asking.probe_once()).ok
    server.present(authority.issue(tmp_path, "2001:db8::9"))
    assert "certificate" in (await asking.probe_once()).detail
    await asking.close()


async def test_a_service_without_tls() -> None:
    class Plain(HTTPServer):
        address_family = socket.AF_INET6

    with Plain((LOOPBACK, 0), _Handler) as http:
        http.script = Server(http.server_address[1], otherwise=Reply())  # type: ignore[attr-defined]
        thread = threading.Thread(target=http.serve_forever, args=(0.05,))
        thread.start()
        try:
            asking = probe(f"http://[{LOOPBACK}]:{http.server_address[1]}/")
            assert (await asking.probe_once()).ok
            await asking.close()
        finally:
            http.shutdown()
            thread.join(5)


def test_urls_with_addresses_in_brackets_are_an_inventory() -> None:
    inventory = parse(
        """\
site: home
domain: home.arpa
proxmox: {token: env:T}
maas: {url: "https://[2001:db8::53]:5443/MAAS", key: env:K}
nodes:
  a1:
    address: "2001:db8::11"
    api: proxmox
    out_of_band: {url: "https://[2001:db8::f1]", system: "1", user: a, password: env:P}
services:
  web: {http: "https://[2001:db8::61]:8443/health"}
k3s: {servers: [k1], token: env:K, ca: file:/etc/ca.pem}
guests:
  k1: {vmid: 101, kind: qemu, node: a1, address: "2001:db8::71", mac: "bc:24:11:00:00:01"}
""",
        "home",
    )
    assert inventory.guests["k1"].address == ip_address("2001:db8::71")
