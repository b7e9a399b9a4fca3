"""Store each host's last state, so that its next reboot can be judged."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from pydantic import AwareDatetime, Field

from blackstart.errors import UsageError
from blackstart.hoststate.model import HostState
from blackstart.model.inventory import Inventory
from blackstart.model.observed import Record
from blackstart.model.subjects import hosts_with_login
from blackstart.model.verify_result import ObservedBoot
from blackstart.reports.findings.book import exclusive_lock
from blackstart.runtime.directories import VERIFIED, site_path, user_state_directory
from blackstart.runtime.redaction import without_secrets
from blackstart.safety.private import private_directory, write_private

FORMAT = 1


class Snapshot(Record):
    """A host's state during one boot."""

    at: AwareDatetime
    boot_id: str
    state: HostState


class GoodState(Record):
    """A state before a reboot, to which the host has not fully returned.

    ``missing`` has the keys of what was lost and the names of the parts that could not be read. It
    is ``None`` until the reboot has been judged.
    """

    snapshot: Snapshot
    judged_at: AwareDatetime | None = None
    missing: tuple[str, ...] | None = None


class PlannedReboot(Record):
    """The time and the boot in which ``--before reboot:HOST`` last ran."""

    at: AwareDatetime
    boot_id: str


class HostMemory(Record):
    """Everything that ``verify`` remembers about one host.

    ``boot`` is its last judged reboot, and ``services`` has since when each has been seen running.
    """

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    at: AwareDatetime | None = None
    latest: Snapshot | None = None
    good: tuple[GoodState, ...] = ()
    boot: ObservedBoot | None = None
    planned: PlannedReboot | None = None
    services: dict[str, AwareDatetime] = Field(default_factory=dict)


def named_hosts_directory() -> Path:
    """Return the directory with a folder for each host that was verified without an inventory."""
    return user_state_directory() / "hosts"


def memory_file(inventory: Inventory, host: str, *, named: bool = False) -> Path:
    """Return the file of a host of a site, or of one that was ``named`` on the command line."""
    if not named:
        return site_path(VERIFIED) / "states" / inventory.site / f"{host}.json"
    address = (inventory.nodes.get(host) or inventory.guests[host]).address
    login = inventory.ssh_of(host)
    return named_hosts_directory() / f"{host}@{address}:{login.port if login else 22}/state.json"


def read_memory(file: Path) -> HostMemory:
    """Read a host's file; a missing one is empty. Raises ``UsageError``."""
    try:
        return HostMemory.model_validate_json(file.read_bytes())
    except (FileNotFoundError, NotADirectoryError):
        return HostMemory()
    except OSError as error:
        raise UsageError(f"{file} cannot be read: {error.strerror}") from error
    except ValueError as error:
        problem = "is damaged, or was written by a later version of blackstart"
        raise UsageError(f"{file} {problem}; delete it to record the host anew") from error


def read_running_services(inventory: Inventory) -> dict[str, dict[str, datetime]]:
    """Return the ``services`` of each host whose file can be read."""
    services = {}
    for host in hosts_with_login(inventory):
        with suppress(UsageError):  # verify reports it
            services[host] = read_memory(memory_file(inventory, host)).services
    return services


def update_memory(file: Path, change: Callable[[HostMemory], HostMemory]) -> None:
    """Change a host's file under its lock. Raises ``OSError`` or ``UsageError``."""
    private_directory(file.parent)
    with exclusive_lock(file.with_suffix(".lock")):
        content = change(read_memory(file)).model_dump(mode="json", exclude_defaults=True)
        write_private(file, json.dumps({"format": FORMAT, **without_secrets(content)}))
