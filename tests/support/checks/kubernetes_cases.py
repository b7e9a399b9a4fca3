"""Cases for the checks of Kubernetes nodes."""

from blackstart.observe.hoststate.behaviour.model import (
    HostServiceBehaviour,
    OpenFile,
    RunningProgram,
    ServiceBehaviour,
)
from blackstart.observe.hoststate.kubernetes.model import K3sManifestDrift
from blackstart.observe.hoststate.model import DatabaseServer, HostState
from tests.support.checks.check_runner import checks_in
from tests.support.checks.host_boots import but, well
from tests.support.states.host_states import state
from tests.support.states.kubernetes_cluster import Cluster

CHECKS = checks_in("test_kubernetes")
OWNER = "container default/wiki/wiki"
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
    service = ServiceBehaviour(start=0, files=files, processes={program: RunningProgram(id=1)})
    parts = state(
        behaviour=HostServiceBehaviour(services={OWNER: service}, now=0),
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
        {
            "edits": (
                K3sManifestDrift(item="data of the ConfigMap coredns", manifest="/m/coredns.yaml"),
            )
        },
        "k3s reverts the edit of data of the ConfigMap coredns",
    ),
    ("kubernetes_node_keeps_its_name", {"names": ["home", "attic"]}, "the hostname is attic"),
]
