"""The k3s driver against a real kube-apiserver and etcd, set up as in docs/how-to/kubernetes.md.

The responses are also compared with the constants and schemas that the rack's stand-in is held to.
"""

import json
import re
import shlex

import pytest
import requests

from blackstart.drivers.k3s import K3sClient
from blackstart.drivers.kubeconfig import read_login
from blackstart.drivers.tls import TlsCertificateReader
from blackstart.errors import Rejected, TimedOut, Unreachable
from blackstart.loader.inventory import parse
from blackstart.observe.collect.k3s import collect_k3s
from blackstart.observe.hoststate.reading.kubernetes_api import cluster_reader
from tests.support.paths import ROOT
from tests.support.servers.sshd import free_port
from tests.support.servers.tls_server import Authority
from tests.support.states.comparison_context import SITE
from tests.support.vendors.k3s_apiserver import ADMIN_TOKEN, START_S, control_plane
from tests.support.vendors.k3s_cluster import await_that
from tests.support.vendors.k3s_schemas import (
    CANNOT_LIST,
    NODE_LIST,
    UNAUTHORIZED,
    VERSION_INFO,
    fits,
)

MANUAL = ROOT / "docs/how-to/kubernetes.md"
COREDNS = "/api/v1/namespaces/kube-system/configmaps/coredns"
TIMES = dict.fromkeys(("lastHeartbeatTime", "lastTransitionTime"), "2026-01-01T00:00:00Z")
pytestmark = pytest.mark.timeout(600)


def node(name, address, ready, *, roles=(), cordoned=False, disk_pressure="False"):
    reason = {"True": "KubeletReady", "Unknown": "NodeStatusUnknown"}[ready]
    labels = {f"node-role.kubernetes.io/{role}": "true" for role in roles}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "spec": {"unschedulable": cordoned},
        "status": {
            "conditions": [
                {"type": "DiskPressure", "status": disk_pressure, **TIMES},
                {"type": "Ready", "status": ready, "reason": reason, **TIMES},
            ],
            "addresses": [
                {"type": "InternalIP", "address": address},
                {"type": "Hostname", "address": name},
            ],
        },
    }


NODES = [
    node("k3s1", "127.0.0.1", "True", roles=("etcd", "control-plane")),
    node("k3s2", "192.0.2.72", "Unknown"),
    node("k3s3", "2001:db8::73", "True", cordoned=True, disk_pressure="True"),
]


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with control_plane(tmp_path_factory.mktemp("apiserver")) as running:
        listed = json.dumps({"apiVersion": "v1", "kind": "List", "items": NODES})
        running.kubectl("create", "--validate=false", "-f", "-", stdin=listed)
        yield running


@pytest.fixture(scope="module")
def token(plane):
    """The token that the manual's commands create."""
    text = MANUAL.read_text().replace("\\\n", "")
    (role,) = re.findall(r"```yaml\n(apiVersion: rbac.*?)```", text, re.DOTALL)
    (plane.directory / "blackstart-role.yaml").write_text(role)
    commands = re.findall(r"^    kubectl (.*)", text, re.MULTILINE)
    return [plane.kubectl(*shlex.split(it)) for it in commands][-1]


def get(plane, path, token):
    return requests.get(
        f"https://127.0.0.1:{plane.port}{path}",
        headers={"Authorization": f"Bearer {token}"} if token else {},
        verify=str(plane.authority.ca),
        timeout=30,
    )


def test_the_manuals_account_can_read_all_facts(plane, token):
    with plane.api(token) as api:
        facts = collect_k3s(api, TlsCertificateReader(), timeout_s=60)
    reported = json.loads(plane.kubectl("version", "-o", "json"))["serverVersion"]["gitVersion"]
    assert facts.version.value == reported
    assert [
        (it.name, it.ready, it.why, it.addresses, it.roles, it.cordoned, it.full)
        for it in facts.nodes.value
    ] == [
        ("k3s1", True, "KubeletReady", ("127.0.0.1",), ("control-plane", "etcd"), False, False),
        ("k3s2", False, "NodeStatusUnknown", ("192.0.2.72",), (), False, False),
        ("k3s3", True, "KubeletReady", ("2001:db8::73",), (), True, True),
    ]
    server = facts.servers["k3s1"]
    assert (server.failing.value, server.verified.value) == ((), True)
    assert server.carried.value == ("127.0.0.1",)


