"""Add sudo to the commands in a fix."""

from blackstart.model.results.fixes import Fix
from blackstart.model.site.inventory import Inventory


def with_sudo(fix: str) -> Fix:
    """Return a fix in which each command that needs root runs through sudo."""
    return Fix.parse(fix).with_sudo()


def for_login_of(host: str, inventory: Inventory, fix: str) -> str:
    """Return a fix with sudo, if the host has a login other than root."""
    login = inventory.ssh_of(host) if host in inventory.nodes or host in inventory.guests else None
    return with_sudo(fix) if login and login.user != "root" else fix
