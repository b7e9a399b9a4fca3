"""All looks at a site end within one bound: who hangs is unproven, everybody else is read.

On loopback: a real sshd, a host that takes connections and never says a word, an API that does
the same; bounds a tenth of the real ones.
"""

import socket
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.connect.wiring import connect
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.observe.collect import snapshots
from blackstart.observe.collect.snapshots import FACTS, HOSTS, READINESS, take_snapshots
from blackstart.plugin.census import READ_SITE, read_cluster_views
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.servers import sshd as server
from tests.support.servers.tls_server import Authority, Reply, serving
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of
from tests.support.vendors.pve_responses import data

pytestmark = pytest.mark.integration

WHOLE_S, GREET_S, KEPT_S = 12.0, 3.0, 2.0


@pytest.fixture(autouse=True)
def bounds(monkeypatch: pytest.MonkeyPatch) -> None:
    """So short that a test can wait for them."""
    for name, seconds in (("WHOLE_S", WHOLE_S), ("GREET_S", GREET_S), ("KEPT_S", KEPT_S)):
        monkeypatch.setattr(snapshots, name, seconds)


@contextmanager
def silent(address: str, port: int = 0) -> Iterator[int]:
    """Something that takes every connection and never answers; its port."""
    with socket.create_server((address, port), backlog=64) as listening:
        yield listening.getsockname()[1]


def lab(sshd: server.Sshd, api_port: int, tmp_path: Path, at_once: int, **guests) -> Inventory:
    """``well`` answers, ``hung`` takes connections and says nothing, and so does the API."""
    token = tmp_path / "token"
    token.write_text("look@pve!t1=5e3a9f10-0000-4000-8000-7c0ffee00001")
    token.chmod(0o600)
    target = sshd.target()
    return Inventory.model_validate(
        {
            "site": "lab",
            "domain": "lab.test",
            "ssh": {
                **{"known_hosts": f"file:{sshd.known_hosts}", "port": sshd.port},
                **{"user": target.user, "key": f"file:{sshd.key}"},
            },
            "nodes": {
                "well": {"address": "127.0.0.1"},
                "hung": {"address": "127.0.0.2", "api": "proxmox"},
            },
            "guests": guests,
            "proxmox": {"token": f"file:{token}", "port": api_port, "fingerprint": "ab" * 32},
            "probing": {"looks_at_once": at_once},
        }
    )


def timed(site: SiteDrivers) -> tuple[Mapping[str, Any], float]:
    began = time.monotonic()
    return take_snapshots(site), time.monotonic() - began


@pytest.mark.parametrize("at_once", [1, 3])
def test_hung_ssh_host_and_hung_api_time_out_concurrently_instead_of_one_after_the_other(
    sshd: server.Sshd, tmp_path: Path, at_once: int
) -> None:
    with (
        silent("127.0.0.2", sshd.port),
        silent("127.0.0.2") as api_port,
        connect(lab(sshd, api_port, tmp_path, at_once)) as site,
    ):
        found, took_s = timed(site)
    assert GREET_S <= took_s < WHOLE_S + snapshots.GRACE_S
    facts, hosts, ready = found[FACTS], found[HOSTS], found[READINESS]
    assert facts.hosts["well"].boot_id.known
    assert hosts["well"].kernels.known
    for seen in (facts.hosts["hung"].boot_id, hosts["hung"].kernels):
        assert seen.error == f"no answer within {GREET_S:.0f} s", "the greeting's own words"
    assert "no answer within" in ready.proxmox.online.error
    assert sshd.logins() == 1, "a greeting is the login of all that follows"


def test_hosts_are_still_read_over_ssh_when_the_proxmox_api_refuses_connections(
    sshd: server.Sshd, tmp_path: Path
) -> None:
    closed = lab(sshd, server.free_port(), tmp_path, 1)
    with silent("127.0.0.2", sshd.port), connect(closed) as site:
        found, took_s = timed(site)
    assert took_s < WHOLE_S + snapshots.GRACE_S
    assert found[HOSTS]["well"].kernels.known
    assert "refused" in found[READINESS].proxmox.online.error


