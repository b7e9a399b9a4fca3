"""The requests that a drill sends to a floating address."""

import pytest

from blackstart.drills.engine import floating_addresses
from blackstart.observe.hoststate.model import (
    ListeningPort,
    ListeningPorts,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
    SystemdState,
    SystemdUnit,
)
from tests.support.states.cluster_views import FLOATING, INVENTORY, keepalived, only_cluster
from tests.support.states.host_states import state

UNIT = "nginx.service"


def nginx(file):
    unit = SystemdUnit(active="inactive", sub="dead", file=file)
    return {"units": SystemdState(state="running", units={UNIT: unit})}


def holder(listens_on="0.0.0.0", file="enabled", **answer):
    question = ServiceProbeRequest(
        id="q", protocol="http", endpoint="80/tcp", owner=UNIT, port=80, listens_on=(listens_on,)
    )
    exchange = ServiceProbeExchange(
        question=question, answer=ServiceProbeReply(**{"status": 200, "final": 200} | answer)
    )
    return state(answers={"q": exchange}, **nginx(file))


@pytest.fixture
def server(monkeypatch):
    """Answer each request with the first of ``replies``, and record where it was sent."""

    class Server:
        replies, addresses = [{"status": 200, "final": 200}], []

    def ask(question, *_):
        Server.addresses.append(question["address"])
        return Server.replies[0]

    monkeypatch.setattr(floating_addresses, "ask", ask)
    return Server


@pytest.mark.parametrize(
    ("master", "standby", "is_expected"),
    [
        (holder(), state(), False),
        (holder(), state(**nginx("disabled")), False),
        (holder(), state(**nginx("enabled")), True),
        (holder(), state(ports=ListeningPorts(listeners={"80/tcp": ListeningPort()})), True),
        (holder(file="disabled"), state(**nginx("disabled")), True),
        (holder(FLOATING), state(), True),
    ],
    ids=["absent", "disabled", "enabled", "listening", "started by a script", "bound to it"],
)
def test_standby_must_serve_only_what_it_is_set_up_for(server, master, standby, is_expected):
    (request,) = floating_addresses.requests_for(FLOATING, master, {"b": standby}, 1.0)

    assert request.standbys == ({"b"} if is_expected else set())
    assert server.addresses == [FLOATING]


@pytest.mark.parametrize("master", [holder("192.0.2.10"), holder(refused=True), holder(final=404)])
def test_nothing_is_sent_to_a_listener_that_would_not_answer(server, master):
    assert [*floating_addresses.requests_for(FLOATING, master, {}, 1.0)] == server.addresses == []


def test_refused_request_is_never_repeated(server):
    (request,) = floating_addresses.requests_for(FLOATING, holder(), {}, 1.0)
    server.replies[0] = {"status": 401, "final": 401, "refused": True}

    assert [request.send().ok for _ in range(5)] == [False] * 5
    assert len(server.addresses) == 2


def test_detected_address_is_not_compared_as_a_hosts_own():
    inventory = floating_addresses.with_floating_addresses(
        INVENTORY, [only_cluster(a=keepalived())]
    )

    assert [str(entry.address) for entry in inventory.virtual_addresses.values()] == [FLOATING]
