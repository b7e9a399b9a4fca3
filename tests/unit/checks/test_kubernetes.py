"""The checks of Kubernetes nodes, each on a healthy cluster and on drifted ones."""

import pytest

from blackstart.errors import Found, Unproven
from blackstart.observe.hoststate.kubernetes.views import (
    describe_single_replicas,
    describe_unread_pods,
)
from blackstart.observe.hoststate.model import HostState
from tests.support.checks import k3s_cases
from tests.support.checks.check_runner import call
from tests.support.checks.kubernetes_cases import CHECKS, RED, SETTING, given, node_state
from tests.support.states.host_states import state
from tests.support.states.kubernetes_cluster import Cluster

CLAIM = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
MOUNTED = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}


@pytest.mark.parametrize(("check", "drift", "text"), RED)
def test_drift_is_reported_by_its_check_alone(check, drift, text):
    fixtures = given(**drift)
    with pytest.raises(Found, match=text):
        call(CHECKS[check], fixtures)
    for other in CHECKS.keys() - {check}:
        call(CHECKS[other], fixtures)


@pytest.mark.parametrize(
    "setup",
    [
        {"container": MOUNTED, "volumes": [CLAIM], "writes": "/data/a.aof", "is_database": True},
        {"container": MOUNTED, "volumes": [{"name": "data", "emptyDir": {}}], "writes": "/data/a"},
        {"container": MOUNTED, "volumes": [CLAIM], "writes": "/data/a.wt", "program": "mongod"},
        {"writes": "/app/logs/server.txt"},
        {"container": {"envFrom": [{"secretRef": {"name": "gone", "optional": True}}]}},
        {"images": ["mirror.lan/library/wiki:1"]},
        {"owner": "Job", "container": {"imagePullPolicy": "Always"}},
    ],
)
def test_healthy_setup_passes_every_check(setup):
    fixtures = given(**setup)
    assert [call(check, fixtures) for check in CHECKS.values()] == [None] * len(CHECKS)


def test_node_inside_a_guest_is_checked():
    hypervisor = HostState(guest_states={"100": node_state(container=SETTING)})
    with pytest.raises(Found):
        call(CHECKS["pods_can_start_again"], given(hypervisor))


def test_kubelet_without_a_known_kubeconfig_is_a_gap():
    with pytest.raises(Unproven, match="kubeconfig") as error:
        call(CHECKS["pods_can_start_again"], given(state(programs={}, workloads={})))
    assert not error.value.blocks


def test_agents_references_come_from_a_server_and_single_replicas_get_a_note():
    cluster = Cluster()
    cluster.deploy("blog")
    assert [*describe_single_replicas({"a2": cluster.read()}, ["a2"])] == []
    cluster.add_node("agent")
    cluster.deploy("wiki", on="agent", container=SETTING)
    cluster.add_pod("blog", 2, on="agent")
    states = {"a1": cluster.read(on="agent"), "a2": cluster.read()}
    with pytest.raises(Found, match="without the ConfigMap settings"):
        call(CHECKS["pods_can_start_again"], given() | {"host_states": states})
    (note,) = describe_single_replicas(states, ["a1"])
    assert note.endswith(": wiki")


def test_token_that_lists_only_nodes_has_its_gaps_listed():
    (note,) = describe_unread_pods(k3s_cases.declared(), {"a1": HostState()})
    assert "only its nodes are compared" in note
    assert [*describe_unread_pods(k3s_cases.declared(), {"a1": node_state()})] == []
