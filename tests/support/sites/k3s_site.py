"""The declaration and facts of a k3s cluster with embedded etcd."""

from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode, K3sServer
from blackstart.practice.simulation.snapshot import observed

LOGIN = {"token": "env:TOKEN", "ca": "file:/etc/ca.pem"}
ON_NODES = {f"192.0.2.{last}:6443": f"192.0.2.{last}" for last in (11, 12, 13)}


def k3s_facts(addresses, broken=None, declared=None):
    """Return the facts of k3s servers, given by name. The one at ``broken`` is not ready."""
    nodes, servers = [], {}
    for name, address in addresses.items():
        node = {"name": name, "addresses": (address,), "roles": ("control-plane", "etcd")}
        nodes.append(K3sNode(ready=address != broken, why="", **node))
        if name in (declared or addresses):
            servers[name] = K3sServer(
                address=address,
                failing=observed(("etcd",) if address == broken else ()),
                carried=observed((address,)),
                verified=observed(True),
            )
    return {"k3s": K3sFacts(version=observed("v1"), nodes=observed(tuple(nodes)), servers=servers)}
