"""Tell the processes that a service starts for its clients from those that do its own work."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from blackstart.observe.hoststate.agent.behaviour_network import SYSTEM_BUS, ServiceSockets
from blackstart.observe.hoststate.agent.behaviour_processes import (
    LOG_FILE,
    ProcessFileDescriptors,
    describe_files,
)
from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.walk import SCRATCH

ON_DEMAND, WORKER = "on demand", "worker"
IN_USE_S = 150
"""Longer than the usual intervals of keep-alive messages and polls."""
_STARTUP_WRITES = 2


class WriteCounters(NamedTuple):
    """The number of write ``calls`` of some processes, and their total ``size`` in bytes."""

    calls: int
    size: int


def find_roles(
    network: ServiceSockets, owner: str, holders: Sequence[ProcessFileDescriptors]
) -> dict[str, str]:
    """Return the role of each program that has one. ``holders`` are in the order of their start."""
    roles: dict[str, set[str]] = {}
    for holder, role in _roles(network, owner, holders):
        roles.setdefault(holder.name, set()).add(role)
    return {
        name: ON_DEMAND if own == {ON_DEMAND} else WORKER
        for name, own in roles.items()
        if name != holders[0].name and (own == {ON_DEMAND} or WORKER in own)
    }


def _roles(
    network: ServiceSockets, owner: str, holders: Sequence[ProcessFileDescriptors]
) -> Iterator[tuple[ProcessFileDescriptors, str]]:
    """Yield each later process with its role.

    A process runs on demand if it has a client but no listener of its own, if its supervisor has
    passed it a listener, or if such a process has started it or is connected to it. A listener that
    was passed on purpose has a new descriptor number, unlike one that was merely left open.
    """
    descriptors = {*holders[0].sockets.items()}
    inodes = {*holders[0].sockets.values()}
    on_demand: set[int] = set()
    on_demand_sockets: set[int] = set()
    for holder in holders[1:]:
        own = {*holder.sockets.values()} - inodes
        passed = {inode for _, inode in holder.sockets.items() - descriptors} - own
        has_client = any(map(network.is_incoming, own))
        if not any(map(network.has_fixed_address, own)) and (
            has_client
            or any(map(network.accepts, passed))
            or holder.process.parent in on_demand
            or any(network.partner_of(inode) in on_demand_sockets for inode in own)
        ):
            on_demand.add(holder.pid)
            on_demand_sockets |= own
            yield holder, ON_DEMAND
        elif not has_client and holder.name != holders[0].name:
            yield holder, WORKER if _is_working(network, owner, holder, own) else ""
        else:
            yield holder, ""
        descriptors |= holder.sockets.items()
        inodes |= own


def _is_working(
    network: ServiceSockets, owner: str, holder: ProcessFileDescriptors, sockets: set[int]
) -> bool:
    """Return whether a process keeps a connection of its own in use, and writes data."""
    for inode in sockets:
        peer, address, port = network.other_end(inode)
        if peer == owner or not address or SYSTEM_BUS.match(address):
            continue
        if not port:  # a Unix socket has no counters
            if _writes_steadily(holder):
                return True
        elif _is_in_use(traffic := network.traffic(inode), holder.age_s) and (
            traffic["sent"] > traffic["received"]
            or _writes_steadily(holder)
            or _holds_data_file(holder)
        ):
            return True
    return False


def _is_in_use(traffic: dict[str, int], age_s: float) -> bool:
    """Return whether a connection has carried data lately, and not only when it was opened."""
    if not traffic or traffic["segments"] * IN_USE_S < age_s:
        return False
    return traffic["idle_s"] <= min(IN_USE_S, age_s / 2)


def _writes_steadily(holder: ProcessFileDescriptors) -> bool:
    return ((count_writes([holder]) or 0) - _STARTUP_WRITES) * IN_USE_S >= holder.age_s


def _holds_data_file(holder: ProcessFileDescriptors) -> bool:
    return any(
        file["kind"] == "file"
        and file["mode"] != "read"
        and not (LOG_FILE.search(path) or SCRATCH.search(path))
        for path, file in describe_files([holder], ()).items()
    )


def count_writes(holders: Sequence[ProcessFileDescriptors]) -> int | None:
    """Return the number of write calls of these processes, if the kernel counts them."""
    counters = read_write_counters(holder.pid for holder in holders)
    return counters.calls if counters else None


def read_write_counters(pids: Iterable[int]) -> WriteCounters | None:
    """Return the sums of the write counters of these processes, if the kernel has them."""
    text = "".join(read_text(f"/proc/{pid}/io") for pid in pids)
    calls = re.findall(r"syscw: (\d+)", text)
    sizes = re.findall(r"wchar: (\d+)", text)
    return WriteCounters(sum(map(int, calls)), sum(map(int, sizes))) if calls else None
