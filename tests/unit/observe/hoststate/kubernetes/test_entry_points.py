"""Choose the requests for a cluster's entry points, and follow them across a reboot."""

import pytest

from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport
from blackstart.observe.hoststate.kubernetes.model import K3sManifestDrift
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from blackstart.observe.hoststate.reading.kubernetes_node import describe_node
from tests.support.hosts.fake_processes import HOST, Program, read_host
from tests.support.states.kubernetes_cluster import Cluster

DNS = {"port": 53, "protocol": "UDP"}


def sent(cluster):
    cluster.read()
    return {(own["protocol"], own["address"], own["port"], own["name"]) for own in cluster.sent}


def with_resolver(address="192.0.2.53"):
    cluster = Cluster()
    cluster.deploy("pihole")
    cluster.add_service("pihole", address=address, port=DNS | {"nodePort": 30053})
    return cluster


def test_each_kind_of_entry_point_gets_one_request_at_the_clusters_own_address():
    cluster = with_resolver()
    cluster.publish("wiki")
    cluster.deploy("notes")
    cluster.add_service("notes", port={"nodePort": 30080})
    cluster.deploy("game", container={"ports": [{"containerPort": 8080, "hostPort": 7000}]})
    assert sent(cluster) == {
        ("dns", "192.0.2.53", 53, "localhost"),
        ("http", HOST, 80, "wiki.lan"),
        ("http", HOST, 30080, ""),
        ("http", HOST, 7000, ""),
    }


def test_ingress_is_requested_with_tls_at_the_address_in_its_status():
    cluster = Cluster()
    cluster.publish("wiki")
    balancer = {"ingress": [{"hostname": "elsewhere.example"}, {"ip": "192.0.2.80"}]}
    cluster.add_ingress("wiki", status={"loadBalancer": balancer})["spec"]["tls"] = [{}]
    assert ("http", "192.0.2.80", 443, "wiki.lan") in sent(cluster)
    assert cluster.sent[0]["tls"]


def test_http_route_is_requested_at_its_gateway():
    cluster = Cluster()
    cluster.deploy("wiki")
    cluster.add_service("wiki")
    listeners = [{"name": "web", "protocol": "HTTP", "port": 8000}]
    status = {"addresses": [{"type": "IPAddress", "value": "192.0.2.81"}]}
    cluster.add("gateways", "door", {"listeners": listeners}, status=status)
    rules = [{"backendRefs": [{"name": "wiki", "port": 8080}]}]
    spec = {"parentRefs": [{"name": "door"}], "hostnames": ["wiki.lan"], "rules": rules}
    cluster.add("httproutes", "wiki", spec)
    assert sent(cluster) == {("http", "192.0.2.81", 8000, "wiki.lan")}


def test_port_of_an_unknown_protocol_gets_no_request_and_is_listed():
    cluster = Cluster()
    cluster.deploy("printer")
    cluster.add_service("printer", port={"port": 9100, "nodePort": 30100})
    assert "the NodePort of default/printer 9100/tcp" in " ".join(cluster.read().gaps)
    assert cluster.sent == []


@pytest.mark.parametrize(
    "change",
    [
        lambda cluster: cluster.add_ingress("wiki", "/hooks/reboot"),
        lambda cluster: cluster.add_ingress("wiki", metadata={"annotations": {"a": "sablier"}}),
        lambda cluster: cluster.remove("wiki", "pods"),
    ],
    ids=["an action", "started on demand", "scaled to zero"],
)
def test_route_gets_no_request_if_that_could_start_something(change):
    cluster = Cluster()
    cluster.publish("wiki")
    change(cluster)
    assert sent(cluster) == set()


def test_ready_dns_server_that_does_not_answer_at_its_load_balancer_is_lost():
    cluster = with_resolver()
    before = cluster.read()
    (loss,) = cluster.judge(before, failing={"LoadBalancer": {"error": "timed out"}}).losses
    assert "the LoadBalancer default/pihole 53/udp at 192.0.2.53 port 53" in loss.reason


@pytest.mark.parametrize(
    ("address", "text"), [("", "it has no address"), ("192.0.2.54", "changed to 192.0.2.54")]
)
def test_load_balancer_must_keep_its_address_and_the_old_one_gets_no_request(address, text):
    before, cluster = with_resolver().read(), with_resolver(address)
    (loss,) = cluster.judge(before).losses
    assert text in loss.reason
    assert cluster.sent == []


def test_node_port_must_keep_its_number():
    cluster = with_resolver("")
    before = cluster.read()
    cluster.add_service("pihole", port=DNS | {"nodePort": 31000})
    assert "its port has changed to 31000" in cluster.judge(before).losses[0].reason


@pytest.mark.parametrize(
    ("address", "expected"), [("192.0.2.53", ["192.0.2.53"]), ("198.51.100.53", [])]
)
def test_this_computer_requests_only_addresses_on_the_nodes_network(address, expected):
    answers = with_resolver(address).read().answers.value
    assert [
        own.address for own in ExternalHostConnector(DirectSocketTransport(), HOST).choose(answers)
    ] == expected


def test_pod_and_its_node_port_get_the_request_of_the_identified_process():
    cluster = Cluster()
    cluster.deploy("notes")
    cluster.add_service("notes", port={"port": 5000, "nodePort": 30080})
    request = describe_node(cluster.report(), HostState(), None).request
    request["pods"]["default/notes/notes"]["id"] = "1" * 64
    program = Program("gunicorn notes:app", ":5000/tcp :9999/udp", network={}, in_pod=True)
    host, questions = read_host(program, **request)
    assert [(own["owner"], own["address"], own["port"]) for own in questions] == [
        ("container default/notes/notes", "10.42.0.2", 5000),
        ("container default/notes/notes", HOST, 30080),
    ]
    assert host.gaps == {}


@pytest.mark.parametrize("manifest", ["traefik.yaml", "coredns.yaml"])
def test_lost_ingress_to_an_external_name_names_the_edit_of_its_proxy(manifest):
    cluster = Cluster()
    cluster.publish("wiki")
    cluster.add_service("printer", type="ExternalName")
    cluster.add_ingress("printer")
    before = cluster.read()
    edits = (K3sManifestDrift(item=f"the file {manifest}", manifest=manifest),)
    view = before.kubernetes.value.model_copy(update={"edits": edits})
    fact = before.kubernetes.model_copy(update={"value": view})
    before = before.model_copy(update={"kubernetes": fact})

    (loss,) = cluster.judge(before, failing={"printer": {"status": 404, "final": 404}}).losses

    assert "the Ingress printer.lan" in loss.reason
    assert (f"your edit of the file {manifest}" in loss.reason) == (manifest == "traefik.yaml")


@pytest.mark.parametrize(("path", "reason"), [("/", "no ready pod"), ("/(.*)", "is a pattern")])
def test_ingress_that_gets_no_request_is_listed_as_not_compared(path, reason):
    cluster = Cluster()
    cluster.publish("wiki")
    cluster.add_service("printer")
    cluster.add_ingress("printer", path)

    uncompared = cluster.judge(cluster.read()).changes.uncompared

    (line,) = (line for line in uncompared if "Ingress" in line)
    assert "printer.lan" in line
    assert reason in line