@pytest.mark.parametrize(("host", "address"), [("hung", "127.0.0.2"), ("guest", "127.0.0.3")])
def test_cluster_survey_of_the_checks_does_not_wait_for_a_hung_host_again(
    sshd: server.Sshd, tmp_path: Path, host: str, address: str
) -> None:
    guest = {"vmid": 100, "kind": "qemu", "node": "hung", "address": "127.0.0.3", "ssh": True}
    guest["mac"] = "02:00:00:00:00:01"
    inventory = lab(sshd, server.free_port(), tmp_path, 1, guest=guest)
    with silent(address, sshd.port), connect(inventory) as site:
        config = SimpleNamespace(getoption=lambda *_: None, stash={READ_SITE: site})
        fixtures = {"facts": take_snapshots(site, [FACTS])[FACTS]}
        request = SimpleNamespace(config=config, getfixturevalue=fixtures.get)

        views, _ = read_cluster_views(request, inventory)

    assert views[host].error == f"no answer within {GREET_S:.0f} s"
    assert not views["well"].error


def test_ssh_to_a_host_that_was_down_during_data_collection_is_attempted_again_afterwards(
    sshd: server.Sshd, tmp_path: Path
) -> None:
    with connect(lab(sshd, server.free_port(), tmp_path, 1)) as site:
        take_snapshots(site)  # 127.0.0.2 refuses
        with (
            silent("127.0.0.2", sshd.port),
            pytest.raises(TimedOut, match="the ssh handshake timed out"),
        ):
            site.runner.run("hung", "true", timeout_s=1)


@contextmanager
def frozen(certificate: Path, address: str, port: int) -> Iterator[int]:
    """A server whose TLS is well and that answers no request; its port."""
    over = threading.Event()
    with serving(certificate, address, port) as server:
        server.otherwise = lambda _: Reply(501) if over.wait(60) else Reply(500)
        try:
            yield server.port
        finally:
            over.set()


@pytest.mark.parametrize("kind", ["no TLS", "no answer"])
def test_one_hung_api_endpoint_does_not_block_the_other_nodes(tmp_path: Path, kind: str) -> None:
    """The first of two nodes takes every call and answers none; the other one is not late."""
    authority = Authority.make(tmp_path)
    with ExitStack() as stack:
        node = stack.enter_context(serving(authority.issue(tmp_path, "127.0.0.1")))
        own = authority.issue(tmp_path, "127.0.0.2")
        stack.enter_context(
            silent("127.0.0.2", node.port)
            if kind == "no TLS"
            else frozen(own, "127.0.0.2", node.port)
        )
        members = [{"type": "node", "name": name, "online": 1} for name in ("hung", "well")]
        for path, answer in (
            ("version", {}),
            ("cluster/status", members),
            ("nodes/well/time", {"time": 1_800_000_000}),
        ):
            node.answers[f"GET /api2/json/{path}"] = data(answer)
        with connect(two_nodes(tmp_path, authority, node.port)) as site:
            found, took_s = timed(site)
        again = [line for line in node.lines() if "nodes/hung" in line]
    proxmox = found[READINESS].proxmox
    assert took_s < WHOLE_S
    assert proxmox.online.value == {"hung": True, "well": True}
    assert proxmox.hypervisors["well"].clock_ahead_s.known
    assert "no answer within" in str(proxmox.hypervisors["hung"].clock_ahead_s.error)
    assert not again, "it is not asked for through the other one either"


def two_nodes(tmp_path: Path, authority: Authority, port: int) -> Inventory:
    """Two nodes with an API, on addresses of their own, and no ssh."""
    token = tmp_path / "token"
    token.write_text("look@pve!t1=5e3a9f10-0000-4000-8000-7c0ffee00001")
    token.chmod(0o600)
    access = {"token": f"file:{token}", "port": port, "ca": f"file:{authority.ca}"}
    return Inventory.model_validate(
        {
            "site": "lab",
            "domain": "lab.test",
            "nodes": {
                "hung": {"address": "127.0.0.2", "api": "proxmox"},
                "well": {"address": "127.0.0.1", "api": "proxmox"},
            },
            "proxmox": access,
            "ssh": "none",
            "probing": {"looks_at_once": 3},
        }
    )


