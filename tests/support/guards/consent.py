"""Build an inventory without consent to a fault."""

from blackstart.model.site.inventory import Inventory
from tests.support.sites.inventories import small_site


def without_consent(fault: str) -> Inventory:
    inventory = small_site()
    nodes = inventory.model_dump(mode="json")["nodes"]
    del nodes["a1"]["may_break"][fault]
    for node in nodes.values():
        node["boot_budget"] = "90s"
    return small_site(nodes=nodes)
