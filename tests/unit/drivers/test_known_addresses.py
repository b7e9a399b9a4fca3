"""Hosts and APIs are reached at their last known addresses, and still verified by name."""

import socket
import threading

import pytest

from blackstart.cli.logins import local_user
from blackstart.cli.verify_hosts import read_named
from blackstart.drivers import known_addresses
from blackstart.drivers.https import HttpTimeouts, JsonApiClient, TlsVerifyOptions
from blackstart.drivers.known_addresses import resolve
from blackstart.drivers.ssh.connection import SshTarget, connect_verified
from blackstart.errors import Unproven, Unreachable, Untrusted
from blackstart.model.values.ip_addresses import family
from blackstart.verify.verification.named_hosts import AdHocInventory
from blackstart.verify.verification.outage import unresolved_name_findings
from tests.support.servers import sshd
from tests.support.servers.tls_server import Reply

LOOPBACK = "127.0.0.1"


@pytest.fixture(autouse=True)
def records(monkeypatch, tmp_path):
    """Replace the system's resolver, and return its records."""
    addresses, genuine = {"endpoint": LOOPBACK, "other": LOOPBACK}, socket.getaddrinfo

    def getaddrinfo(name, *arguments, **options):
        if not family(name) and name not in addresses:
            raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
        return genuine(addresses.get(name, name), *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return addresses


def test_the_latest_address_is_used_once_dns_fails(records):
    resolve("endpoint")
    records["endpoint"] = "127.0.0.2"
    assert resolve("endpoint") == (("127.0.0.2",), False)
    records.clear()
    assert resolve("Endpoint") == (("127.0.0.2",), True)
    with pytest.raises(socket.gaierror):
        resolve("other")


def test_a_resolver_that_hangs_is_waited_for_only_once(monkeypatch):
    resolve("endpoint")
    release, lookups = threading.Event(), []
    monkeypatch.setattr(known_addresses, "LOOKUP_S", 0.05)
    monkeypatch.setattr(
        known_addresses, "look_up", lambda name: lookups.append(name) or release.wait(30)
    )
    assert resolve("endpoint") == resolve("endpoint") == ((LOOPBACK,), True)
    assert len(lookups) <= 1
    release.set()


def test_an_unwritable_state_directory_does_not_fail_a_lookup(tmp_path):
    (tmp_path / "state").touch()
    assert resolve("endpoint") == ((LOOPBACK,), False)


def test_https_verifies_the_name_and_plain_http_does_not_fall_back(records, node, authority):
    def get(origin):
        url, trust = f"{origin}:{node.port}", TlsVerifyOptions(authority.ca)
        api = JsonApiClient(url, name="bmc", declared="{}", headers=dict, trust=trust)
        try:
            return api.request("GET", "/", HttpTimeouts(5, 5, 10)).status
        finally:
            api.close()

    node.otherwise = Reply()
    get("https://endpoint")
    resolve("other")
    records.clear()
    assert get("https://endpoint") == 200
    with pytest.raises(Untrusted):  # although the certificate lists the address
        get("https://other")
    with pytest.raises(Unreachable, match="name resolution"):
        get("http://endpoint")
    assert [request.headers["Host"] for request in node.asked] == [f"endpoint:{node.port}"] * 2


def test_ssh_refuses_another_known_host_at_the_old_address(records, tmp_path):
    resolve("endpoint")
    records.clear()
    key, known = tmp_path / "id", tmp_path / "hosts"
    with sshd.running(tmp_path, "ForceCommand true") as server:
        name, address = (f"[{host}]:{server.port}" for host in ("endpoint", LOOPBACK))
        known.write_text(f"{name} {server.host_key}\n")
        target = SshTarget("endpoint", server.port, local_user(), key, known)
        connect_verified("endpoint", target, timeout_s=20).close()
        another_key = (tmp_path / "authorized_keys").read_text()
        known.write_text(f"{address} {server.host_key}\n{name} {another_key}")
        with pytest.raises(Unproven, match="host key"):
            read_named([f"{local_user()}@endpoint:{server.port}"], str(key), str(known))


@pytest.mark.parametrize(("is_after", "severity"), [(False, "warning"), (True, "critical")])
def test_only_a_name_that_is_still_unresolved_is_reported(is_after, severity):
    named = AdHocInventory("", "", None, (), "", (), {}, unresolved={"a": "endpoint", "b": "gone"})
    (finding,) = unresolved_name_findings(named, is_after=is_after)
    assert (finding.target, finding.verdict, finding.severity) == ("b", "unproven", severity)