def test_the_manuals_account_can_read_what_a_drill_compares(plane, token):
    inventory = parse(SITE, "site")
    with plane.api(token) as api:
        state = cluster_reader(inventory, None, api).read()
    assert state.kubernetes.value.nodes.keys() == {"k3s1", "k3s2", "k3s3"}
    for path in (COREDNS, "/apis/gateway.networking.k8s.io/v1/gateways"):
        assert get(plane, path, token).status_code == 404
    assert get(plane, "/api/v1/events", token).status_code == 200


@pytest.mark.parametrize(
    "path",
    ["/api/v1/secrets", "/api/v1/configmaps", "/api/v1/namespaces/a/pods/b/log", "/metrics"],
)
def test_the_manuals_account_can_read_nothing_else(plane, token, path):
    assert get(plane, path, token).status_code == 403


def test_the_real_responses_fit_the_schemas_of_the_stand_in(plane, token):
    assert fits(NODE_LIST, get(plane, "/api/v1/nodes", token).json()) == []
    assert fits(VERSION_INFO, get(plane, "/version", token).json()) == []
    for path in ("/api/v1/nodes", "/readyz", "/version"):
        assert get(plane, path, None).json() == UNAUTHORIZED


def test_a_wrong_token_is_rejected(plane):
    with plane.api("wrong") as api:
        with pytest.raises(Rejected, match="k3s1: 401 Unauthorized; the token is wrong"):
            api.nodes()
        with pytest.raises(Rejected, match="401"):
            api.failing("k3s1")


def test_an_account_without_the_role_reads_health_but_no_nodes(plane, monkeypatch):
    monkeypatch.setattr("blackstart.drivers.k3s.RETRY_PAUSES_S", ())
    plane.kubectl("create", "namespace", "b")
    plane.kubectl("-n", "b", "create", "serviceaccount", "lind")
    with plane.api(plane.kubectl("-n", "b", "create", "token", "lind")) as api:
        assert api.failing("k3s1") == ()
        with pytest.raises(Rejected, match=re.escape(f"k3s1: 403 {CANNOT_LIST}")):
            api.nodes()


@pytest.mark.parametrize("kind", ["token", "certificate"])
def test_a_kubeconfig_written_by_kubectl_logs_in(plane, token, kind, tmp_path):
    credentials = [f"--token={token}"]
    if kind == "certificate":
        pem = plane.authority.issue(tmp_path)  # its common name, and so the user, is "endpoint"
        credentials = [f"--client-certificate={pem}", f"--client-key={pem}", "--embed-certs"]
        plane.kubectl(
            *shlex.split("create clusterrolebinding tls --clusterrole=blackstart --user=endpoint")
        )
    servers = {"k3s1": ("127.0.0.1", plane.port)}
    file = plane.write_kubeconfig(f"{kind}.yaml", *credentials)
    login = read_login(file, None, servers.values(), checked=lambda it, _: it, directory=tmp_path)
    api = K3sClient(servers, token=login.token, ca=login.ca, identity=login.identity)
    try:
        assert [it.name for it in api.nodes()] == ["k3s1", "k3s2", "k3s3"]
    finally:
        api.close()


def test_a_server_that_is_down_is_skipped(plane, token):
    with plane.api(token, down=free_port()) as api:
        assert len(api.nodes()) == len(NODES)
        with pytest.raises(Unreachable):
            api.failing("down")


def test_a_server_with_another_ca_is_not_trusted(plane, token, tmp_path):
    other = Authority.make(tmp_path, "other CA")
    api = K3sClient({"k3s1": ("127.0.0.1", plane.port)}, token=token, ca=other.ca)
    with pytest.raises(Unreachable, match="certificate verify failed"):
        api.nodes()
    api.close()


def test_without_etcd_the_server_is_not_ready_and_lists_no_stale_nodes(plane, token, monkeypatch):
    """This stops etcd for good, so it is the last test of the module."""
    with plane.api(token) as api:
        assert len(api.nodes()) == len(NODES)
    plane.stop("etcd")
    with plane.api(ADMIN_TOKEN) as api:
        await_that(lambda: any("etcd" in it for it in api.failing("k3s1")), START_S)
        monkeypatch.setattr("blackstart.drivers.k3s.READ_S", 1.0)
        with pytest.raises((Unreachable, TimedOut)):
            api.nodes()
