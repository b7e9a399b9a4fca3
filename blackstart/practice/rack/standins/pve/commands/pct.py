"""``pct``: LXC containers of this node."""

from __future__ import annotations

import sys
from collections.abc import Mapping

from ..configchange import require_valid_values
from ..errors import PveCommandError
from ..guests import GuestId
from ..node import FakeProxmoxNode
from ..power import vitals_of
from ..restoring import restore
from ..runtime import STOPPED, UnfinishedGuestCommand
from .guestcommand import Action, Options, parse_options, run, run_as_task, write_raw_output

EXEC_S = 24 * 3600
"""The timeout of ``pct exec``: a day, because the real command has none."""

_ROW = "{:<10} {:<10} {:<12} {:<20}"


def main(arguments: list[str]) -> int:
    """Entry point of ``pct``."""
    return run("lxc", "pct", OWN, arguments)


def _restore_container(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    """Run ``pct restore ARCHIVE --key value...``."""
    archive, *options.changes = options.changes
    given = parse_options(options)
    store = given.pop("storage", "local")
    require_valid_values("lxc", given)
    run_as_task(node, guest, "restore", restore(node, guest, archive, store, given))


def _exec_in_container(node: FakeProxmoxNode, guest: GuestId, options: Options) -> None:
    """Run ``pct exec -- COMMAND`` with our standard input, and exit with its exit code."""
    if not vitals_of(node, guest).running:
        raise PveCommandError(f"container '{guest.vmid}' not running!")
    ended = node.runtime.execute(guest.vmid, options.changes[1:], EXEC_S, None)
    if isinstance(ended, UnfinishedGuestCommand):
        raise PveCommandError(f"this stand-in waits for {EXEC_S} s at most")
    write_raw_output(ended.output, sys.stdout)
    write_raw_output(ended.errors, sys.stderr)
    sys.exit(ended.exit_code)


def _list_containers(node: FakeProxmoxNode, _guest: GuestId, _options: Options) -> None:
    vitals = node.runtime.vitals()
    found = list(node.guests.configs(node.name, "lxc"))
    if found:
        print(_ROW.format("VMID", "Status", "Lock", "Name"))
    for guest, config in found:
        status = "running" if vitals.get(guest.vmid, STOPPED).running else "stopped"
        lock = config.values.get("lock", "")
        print(_ROW.format(guest.vmid, status, lock, config.name or f"CT{guest.vmid}"))


OWN: Mapping[str, Action] = {
    "list": _list_containers,
    "restore": _restore_container,
    "exec": _exec_in_container,
}
