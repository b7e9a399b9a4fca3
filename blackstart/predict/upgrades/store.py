"""The files in which ``verify --before upgrade`` saves the state of each host."""

import json
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from pydantic import AwareDatetime, Field

from blackstart.loader.stored import UnusableFile, load_record
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.updates.changes import StateWithSoftware
from blackstart.observe.hoststate.updates.software import InstalledSoftware
from blackstart.runtime.directories import VERIFIED, site_path
from blackstart.runtime.permissions import private_directory, write_private

STATES = VERIFIED / "before-upgrade"
FORMAT = 9
"""Formats 1 to 8 lack some fields, which all have defaults."""


class PreUpgradeState(Record):
    """The saved pre-upgrade state of one host. ``passed_at`` is when a comparison first passed."""

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    taken_at: AwareDatetime
    passed_at: AwareDatetime | None = None
    state: HostState
    software: InstalledSoftware = Field(default_factory=InstalledSoftware)


def load_state(file: Path) -> PreUpgradeState | None:
    """Load a saved state, or return ``None`` if there is no file. Raises ``UnusableFile``."""
    return load_record(file, PreUpgradeState, proven_fixes_since=6)


def save_state(file: Path, kept: PreUpgradeState) -> None:
    """Write a state to a file that only its owner can read. Raises ``OSError``."""
    for directory in (site_path(STATES), file.parent):
        private_directory(directory)
    content = kept.model_dump(mode="json", exclude_defaults=True)
    text = json.dumps({**content, "format": FORMAT}, separators=(",", ":")) + "\n"
    write_private(file, text, verbatim=True)  # it is compared with the state after the upgrade


def state_files(inventory: Inventory, host: str, here: Collection[str] | None) -> tuple[Path, ...]:
    """Return the paths at which a host's saved state may be, the one to write to first.

    A declared host may have been saved earlier as a host named on the command line, before
    ``--save`` put it into an inventory. ``here`` is ``None`` for an inventory; for hosts on
    the command line, it has those that are this computer.
    """
    declared = inventory.nodes.get(host) or inventory.guests[host]
    access = inventory.ssh_of(host)
    port = f":{access.port}" if access is not None and access.port != 22 else ""
    alone = STATES / f"{host}@{declared.address}{port}.json"
    if here is None:
        return site_path(STATES) / inventory.site / f"{host}.json", alone
    return (STATES / f"{host}@localhost.json",) if host in here else (alone,)


def saved_states(
    inventory: Inventory, here: Collection[str] | None
) -> dict[str, StateWithSoftware]:
    """Return the saved state of each host that has a usable one. See ``state_files``."""
    states = {}
    for host in (*inventory.nodes, *inventory.guests):
        with suppress(UnusableFile):
            if kept := next(
                filter(None, map(load_state, state_files(inventory, host, here))), None
            ):
                states[host] = StateWithSoftware(kept.state, kept.software)
    return states
