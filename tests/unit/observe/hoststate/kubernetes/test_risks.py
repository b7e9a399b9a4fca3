"""Settings of a node or pod that look like a risk, and are none."""

import json

import pytest

from blackstart.checking import kubernetes
from blackstart.observe.hoststate.kubernetes.probe import node
from tests.support.states.kubernetes_cluster import Cluster

FLAGS = ["server", "--node-name", "home"]


def risks(find, state):
    view = state.kubernetes.value
    return [*find(kubernetes.KubernetesNode(state, view, [view]))]


@pytest.mark.parametrize(
    ("visible", "annotated", "count"), [(FLAGS, [], 0), (["server"], FLAGS, 0), ([], ["server"], 1)]
)
def test_k3s_may_name_its_node_with_a_flag(tmp_path, monkeypatch, visible, annotated, count):
    cluster, annotations = Cluster(), {"k3s.io/node-args": json.dumps(annotated)}
    cluster.objects["nodes"]["home"]["metadata"]["annotations"] = annotations
    (tmp_path / "cmdline").write_text("\0".join(["/usr/local/bin/k3s", *visible]))
    monkeypatch.setattr(node, "_SETTINGS", ())
    is_fixed = node.KubernetesNodeProcesses(set(), [str(tmp_path)]).is_name_fixed
    monkeypatch.setattr(node.KubernetesNodeProcesses, "is_name_fixed", is_fixed)

    state = cluster.read(names=["ubuntu", "ubuntu"])

    assert len(risks(kubernetes.find_node_name_change, state)) == count


@pytest.mark.parametrize(
    ("source", "mounts", "count"),
    [
        ({"secret": {"secretName": "absent"}}, [{"name": "tls", "mountPath": "/tls"}], 1),
        ({"secret": {"secretName": "absent"}}, [], 0),
        ({"persistentVolumeClaim": {"claimName": "absent"}}, [], 1),
    ],
)
def test_unmounted_volume_is_required_only_if_it_is_a_claim(source, mounts, count):
    cluster = Cluster()
    cluster.deploy("wiki", volumes=[{"name": "tls", **source}], container={"volumeMounts": mounts})

    assert len(risks(kubernetes.find_unstartable_pods, cluster.read())) == count


@pytest.mark.parametrize(("kind", "field"), [("Secret", "secret"), ("ConfigMap", "configMap")])
def test_agent_names_a_deleted_object_before_and_after_the_reboot(kind, field):
    cluster, resource = Cluster(), f"{kind.lower()}s"
    cluster.add_node("agent")
    cluster.add(resource, "login")
    sources = [{"serviceAccountToken": {}}, {field: {"name": "login"}}]
    volumes = [{"name": "data", "projected": {"sources": sources}}]
    mounts = [{"name": "data", "mountPath": "/data"}]
    cluster.deploy("mailer", on="agent", volumes=volumes, container={"volumeMounts": mounts})
    before = cluster.read(on="agent")
    assert risks(kubernetes.find_unstartable_pods, before) == []

    cluster.remove("login", resource)
    assert len(risks(kubernetes.find_unstartable_pods, cluster.read(on="agent"))) == 1
    cluster.reboot()
    cluster.run("mailer-1", waiting="Unknown")

    (loss,) = cluster.judge(before, on="agent").losses
    assert f"cannot start without the {kind} login" in loss.reason
    assert all("Table" in accept for path, accept, _ in cluster.requests if "secrets" in path)
