"""``pve-guests.service``: starts all guests at boot, and shuts them down at the end.

Source of order and delays: Proxmox VE's administration guide, "Automatic Start and Shutdown of
Virtual Machines", and recorded logs of Proxmox VE 9.1.7.
"""

from __future__ import annotations

import argparse
import os
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

from .accounts import ROOT
from .errors import PveCommandError
from .guestconfig import PveGuestConfig
from .guests import GuestId
from .node import FakeProxmoxNode, this_node
from .power import Work, shutdown, start, task_kind, vitals_of
from .propertystring import GuestStartupOrder
from .tasks import OK, RunningPveTask

LAST = 2**31
"""The position of a guest without an order: after all that have one."""
DEFAULT_UP_S = {"qemu": 3, "lxc": 0}
DEFAULT_DOWN_S = 180
QUORUM_POLL_S = 1


def main(arguments: list[str]) -> int:
    """Start or stop all guests of this node, as a Proxmox VE task."""
    parser = argparse.ArgumentParser(prog="pve guests")
    parser.add_argument("verb", choices=("start", "stop"))
    verb = parser.parse_args(arguments).verb
    node = this_node()
    work = start_all(node) if verb == "start" else stop_all(node)
    status = node.tasks.run(f"{verb}all", "", ROOT, work, _print)
    return 0 if status == OK else 1


def start_all(node: FakeProxmoxNode) -> Work:
    """Wait indefinitely for quorum, then start every guest that has ``onboot``, in order.

    A guest that fails to start does not stop the others or fail this task. The failure is in that
    guest's own task.
    """

    def start_guests_in_order(task: RunningPveTask) -> None:
        _await_quorum(node, task)
        _remove_backup_locks(node, task)
        wanted = [(g, c) for g, c in node.guests.configs(node.name) if c.on_boot]
        for guest, config in sorted(wanted, key=_start_order_key):
            node.membership().require_quorum()
            if not vitals_of(node, guest).running:
                _start_one(node, guest, config, task)

    return start_guests_in_order


def stop_all(node: FakeProxmoxNode) -> Work:
    """Shut every running guest down in reverse order, those with the same order together."""

    def shut_down_guests_in_reverse_order(task: RunningPveTask) -> None:
        guests = sorted(node.guests.configs(node.name), key=_start_order_key, reverse=True)
        for _order, group in groupby(guests, key=lambda pair: _start_order_key(pair)[0]):
            with ThreadPoolExecutor(os.cpu_count() or 1) as workers:
                for guest, config in group:
                    if vitals_of(node, guest).running:
                        workers.submit(_stop_one, node, guest, config, task)

    return shut_down_guests_in_reverse_order


def _await_quorum(node: FakeProxmoxNode, task: RunningPveTask) -> None:
    if node.membership().quorate:
        return
    task.log_line("waiting for quorum ...")
    while not node.membership().quorate:
        time.sleep(QUORUM_POLL_S)
    task.log_line("got quorum")


def _remove_backup_locks(node: FakeProxmoxNode, task: RunningPveTask) -> None:
    """Remove the guests' backup locks, which are stale after a boot."""
    for guest, config in node.guests.configs(node.name):
        if config.values.get("lock") == "backup":
            values = {key: text for key, text in config.values.items() if key != "lock"}
            node.guests.write(
                guest,
                PveGuestConfig(config.kind, values, config.pending, snapshots=config.snapshots),
            )
            task.log_line(f"removed left over backup lock from '{guest.vmid}'!")


def _start_order_key(pair: tuple[GuestId, PveGuestConfig]) -> tuple[int, int]:
    guest, config = pair
    order = _startup_or_default(config).order
    return (LAST if order is None else order, guest.vmid)


def _startup_or_default(config: PveGuestConfig) -> GuestStartupOrder:
    try:
        return config.startup
    except PveCommandError:
        return GuestStartupOrder()  # an unreadable line sets neither order nor delays


def _start_one(
    node: FakeProxmoxNode, guest: GuestId, config: PveGuestConfig, task: RunningPveTask
) -> None:
    task.log_line(f"Starting {guest.title}")
    kind = task_kind(guest, "start")
    status = node.tasks.run(kind, str(guest.vmid), ROOT, start(node, guest))
    if status != OK and not status.startswith("WARNINGS: "):
        task.log_line(f"Starting {guest.title} failed: {status}")
        return
    up_s = _startup_or_default(config).up_s
    if up_s:
        task.log_line(f"Waiting for {up_s} seconds (startup delay)")
    time.sleep(DEFAULT_UP_S[guest.kind] if up_s is None else up_s)


def _stop_one(
    node: FakeProxmoxNode, guest: GuestId, config: PveGuestConfig, task: RunningPveTask
) -> None:
    down_s = _startup_or_default(config).down_s
    timeout_s = DEFAULT_DOWN_S if down_s is None else down_s
    task.log_line(f"Stopping {guest.title} (timeout = {timeout_s} seconds)")
    work = shutdown(node, guest, timeout_s=timeout_s, force=True)
    node.tasks.run(task_kind(guest, "shutdown"), str(guest.vmid), ROOT, work)


def _print(line: str) -> None:
    print(line, flush=True)
