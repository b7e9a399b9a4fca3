"""The probe's client against an HTTPS server, and its reading of the node's files."""

import base64
import gzip
import json
import os
import time

import pytest

from blackstart.observe.hoststate.agent import processes
from blackstart.observe.hoststate.agent.behaviour_logs import read_pod_log
from blackstart.observe.hoststate.kubernetes.probe import api, main, manifests, node
from blackstart.observe.hoststate.reading.agent_runner import agent_modules
from blackstart.observe.hoststate.reading.kubernetes_node import PROBE, KubernetesReader
from tests.support.servers.tls_server import Authority, Reply, serving
from tests.support.states.kubernetes_cluster import Cluster, ago


def write_kubeconfig(directory, authority, port):
    identity = authority.issue(directory)
    ca = base64.b64encode(authority.ca.read_bytes()).decode()
    path = directory / "kubeconfig"
    path.write_text(
        f'clusters: [{{cluster: {{server: "https://127.0.0.1:{port}", '
        f"certificate-authority-data: {ca}}}}}]\n"
        f"users:\n- user:\n    client-certificate: {identity.name}\n    client-key: {identity}\n"
    )
    return str(path)


@pytest.fixture
def server(tmp_path):
    authority = Authority.make(tmp_path)
    with serving(authority.issue(tmp_path, "127.0.0.1")) as server:
        server.kubeconfig = write_kubeconfig(tmp_path, authority, server.port)
        yield server


def probe_with(monkeypatch, kubeconfig):
    monkeypatch.setattr(
        main, "DISTRIBUTIONS", [api.KubernetesDistribution("k3s", kubeconfig, "", "kubectl")]
    )
    return main.read({"timeout_s": 5, "risks": True})


def test_client_follows_pages_on_one_connection(server):
    def page(asked):
        is_first = "continue" not in asked.path
        document = {"metadata": {"continue": "next"} if is_first else {}, "items": [is_first]}
        return Reply(body=json.dumps(document).encode())

    server.otherwise = page
    client = api.KubernetesApiConnection(api.Kubeconfig(server.kubeconfig), 5)
    assert client.items("/api/v1/pods") == [True, False]
    assert server.connections == 1
    client.close()


def test_server_with_another_ca_gets_no_request(server, tmp_path, monkeypatch):
    kubeconfig = write_kubeconfig(tmp_path, Authority.make(tmp_path, "other"), server.port)
    assert "certificate verify failed" in probe_with(monkeypatch, kubeconfig)["failed"]
    assert server.asked == []


def test_rejection_is_reported_with_the_servers_message(server, monkeypatch):
    server.otherwise = Reply(403, body=b'{"message": "nodes is forbidden"}')
    assert "403: nodes is forbidden" in probe_with(monkeypatch, server.kubeconfig)["failed"]


def test_host_without_a_kubeconfig_is_no_node(monkeypatch, tmp_path):
    assert probe_with(monkeypatch, str(tmp_path / "missing")) == {}


def test_published_addresses_are_still_requested_if_the_api_server_is_down(monkeypatch):
    cluster = Cluster()
    cluster.publish("wiki")
    before, reader = cluster.read(), KubernetesReader()
    monkeypatch.setattr(reader._probe, "run", lambda *_: {"failed": "connection refused"})
    questions = [exchange.question for exchange in before.answers.value.values()]
    reading = reader.read(None, "home", before, questions)
    assert reading.parts["workloads"].error == "connection refused"
    assert [own["endpoint"] for own in reading.request["entry_points"]] == ["the Ingress wiki.lan"]


def test_probe_imports_only_its_own_modules():
    sources = "".join(agent_modules(PROBE).values())
    sent = sources.count(f"from {PROBE}.") + sources.count("from blackstart.linux.")
    assert sources.count("from blackstart.") == sent


def test_secrets_are_listed_without_content_and_no_environment_is_reported():
    cluster = Cluster()
    variables = [{"name": "A", "value": "hunter2"}]
    variables += [{"name": "B", "valueFrom": {"secretKeyRef": {"name": "login", "key": "k"}}}]
    cluster.deploy("wiki", container={"env": variables, "args": ["--password=hunter2"]})
    cluster.add("configmaps", "settings", data={"a": "hunter2"})
    assert "hunter2" not in json.dumps(cluster.report(risks=True))
    ((_, accept, query),) = (own for own in cluster.requests if "secrets" in own[0])
    assert "as=Table" in accept
    assert query["includeObject"] == "None"


def test_number_of_requests_does_not_grow_with_the_pods():
    def count_requests(pods):
        cluster = Cluster()
        for number in range(pods):
            cluster.publish(f"app{number}")
        cluster.report(risks=True)
        return len(cluster.requests)

    assert count_requests(2) == count_requests(20)


