"""The k3s stand-in as a cluster: who is ready, who has quorum, who may not start (July 2025)."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.errors import Unreachable
from blackstart.practice.rack.standins.k3s import cluster as module
from blackstart.practice.rack.standins.k3s import members as views
from blackstart.practice.rack.standins.k3s.cluster import (
    FakeK3sServerConfig,
    K3sStartupError,
    await_address,
)
from blackstart.practice.rack.standins.k3s.members import K3sMembershipTracker
from tests.support.servers.tls_server import Authority
from tests.support.vendors.k3s_cluster import (
    CONVERGES_S,
    ENDS_S,
    GRACE_S,
    Cluster,
    await_that,
    cluster,
    launch,
)

ELSEWHERE = "192.0.2.73"
"""No machine that runs this has it (RFC 5737)."""


@pytest.fixture
def three(tmp_path: Path) -> Iterator[Cluster]:
    with cluster(tmp_path) as made:
        yield made


def condition(three: Cluster, through: str, name: str) -> dict[str, str]:
    """The condition Ready of a node, raw."""
    listed = three.get(through, "/api/v1/nodes").json()["items"]
    (node,) = (item for item in listed if item["metadata"]["name"] == name)
    conditions = {item["type"]: item for item in node["status"]["conditions"]}
    assert conditions["MemoryPressure"]["status"] in ("False", "Unknown")
    found: dict[str, str] = conditions["Ready"]
    return found


def test_stopped_k3s_node_is_not_ready_after_the_grace_period_and_ready_on_return(
    three: Cluster,
) -> None:
    three.stop("k3s3")
    assert three.ready("k3s1")["k3s3"], "its last heartbeat still counts"
    three.settles("k3s1", "k3s2", k3s3=False)
    seen = condition(three, "k3s1", "k3s3")
    assert (seen["status"], seen["reason"]) == ("Unknown", "NodeStatusUnknown")
    assert seen["message"] == "Kubelet stopped posting node status."
    assert seen["lastTransitionTime"] > seen["lastHeartbeatTime"]
    with three.api("k3s1") as api:
        assert api.failing("k3s1") == (), "two of three are a quorum"
    three.start("k3s3")
    three.settles()


def test_k3s_stand_in_rejects_reads_without_quorum(three: Cluster) -> None:
    three.stop("k3s2")
    three.stop("k3s3")
    with three.api() as api:
        await_that(lambda: bool(api.failing("k3s1")))
        assert api.failing("k3s1") == (
            "etcd failed: reason withheld",
            "etcd-readiness failed: reason withheld",
        )
        with pytest.raises(Unreachable, match="k3s1: 500 etcdserver: request timed out"):
            api.nodes()
    answer = three.get("k3s1", "/api/v1/nodes")
    assert (answer.status_code, answer.json()) == (
        500,
        {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": {},
            "status": "Failure",
            "message": "etcdserver: request timed out",
            "code": 500,
        },
    )
    assert three.get("k3s1", "/readyz").text.splitlines()[-1] == "readyz check failed"
    assert three.get("k3s1", "/version").status_code == 200, "it needs no datastore"
    three.start("k3s2")
    three.settles("k3s1", "k3s2", k3s3=False)


def test_k3s_node_restarted_with_a_different_ip_address_is_not_ready(three: Cluster) -> None:
    """Its node keeps the address at which its peers know it (k3s-io/k3s issue 2827)."""
    three.stop("k3s3")
    three.start("k3s3", **{"bind-address": "127.0.1.9"})
    three.settles("k3s1", "k3s2", k3s3=False)
    with three.api("k3s1") as api:
        (moved,) = (node for node in api.nodes() if node.name == "k3s3")
    assert moved.addresses == ("127.0.1.3",)


@pytest.mark.parametrize("wrong", ["another address", "another CA"])
def test_k3s_node_is_not_ready_when_its_certificate_has_the_wrong_address_or_ca(
    three: Cluster, wrong: str, tmp_path: Path
) -> None:
    three.stop("k3s3")
    authority = three.authority
    if wrong == "another CA":
        (tmp_path / "other").mkdir()
        authority = Authority.make(tmp_path / "other", "another CA")
    address = "127.0.1.9" if wrong == "another address" else "127.0.1.3"
    three.start("k3s3", authority.issue(tmp_path, address))
    three.settles("k3s1", "k3s2", k3s3=False)
    with three.api() as api:

        def refusal() -> str:
            with pytest.raises(Unreachable) as refused:
                api.failing("k3s3")
            return str(refused.value)

        # Until it listens, it is not ready for another reason.
        await_that(lambda: "certificate verify failed" in refusal())


def test_hung_k3s_node_is_not_ready_and_does_not_delay_the_others(three: Cluster) -> None:
    three.freeze("k3s3")
    try:
        await_that(lambda: not three.ready("k3s1")["k3s3"])
        began = time.monotonic()
        assert three.ready("k3s1") == {"k3s1": True, "k3s2": True, "k3s3": False}
        assert time.monotonic() - began < GRACE_S
    finally:
        three.thaw("k3s3")
    three.settles()


def test_k3s_stand_in_refuses_to_start_at_a_changed_address(three: Cluster) -> None:
    three.stop("k3s3")
    three.members["k3s3"] = ELSEWHERE
    path = three.configure("k3s3")
    refused = launch(path)
    try:
        said, _ = refused.communicate(timeout=ENDS_S)
    finally:
        refused.kill()
        refused.wait(ENDS_S)
    assert refused.returncode == 1
    assert said.startswith(
        'level=fatal msg="starting kubernetes: this server is a not a member of the etcd '
        "cluster. Found [k3s1=https://127.0.1.1:2380 k3s2=https://127.0.1.2:2380 "
        f"k3s3=https://{ELSEWHERE}:2380], expect: k3s3=https://127."
    )
    assert "Traceback" not in said


def read(three: Cluster, name: str, address: str) -> FakeK3sServerConfig:
    three.members[name] = address
    return FakeK3sServerConfig.read(three.configure(name))


@pytest.fixture
def alone(tmp_path: Path) -> Cluster:
    """Files of a cluster that does not run."""
    return Cluster(tmp_path, Authority.make(tmp_path), 6443)


def test_k3s_stand_in_polls_until_its_ip_address_is_assigned_and_raises_on_timeout(
    alone: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "ADDRESS_POLL_S", 0.01)
    monkeypatch.setattr(module, "_local_address_towards", lambda addresses: None)
    configuration = read(alone, "k3s3", ELSEWHERE)
    given = iter([False, False, True])
    monkeypatch.setattr(module, "has_local_address", lambda address: next(given))
    await_address(configuration)
    assert next(given, "all asked") == "all asked"
    monkeypatch.setattr(module, "has_local_address", lambda address: False)
    monkeypatch.setattr(module, "ADDRESS_WAIT_S", 0.05)
    began = time.monotonic()
    with pytest.raises(K3sStartupError, match="no default routes found"):
        await_address(configuration)
    assert time.monotonic() - began < CONVERGES_S


def test_k3s_server_that_lost_its_address_has_no_quorum(
    alone: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its peers would answer it, and refuse what comes from an address they do not know."""
    members = K3sMembershipTracker(read(alone, "k3s3", "127.0.1.3"))
    for peer in members._peers:
        peer.record_check_result(answers=True)
    assert members.quorate()
    monkeypatch.setattr(views, "has_local_address", lambda address: False)
    assert not members.quorate()
