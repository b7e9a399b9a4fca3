"""Hand-written objects of a Longhorn installation on the nodes a, b and c, in several situations.

``tests/contract/record_longhorn.py`` stores each situation in a real API server, and records what
the host's section prints for it.
"""

from tests.support.states.cluster_views import ADDRESSES

NAMESPACE = "longhorn-system"
TIME = "2026-01-01T00:00:00Z"
NODE_NAMES = {"a": "a", "b": "b.home.test", "c": "worker-3"}
"""Only its address connects the third node with its host."""
REPLICA_STATES = {
    # healthyAt, failedAt, currentState, and the engine's mode
    "healthy": (TIME, "", "running", "RW"),
    "stopped": (TIME, "", "stopped", ""),
    "rebuilding": ("", "", "running", "WO"),
    "failed": (TIME, TIME, "stopped", ""),
    "failing": (TIME, "", "running", "ERR"),
    "unused": ("", "", "stopped", ""),
}


def _object(kind, name, spec, status, api="longhorn.io/v1beta2", **metadata):
    if (api, kind) != ("v1", "Node"):
        metadata["namespace"] = NAMESPACE
    head = {"apiVersion": api, "kind": kind, "metadata": {"name": name, **metadata}}
    return head | {"spec": spec, "status": status}


def _ready(problem=""):
    return [{"type": "Ready", "status": "False" if problem else "True", "reason": problem}]


def node(host, *, kubelet="", manager="", longhorn="", disk=""):
    """Return a node's objects. Each keyword is the reason why that part is not ready."""
    name = NODE_NAMES[host]
    addresses = [{"type": "InternalIP", "address": ADDRESSES[host]}] if host == "c" else []
    disks = {"data": {"path": "/mnt/longhorn", "allowScheduling": True, "diskType": "filesystem"}}
    disk_status = {"data": {"diskUUID": f"disk-{host}", "conditions": _ready(disk)}}
    pod = {"nodeName": name, "containers": [{"name": "longhorn-manager", "image": "manager"}]}
    labels = {"app": "longhorn-manager"}
    return [
        _object("Node", name, {}, {"conditions": _ready(kubelet), "addresses": addresses}, "v1"),
        _object(
            "Pod", f"manager-{host}", pod, {"conditions": _ready(manager)}, "v1", labels=labels
        ),
        _object(
            "Node",
            name,
            {"name": name, "allowScheduling": True, "disks": disks},
            {"conditions": _ready(longhorn), "diskStatus": disk_status},
        ),
    ]


def volume(name, robustness, *, wanted=None, suffix="0", **replicas):
    """Return a volume's objects. ``replicas`` has a state for each host, or for ``nowhere``."""
    key, objects, modes, rebuilds = f"pvc-{name}", [], {}, {}
    for host, state in replicas.items():
        healthy_at, failed_at, current, mode = REPLICA_STATES[state]
        replica = f"{key}-r-{host}{suffix}"
        spec = {"volumeName": key, "active": True, "healthyAt": healthy_at, "failedAt": failed_at}
        if host in NODE_NAMES:
            spec |= {"nodeID": NODE_NAMES[host], "diskID": f"disk-{host}"}
        objects.append(_object("Replica", replica, spec, {"currentState": current}))
        if mode:
            modes[replica] = mode
        if mode == "WO":
            rebuilds["tcp://10.42.0.9:10000"] = {"isRebuilding": True, "progress": 40}
    engine = {"replicaModeMap": modes or None, "rebuildStatus": rebuilds or None}
    status = {
        "state": "attached" if modes else "detached",
        "robustness": robustness,
        "actualSize": 0 if {*replicas.values()} == {"unused"} else 5 << 30,
        "kubernetesStatus": {"namespace": "home", "pvcName": name, "lastPVCRefAt": ""},
    }
    return [
        *objects,
        _object("Engine", f"{key}-e-0", {"volumeName": key, "active": True}, engine),
        _object("Volume", key, {"numberOfReplicas": wanted or len(replicas)}, status),
    ]


NODES = node("a") + node("b") + node("c")
DETACHED = volume("archive", "unknown", b="stopped", c="stopped")
UNUSED = volume("new", "unknown", a="unused", b="unused")
PHOTOS = volume("photos", "healthy", a="healthy", b="healthy")
SITUATIONS = {
    "healthy": NODES + PHOTOS + DETACHED + UNUSED,
    "rebuilding": NODES + volume("photos", "degraded", a="healthy", b="rebuilding"),
    "failed": NODES + volume("photos", "degraded", a="healthy", b="failed"),
    "failing": NODES + volume("photos", "healthy", a="healthy", b="failing"),
    "replica-deleted": NODES + volume("photos", "degraded", wanted=2, a="healthy"),
    "faulted": NODES + volume("photos", "faulted", a="failed", b="failed"),
    "replaced": NODES + volume("photos", "healthy", suffix="1", a="healthy", c="healthy"),
    "moving": NODES + volume("photos", "healthy", wanted=1, a="healthy", b="rebuilding"),
    "two-of-three": NODES + volume("photos", "degraded", a="healthy", b="healthy", c="failed"),
    "one-of-three": NODES + volume("photos", "degraded", a="healthy", b="failed", c="failed"),
    "single-replicas": NODES
    + [item for number in range(6) for item in volume(f"v{number}", "healthy", a="healthy")],
    "one-node": node("a") + volume("photos", "degraded", wanted=3, a="healthy", nowhere="unused"),
    "node-down": node("a") + node("b") + node("c", kubelet="NodeStatusUnknown") + DETACHED,
    "manager-down": node("a") + node("b", manager="ContainersNotReady") + node("c") + PHOTOS,
    "disk-missing": node("a") + node("b") + node("c", disk="DiskFilesystemChanged") + DETACHED,
}
