"""Add the state of undeclared guests and mounts to each snapshot of a drill."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.site.census import (
    UndeclaredMount,
    UndeclaredSiteWorkloads,
    undeclared_keys,
    with_census_additions,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import AVAILABLE, Mount, SiteFacts
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.observe.collect.host.state import collect_mounts
from blackstart.observe.collect.host.subject import derive_fact
from blackstart.pace import paced

HOST_S = paced(40.0)


@dataclass(frozen=True, slots=True)
class UndeclaredFactsSource:
    """A ``FactsSource`` wrapper that also reports what the inventory omits.

    ``source`` must read all guests, declared or not.
    """

    source: Callable[[], SiteFacts]
    inventory: Inventory
    runner: CommandRunner
    census: UndeclaredSiteWorkloads

    def __call__(self) -> SiteFacts:
        """Take a snapshot with separate fields for undeclared guests and mounts."""
        facts, hosts = self.source(), self.census.hosts
        keys = undeclared_keys(with_census_additions(self.inventory, self.census))
        tables = self._read_mounts_of_guests()
        tables |= {name: host.mounts for name, host in facts.hosts.items()}
        return facts.model_copy(
            update={
                "guests": {name: it for name, it in facts.guests.items() if name not in keys},
                "undeclared_guests": {
                    key: facts.guests[name] for name, key in keys.items() if name in facts.guests
                },
                "undeclared_mounts": {
                    name: derive_fact(tables[name], partial(_mount_states, host.mounts))
                    for name, host in hosts.items()
                    if host.mounts
                },
            }
        )

    def _read_mounts_of_guests(self) -> dict[str, Observed[tuple[Mount, ...]]]:
        reads = {
            name: partial(collect_mounts, self.runner, name, timeout_s=HOST_S)
            for name, host in self.census.hosts.items()
            if host.mounts and name not in self.inventory.nodes
        }
        return {
            name: unknown_fact(f"ssh {name}", result) if isinstance(result, DriverError) else result
            for name, result in gather(reads, workers=AT_ONCE, timeout_s=2 * HOST_S).items()
        }


def _mount_states(found: Iterable[UndeclaredMount], table: Iterable[Mount]) -> dict[str, str]:
    """Describe the state of each mount. An on-demand mount counts as available while idle."""
    answers = {it.target: it.answers for it in table if it.fstype != "autofs"}
    states = {True: AVAILABLE, False: "not answering", None: "not mounted"}
    return {it.path: states[answers.get(it.path, None if it.required else True)] for it in found}
