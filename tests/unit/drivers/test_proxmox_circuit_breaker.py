"""A node of the cluster that hangs costs its own facts, and not those of the others."""

import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from blackstart.drivers.proxmox import api as proxmox_api
from blackstart.drivers.proxmox.api import (
    NAME,
    CircuitBreaker,
    ProxmoxApiClient,
    ProxmoxApiToken,
    endpoint_name,
    interleave_by_node,
    node_in_path,
)
from blackstart.drivers.proxmox.snapshot import ProxmoxFactsReader
from blackstart.drivers.time import SystemClock
from blackstart.errors import Rejected, TimedOut, Unreachable
from tests.support.servers.tls_server import Asked, Authority, Reply, Server
from tests.support.vendors.pve_responses import data

BASE = "/api2/json"
TOKEN = ProxmoxApiToken("drill@pve", "t1", "5e3a9f10-0000-4000-8000-7c0ffee00001")


def test_nodes_take_turns() -> None:
    paths = [
        ("x", "nodes/a/time"),
        ("y", "nodes/a/status"),
        ("z", "nodes/b/time"),
        ("c", "storage"),
    ]
    assert [*interleave_by_node(paths)] == ["x", "z", "c", "y"]
    assert (node_in_path("nodes/a/qemu/100/config"), node_in_path("cluster/status")) == ("a", "")


def failing(error: Exception) -> Callable[[], int]:
    def fail() -> int:
        raise error

    return fail


class TestPatience:
    """Which node is waited for again."""

    def test_a_node_that_never_answered_is_waited_for_once(self) -> None:
        breaker = CircuitBreaker()
        asked: list[str] = []

        def hang() -> None:
            asked.append("x")
            raise TimedOut("a: no answer")

        for path in ("nodes/a/time", "nodes/a/status"):
            with pytest.raises(TimedOut, match="a: no answer"):
                breaker.wrap_request(path, hang)()
        assert asked == ["x"]
        assert breaker.wrap_request("nodes/b/time", lambda: 1)() == 1

    def test_a_node_that_answered_anything_is_asked_on(self) -> None:
        """A refusal is an answer, too."""
        breaker = CircuitBreaker()
        for error in (Rejected("403"), TimedOut("a: no answer")):
            with pytest.raises(type(error)):
                breaker.wrap_request("nodes/a/services", failing(error))()
        assert breaker.wrap_request("nodes/a/status", lambda: 2)() == 2

    @pytest.mark.parametrize("path", ["storage", "storage/nas/content", "disks/lvmthin"])
    def test_a_dead_store_does_not_silence_its_node(self, path: str) -> None:
        """Its question may fail before any other was sent, as in a cluster of many nodes."""
        breaker = CircuitBreaker()
        with pytest.raises(Unreachable):
            breaker.wrap_request(
                f"nodes/a/{path}", failing(Unreachable("595 Connection timed out"))
            )()
        assert breaker.wrap_request("nodes/a/status", lambda: 2)() == 2

    def test_the_clusters_own_questions_are_all_asked(self) -> None:
        breaker = CircuitBreaker()

        with pytest.raises(Unreachable):
            breaker.wrap_request("cluster/status", failing(Unreachable("no route")))()
        assert breaker.wrap_request("storage", lambda: 1)() == 1


@pytest.fixture
def over() -> Iterator[threading.Event]:
    """Ends what hangs."""
    made = threading.Event()
    yield made
    made.set()


def cluster(server: Server, over: threading.Event) -> None:
    """``hung`` is a member in good standing, and whatever is asked of it gets no answer."""

    def other(asked: Asked) -> Reply:
        if f"{BASE}/nodes/hung/" in asked.path:
            over.wait(30)
        return Reply(501, "not implemented")

    server.otherwise = other
    members = [{"type": "node", "name": name, "online": 1} for name in ("hung", "pve1")]
    rows = [
        {"type": "qemu", "vmid": 100 + number, "node": "hung" if number < 60 else "pve1"}
        for number in range(61)
    ]
    answers = {
        "version": {},
        "cluster/status": members,
        "cluster/resources": [{**row, "status": "running", "template": 0} for row in rows],
        "access/permissions": {"/vms": {"VM.Audit": 1}},
        "nodes/pve1/time": {"time": 1_800_000_000},
        "nodes/pve1/qemu/160/config": {"memory": "512"},
        "nodes/pve1/qemu/160/pending": [],
    }
    for path, answer in answers.items():
        server.answers[f"GET {BASE}/{path}"] = data(answer)


