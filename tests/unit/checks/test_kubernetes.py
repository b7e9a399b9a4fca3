"""The checks of Kubernetes nodes, each on a healthy cluster and on drifted ones."""

import pytest

from blackstart.errors import Found
from blackstart.hoststate.behaviour.model import Behaviour, OpenFile, Program, Service
from blackstart.hoststate.kubernetes.model import Edit
from blackstart.hoststate.kubernetes.views import describe_single_replicas, describe_unread_pods
from blackstart.hoststate.model import DatabaseServer, HostState
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.host_boots import but, well
from tests.unit.checks import test_k3s
from tests.unit.hoststate.kubernetes.cluster import Cluster
from tests.unit.hoststate.states import state

CHECKS = checks_in("test_kubernetes")
OWNER = "container default/wiki/wiki"
CLAIM = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
MOUNTED = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
SETTING = {"env": [{"valueFrom": {"configMapKeyRef": {"name": "settings", "key": "b"}}}]}


def node_state(
    *, writes="", program="wiki", is_database=False, images=(), names=None, edits=(), **pod
):
    cluster = Cluster()
    cluster.deploy("wiki", **pod)
    cluster.add("configmaps", "settings", data={"a": "1"})
    cluster.add("persistentvolumeclaims", "data")
    cluster.objects["nodes"]["home"]["status"]["images"] = [{"names": [own]} for own in images]
    host = cluster.read(names=names)
    files = {writes: OpenFile(mode="append")} if writes else {}
    service = Service(start=0, files=files, processes={program: Program(id=1)})
    parts = state(
        behaviour=Behaviour(services={OWNER: service}, now=0),
        databases={"a": DatabaseServer(owner=OWNER, engine="Redis")} if is_database else {},
        kubernetes=host.kubernetes.value.model_copy(update={"edits": edits}),
    )
    return host.model_copy(update={name: getattr(parts, name) for name in parts.model_fields_set})


def given(host=None, **drift):
    """Return the fixtures for a host that runs k3s."""
    unit = well().units.value[0].model_copy(update={"name": "k3s.service", "active": "active"})
    states = {"a1": host or node_state(**drift), "a2": HostState()}
    return {"host": "a1", "host_boot_facts": {"a1": but(units=(unit,))}, "host_states": states}


RED = [
    ("pods_can_start_again", {"container": SETTING}, "the key b of the ConfigMap settings"),
    (
        "pods_can_start_again",
        {"container": {"envFrom": [{"secretRef": {"name": "s"}}]}},
        "Secret s",
    ),
    ("pods_can_start_again", {"nodeSelector": {"gpu": "yes"}}, "the node's label gpu=yes"),
    ("pods_can_start_again", {"owner": "", "restartPolicy": "Never"}, "it has no controller"),
    (
        "pods_can_start_again",
        {
            "container": {"volumeMounts": [{"name": "a", "mountPath": "/a"}]},
            "volumes": [{"name": "a", "hostPath": {"path": "/no/such/path", "type": "Directory"}}],
        },
        "the node's path /no/such/path",
    ),
    (
        "pods_can_start_again",
        {"container": {"imagePullPolicy": "Never"}, "images": ["other:1"]},
        "may not pull wiki:1",
    ),
    ("pods_start_without_a_registry", {"container": {"imagePullPolicy": "Always"}}, "pull image"),
    ("pods_start_without_a_registry", {"images": ["lan/mediawiki:1"]}, "its node lacks it"),
    ("pods_have_a_controller", {"owner": ""}, "a drain or an eviction ends it"),
    ("pods_keep_their_databases", {"writes": "/db/a.aof", "is_database": True}, "database in /db"),
    *(
        ("pods_keep_their_databases", {"writes": "/db/a", "program": program}, "database in /db")
        for program in ("mongod", "influxd", "etcd")
    ),
    ("pods_keep_their_files", {"writes": "/app/wiki.sqlite"}, "keeps files in /app"),
    (
        "k3s_keeps_edits",
        {"edits": (Edit(item="data of the ConfigMap coredns", manifest="/m/coredns.yaml"),)},
        "k3s reverts the edit of data of the ConfigMap coredns",
    ),
    ("kubernetes_node_keeps_its_name", {"names": ["home", "attic"]}, "the hostname is attic"),
]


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


def test_host_that_is_no_node_is_skipped():
    with pytest.raises(pytest.skip.Exception):
        call(CHECKS["pods_can_start_again"], given(HostState()))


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
    (note,) = describe_unread_pods(test_k3s.declared(), {"a1": HostState()})
    assert "only its nodes are compared" in note
    assert [*describe_unread_pods(test_k3s.declared(), {"a1": node_state()})] == []