class Slow:
    """Looks that take a while and keep the bound that they are given.

    Each waits until ``together`` of them have met, so that a busy machine keeps nobody apart.
    """

    def __init__(self, reachability: UnreachableEndpoints, **needs_s: float) -> None:
        self._reachability = reachability
        self._needs_s = needs_s
        self._lock = threading.Condition()
        self.now, self.most, self.together = 0, 0, 1
        self.given: dict[str, float] = {}

    def look(self, name: str) -> str:
        """``done`` when the bound was long enough."""
        with self._lock:
            self.now += 1
            self.most = max(self.most, self.now)
            bound_s = self.given[name] = self._reachability.cap_timeout(60.0)
            self._lock.notify_all()
            self._lock.wait_for(lambda: self.most >= self.together, timeout=3.0)
        time.sleep(min(self._needs_s[name], bound_s))
        with self._lock:
            self.now -= 1
        return "done" if self._needs_s[name] <= bound_s else "cut"


def slow_site(at_once: int, away: bool, **needs_s: float) -> tuple[SiteDrivers, Slow]:
    """A site of slow looks; one host of it is ``away`` or all answer."""
    site = site_of(SimulatedSiteState(small_site(), SimulatedFailures()))
    probing = site.inventory.probing.model_copy(update={"looks_at_once": at_once})
    slow = Slow(site.reachability, **needs_s)

    def greeted() -> None:
        if away:
            raise Unreachable("a1: No route to host")

    return (
        replace(
            site,
            inventory=site.inventory.model_copy(update={"probing": probing}),
            greetings={"a1": greeted},
            facts=lambda: slow.look(FACTS),  # type: ignore[arg-type, return-value]
            host_boots=lambda: slow.look(HOSTS),  # type: ignore[arg-type, return-value]
            readiness=lambda: slow.look(READINESS),  # type: ignore[arg-type, return-value]
        ),
        slow,
    )


@pytest.mark.parametrize(
    ("away", "declared", "at_once"),
    [(False, 1, 1), (False, 2, 2), (False, 3, 3), (True, 1, 2), (True, 2, 2), (True, 3, 3)],
)
def test_data_collectors_run_up_to_the_concurrency_limit_and_two_at_once_if_a_host_is_down(
    away: bool, declared: int, at_once: int
) -> None:
    """While somebody is waited for, another look goes on."""
    site, slow = slow_site(declared, away, facts=0.3, hosts=0.3, readiness=0.3)
    slow.together = at_once
    assert set(take_snapshots(site).values()) == {"done"}
    assert slow.most == at_once


def test_hung_data_collector_is_cut_off_in_time_for_the_other_collectors_to_finish() -> None:
    site, slow = slow_site(1, True, facts=99, hosts=1, readiness=1)
    found, took_s = timed(site)
    assert dict(found) == {READINESS: "done", FACTS: "cut", HOSTS: "done"}
    assert slow.given[FACTS] == pytest.approx(WHOLE_S - KEPT_S - 1, abs=1)
    assert took_s < WHOLE_S + snapshots.GRACE_S


def test_data_collection_ends_within_its_overall_timeout_when_all_collectors_hang() -> None:
    site, _ = slow_site(3, False, facts=99, hosts=99, readiness=99)
    found, took_s = timed(site)
    assert set(found.values()) == {"cut"}
    assert took_s < WHOLE_S + snapshots.GRACE_S


def test_data_collectors_get_their_full_timeout_when_every_host_responds() -> None:
    site, slow = slow_site(1, False, facts=0.1, hosts=0.1, readiness=0.1)
    assert set(take_snapshots(site).values()) == {"done"}
    assert set(slow.given.values()) == {60.0}


def test_host_that_answers_403_is_not_treated_as_unreachable_during_data_collection() -> None:
    site, slow = slow_site(1, False, facts=0, hosts=0, readiness=0)

    def refuses() -> None:
        raise Rejected("403")

    take_snapshots(replace(site, greetings={"a1": refuses}))
    assert set(slow.given.values()) == {60.0}


def test_error_in_one_data_collector_is_returned_while_the_others_complete() -> None:
    site, _ = slow_site(3, False, facts=0, hosts=0, readiness=0)

    def fails() -> HypervisorAndBmcFacts:
        raise TimedOut("no answer within 42 s")

    found = take_snapshots(replace(site, readiness=fails))
    assert isinstance(found[READINESS], DriverError)
    assert found[FACTS] == "done"
