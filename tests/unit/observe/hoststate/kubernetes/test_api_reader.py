"""A drill compares a cluster without a login through its API.

``responses/`` has shortened responses of Kubernetes 1.34 around a reboot of its only node, which
ended the bare pod ``game``.
"""

import itertools
import json
import socket
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drills.engine.host_states import DrillHostStates, read_cluster_baseline
from blackstart.drills.invariants.came_back import judge_hosts
from blackstart.drivers.k3s import K3sClient
from blackstart.loader.inventory import parse
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.kubernetes import heartbeats
from blackstart.observe.hoststate.reading import host_reader
from blackstart.observe.hoststate.reading.kubernetes_api import cluster_reader
from tests.support.drills.logs import log_without_files
from tests.support.servers.tls_server import Authority, Reply, serving
from tests.support.states.comparison_context import TODAY
from tests.support.states.kubernetes_cluster import Cluster

SITE = """
site: home
domain: home.arpa
nodes: {home: {address: 192.0.2.10, role: host, ssh: none}}
k3s: {servers: [home], token: env:TOKEN, ca: "file:/etc/ca.pem"}
"""
TOKEN = "token-of-the-service-account"
NODES, PODS, SERVICES = "/api/v1/nodes", "/api/v1/pods", "/api/v1/services"
INGRESSES = "/apis/networking.k8s.io/v1/ingresses"
COREDNS = "/api/v1/namespaces/kube-system/configmaps/coredns"


def recorded(name, *, with_game=False):
    responses = json.loads((Path(__file__).parent / "responses" / f"{name}.json").read_text())
    for path in () if with_game else (PODS, SERVICES, INGRESSES):
        responses[path]["items"].remove(find(responses, path, "game"))
    return responses


def find(responses, path, name):
    items = responses[path]["items"]
    return next(item for item in items if item["metadata"]["name"].startswith(name))


class Lan:
    """Stands in for the network: each connection gets an HTTP response with ``status``."""

    def __init__(self):
        self.status = 200
        self.destinations = []
        self.peers = []

    def connect(self, address, port, _timeout_s):
        self.destinations.append((address, port))
        client, peer = socket.socketpair()
        peer.sendall(b"HTTP/1.0 %d Status\r\nContent-Length: 0\r\n\r\n" % self.status)
        self.peers.append(peer)
        return client


class Drill:
    """Takes the place of a drill's engine, its clock and the cluster's API server."""

    def __init__(self, server, ca):
        self.responses = recorded("before_reboot")
        self.renewals = itertools.count()
        self.lan = Lan()
        self.now = 0.0
        self.saved = {}
        self.server = server
        server.otherwise = self.respond
        self.client = K3sClient({"home": ("127.0.0.1", server.port)}, token=TOKEN, ca=ca)

    def monotonic(self):
        return self.now

    wall = monotonic

    def sleep(self, seconds):
        self.now += seconds

    def respond(self, request):
        path = request.path.partition("?")[0]
        if path not in self.responses:
            return Reply(404)
        if path.endswith("/leases"):
            self.responses[path]["items"][0]["spec"]["renewTime"] = str(next(self.renewals))
        return Reply(body=json.dumps(self.responses[path]).encode())

    def connect(self, more=""):
        inventory = parse(SITE + more, "site")
        reader = cluster_reader(inventory, None, self.client)
        reader.client.connector.transport = self.lan
        return SimpleNamespace(
            inventory=inventory,
            clock=self,
            twin=False,
            state_readers={},
            guest_readers={},
            kubernetes_reader=reader,
        )

    def start(self, more=""):
        log = log_without_files()
        log.save = self.saved.__setitem__
        self.states = DrillHostStates(self.connect(more), log)
        self.states.read_baselines()

    def finish(self, responses):
        """Return the judgements, and what was not compared."""
        self.responses = responses
        self.states.wait_until_back({"home": 10}, print)
        ((judgements, table),) = judge_hosts(self.states.site.inventory, self.states.records, TODAY)
        return judgements, "\n".join(table.uncompared)


@pytest.fixture
def drill(tmp_path, monkeypatch):
    monkeypatch.setattr(host_reader, "PAUSE_S", 0.0)
    monkeypatch.setattr(heartbeats, "RENEWAL_S", 0.0)
    authority = Authority.make(tmp_path)
    with serving(authority.issue(tmp_path, "127.0.0.1")) as server:
        drill = Drill(server, authority.ca)
        yield drill
        drill.client.close()
        for peer in drill.lan.peers:
            peer.close()


def test_healthy_reboot_passes_with_only_harmless_requests(drill):
    drill.start()
    (judgement,), gaps = drill.finish(recorded("after_reboot"))
    assert (judgement.target, judgement.verdict) == ("Kubernetes", Verdict.PASS)
    assert "5 workloads" in judgement.reason
    assert "the answers of the cluster's DNS" in gaps
    assert {request.method for request in drill.server.asked} == {"GET"}
    assert not any("secrets" in line for line in drill.server.lines())
    assert set(drill.lan.destinations) == {("192.0.2.10", 80), ("192.0.2.10", 30080)}
    assert "hunter2" in json.dumps(drill.responses)
    assert "hunter2" not in drill.saved["host-states.json"]
    assert TOKEN not in drill.saved["host-states.json"]


