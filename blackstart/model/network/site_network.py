"""The observations from which ``address_map`` learns which machine has an address."""

from operator import not_

from pydantic import Field

from blackstart.model.values.observed import Observed, Record


class HostNetwork(Record):
    """A host's view of its network.

    Attributes:
        addresses: The interface of each of its own addresses.
        neighbours: The MAC address of each address in its ARP and NDP tables.
        bridge_ports: The port of each MAC address that one of its bridges has learned from a guest.
        gateways: The next hops of its default routes.
        macs: The MAC address of each of its interfaces that has an address.
        leased: Its IPv4 addresses with a limited lifetime, which only a DHCP client sets.
        is_address_saved: Whether a node's saved configuration sets its declared address; ``None``
            if that was not asked. Stored facts omit it.
    """

    addresses: dict[str, str] = Field(default_factory=dict)
    neighbours: dict[str, str] = Field(default_factory=dict)
    bridge_ports: dict[str, str] = Field(default_factory=dict)
    resolvers: tuple[str, ...] = ()
    gateways: tuple[str, ...] = ()
    macs: dict[str, str] = Field(default_factory=dict, exclude_if=not_)
    leased: tuple[str, ...] = Field(default=(), exclude_if=not_)
    is_address_saved: Observed[bool] | None = Field(default=None, exclude_if=not_)


class GuestNics(Record):
    """A guest's NICs, with the addresses that it reports and those in its configuration.

    ``internal`` are the addresses of its other interfaces, such as a bridge for containers.
    ``answered`` are those at which it has answered its hypervisor's ARP requests.
    """

    node: str = ""
    vmid: int | None = None
    macs: tuple[str, ...] = ()
    reported: tuple[str, ...] = ()
    configured: tuple[str, ...] = ()
    internal: tuple[str, ...] = ()
    answered: tuple[str, ...] = ()


class SiteNetwork(Record):
    """The networks of the hosts with a login, and the NICs of the undeclared guests, by name."""

    hosts: dict[str, HostNetwork] = Field(default_factory=dict)
    guests: dict[str, GuestNics] = Field(default_factory=dict)


NOTHING_OBSERVED = SiteNetwork.model_construct()
