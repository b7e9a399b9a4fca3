"""Pings the other declared machines during a reboot, to tell its outage from a lost connection."""

from contextlib import suppress

from blackstart.drivers.base import SiteDrivers
from blackstart.model.outages.samples import ProbeSample
from blackstart.model.outages.subjects import behind_jump_hosts, host_of_subject, subject
from blackstart.model.site.census import is_undeclared
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import Ip


def _find_peers(inventory: Inventory, node: str) -> dict[str, Ip]:
    """Return the addresses that can be pinged and are not on this node, by subject."""
    hosts = inventory.nodes | inventory.guests
    peers = {subject("node", name): host.address for name, host in inventory.nodes.items()}
    for name, guest in inventory.guests.items():
        if guest.running and guest.node != node and not is_undeclared(guest):
            peers[subject("guest", name)] = guest.address
    for name, server in (inventory.dns.servers if inventory.dns else {}).items():
        if server.host is None and all(server.address != host.address for host in hosts.values()):
            peers[subject("dns", name)] = server.address
    excluded = {str(hosts[node].address), *behind_jump_hosts(inventory)}
    return {name: address for name, address in peers.items() if str(address) not in excluded}


class PeerWatcher:
    """Pings a node's peers from its creation until ``close``."""

    def __init__(self, site: SiteDrivers, node: str) -> None:
        self._site = site
        self._node = site.inventory.nodes[node]
        self._local = site.circumstances.describe_local_machine().value
        self._peers = _find_peers(site.inventory, node)
        self._pings = site.pings({name: str(address) for name, address in self._peers.items()})
        if self._peers:
            self._pings.start()

    def hosts(self) -> dict[str, tuple[ProbeSample, ...]]:
        """Return the samples of each node and guest, by name."""
        names = {peer: host_of_subject(self._site.inventory, peer) for peer in self._peers}
        return {name: self._pings.samples(peer) for peer, name in names.items() if name}

    def witnesses(self) -> dict[str, tuple[ProbeSample, ...]]:
        """Return the samples of each peer that should respond while the node is down, by name."""
        peers = filter(self._is_witness, self._peers)
        return {peer.partition("/")[2]: self._pings.samples(peer) for peer in peers}

    def _is_witness(self, peer: str) -> bool:
        inventory, address = self._site.inventory, self._peers[peer]
        host = host_of_subject(inventory, peer)
        gateway = None
        if self._local is not None:
            guest = inventory.guests.get(host or "")
            machine = inventory.nodes[guest.node].address if guest else address
            if machine in self._local.addresses or address.is_loopback:
                return False  # it responds without the network
            with suppress(LookupError):
                gateway = self._local.gateway_to(address)
        if host is None:  # a DNS server may ignore pings, or be on the internet
            return gateway is None and any(sample.ok for sample in self._pings.samples(peer))
        return gateway != self._node.address

    def close(self) -> None:
        """Stop pinging."""
        if self._peers:
            self._pings.stop()
