"""Add sudo to the commands in a fix, if the host's login is not root."""

import os
from collections.abc import Collection

from blackstart.model.results.finding import Finding
from blackstart.model.results.sudo import with_sudo
from blackstart.model.site.inventory import Inventory


def for_login(finding: Finding, inventory: Inventory, here: Collection[str] = ()) -> Finding:
    """Adapt a built-in check's fix to the login of its host; ``here`` are this computer."""
    if not finding.fix or finding.own is not None:
        return finding
    guest = inventory.guests.get(finding.target)
    names = (finding.target, *([guest.node] if guest else ()), *finding.touches, *inventory.nodes)
    for host in (it for it in names if it in inventory.nodes or it in inventory.guests):
        if login := inventory.ssh_of(host):
            is_local_root = os.geteuid() == 0 and "SUDO_UID" not in os.environ
            is_root = is_local_root if host in here else login.user == "root"
            return (
                finding if is_root else finding.model_copy(update={"fix": with_sudo(finding.fix)})
            )
    return finding
