"""The k3s stand-in to who asks: shapes, tokens, rights; by our driver and the API's own schema."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from blackstart.drivers.tls import TlsCertificateReader
from blackstart.errors import Rejected
from blackstart.observe.collect.k3s import collect_k3s
from tests.support.vendors.k3s_cluster import ADDRESSES, BLIND_TOKEN, TOKEN, Cluster, cluster
from tests.support.vendors.k3s_schemas import (
    CANNOT_LIST,
    NODE_LIST,
    UNAUTHORIZED,
    VERSION_INFO,
    fits,
)

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def healthy(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster(tmp_path_factory.mktemp("k3s")) as made:
        yield made


def test_the_driver_finds_a_healthy_cluster(healthy: Cluster) -> None:
    with healthy.api() as api:
        facts = collect_k3s(api, TlsCertificateReader(), timeout_s=30)
    assert facts.version.value == "v1.33.6+k3s1"
    nodes = {node.name: node for node in facts.nodes.value or ()}
    assert {name: node.addresses for name, node in nodes.items()} == {
        name: (address,) for name, address in ADDRESSES.items()
    }
    assert all(node.ready for node in nodes.values())
    assert nodes["k3s1"].why == "KubeletReady: kubelet is posting ready status"
    for name, server in facts.servers.items():
        assert (server.failing.value, server.verified.value) == ((), True)
        assert server.carried.value == (ADDRESSES[name],)


def test_its_nodes_are_those_of_the_api(healthy: Cluster) -> None:
    listed = healthy.get("k3s2", "/api/v1/nodes").json()
    assert fits(NODE_LIST, listed) == []
    assert (listed["kind"], listed["apiVersion"]) == ("NodeList", "v1")
    assert len(listed["items"]) == 3
    for node in listed["items"]:
        assert node["metadata"]["labels"]["node-role.kubernetes.io/etcd"] == "true"
        conditions = {item["type"]: item for item in node["status"]["conditions"]}
        assert {kind: item["status"] for kind, item in conditions.items()} == {
            "EtcdIsVoter": "True",
            "MemoryPressure": "False",
            "DiskPressure": "False",
            "PIDPressure": "False",
            "Ready": "True",
        }
        ready = conditions["Ready"]
        heartbeat = datetime.fromisoformat(ready["lastHeartbeatTime"])
        assert timedelta(seconds=-2) < datetime.now(UTC) - heartbeat < timedelta(seconds=10)
        assert datetime.fromisoformat(ready["lastTransitionTime"]) <= heartbeat


def test_its_version_is_that_of_the_api(healthy: Cluster) -> None:
    version = healthy.get("k3s2", "/version").json()
    assert fits(VERSION_INFO, version) == []
    assert (version["major"], version["minor"], version["platform"]) == ("1", "33", "linux/amd64")


@pytest.mark.parametrize("path", ["/api/v1/nodes", "/readyz", "/version", "/nothing"])
@pytest.mark.parametrize("token", [None, "", "wrong", TOKEN[:-1], TOKEN + "x", "ümlaut"])
def test_who_is_nobody_sees_nothing(healthy: Cluster, path: str, token: str | None) -> None:
    """k3s runs its API with ``--anonymous-auth=false``."""
    encoded = token.encode().decode("latin-1") if token is not None else None
    answer = healthy.get("k3s1", path, encoded)
    assert (answer.status_code, answer.json()) == (401, UNAUTHORIZED)
    assert answer.headers["Content-Type"] == "application/json"


def test_the_driver_says_that_a_token_is_wrong(healthy: Cluster) -> None:
    with healthy.api("k3s1", token="wrong") as api:
        with pytest.raises(Rejected, match="k3s1: 401 Unauthorized; the token is wrong"):
            api.nodes()
        with pytest.raises(Rejected, match="401"):
            api.failing("k3s1")


def test_a_token_without_the_right_sees_health_and_version_and_no_nodes(healthy: Cluster) -> None:
    with healthy.api("k3s1", token=BLIND_TOKEN) as api:
        assert (api.version(), api.failing("k3s1")) == ("v1.33.6+k3s1", ())
        with pytest.raises(Rejected) as refused:
            api.nodes()
    assert str(refused.value).startswith(f"k3s1: 403 {CANNOT_LIST}")
    answer = healthy.get("k3s1", "/api/v1/nodes", BLIND_TOKEN).json()
    assert (answer["reason"], answer["details"], answer["code"]) == (
        "Forbidden",
        {"kind": "nodes"},
        403,
    )


@pytest.mark.parametrize(
    ("path", "words"),
    [
        ("/api/v1/pods", 'cannot list resource "pods" in API group "" at the cluster scope'),
        ("/readyz/etcd", 'cannot get path "/readyz/etcd"'),
        ("/metrics", 'cannot get path "/metrics"'),
    ],
)
def test_nobody_has_more_rights_than_a_drill_needs(healthy: Cluster, path: str, words: str) -> None:
    answer = healthy.get("k3s1", path)
    assert (answer.status_code, answer.json()["reason"]) == (403, "Forbidden")
    assert answer.json()["message"].endswith(words)


def test_members_need_no_token_to_look_at_each_other(healthy: Cluster) -> None:
    answer = healthy.get("k3s1", "/ping", token=None)
    assert (answer.status_code, answer.text) == (200, "pong")
