"""The clients of a NAS that have no declared mount.

A blast radius lists each as ``shares/HOST``, which stands for whatever that host mounts.

The outage of the NAS does not count against the budgets of such a host's services and guests.
"""

from collections.abc import Iterable

from blackstart.model.outages.subjects import mounts_to_probe
from blackstart.model.site.hosting import nas_hosts, nas_outage_consents, running_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.without_ssh import appliances

ASSUMED_POD_MOUNT = f"/var/lib/kubelet/pods/{'0' * 32}/volumes/nfs/volume"
"""The volume that a simulation assumes on a host whose consent has ``pods: true``."""
_PREFIX = "shares/"


def shares_of(host: str) -> str:
    """Return the blast radius entry for the undeclared mounts of a host."""
    return _PREFIX + host


def share_clients(blast_radius: Iterable[str]) -> list[str]:
    """Return the hosts whose undeclared mounts are in a blast radius."""
    return [entry.removeprefix(_PREFIX) for entry in blast_radius if entry.startswith(_PREFIX)]


def assumed_pod_server(inventory: Inventory) -> str:
    """Return the address that serves ``ASSUMED_POD_MOUNT``: the first NAS's, or an example."""
    machines = inventory.nodes | inventory.guests
    return next((str(machines[name].address) for name in nas_hosts(inventory)), "203.0.113.1")


def assumed_mounts(inventory: Inventory, server: str) -> list[tuple[str, str]]:
    """Return the clients that a simulation assumes for a NAS, each with its protocol.

    Without a declared mount, these are the other hosts, over NFS and any consented protocol.
    """
    if mounts := [mount for mount in mounts_to_probe(inventory).values() if mount.server == server]:
        return [(mount.host, mount.protocol) for mount in mounts]
    consents = nas_outage_consents(inventory, server)
    protocols = {"nfs", *(protocol for consent in consents for protocol in consent.protocols or ())}
    others = [host for host in running_hosts(inventory) if host != server]
    without_login = {*appliances(inventory)}
    clients = [host for host in others if host not in without_login] or others
    return [(client, protocol) for client in clients for protocol in sorted(protocols)]
