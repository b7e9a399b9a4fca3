"""Locate the file with each host's stored state."""

from pathlib import Path

from blackstart.model.site.inventory import Inventory
from blackstart.runtime.directories import VERIFIED, site_path, user_state_directory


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
