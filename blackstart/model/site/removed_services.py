"""The declared services that their owner has removed, and the inventory without them."""

from collections.abc import Iterator

from pydantic import Field

from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record


class RemovedServices(Record):
    """The entries of an inventory whose unit or Compose service no longer exists.

    Attributes:
        compose: The services of each project under ``compose:``.
        services: The entries under ``services:``.
        units: The names in the consents of each host.
    """

    compose: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    services: tuple[str, ...] = ()
    units: dict[str, tuple[str, ...]] = Field(default_factory=dict)

    @property
    def names(self) -> list[str]:
        """The name of each removed service, once."""
        groups = (*self.compose.values(), self.services, *self.units.values())
        return [*dict.fromkeys(name for group in groups for name in group)]

    def subtract_from(self, inventory: Inventory) -> Inventory:
        """Return the inventory that a drill checks. Its consents are unchanged."""
        if not (self.compose or self.services):
            return inventory
        compose = {
            name: project.model_copy(update={"services": remaining})
            for name, project in inventory.compose.items()
            if (remaining := _without(project.services, self.compose.get(name, ())))
        }
        services = {
            name: service
            for name, service in inventory.services.items()
            if name not in self.services
        }
        return inventory.model_copy(update={"compose": compose, "services": services})

    def list_edits(self, inventory: Inventory) -> Iterator[tuple[tuple[str, ...], object]]:
        """Yield the path and new value of each key to change in the file; ``None`` deletes it.

        A consent goes with its last unit, because it would allow more without ``units:``.
        """
        yield from ((("services", name), None) for name in self.services)
        for name, removed in self.compose.items():
            yield _shorten(("compose", name, "services"), inventory.compose[name].services, removed)
        for host, removed in self.units.items():
            section = "nodes" if host in inventory.nodes else "guests"
            for fault, consent in inventory.may_break(host).items():
                if not {*removed}.isdisjoint(consent.units):
                    path = section, host, "may_break", fault, "units"
                    yield _shorten(path, consent.units, removed)


def _without(names: tuple[str, ...], removed: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name for name in names if name not in removed)


def _shorten(
    path: tuple[str, ...], names: tuple[str, ...], removed: tuple[str, ...]
) -> tuple[tuple[str, ...], object]:
    remaining = _without(names, removed)
    return (path, [*remaining]) if remaining else (path[:-1], None)
