"""Count the quorum votes that a fault removes from the cluster (votequorum(5)).

A node may have several votes, and a quorum device adds its own while its host is up. Each node is
asked for its own votes, because corosync's table lists link addresses instead of host names.
"""

from __future__ import annotations

import re

from blackstart.errors import Rejected
from blackstart.pace import paced
from blackstart.safety.guards.base import Request

ASK_S = paced(15.0)
VOTES = """\
corosync-quorumtool -s
host=$(sed -n 's/^[[:space:]]*host:[[:space:]]*//p' /etc/corosync/corosync.conf)
[ -z "$host" ] || { echo "device $host"; getent ahostsv4 "$host" | sed 's/^/device /'; }
true"""
"""A script that prints the vote table, and the name and addresses of the quorum device's host."""
_OWN = re.compile(r"^[ \t]*(?:0x)?[0-9a-f]+[ \t]+(\d+)[ \t].*\(local\)[ \t]*$", re.MULTILINE)
_DEVICE = re.compile(r"^[ \t]*(?:0x)?0+[ \t]+(\d+)[ \t]+Qdevice\b", re.MULTILINE)
_HOST = re.compile(r"^device (\S+)", re.MULTILINE)


def lost_votes(request: Request) -> dict[str, int]:
    """Return the votes that the fault removes, by holder. Raises ``DriverError`` if unreadable."""
    lost: dict[str, int] = {}
    said = ""
    for node in request.members_down:
        said = request.site.runner.run(node, VOTES, timeout_s=ASK_S).stdout
        own = _OWN.search(said)
        if own is None:
            raise Rejected(f"the quorum votes of {node} could not be read (corosync-quorumtool -s)")
        lost[node] = int(own[1])
    device = _DEVICE.search(said)
    if (
        device is not None
        and int(device[1])
        and _quorum_device_goes_down(request, {*_HOST.findall(said)})
    ):
        lost["the quorum device"] = int(device[1])
    return lost


def _quorum_device_goes_down(request: Request, hosts: set[str]) -> bool:
    """Return whether the quorum device's host goes down too; assume so if it is unknown."""
    inventory, facts = request.site.inventory, request.facts
    going = {*request.expected_down, *request.plan.nodes_down}
    known = {*going, *(f"{name}.{inventory.domain}" for name in going)}
    for name, node in inventory.nodes.items():
        if name in going:
            seen = facts.hosts[name].addresses.value if name in facts.hosts else None
            known |= {str(node.address), *(it for of in (seen or {}).values() for it in of)}
    for name, guest in inventory.guests.items():
        if name in going:
            known |= {str(guest.address), *guest.names}
    return not hosts or bool(hosts & known)
