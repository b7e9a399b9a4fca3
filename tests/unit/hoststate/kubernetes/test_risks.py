"""Settings of a node or pod that look like a risk, and are none."""

import json

import pytest

from blackstart.checking import kubernetes
from blackstart.hoststate.kubernetes.probe import node

from .cluster import Cluster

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
    is_fixed = node.Processes(set(), [str(tmp_path)]).is_name_fixed
    monkeypatch.setattr(node.Processes, "is_name_fixed", is_fixed)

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