@pytest.mark.parametrize(
    ("group", "expected"),
    [
        ("/kubepods.slice/kubepods-pod1.slice/cri-containerd-{}.scope", [True]),
        ("/kubepods/besteffort/pod1/{}", [True]),
        ("/system.slice/docker-{}.scope", [False]),
        ("/system.slice/docker-{0}.scope/kubepods/pod1/{0}", []),
        ("/lxc/101/ns/kubepods/pod1/{}", []),
    ],
)
def test_process_belongs_to_a_pod_only_if_this_host_is_its_node(monkeypatch, group, expected):
    files = {"/proc/7/stat": "7 (a) " + "1 " * 30, "/proc/7/cgroup": "0::" + group.format("a" * 64)}
    monkeypatch.setattr(processes, "read_text", files.get)
    with monkeypatch.context() as patch:
        patch.setattr(processes.os, "listdir", lambda _: ["7"])
        listed = processes.list_processes()
    assert [own.in_pod for own in listed if own.container == "a" * 64] == expected


def test_log_of_a_pod_gives_its_errors_and_its_last_lines(tmp_path):
    stamp = ago(10).replace("Z", ".123456789+00:00")
    (tmp_path / "0.log").write_text(f"{stamp} stdout F ready\n{stamp} stderr F error: no table\n")
    (error,) = read_pod_log(str(tmp_path), time.monotonic() - 60)["errors"]
    assert error["line"] == "error: no table"
    assert time.monotonic() - error["first_at"] == pytest.approx(10, abs=5)
    (tmp_path / "1.log").touch()
    assert node.last_log_lines(str(tmp_path)) == ["ready", "error: no table"]


COREFILE = (
    ".:53 {\n    errors\n    health\n    ready\n    kubernetes cluster.local\n    cache 30\n}\n"
)


@pytest.mark.parametrize(
    ("live", "is_edited"), [(COREFILE, False), (COREFILE.replace("    ready\n", ""), True)]
)
def test_edit_of_a_config_map_from_a_manifest_is_found(tmp_path, monkeypatch, live, is_edited):
    text = "kind: ConfigMap\nmetadata:\n  name: coredns\n  namespace: kube-system\ndata:\n"
    text += "  Corefile: |\n" + "".join(f"    {line}\n" for line in COREFILE.splitlines())
    (tmp_path / "coredns.yaml").write_text(text + "  other: value")
    monkeypatch.setattr(manifests, "DIRECTORY", str(tmp_path))
    metadata = {"name": "coredns", "namespace": "kube-system"}
    objects = {"ConfigMap": [{"metadata": metadata, "data": {"Corefile": live, "NodeHosts": "a"}}]}
    items = [edit["item"] for edit in manifests.find_edits(objects, time.time())]
    assert items == ["data.Corefile of the ConfigMap coredns in kube-system"] * is_edited


@pytest.mark.parametrize(
    ("containers", "fields"),
    [
        ([{"name": "added"}, {"name": "a", "args": ["x" * 70], "default": 1}], []),
        ([{"name": "a", "args": ["y"]}], ["spec.containers[0].args[0]"]),
    ],
)
def test_edit_of_a_field_that_k3s_has_applied_is_found(tmp_path, monkeypatch, containers, fields):
    (tmp_path / "app.yaml").write_text("kind: Deployment\nmetadata: {name: app}")
    monkeypatch.setattr(manifests, "DIRECTORY", str(tmp_path))
    applied = {"spec": {"paused": False, "containers": [{"name": "a", "args": ["x" * 64]}]}}
    record = base64.b64encode(gzip.compress(json.dumps(applied).encode())).decode().rstrip("=")
    metadata = {"name": "app", "namespace": "default", "annotations": {manifests._APPLIED: record}}
    objects = {"Deployment": [{"metadata": metadata, "spec": {"containers": containers}}]}
    assert [edit["item"].split()[0] for edit in manifests.find_edits(objects, 0)] == fields


def test_edit_of_a_packaged_manifest_is_found_but_not_that_of_the_owners(tmp_path, monkeypatch):
    monkeypatch.setattr(manifests, "DIRECTORY", str(tmp_path))
    for name in ("traefik.yaml", "own.yaml", "coredns.yaml", "coredns.yaml.skip"):
        (tmp_path / name).touch()
    (edit,) = manifests.find_edits({}, time.time() - 3600)
    assert edit["manifest"].endswith("traefik.yaml")


@pytest.mark.parametrize(("delay_s", "count"), [(1, 0), (30, 1)])
def test_manifest_edited_soon_after_the_start_is_found(tmp_path, monkeypatch, delay_s, count):
    monkeypatch.setattr(manifests, "DIRECTORY", str(tmp_path))
    for name, written_at in {"ccm": 5, "coredns": 1020, "traefik": 1020 + delay_s}.items():
        (tmp_path / f"{name}.yaml").touch()
        os.utime(tmp_path / f"{name}.yaml", (written_at, written_at))
    assert len([*manifests.find_edits({}, 1000)]) == count
