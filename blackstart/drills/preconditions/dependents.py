"""Find the hosts and storages that depend on the machines that go down."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.impact import OperationImpact
from blackstart.model.outages.subjects import mounts_to_probe
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.ip_addresses import canonical_address
lazy from blackstart.model.hosts.boot import HostBootFacts
lazy from blackstart.model.hosts.fstab import server_in

_REPLICATED = ("ceph", "rbd", "gluster")
"""Parts of the types of mounts and storages that survive the loss of one server."""


@dataclass(frozen=True, slots=True)
class BlastRadius:
    """What an operation takes down, and what depends on that.

    Attributes:
        clients: Maps each other host that uses a share of a machine that goes down to that machine.
        backup_servers: Maps each Proxmox Backup Server storage that goes down to its machine.
        aliases: Maps each name and address of a machine that goes down to that machine.
    """

    impact: OperationImpact
    clients: Mapping[str, str] = field(default_factory=dict)
    backup_servers: Mapping[str, str] = field(default_factory=dict)
    aliases: Mapping[str, str] = field(default_factory=dict)

    def concerns(self, host: str) -> bool:
        """Return whether a host goes down, or loses a share."""
        return host in self.impact.hosts or host in self.clients


def find_reach(
    impact: OperationImpact,
    facts: SiteFacts,
    boots: Mapping[str, HostBootFacts],
    storages: Sequence[ProxmoxStorageConfig],
) -> BlastRadius:
    """Return the reach of an operation, from the hosts' mounts and the storages of Proxmox VE."""
    inventory, down = impact.inventory, impact.hosts
    machines = address_map(inventory, facts)
    aliases = {alias: host for host in down for alias in machines.aliases_of(host)}

    def machine_of(server: str, kind: str) -> str | None:
        is_replicated = any(part in kind for part in _REPLICATED)
        return None if is_replicated else aliases.get(canonical_address(server).lower())

    clients = {
        mount.host: mount.server
        for mount in mounts_to_probe(inventory).values()
        if mount.server in down
    }
    for host, boot in boots.items():
        for mount in boot.mounted.value or ():
            if machine := machine_of(server_in(mount.source, mount.fstype), mount.fstype):
                clients[host] = machine
    backup_servers = {}
    members = [name for name, node in inventory.nodes.items() if node.api == "proxmox"]
    for storage in storages:
        for server in () if storage.disabled else storage.servers:
            if (machine := machine_of(server, storage.kind)) and storage.kind == "pbs":
                backup_servers[storage.name] = machine
            elif machine:
                clients |= dict.fromkeys(storage.nodes or members, machine)
    clients = {host: machine for host, machine in clients.items() if host not in down}
    return BlastRadius(impact, clients, backup_servers, aliases)
