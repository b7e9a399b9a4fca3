"""The DHCP leases of simulated guests, which are renewed at half time or else expire."""

from dataclasses import dataclass, field

from blackstart.model.site.inventory import Inventory

LEASE_S = 120.0
MANAGED = "networkctl --no-legend list eth0 | grep -q configur"
RENEW = "networkctl renew eth0"
CLIENT, SERVER = "systemd-networkd.service", "isc-dhcp-server.service"


@dataclass
class SimulatedDhcpLeases:
    """The expiry time of each DHCP client's lease. DNS, DHCP and MAAS guests are static."""

    ends: dict[str, float]
    served_by: tuple[str, ...]
    asking: set[str] = field(default_factory=set)

    @classmethod
    def from_inventory(cls, inventory: Inventory, now: float) -> SimulatedDhcpLeases:
        named = {it.host for it in inventory.dns.servers.values()} if inventory.dns else set()
        serving = {it.host for it in inventory.dhcp.values() if it.host is not None}
        static = named | serving | ({inventory.maas.host} if inventory.maas else set())
        clients = [
            name
            for name, guest in inventory.guests.items()
            if name not in static and guest.address.version == 4
        ]
        clients += (name for name, it in inventory.nodes.items() if "lease-renewal" in it.may_break)
        return cls(dict.fromkeys(clients, now + LEASE_S), tuple(sorted(serving)))

    def start_lease(self, name: str, at: float) -> None:
        """Give a client a fresh lease that starts at the time ``at``."""
        if name in self.ends:
            self.ends[name] = at + LEASE_S
            self.asking.discard(name)

    def request_renewal(self, name: str) -> None:
        """Make a client request a renewal now; it keeps its address until its lease expires."""
        if name in self.ends:
            self.asking.add(name)

    def clients_due_for_renewal(self, now: float) -> list[str]:
        """Return the clients that were told to renew, or whose lease is half over."""
        return [
            name
            for name, ends in self.ends.items()
            if ends - now <= LEASE_S / 2 or name in self.asking
        ]
