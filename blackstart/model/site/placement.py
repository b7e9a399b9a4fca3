"""Where each guest runs. In a cluster, that may differ from the node in the inventory."""

from collections.abc import Mapping

from blackstart.model.site.inventory import Guest, Inventory


class MovedGuest(Guest):
    """A declared guest that was found on ``node``, although the inventory has ``declared_node``."""

    declared_node: str


def declared_node(guest: Guest) -> str:
    """Return the node that the inventory file has for a guest."""
    return guest.declared_node if isinstance(guest, MovedGuest) else guest.node


def with_placement(inventory: Inventory, nodes: Mapping[str, str]) -> Inventory:
    """Return the inventory with guests on the given nodes. Unknown names are ignored."""
    moved = {
        name: _on_node(guest, node)
        for name, guest in inventory.guests.items()
        if (node := nodes.get(name, guest.node)) != guest.node and node in inventory.nodes
    }
    return inventory.model_copy(update={"guests": inventory.guests | moved}) if moved else inventory


def _on_node(guest: Guest, node: str) -> Guest:
    if type(guest) is not Guest:
        return guest.model_copy(update={"node": node})
    fields = {**dict(guest), "node": node, "declared_node": guest.node}
    return MovedGuest.model_construct({*guest.model_fields_set}, **fields)
