"""What a k3s cluster reports about itself, and what each of its servers shows to clients."""

from blackstart.model.values.observed import Observed, Record

KUBERNETES = "Kubernetes"
"""The name under which a cluster that is read through its API is compared, like a host.

No machine can have this name, because their names are in lower case.
"""


class K3sNode(Record):
    """A Kubernetes node, as the control plane reports it.

    Attributes:
        ready: Its condition ``Ready``.
        why: The kubelet's message, or the node controller's if the kubelet is silent.
        addresses: Its ``InternalIP`` addresses, at which its peers reach it. Under k3s, these are
        the ones that it had when k3s last started (k3s-io/k3s issue 2827).
        cordoned: Whether it accepts no new pods (``kubectl cordon``).
        full: Whether it is short of disk space and evicts pods (``DiskPressure``).
        roles: The roles that kubectl shows, such as ``control-plane`` and ``etcd``.
    """

    name: str
    ready: bool
    why: str
    addresses: tuple[str, ...]
    cordoned: bool = False
    full: bool = False
    roles: tuple[str, ...] = ()


class K3sServer(Record):
    """The state of one k3s server, queried at ``address``.

    ``failing`` lists the failed checks of ``/readyz``. ``carried`` are the addresses in its API
    certificate, and ``verified`` is whether that is valid for the declared CA and ``address``.
    """

    address: str
    failing: Observed[tuple[str, ...]]
    carried: Observed[tuple[str, ...]]
    verified: Observed[bool]


class K3sFacts(Record):
    """The state of the k3s cluster, read from its API."""

    version: Observed[str]
    """The version of Kubernetes."""
    nodes: Observed[tuple[K3sNode, ...]]
    """The cluster's nodes."""
    servers: dict[str, K3sServer]
    """The cluster's servers, by their names in the inventory."""
