"""Find where port forwarding sends a packet."""

from ipaddress import ip_address

from blackstart.model.firewall.rules import (
    Address,
    FirewallPacket,
    Ruleset,
    evaluate_chain,
    tables_for,
)

_UNCHANGED = frozenset({"accept", "return"})


def possible_destinations(ruleset: Ruleset, packet: FirewallPacket) -> set[tuple[Address, int]]:
    """Return the addresses and ports that an incoming packet may have after DNAT.

    Raises ``ValueError`` if a rule that may apply is not understood.
    """
    outcomes_by_chain = [
        evaluate_chain(table, name, packet)
        for table in tables_for(ruleset, packet).values()
        for name, chain in table.items()
        if chain.nat_hook == "prerouting"
    ]
    destinations = set()
    if all(outcomes & _UNCHANGED for outcomes in outcomes_by_chain):
        destinations.add((packet.destination, packet.port))
    for target in set[str]().union(*outcomes_by_chain) - _UNCHANGED:
        if target == "drop":
            raise ValueError("a NAT rule that may apply to it is not understood")
        address, _, port = target.partition(" ")
        destinations.add((ip_address(address or packet.destination), int(port or packet.port)))
    return destinations
