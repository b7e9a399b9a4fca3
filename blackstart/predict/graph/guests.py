"""Add guests to the boot graph: their start order, storage and DHCP dependencies.

A guest's mounts are taken from the inventory. The graph cannot tell whether a virtual machine
without cloud-init uses DHCP.
"""

import re
from collections.abc import Mapping
from dataclasses import replace
from itertools import pairwise

from blackstart.model.hypervisors.guest_ids import GuestIdentity, guest_id_and_tool, hypervisor_of
from blackstart.model.hypervisors.guest_volumes import volumes_opened_at_start
from blackstart.model.hypervisors.hypervisor import StartOrderPosition
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraphPartKind,
)
from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Guest
from blackstart.model.snapshots.precondition_facts import HaManagedGuest
from blackstart.predict.graph.builder import NOT_READ, BootGraphBuilder, part_id
from blackstart.predict.graph.hosts import add_mount_holding, add_server_dependency

# --- Storage that guests need, and what that storage needs.


def add_volume_dependencies(
    builder: BootGraphBuilder, start: str, node: str, config: Mapping[str, str], source: str
) -> None:
    """Make a guest's start depend on the storage of its volumes and on its bind mounts."""
    for item in volumes_opened_at_start(config):
        evidence_line = f"{source}: {item.key}: {config.get(item.key, item.volid)}"
        if item.store is not None:
            holder: str | None = _add_storage(builder, node, item.store, evidence_line)
        else:
            holder = add_mount_holding(builder, node, item.volid)
        if holder is not None:
            builder.add_dependency(start, holder, f"has its volume {item.key} on it", evidence_line)


def _add_storage(builder: BootGraphBuilder, node: str, name: str, evidence_line: str) -> str:
    store = part_id(BootGraphPartKind.STORE, f"{name} on {node}")
    if builder.has_part(store):
        return store
    builder.add_part(
        BootComponent(
            id=store, kind=BootGraphPartKind.STORE, label=name, host=node, evidence=(evidence_line,)
        )
    )
    builder.add_dependency(store, subject("node", node), f"is on {node}", evidence_line)
    defined = builder.given.stores
    if defined.value is None:
        what = f"could not read the storage definition ({defined.error or 'no answer'})"
        builder.record_unknown(store, what, defined.source, defined.because)
        return store
    found = next((item for item in defined.value if item.name == name), None)
    if found is None:
        builder.record_unknown(store, f"no storage named {name} is defined", defined.source)
        return store
    _add_storage_backing(builder, store, node, found)
    return store


def _add_storage_backing(
    builder: BootGraphBuilder, store: str, node: str, found: ProxmoxStorageConfig
) -> None:
    """Add a storage's dependency: its server if it is remote, else the mount that holds it."""
    evidence_line = f"{builder.given.stores.source}: {found.kind} {found.name}"
    if found.servers:
        server = found.servers[0]
        add_server_dependency(builder, node, store, server, f"{evidence_line}, server {server}")
    elif found.path is not None:
        mount = add_mount_holding(builder, node, found.path)
        if mount is not None:
            builder.add_dependency(
                store, mount, f"is located at {found.path}", f"{evidence_line}, path {found.path}"
            )


# --- Guests.

_ADDRESS_KEY = re.compile(r"^(ipconfig|net)\d+$")


def add_guests(builder: BootGraphBuilder) -> None:
    """Add every guest that is declared as running, on its current node."""
    turns: dict[str, dict[str, StartOrderPosition]] = {}
    for name, guest in builder.given.inventory.guests.items():
        if guest.running:
            node, turn = _add_guest(builder, name, guest)
            if turn is not None:
                turns.setdefault(node, {})[name] = turn
    for on_node in turns.values():
        _link_start_order(builder, on_node)
    _add_dhcp_leases(builder)


