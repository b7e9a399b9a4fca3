"""List what was not compared, with one line for each unit or container."""

import re
from collections.abc import Iterable, Iterator

from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.observe.clusters.kinds import etcd
from blackstart.observe.hoststate.changes import UncomparedItem
from blackstart.observe.hoststate.model import HostState, ListeningPort

_PORT = re.compile(r"the answer of port (\d+/\w+)(?: \((.*)\))?")
"""Matches a port in ``HostState.gaps``. Earlier versions stored its program, and no owner."""


def gaps_of(state: HostState) -> Iterator[UncomparedItem]:
    """Yield what the agent did not read, and what varied between the two reads of a baseline."""
    answering = {
        exchange.question.owner
        for exchange in (state.answers.value or {}).values()
        if not (exchange.answer.skipped or exchange.answer.error)
    }
    databases = {server.owner for server in (state.databases.value or {}).values()}
    for key, reason in state.gaps.items():
        owner, _, item = key.rpartition(": ")
        if port := _PORT.fullmatch(item):
            item = f"the answer of port {port[1]}"
            if owner in ("", "init.scope"):
                owner = _owner_of_port(state, port[1]) or port[2] or "systemd"
            if port[2] == "systemd" and owner in databases:
                continue
            if owner in _member_units(state):
                continue
            if _is_etcd_port(state, port[1]):
                if not _is_etcd_member(state):
                    yield UncomparedItem(
                        owner, item, "the status of an etcd without peers is not compared"
                    )
                continue
        yield UncomparedItem(owner, item, reason, is_secondary=bool(port) and owner in answering)
    for key in state.varying:
        if "#" not in key:
            yield UncomparedItem(_owner_of_item(state, key), key, "it varies by itself")


def _member_units(state: HostState) -> set[str]:
    """Return the units whose health their cluster reports. That of etcd may serve more, as k3s."""
    clusters = state.cluster_view.value.clusters if state.cluster_view.value else ()
    return {
        unit
        for cluster in clusters
        if cluster.kind != etcd.NAME and not cluster.is_dormant
        for member in cluster.members
        if member.is_local and member.health is not ClusterMemberHealth.UNKNOWN
        for unit in member.units
    }


def _is_etcd_port(state: HostState, port: str) -> bool:
    listener = state.ports.value.listeners.get(port) if state.ports.value else None
    return listener is not None and etcd.is_etcd_listener(listener.program, port)


def _is_etcd_member(state: HostState) -> bool:
    """Return whether the host's etcd is compared as a member of its cluster."""
    clusters = state.cluster_view.value.clusters if state.cluster_view.value else ()
    return any(cluster.kind == etcd.NAME and not cluster.is_dormant for cluster in clusters)


def describe_gaps(gaps: Iterable[UncomparedItem]) -> list[str]:
    """Return a line for each owner, after a line for each reason that concerns the whole host."""
    grouped: dict[str, dict[str, list[str]]] = {"": {}}
    distinct = dict.fromkeys(gaps)
    with_main_gap = {gap.owner for gap in distinct if not gap.is_secondary}
    for gap in distinct:
        grouped.setdefault(gap.owner, {}).setdefault(gap.reason, []).append(gap.item)
    lines = []
    for owner, reasons in sorted(grouped.items()):
        parts = [f"{_join_items(items)}: {reason}" for reason, items in reasons.items()]
        name = owner.removesuffix(".service")
        if not owner:
            lines += parts
        elif owner in with_main_gap:
            lines.append(f"{name}: {'; '.join(parts)}")
        else:  # a summary shows only the text before the colon
            ports = _join_items([item for items in reasons.values() for item in items])
            lines.append(f"{name} ({ports} skipped): {'; '.join(reasons)}")
    return lines


def _join_items(items: list[str]) -> str:
    ports = [match[1] for item in items if (match := _PORT.fullmatch(item))]
    ports.sort(key=lambda port: int(port.partition("/")[0]))
    others = [item for item in items if not _PORT.fullmatch(item)]
    if ports:
        others.append(f"{'ports' if len(ports) > 1 else 'port'} {', '.join(ports)}")
    return ", ".join(others)


def _owner_of_port(state: HostState, port: str) -> str:
    """Return the unit that listens on a port, or the one that systemd would start for it."""
    listeners = state.ports.value.listeners if state.ports.value else {}
    listener = listeners.get(port, ListeningPort())
    if listener.unit not in ("", "init.scope", "docker.service"):
        return listener.unit
    for name, unit in state.units.value.units.items() if state.units.value else ():
        if unit.is_up and unit.listens.rpartition(":")[2] == port.partition("/")[0]:
            return next((service for service in unit.triggers if "@" not in service), name)
    containers = (state.engines.value or {}).items()
    return next((f"container {key}" for key, own in containers if port in own.published), "")


def _owner_of_item(state: HostState, key: str) -> str:
    """Return the owner of an item such as ``ports/80/tcp``, if it has one."""
    part, _, subject = key.partition("/")
    if part == "ports":
        return _owner_of_port(state, subject)
    if part == "answers" and (exchange := (state.answers.value or {}).get(subject)):
        return exchange.question.owner
    owners = [directory.owner for directory in (state.directories.value or {}).values()]
    owners += [server.owner for server in (state.databases.value or {}).values()]
    return next((owner for owner in owners if subject.startswith((f"{owner}/", f"{owner} "))), "")