def soon_tired(monkeypatch: pytest.MonkeyPatch) -> None:
    """Who hangs is waited for 2 s, and everybody else as long as ever."""
    ask = proxmox_api._ProxmoxNodeClient.send_request

    def asked(self: Any, method: str, path: str, fields: Any, timeout_s: float) -> Any:
        return ask(self, method, path, fields, 2.0 if "nodes/hung/" in path else timeout_s)

    monkeypatch.setattr(proxmox_api._ProxmoxNodeClient, "send_request", asked)


@pytest.mark.extended
def test_one_node_that_hangs_leaves_the_facts_of_the_others(
    node: Server, authority: Authority, over: threading.Event, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It has some 130 questions to answer, and is asked none about its guests."""
    soon_tired(monkeypatch)
    cluster(node, over)
    api = ProxmoxApiClient({"pve1": "127.0.0.1"}, token=TOKEN, ca=authority.ca, port=node.port)
    found = ProxmoxFactsReader(api, SystemClock(), deadline_s=120.0)()
    assert [it.path for it in node.asked if "nodes/hung/qemu/" in it.path] == []
    assert found.hypervisors["pve1"].clock_ahead_s.known
    assert found.next_start_configs["qemu/160"].config.value == {"memory": "512"}
    for seen in (
        found.hypervisors["hung"].clock_ahead_s,
        found.next_start_configs["qemu/100"].config,
    ):
        assert seen.error == "pve1: no answer within 12 s"
    assert found.votes.error is not None, "what was refused says so, and is not late"
    assert "501" in found.votes.error
    over.set()
    api.close()


def test_who_is_silent_when_greeted_is_asked_last_and_not_for_its_own(
    node: Server, authority: Authority
) -> None:
    node.answers[f"GET {BASE}/version"] = data({})
    nodes = {"hung": "127.0.0.2", "pve1": "127.0.0.1"}
    api = ProxmoxApiClient(nodes, token=TOKEN, ca=authority.ca, port=node.port)
    with api.reachability.marked_down({endpoint_name("hung"): TimedOut("hung: no answer")}):
        assert [it.node for it in api._endpoints_for("version")] == ["pve1", "hung"]
        with pytest.raises(TimedOut, match="hung: no answer"):
            api.get("nodes/hung/time")
        assert api.get("version") == {}
    api.close()


def test_a_node_that_hangs_itself_is_not_asked_for_through_another(
    node: Server, authority: Authority, over: threading.Event, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(proxmox_api, "READ_S", 0.5)
    cluster(node, over)
    nodes = {"other": "127.0.0.1", "hung": "127.0.0.1"}
    api = ProxmoxApiClient(nodes, token=TOKEN, ca=authority.ca, port=node.port)
    with pytest.raises(TimedOut, match=r"^hung: no answer within 0 s$"):
        api.get("nodes/hung/time")
    deadline = time.monotonic() + 20.0
    while not node.asked and time.monotonic() < deadline:  # it may be late to read what was sent
        time.sleep(0.01)
    assert [it.path for it in node.asked] == [f"{BASE}/nodes/hung/time"]
    over.set()
    api.close()


def test_a_greeting_is_answered_by_whoever_is_quickest(node: Server, authority: Authority) -> None:
    node.answers[f"GET {BASE}/version"] = Reply(401, "no ticket")
    nodes = {"gone": "127.0.0.2", "pve1": "127.0.0.1"}
    api = ProxmoxApiClient(nodes, token=TOKEN, ca=authority.ca, port=node.port)
    api.check_reachable()
    with pytest.raises(Unreachable, match="gone: Connection refused"):
        api.check_reachable("gone")
    assert endpoint_name("gone").startswith(NAME)
    api.close()
