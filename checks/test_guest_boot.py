"""Check that every Proxmox VE guest starts with its node.

``test_guest_volumes.py`` checks the disks, storage and devices that a guest needs.

Reads each guest's ``config``, ``pending`` and ``status/current`` from the API, as well as
``cluster/resources``, ``cluster/ha/status/current`` and ``capabilities/qemu/machines``.
"""

import pytest

from blackstart.checking import expect, guest_facts, value_of
from blackstart.facts import HypervisorAndBmcFacts, Inventory, ProxmoxFacts, SiteFacts
from blackstart.helpers.clusters import start_ha_guest
from blackstart.helpers.findings import Fix
from blackstart.helpers.guests import (
    GuestCommands,
    declared_node,
    find_proxmox_guest,
    first_bootable_device,
    guest_config_source,
    guest_id_and_tool,
    guest_next_start_config,
    is_ha_managed,
    is_undeclared,
    node_facts,
    pinned_machine_version,
    require_visible_to_token,
    vm_boot_order,
    vm_disk_keys,
    with_pending_note,
)

pytestmark = pytest.mark.check

NOT_STARTED = ("stopped", "disabled", "ignored")
ERROR_STATES = ("error", "fence", "recovery")


def _commands(inventory: Inventory, guest: str) -> GuestCommands:
    target = guest_id_and_tool(inventory, guest)
    return GuestCommands("proxmox", target.id, is_vm=target.tool.name == "qm")


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_guest_starts_with_its_node(
    guest: str, facts: SiteFacts, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A running guest has ``onboot`` set, unless high availability starts it.

    Notes: Not checked: the start tasks of the last boot. A reboot drill counts every guest.
    """
    onboot = guest_facts(facts, guest).onboot
    expect(
        value_of(onboot) or is_ha_managed(proxmox, find_proxmox_guest(proxmox, inventory, guest)),
        f"{guest} would stay off after its node reboots: onboot is not set",
        evidence=onboot.source,
        fix=_commands(inventory, guest).enable_autostart(),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_guest_is_started_by_high_availability(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A guest that high availability manages has the requested state ``started`` and no error.

    Otherwise high availability does not start it (ha-manager(1)).
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    services = {item.sid: item for item in value_of(proxmox.high_availability).managed}
    if row.sid not in services:
        pytest.skip(
            f"{guest} is not managed by high availability ({proxmox.high_availability.source})"
        )
    service = services[row.sid]
    if service.state == "error":
        fix = _commands(inventory, guest).clear_ha_error().as_advice("correct the cause, then")
    elif service.state in ERROR_STATES:
        fix = Fix.advice("check the guest's node, and where else it may run", "ha-manager status")
    elif service.requested == "stopped" and not is_undeclared(inventory.guests[guest]):
        fix = start_ha_guest(row.sid)
    else:
        fix = start_ha_guest(row.sid).as_advice("unless that state is deliberate")
    expect(
        service.requested not in NOT_STARTED and service.state not in (*NOT_STARTED, *ERROR_STATES),
        f"high availability will not start {guest}: the requested state is {service.requested} "
        f"and the current state is {service.state}",
        evidence=proxmox.high_availability.source,
        fix=fix,
    )


@pytest.mark.claim(severity="critical", breaks="boot")
@pytest.mark.usefixtures("requires_proxmox")
def test_node_reports_the_status_of_the_guest(
    guest: str, facts: SiteFacts, inventory: Inventory
) -> None:
    """The guest's node answers a query for the guest's current status.

    A node with broken guest management tools, as after a bad upgrade, cannot stop or start the
    guest, although ``cluster/resources`` keeps showing the last known status.

    Notes: Only an internal error (HTTP 500) fails. A timeout or a missing privilege is unproven.
    """
    seen, declared = guest_facts(facts, guest), inventory.guests[guest]
    value_of(seen.config)  # a guest that does not exist has the same error
    error = seen.status.error or ""
    expect(
        not error.startswith("500 ") or "timeout" in error,
        f"the status of {guest} cannot be queried: {error}",
        evidence=seen.status.source,
        fix=f"on {seen.node.value or declared.node}: "
        f"{_commands(inventory, guest).command('status', '--verbose')}; "
        "journalctl -u pvedaemon -u pvestatd -n 30",
    )
    value_of(seen.status)


@pytest.mark.claim(severity="warning", breaks="boot")
@pytest.mark.usefixtures("requires_proxmox")
def test_guest_is_running(
    guest: str,
    facts: SiteFacts,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    inventory: Inventory,
) -> None:
    """A guest that starts at boot, or is declared as running, is running now.

    If it is not, its last start may have failed.
    """
    seen, declared = guest_facts(facts, guest), inventory.guests[guest]
    status = value_of(seen.status)
    commands = _commands(inventory, guest)
    plans = (
        hypervisor_and_bmc_facts.proxmox.next_start_configs
        if hypervisor_and_bmc_facts.proxmox
        else {}
    )
    plan = plans.get(f"{declared.kind}/{declared.vmid}")
    fix = commands.start(status).on(seen.node.value or declared.node)
    if seen.onboot.value:
        reason = "it has `onboot: 1`"
        fix = fix.with_note(f"to keep it off instead: {commands.set_option('onboot', '0')}")
    elif is_undeclared(declared):
        reason = "it is expected to run"
    else:
        reason = "the inventory declares it as running"
        fix = fix.with_note("to keep it off instead, declare it with `running: false`")
    evidence = [seen.status.source]
    ha = (
        hypervisor_and_bmc_facts.proxmox.high_availability.value
        if hypervisor_and_bmc_facts.proxmox
        else None
    )
    condition = "if it should run" if is_undeclared(declared) else ""
    for service in ha.managed if ha else ():
        if service.vmid == declared.vmid and service.state == "error":
            reason += "; its HA state is error"
            fix, condition = commands.clear_ha_error().on(service.node), "correct the cause, then"
    if plan and plan.start_error and plan.start_error.value:
        reason += f"; its last start failed: {plan.start_error.value}"
        evidence.append(plan.start_error.source)
        condition = "correct the cause, then"
    expect(
        status == "running",
        f"{guest} is {status}, but {reason}",
        evidence=tuple(evidence),
        fix=fix.as_advice(condition) if condition else fix,
    )


@pytest.mark.claim(severity="critical", breaks="boot")
@pytest.mark.usefixtures("requires_proxmox")
def test_guest_is_not_locked(guest: str, facts: SiteFacts, inventory: Inventory) -> None:
    """The guest has no lock that would block its start after a reboot.

    A ``backup`` lock is removed at boot, and a guest that is ``suspended`` to disk resumes
    (PVE::QemuServer, vm_start).
    """
    config = guest_facts(facts, guest).config
    lock = value_of(config).get("lock")
    expect(
        lock in (None, "backup", "suspended"),
        f"{guest} is locked ({lock}) and would not start after a reboot",
        evidence=config.source,
        fix=_commands(inventory, guest).unlock().as_advice(f"if no {lock} task is running"),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
@pytest.mark.usefixtures("requires_proxmox")
def test_guest_runs_once_it_is_started(guest: str, facts: SiteFacts, inventory: Inventory) -> None:
    """The guest is not a template and does not have ``freeze`` set.

    ``freeze`` starts a guest paused, and a template is never started (qm.conf(5)).
    """
    seen = guest_facts(facts, guest)
    values = value_of(seen.config)
    holding = [key for key in ("freeze", "template") if values.get(key) == "1"]
    unfreeze = _commands(inventory, guest).unset_option("freeze")
    expect(
        not holding,
        f"{guest} has {' and '.join(holding)} set, so it would not run after a reboot",
        evidence=seen.config.source,
        fix=with_pending_note(unfreeze, is_running=seen.status.value != "stopped")
        if holding == ["freeze"]
        else "clone the template and declare the clone",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_guest_boots_from_a_disk_that_it_has(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The guest's boot order includes one of its disks, with no CD-ROM image before it.

    Notes: A network device earlier in the order is harmless, because the firmware moves on if no
    server answers. Not checked: the content of the disk.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    config = guest_next_start_config(proxmox, row)
    order, own = vm_boot_order(config), vm_disk_keys(config)
    if row.kind == "lxc" or not own or not order:
        pytest.skip(f"{guest} has no disk or no boot order ({guest_config_source(proxmox, row)})")
    first = first_bootable_device(config)
    disks_first = ";".join(dict.fromkeys((*own, *order)))
    reorder = _commands(inventory, guest).set_option("boot", f"order={disks_first}")
    expect(
        first is not None and "media=cdrom" not in config[first],
        f"{guest} would boot from "
        f"{first or 'none of its disks'}{', a CD-ROM image' * bool(first)} (boot: "
        f"{config.get('boot', 'cdn')})",
        evidence=guest_config_source(proxmox, row),
        fix=with_pending_note(reorder, is_running=row.running).as_advice(
            f"if it should boot from {own[0]}"
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_pinned_machine_is_known(guest: str, proxmox: ProxmoxFacts, inventory: Inventory) -> None:
    """QEMU on the guest's node still supports the machine version to which the guest is pinned.

    QEMU drops old machine versions, and a running guest is unaffected until its next start (qm(1),
    Machine Type).

    Notes: Not checked: other nodes, and CPU types, which Proxmox VE does not drop.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    pinned = pinned_machine_version(guest_next_start_config(proxmox, row))
    if pinned is None:
        pytest.skip(
            f"{guest} is not pinned to a machine version ({guest_config_source(proxmox, row)})"
        )
    machines = node_facts(proxmox, row.node).qemu_machine_versions
    expect(
        pinned in {name.partition("+")[0] for name in value_of(machines)},
        f"{guest} would not start: it is pinned to machine version {pinned}, which QEMU on "
        f"{row.node} does not have",
        evidence=(guest_config_source(proxmox, row), machines.source),
        fix="choose a newer version under Hardware > Machine; in a Windows guest, check the NIC "
        "settings afterwards",
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_no_change_waits_for_the_next_start(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The guest has no pending configuration changes.

    The next start applies every pending change, including forgotten ones (qm(1), pending).

    Notes: A change of only a volume's ``backup`` flag passes. Not checked: pending cloud-init
    changes, which take one more request for each guest. ``every_source_agrees`` compares the
    addresses.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    guest_next_start_config(proxmox, row)
    pending = proxmox.next_start_configs[row.path].pending
    waiting = [
        f"{change.key}: {change.now or 'nothing'} -> {change.then or 'nothing'}"
        for change in value_of(pending)
        if _without_backup_flag(change.now) != _without_backup_flag(change.then)
    ]
    expect(
        not waiting,
        f"the next start of {guest} applies pending changes: {'; '.join(waiting)}",
        evidence=pending.source,
        fix=Fix.advice(
            "restart the guest from Proxmox VE while you can watch it; before that, revert any "
            "change that you do not want"
        ),
    )


def _without_backup_flag(value: str | None) -> set[str] | None:
    """Return the parts of a property string, which Proxmox VE may reorder."""
    if value is None:
        return None
    return {part for part in value.split(",") if not part.startswith("backup=")}


@pytest.mark.claim(severity="warning", breaks="visibility")
def test_guest_lives_where_it_is_declared(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The guest is on the node that the inventory declares.

    Notes: A guest that high availability has moved passes.
    """
    declared = inventory.guests[guest]
    key = (declared.kind, declared.vmid)
    row = next((it for it in value_of(proxmox.guests) if (it.kind, it.vmid) == key), None)
    if row is None:
        require_visible_to_token(proxmox, f"/vms/{declared.vmid}")
    home = declared_node(declared)
    if row is not None and row.node != home and is_ha_managed(proxmox, row):
        pytest.skip(
            f"high availability moves {guest} between nodes ({proxmox.high_availability.source})"
        )
    expect(
        row is not None and row.node == home,
        f"{guest} is declared on {home} but is on {row.node if row else 'no node'}",
        evidence=proxmox.guests.source,
        fix=f"correct guests.{guest}.node in the inventory, or migrate the guest back",
        touches=(home, row.node if row else home),
    )
