"""Would every guest start with its node?

``test_guest_volumes.py`` checks what its start opens (disks, stores, devices).

Reads from the API each guest's ``config``, ``pending`` and ``status/current``,
``cluster/resources``, ``cluster/ha/status/current`` and ``capabilities/qemu/machines``.
"""

from __future__ import annotations

import pytest

from blackstart.checking import expect, guest_facts, value_of
from blackstart.checking.guests import (
    config_of,
    managed,
    node_facts,
    row_of,
    shown,
    where_configured,
)
from blackstart.model.facts import SiteFacts
from blackstart.model.guest_ids import identity
from blackstart.model.guest_volumes import boot_order, boots_from, disks, pinned_machine
from blackstart.model.inventory import Inventory
from blackstart.model.proxmox_facts import ProxmoxFacts

pytestmark = pytest.mark.check

NOT_STARTED = ("stopped", "disabled", "ignored")
AILING = ("error", "fence", "recovery")


def _tool(inventory: Inventory, guest: str) -> str:
    return identity(inventory, guest).tool.name


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_guest_starts_with_its_node(
    guest: str, facts: SiteFacts, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A running guest is ``onboot``, unless high availability starts it (qm(1)).

    Notes: Not checked: tasks of the last boot; the drill of a reboot counts every guest.
    """
    onboot = guest_facts(facts, guest).onboot
    declared = inventory.guests[guest]
    expect(
        value_of(onboot) or managed(proxmox, row_of(proxmox, inventory, guest)),
        f"{guest} would stay off",
        evidence=onboot.source,
        fix=f"{_tool(inventory, guest)} set {declared.vmid} --onboot 1",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_guest_is_started_by_high_availability(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """High availability starts guests that are requested ``started`` and not in error
    (ha-manager(1)).
    """
    row = row_of(proxmox, inventory, guest)
    services = {item.sid: item for item in value_of(proxmox.high_availability).managed}
    if row.sid not in services:
        pytest.skip(f"{guest} is not managed ({proxmox.high_availability.source})")
    service = services[row.sid]
    expect(
        service.requested not in NOT_STARTED and service.state not in (*NOT_STARTED, *AILING),
        f"{guest} is requested {service.requested} and is {service.state}",
        evidence=proxmox.high_availability.source,
        fix=f"ha-manager set {row.sid} --state disabled; mend it, then ha-manager set {row.sid} "
        "--state started",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
@pytest.mark.usefixtures("with_proxmox")
def test_node_reports_the_status_of_the_guest(
    guest: str, facts: SiteFacts, inventory: Inventory
) -> None:
    """The guest's node answers a query for its current status.

    A node whose guest tools are broken, as after a bad upgrade, cannot stop or start the guest,
    while ``cluster/resources`` goes on showing the last status that it heard.

    Notes: Only an internal error (HTTP 500) fails; a timeout or a missing privilege is unproven.
    """
    seen, declared = guest_facts(facts, guest), inventory.guests[guest]
    value_of(seen.config)  # a guest that does not exist has the same error
    error = seen.status.error or ""
    expect(
        not error.startswith("500 ") or "timeout" in error,
        f"the status of {guest} cannot be queried: {error}",
        evidence=seen.status.source,
        fix=f"on {seen.node.value or declared.node}: {_tool(inventory, guest)} status "
        f"{declared.vmid} --verbose; journalctl -u pvedaemon -u pvestatd -n 30",
    )
    value_of(seen.status)


@pytest.mark.claim(severity="warning", breaks="boot")
@pytest.mark.usefixtures("with_proxmox")
def test_guest_is_running(guest: str, facts: SiteFacts, inventory: Inventory) -> None:
    """A guest that is declared as running runs now; otherwise its last start may have failed."""
    seen, declared = guest_facts(facts, guest), inventory.guests[guest]
    status = value_of(seen.status)
    expect(
        status == "running",
        f"{guest} is {status}",
        evidence=seen.status.source,
        fix=f"declare it with `running: false`, or on {seen.node.value or declared.node}: "
        f"{_tool(inventory, guest)} start {declared.vmid}",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
@pytest.mark.usefixtures("with_proxmox")
def test_guest_is_not_locked(guest: str, facts: SiteFacts, inventory: Inventory) -> None:
    """No lock on the guest survives a boot; a ``backup`` lock is removed by it, and a guest
    ``suspended`` to disk resumes (PVE::QemuServer, vm_start)."""
    config = guest_facts(facts, guest).config
    lock = value_of(config).get("lock")
    expect(
        lock in (None, "backup", "suspended"),
        f"{guest} is locked ({lock})",
        evidence=config.source,
        fix=f"if no {lock} runs: {_tool(inventory, guest)} unlock {inventory.guests[guest].vmid}",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
@pytest.mark.usefixtures("with_proxmox")
def test_guest_runs_once_it_is_started(guest: str, facts: SiteFacts, inventory: Inventory) -> None:
    """``freeze`` starts a guest paused, and a template is never started (qm.conf(5))."""
    config = guest_facts(facts, guest).config
    values, vmid = value_of(config), inventory.guests[guest].vmid
    holding = [key for key in ("freeze", "template") if values.get(key) == "1"]
    expect(
        not holding,
        f"{guest} is set to {' and '.join(holding)}",
        evidence=config.source,
        fix=f"{_tool(inventory, guest)} set {vmid} --delete freeze"
        if holding == ["freeze"]
        else f"clone the template and declare the clone: qm clone {vmid} NEW",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_guest_boots_from_a_disk_that_it_has(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A disk is in the boot order, and no disc before it (qm(1), Device Boot Order).

    Notes: A network before it does no harm: firmware goes on where no server answers. Not checked:
    what is on the disk.
    """
    row = row_of(proxmox, inventory, guest)
    config = config_of(proxmox, row)
    order, own = boot_order(config), disks(config)
    if row.kind == "lxc" or not own or not order:
        pytest.skip(f"{guest} has no disk or no boot order ({where_configured(proxmox, row)})")
    first = boots_from(config)
    better = dict.fromkeys((*own, *order))
    expect(
        first is not None and "media=cdrom" not in config[first],
        f"{guest} would boot {first or 'none of its disks'} (boot: {config.get('boot', 'cdn')})",
        evidence=where_configured(proxmox, row),
        fix=f"qm set {row.vmid} --boot 'order={';'.join(better)}'",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_pinned_machine_is_known(guest: str, proxmox: ProxmoxFacts, inventory: Inventory) -> None:
    """QEMU on the guest's node still has the machine version to which it is pinned: old ones are
    removed, and a running guest does not show it (qm(1), Machine Type).

    Notes: Not checked: CPU types, as those on the vendor's list stay, and other nodes.
    """
    row = row_of(proxmox, inventory, guest)
    pinned = pinned_machine(config_of(proxmox, row))
    if pinned is None:
        pytest.skip(f"{guest} takes any machine ({where_configured(proxmox, row)})")
    machines = node_facts(proxmox, row.node).machines
    expect(
        pinned in {name.partition("+")[0] for name in value_of(machines)},
        f"{row.node} has no machine {pinned}, and {guest} starts on no other",
        evidence=(where_configured(proxmox, row), machines.source),
        fix=f"qm set {row.vmid} --machine NEWER; of Windows see to its network cards afterwards",
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_no_change_waits_for_the_next_start(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A guest has no pending changes.

    The next reboot applies a pending change, even a forgotten one (qm(1), pending).

    Notes: Not checked: cloud-init's own list, which takes a request for each guest;
    ``every_source_agrees`` compares addresses.
    """
    row = row_of(proxmox, inventory, guest)
    config_of(proxmox, row)
    pending = proxmox.plans[row.path].pending
    waiting = [
        f"{change.key}: {change.now or 'nothing'} -> {change.then or 'nothing'}"
        for change in value_of(pending)
    ]
    expect(
        not waiting,
        f"the next start of {guest} changes {'; '.join(waiting)}",
        evidence=pending.source,
        fix=f"if it is not meant: {_tool(inventory, guest)} set {row.vmid} --revert "
        f"{','.join(change.key for change in value_of(pending))}",
    )


@pytest.mark.claim(severity="warning", breaks="visibility")
def test_guest_lives_where_it_is_declared(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The inventory must have the guest's real node, as it decides what a reboot takes down.

    Notes: A guest that high availability has moved passes.
    """
    declared = inventory.guests[guest]
    rows = {(row.kind, row.vmid): row for row in value_of(proxmox.guests)}
    row = rows.get((declared.kind, declared.vmid))
    if row is None:
        shown(proxmox, f"/vms/{declared.vmid}")
    if row is not None and row.node != declared.node and managed(proxmox, row):
        pytest.skip(f"{guest} moves by itself ({proxmox.high_availability.source})")
    expect(
        row is not None and row.node == declared.node,
        f"{guest} is declared on {declared.node} and is on {row.node if row else 'no node'}",
        evidence=proxmox.guests.source,
        fix=f"correct guests.{guest}.node in the inventory, or migrate it back",
        touches=(declared.node, row.node if row else declared.node),
    )
