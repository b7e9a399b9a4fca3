"""The guest agent of a virtual machine: its answers, and its refusals."""

from __future__ import annotations

from typing import Any

from .errors import PveCommandError
from .guests import GuestId
from .node import FakeProxmoxNode
from .power import vitals_of
from .runtime import UnfinishedGuestCommand

Entry = dict[str, Any]
_FAMILY = {"inet": "ipv4", "inet6": "ipv6"}
_COUNTERS = {"bytes": "bytes", "packets": "packets", "errs": "errors", "dropped": "dropped"}


def interfaces(node: FakeProxmoxNode, guest: GuestId) -> list[Entry]:
    """Answer ``guest-network-get-interfaces`` from ``ip -j -s addr`` in the guest."""
    _require_agent(node, guest)
    return [
        {
            "name": link["ifname"],
            "hardware-address": link.get("address", ""),
            "ip-addresses": [
                {
                    "ip-address": address["local"],
                    "ip-address-type": _FAMILY[address["family"]],
                    "prefix": address["prefixlen"],
                }
                for address in addresses(link)
            ],
            "statistics": _traffic_statistics(link.get("stats64", {})),
        }
        for link in node.runtime.interfaces(guest.vmid)
    ]


def execute(
    node: FakeProxmoxNode, guest: GuestId, words: list[str], timeout_s: int, stdin: bytes
) -> Entry:
    """Answer ``guest-exec`` with the command's result, or only its pid if it is still running."""
    _require_agent(node, guest)
    ended = node.runtime.execute(guest.vmid, words, timeout_s, stdin)
    if isinstance(ended, UnfinishedGuestCommand):
        return {"pid": ended.pid}
    answer: Entry = {"exitcode": ended.exit_code, "exited": 1}
    said = {"out-data": ended.output, "err-data": ended.errors}
    return answer | {key: text for key, text in said.items() if text}


def addresses(link: Entry) -> list[Entry]:
    """Return the addresses of one interface."""
    return [a for a in link.get("addr_info", []) if a.get("family") in _FAMILY and "local" in a]


def _require_agent(node: FakeProxmoxNode, guest: GuestId) -> None:
    if not node.guests.config(guest).has_agent:
        raise PveCommandError("No QEMU guest agent configured")
    if not vitals_of(node, guest).running:
        raise PveCommandError(f"{guest.title} is not running")
    if not node.runtime.agent_answers(guest.vmid):
        raise PveCommandError("QEMU guest agent is not running")


def _traffic_statistics(stats: dict[str, dict[str, int]]) -> dict[str, int]:
    return {
        f"{way}-{ours}": stats.get(way, {}).get(theirs, 0)
        for way in ("rx", "tx")
        for ours, theirs in _COUNTERS.items()
    }
