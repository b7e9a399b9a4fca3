"""Choose the host that queries each UPS, and correct the status that it reports."""

from blackstart.model.site.inventory import Inventory


def ups_queries(inventory: Inventory) -> dict[str, tuple[str, str]]:
    """Map each declared UPS that can be queried to the host that does so, and to its name there.

    If the UPS's server has no login, one of its secondaries queries it over the network.
    """
    queries = {}
    for label, supply in inventory.supplies.items():
        server = inventory.nodes.get(supply.host) or inventory.guests.get(supply.host)
        address = supply.host if server is None else str(server.address)
        remote = f"{supply.name}@[{address}]" if ":" in address else f"{supply.name}@{address}"
        for host in (supply.host, *supply.secondaries):
            if inventory.ssh_of(host) is not None:
                queries[label] = host, supply.name if host == supply.host else remote
                break
    return queries


def without_false_discharge(status: str, charge: str) -> str:
    """Remove ``DISCHRG`` if a UPS is on mains power and full; some models always report it."""
    words = status.split()
    is_false = "OL" in words and charge.strip().partition(".")[0] == "100"
    return " ".join(word for word in words if not (is_false and word == "DISCHRG"))
