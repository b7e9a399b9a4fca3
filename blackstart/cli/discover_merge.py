"""``blackstart discover --merge``: adopt a site's additions and removals in its inventory."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

import click

from blackstart.cli.discover_hosts import DiscoveryTarget
from blackstart.cli.inventory_file import change_file, locked_for_editing, save_inventory
from blackstart.connect.access import command_runner
from blackstart.errors import InventoryError, UsageError
from blackstart.loader.inventory import parse
from blackstart.loader.site_directory import find_site_directories
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.removed_services import RemovedServices
from blackstart.model.values.encodings import decode
from blackstart.model.values.text import count, join_with_and
from blackstart.observe.collect.local_machine import local_nodes
from blackstart.observe.discover.compare import Entries, find_missing_entries, find_new_services
from blackstart.observe.discover.merge import add_missing_entries
from blackstart.runtime.directories import DRILLS
from blackstart.verify.verification.removed_services import (
    find_removed_services,
    hosts_with_declared_services,
)


def declared_targets(
    declared: Inventory, named: Sequence[DiscoveryTarget] | None
) -> tuple[DiscoveryTarget, ...]:
    """Return the ``named`` hosts with their stored sudo passwords, or else the inventory's own."""
    local = local_nodes(declared)
    addresses = {name: node.address for name, node in declared.nodes.items()}
    addresses |= {name: guest.address for name, guest in declared.guests.items() if guest.running}
    known = [
        DiscoveryTarget(name, str(address), access, own=name in local)
        for name, address in addresses.items()
        if (access := declared.ssh_of(name))
    ]

    def with_password(target: DiscoveryTarget) -> DiscoveryTarget:
        for other in known:
            if _is_same_login(target, other):
                password = target.access.sudo_password or other.access.sudo_password
                access = target.access.model_copy(update={"sudo_password": password})
                return replace(target, access=access) if password else target
        return target

    return tuple(known if named is None else map(with_password, named))


def _is_same_login(target: DiscoveryTarget, other: DiscoveryTarget) -> bool:
    """Return whether two targets are one account. Another port may lead to another machine."""
    if target.own and other.own:
        return True
    is_same_host = target.host == other.host or target.called == other.called
    access, other_access = target.access, other.access
    return is_same_host and (access.user, access.port) == (other_access.user, other_access.port)


def merge_into_file(file: Path, found: Inventory, declared: Inventory) -> None:
    """Add the new entries to an inventory, and delete removed services. Raises ``UsageError``."""
    removed = RemovedServices()
    if hosts_with_declared_services(declared):
        drills = find_site_directories(file, declared.site)[0].results / DRILLS
        with command_runner(declared) as runner:
            removed = find_removed_services(declared, runner, drills)
    if removed.names:
        click.echo(f"# Removed from the site, and so from {file}: {join_with_and(removed.names)}")
    edits = dict(removed.list_edits(declared))
    for name, added in find_new_services(found, declared).items():
        gone = removed.compose.get(name, ())
        kept = (service for service in declared.compose[name].services if service not in gone)
        edits.pop(("compose", name), None)
        edits["compose", name, "services"] = [*kept, *added]
    if new := find_missing_entries(found, declared):
        add_entries(file, new)
    if edits:
        with locked_for_editing(file):
            change_file(file, file.read_bytes(), edits)


def add_entries(file: Path, new: Mapping[tuple[str, ...], Entries]) -> None:
    """Add new entries to an inventory file. Raises ``UsageError``."""
    try:
        with locked_for_editing(file):
            content = file.read_bytes()
            text = add_missing_entries(decode(content), new)
            parse(text, f"{file} (merged)")
            save_inventory(file, content, text)
    except OSError as error:
        raise UsageError(f"{file} was not changed ({error.strerror})") from None
    except InventoryError as error:
        raise UsageError(
            f"{file} was not changed, because the merged inventory would be invalid:\n{error}"
        ) from error
    click.echo(
        f"added {count(sum(map(len, new.values())), 'entry', 'entries')} to {file}", err=True
    )