@pytest.mark.extended
def test_pod_that_does_not_return_fails_unless_it_is_tolerated(drill):
    entry = "{path: hosts/Kubernetes/workloads/default/pod/game, reason: a test, until: 2099-01-01}"
    for more, verdict in (("", Verdict.FAIL), (f"tolerate: [{entry}]", Verdict.PASS)):
        drill.responses = recorded("before_reboot", with_game=True)
        drill.start(more)
        (judgement,), _ = drill.finish(recorded("after_reboot", with_game=True))
        assert judgement.verdict is verdict
        assert ("pod/game" in judgement.reason) is (verdict is Verdict.FAIL)


@pytest.mark.extended
def test_cordoned_node_fails_and_the_clusters_gaps_are_still_listed(drill):
    drill.start()
    after = recorded("after_reboot")
    find(after, NODES, "home")["spec"]["unschedulable"] = True
    (judgement,), gaps = drill.finish(after)
    assert judgement.verdict is Verdict.FAIL
    assert "the Kubernetes node home is cordoned" in judgement.reason
    assert "the answers of the cluster's DNS" in gaps


@pytest.mark.extended
def test_pod_statuses_from_the_previous_boot_do_not_count(drill):
    drill.start()
    judgements, _ = drill.finish(
        recorded("before_reboot") | {NODES: recorded("after_reboot")[NODES]}
    )
    assert [judgement.verdict for judgement in judgements] == [Verdict.FAIL] * 5


@pytest.mark.extended
def test_ready_node_whose_kubelet_is_silent_is_unproven(drill):
    drill.start()
    drill.renewals = itertools.repeat(0)
    (judgement,), _ = drill.finish(recorded("before_reboot"))
    assert judgement.verdict is Verdict.UNPROVEN
    assert "its kubelet has not reported" in judgement.reason


@pytest.mark.extended
def test_ingress_that_fails_is_a_loss_even_while_the_api_is_down(drill):
    drill.start()
    drill.lan.status = 502
    drill.server.otherwise = Reply(503)
    judgements, _ = drill.finish({})
    reasons = {judgement.reason: judgement.verdict for judgement in judgements}
    assert [reasons[text] for text in reasons if "Ingress blog.lan" in text] == [Verdict.FAIL]
    assert [reasons[text] for text in reasons if "could not be read" in text] == [Verdict.UNPROVEN]


@pytest.mark.extended
def test_changed_corefile_and_dns_service_without_pods_fail(drill):
    drill.start()
    after = recorded("after_reboot")
    after[COREDNS]["data"]["Corefile"] = ".:53 { errors }"
    find(after, SERVICES, "kube-dns")["spec"]["selector"] = {"app": "other"}
    judgements, _ = drill.finish(after)
    assert {judgement.verdict for judgement in judgements} == {Verdict.FAIL}
    reasons = " ".join(judgement.reason for judgement in judgements)
    assert "Corefile" in reasons
    assert "a ready pod behind the cluster's DNS at 10.43.0.10 is missing" in reasons


@pytest.mark.extended
@pytest.mark.parametrize(("status", "verdicts"), [(403, []), (401, [Verdict.UNPROVEN])])
def test_narrow_token_is_a_gap_and_a_rejected_one_is_unproven(drill, status, verdicts):
    drill.server.answers[f"GET {PODS}"] = Reply(status, body=b'{"message": "pods is forbidden"}')
    drill.start()
    judgements, gaps = drill.finish({})
    assert [judgement.verdict for judgement in judgements] == verdicts
    assert "pods is forbidden" in gaps
    assert ("apply the role in docs/how-to/kubernetes.md" in gaps) is (status == 403)


@pytest.mark.extended
def test_address_outside_the_sites_networks_gets_no_request(drill):
    status = {"loadBalancer": {"ingress": [{"ip": "203.0.113.7"}]}}
    find(drill.responses, INGRESSES, "blog")["status"] = status
    drill.start("compare: {exclude_ports: [30080]}")
    _, gaps = drill.finish(drill.responses)
    assert set(drill.lan.destinations) == {("192.0.2.10", 80)}
    assert "no declared machine is on its network" in gaps


@pytest.mark.extended
def test_refused_requests_are_not_repeated(drill):
    drill.responses = recorded("before_reboot", with_game=True)
    drill.lan.status = 401
    drill.start()
    _, gaps = drill.finish(drill.responses)
    assert len(drill.lan.destinations) == 3
    assert "it refuses this computer (401)" in gaps
    assert "the cluster refused earlier requests" in gaps


@pytest.mark.extended
def test_refusals_after_the_fault_do_not_pass_once_no_request_may_be_sent(drill):
    drill.start()
    drill.states.site.kubernetes_reader.client.connector.refusals = 3
    drill.lan.status = 403
    judgements, _ = drill.finish(recorded("after_reboot"))
    assert {judgement.verdict for judgement in judgements} == {Verdict.UNPROVEN}


@pytest.mark.extended
def test_api_is_not_read_if_a_server_has_a_login_or_the_site_is_a_twin(drill):
    site = drill.connect()
    cluster = Cluster()
    cluster.add_node("home", address="127.0.0.1")
    assert read_cluster_baseline(site, {"home": cluster.read()}) is None
    site.twin = True
    assert read_cluster_baseline(site, {}) is None
    assert drill.server.asked == []
