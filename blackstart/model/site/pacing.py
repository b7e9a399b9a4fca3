"""Adapts an inventory to hosts that are slower than it was written for."""

from blackstart.model.outages.subjects import maas_budget_s
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.sections import InventorySection

WAITED = ("budget", "boot_budget", "dead_man", "grace", "restore_budget", "settle", "timeout")
"""The inventory keys that are timeouts, in seconds."""


def scale_for_slow_hosts(inventory: Inventory, slowness: float) -> Inventory:
    """Return the inventory with its timeouts multiplied and its probe rate divided by ``slowness``.

    ``hold``, for which a recovered target must stay up, is not a timeout and is not changed.
    """
    if slowness == 1.0:
        return inventory
    if inventory.maas is not None:  # its default budget is derived, and must be scaled as a whole
        maas = inventory.maas.model_copy(update={"budget": maas_budget_s(inventory)})
        inventory = inventory.model_copy(update={"maas": maas})
    return _scale_timeouts(inventory, slowness)


def _scale_timeouts[T](value: T, slowness: float) -> T:
    if isinstance(value, dict):
        return type(value)((key, _scale_timeouts(item, slowness)) for key, item in value.items())
    if not isinstance(value, InventorySection):
        return value
    changed: dict[str, object] = {}
    for name in type(value).model_fields:
        item = getattr(value, name)
        if name in WAITED:
            changed[name] = None if item is None else item * slowness
        elif name == "rate_hz":
            changed[name] = item / slowness
        else:
            changed[name] = _scale_timeouts(item, slowness)
    return value.model_copy(update=changed)