def _add_guest(
    builder: BootGraphBuilder, name: str, guest: Guest
) -> tuple[str, StartOrderPosition | None]:
    facts = builder.given.facts.guests.get(name)
    node = (facts.node.value if facts else None) or guest.node
    placed = facts.node.source if facts and facts.node.value else f"inventory: guests.{name}.node"
    whole, start = subject("guest", name), part_id(BootGraphPartKind.START, name)
    config = facts.config if facts else None
    source = config.source if config else f"api GET config of {name}"
    if config is None or config.value is None or facts is None or facts.onboot.value is None:
        why = (config.error if config else NOT_READ) or "no answer"
        because = config.because if config else None
        builder.record_unknown(
            start, f"could not read its autostart setting and disks ({why})", source, because
        )
    elif facts.node.value is None:
        why = facts.node.error or "no answer"
        away = facts.node.because
        builder.record_unknown(
            start, f"could not read which node starts it ({why})", facts.node.source, away
        )
    starts_off = facts is not None and facts.onboot.value is False
    managing = builder.given.high_availability
    own = guest_id_and_tool(builder.given.inventory, name)
    managed, in_turn = _ha_status(builder, start, own)
    setting, off, _ = own.tool.setting
    never, why = None, f"{source}: {setting}: {off}"
    if managed is not None and managing is not None and managed.blocking_ha_state:
        never, why = f"its high availability state is {managed.blocking_ha_state}", managing.source
    elif starts_off and in_turn:
        never = f"{setting} is {off}, so its node does not start it"
    begin = BootComponent(
        id=start,
        kind=BootGraphPartKind.START,
        label=name,
        host=node,
        guest=name,
        never=never,
        evidence=(why,) if never else (),
    )
    builder.add_part(begin)
    builder.add_part(
        BootComponent(id=whole, kind=BootGraphPartKind.GUEST, label=name, host=node, guest=name)
    )
    boot = part_id(BootGraphPartKind.BOOT, node)
    if not builder.has_part(boot):
        builder.record_unknown(start, f"its node {node} is not declared as a hypervisor", placed)
        boot = builder.add_external_machine(node)
    builder.add_dependency(start, boot, f"is started by {node}", placed)
    builder.add_dependency(whole, start, "boots", source)
    if config is None or config.value is None:
        return node, None
    add_volume_dependencies(builder, start, node, config.value, source)
    turn = hypervisor_of(builder.given.inventory, node).start_turn(own.id, config.value)
    if turn is None or not in_turn or never is not None:
        return node, None
    return node, replace(turn, written=f"{source}: {turn.written}")


def _ha_status(
    builder: BootGraphBuilder, start: str, own: GuestIdentity
) -> tuple[HaManagedGuest | None, bool]:
    """Return a guest's high availability entry, and whether the start order applies to it.

    It does not apply to an HA guest, which is started later, in no particular order and regardless
    of ``onboot`` (ha-manager(1)).
    """
    managing = builder.given.high_availability
    if managing is None or own.tool.managed_as is None:
        return None, True
    if managing.value is None:
        what = (
            f"could not read whether high availability starts it ({managing.error or 'no answer'})"
        )
        builder.record_unknown(start, what, managing.source, managing.because)
        return None, False
    sid = own.tool.managed_as.format(id=own.id)
    found = next((item for item in managing.value.managed if item.sid == sid), None)
    return found, found is None


def _link_start_order(builder: BootGraphBuilder, turns: Mapping[str, StartOrderPosition]) -> None:
    """Link the guests of a node in start order; each follows even if the previous one failed."""
    for one, other in pairwise(sorted(turns, key=lambda name: turns[name].place)):
        builder.add_link(
            BootDependency(
                before=part_id(BootGraphPartKind.START, one),
                after=part_id(BootGraphPartKind.START, other),
                kind=BootDependencyKind.AFTER,
                why=f"is started after {one}",
                evidence=(turns[one].written, turns[other].written),
                delay_s=turns[one].delay_s,
            )
        )


def _add_dhcp_leases(builder: BootGraphBuilder) -> None:
    """Make guests that use DHCP depend on any one of the declared DHCP servers."""
    inventory = builder.given.inventory
    lease = part_id(BootGraphPartKind.LEASE, inventory.site)
    servers = dhcp_servers(builder)
    for name, guest in inventory.guests.items():
        facts = builder.given.facts.guests.get(name)
        if not guest.running or facts is None or facts.config.value is None or not servers:
            continue
        key = dhcp_config_key(facts.config.value)
        if key is None:
            continue
        label = f"a DHCP lease (any of {len(servers)})" if len(servers) > 1 else "a DHCP lease"
        builder.add_part(
            BootComponent(id=lease, kind=BootGraphPartKind.LEASE, label=label, at_least=1)
        )
        evidence_line = f"{facts.config.source}: {key}: {facts.config.value[key]}"
        builder.add_dependency(
            subject("guest", name), lease, "gets its address by DHCP", evidence_line
        )
    for server, evidence in servers.items():
        if builder.has_part(lease):
            builder.add_dependency(lease, server, "comes from this DHCP server", evidence)


def dhcp_servers(builder: BootGraphBuilder) -> dict[str, str]:
    """Return the part id of each declared DHCP server, with its inventory key."""
    inventory = builder.given.inventory
    found = {subject("dhcp", name): f"inventory: dhcp.{name}" for name in inventory.dhcp}
    if not found and inventory.maas is not None and inventory.maas.host is not None:
        found = {subject("dhcp", inventory.maas.host): "inventory: maas.guest"}
    return found


def dhcp_config_key(config: Mapping[str, str]) -> str | None:
    """Return the guest's configuration key that selects DHCP, or ``None`` if there is none."""
    for key, value in config.items():
        if _ADDRESS_KEY.fullmatch(key) and "ip=dhcp" in value.split(","):
            return key
    return None
