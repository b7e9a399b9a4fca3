"""Check that mounts and services that need the network start after it is up.

Reads ``systemctl show``, ``ip addr``, /etc/fstab, /etc/network/interfaces, sysctl.d and the
servers' configuration files.
"""

from collections.abc import Iterator
from ipaddress import ip_address

import pytest

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, cite_lines, expect, value_of
from blackstart.facts import AddressBoundService, HostBootFacts, InterfaceConfig, Inventory
from blackstart.helpers.boot import (
    CUSTOM_UNIT_DIRECTORIES,
    IFUPDOWN_UNIT,
    IFUPDOWN_WAIT_ONLINE_UNIT,
    NETWORK_MANAGER_UNIT,
    NETWORK_ONLINE_TARGET,
    NETWORK_TARGET,
    NETWORKD_UNIT,
    TUNNEL_INTERFACE_KINDS,
    has_missed_target_at_boot,
    has_started_around_target_time,
    services_awaited_by_network_online,
    units_ordered_before,
)
from blackstart.helpers.findings import (
    Fix,
    edit_file_command,
    edit_lines_command,
    join_fixes,
    with_shell_comment,
)
from blackstart.helpers.network import (
    allow_nonlocal_bind,
    canonical_address,
    enable_wait_online,
    interface_configuration,
    is_interface_up_before_unit,
    retry_start,
    units_creating_interface,
    virtual_addresses_of,
)
from blackstart.helpers.storage import (
    is_automount,
    is_ip_address,
    is_mounted_automatically,
    is_network_mount,
)

pytestmark = pytest.mark.check

WAITERS = {
    NETWORK_MANAGER_UNIT: "NetworkManager-wait-online.service",
    NETWORKD_UNIT: "systemd-networkd-wait-online.service",
    IFUPDOWN_UNIT: IFUPDOWN_UNIT,
}
"""For each network manager, the unit that waits until the network is up."""
SSH = "ssh.service"
MAY_WAIT = ("dhcpcd.service", "connman.service", "wicked.service")
"""Network managers that may or may not wait for an address, depending on their options."""


def _expect_network_wait(
    facts: HostBootFacts,
    uplinks: list[InterfaceConfig],
    who: list[str],
    evidence: list[str],
    *,
    allow_hotplug: bool = False,
) -> None:
    """Fail the check unless an enabled unit waits for the network before ``who`` start.

    With ``allow_hotplug``, an interface that comes up in parallel with the boot is good enough.
    """
    units, declared = value_of(facts.units), value_of(facts.ifupdown_interfaces)
    if allow_hotplug:
        declared = tuple(stanza.model_copy(update={"late": False}) for stanza in declared)
    waiting = services_awaited_by_network_online(units, declared)
    active = {unit.name for unit in units if unit.active == "active"}
    unclear = sorted(active & {*MAY_WAIT})
    if not waiting and unclear:
        raise Unproven(
            f"{facts.units.source}: cannot tell whether {unclear[0]} waits for an address at boot"
        )
    expect(
        bool(waiting),
        f"{', '.join(who)} may start too early: nothing waits for the network at boot",
        evidence=(*evidence, facts.units.source),
        fix=_network_wait_fix(uplinks, facts),
    )


def _uplink_configs(host: str, facts: HostBootFacts, inventory: Inventory) -> list[InterfaceConfig]:
    """Return the configurations of the NIC with the host's address, or else of all NICs in use."""
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    machine = inventory.nodes.get(host) or inventory.guests.get(host)
    configs = [
        (config, machine is not None and str(machine.address) in nic.addresses)
        for source in (facts.ifupdown_interfaces, facts.networkd_and_nm_interfaces)
        for config in source.value or ()
        for nic in facts.nics.value or ()
        if nic.addresses and config.by in active and config.name in {nic.name, *nic.other_names}
        if nic.name != "lo"
    ]
    return [config for config, is_own in configs if is_own] or [config for config, _ in configs]


def _are_awaited_interfaces_online(facts: HostBootFacts) -> bool:
    """Return whether each interface that a boot configures has a link, and is in use."""
    configs = (
        *(facts.ifupdown_interfaces.value or ()),
        *(config for config in facts.networkd_and_nm_interfaces.value or () if not config.late),
    )
    online = {
        nic.name for nic in facts.nics.value or () if nic.up and (nic.addresses or nic.master)
    }
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    return all(
        config.name in {"lo", *online}
        for config in configs
        # systemd ships files for interfaces that few hosts have, such as host0.
        if config.auto and config.by in active and not config.file.startswith(("/usr/", "/lib/"))
    )


def _network_wait_fix(uplinks: list[InterfaceConfig], facts: HostBootFacts) -> str:
    """Return how to wait for the uplink. The unit of any other manager would only time out."""
    states = dict(facts.unit_file_states.value or {})
    states |= {unit.name: unit.enabled for unit in value_of(facts.units) if unit.enabled}
    managers = {config.by for config in uplinks}
    if len(managers) != 1:
        return (
            "enable the wait-online unit of the service that configures the uplink, or order that "
            f"service before {NETWORK_ONLINE_TARGET} and make that target want it"
        )
    waiter, uplink = WAITERS[managers.pop()], uplinks[0]
    if waiter == IFUPDOWN_UNIT:
        # With several hotplug NICs, ifupdown-wait-online returns as soon as any one is up.
        hotplug = [stanza.name for stanza in value_of(facts.ifupdown_interfaces) if stanza.late]
        if hotplug == [uplink.name]:
            waiter = IFUPDOWN_WAIT_ONLINE_UNIT
        elif states.get(waiter) != "enabled":
            return f"check /etc/network/interfaces, then enable {waiter}"
        elif uplink.auto and not uplink.late:
            return f"give {waiter} Before={NETWORK_ONLINE_TARGET} in a drop-in"
        else:
            return edit_file_command(uplink.file, f"add the line: auto {uplink.name}")
    elif all(config.late for config in uplinks):
        return f"remove RequiredForOnline=no from {uplink.file}, then enable {waiter}"
    return _enable_waiter_fix(waiter, facts, is_masked=states.get(waiter) == "masked")


def _enable_waiter_fix(waiter: str, facts: HostBootFacts, *, is_masked: bool) -> Fix:
    if not is_masked and _are_awaited_interfaces_online(facts):
        return enable_wait_online(waiter)
    action = "unmask and enable" if is_masked else "enable"
    return Fix.advice(
        f"limit {waiter} to the interfaces in use, or it delays each boot; then {action} it"
    )


@pytest.mark.claim(
    severity="critical", breaks="boot", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_network_mounts_wait_for_the_network(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """If fstab has network mounts, an enabled unit waits for the network at boot.

    Otherwise ``network-online.target`` is reached immediately, and the mounts fail and are not
    retried. An ``allow-hotplug`` interface passes, unless it was too late at the last boot.

    Notes: ``networking.service`` counts only if ifupdown configures an interface with ``auto``. For
    ``allow-hotplug``, which Debian's installer uses, only ``ifupdown-wait-online.service`` waits.
    """
    facts = boot_facts(host_boot_facts, host)
    lines = [
        line
        for line in value_of(facts.fstab)
        if is_network_mount(line) and is_mounted_automatically(line) and not is_automount(line)
    ]
    if not lines:
        pytest.skip(f"{facts.fstab.source} mounts nothing from the network at boot")
    units = {unit.name: unit for unit in value_of(facts.units)}
    mounts = {unit.where: unit for unit in units.values() if unit.where}
    in_time = not any(
        has_missed_target_at_boot(mounts.get(line.path), units.get(NETWORK_ONLINE_TARGET))
        for line in lines
    )
    paths, places = [line.path for line in lines], [f"ssh {host}: {line.where}" for line in lines]
    uplinks = _uplink_configs(host, facts, inventory)
    _expect_network_wait(facts, uplinks, paths, places, allow_hotplug=in_time)


@pytest.mark.claim(severity="warning", breaks="boot")
def test_services_wait_for_the_network(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """If services start after ``network-online.target``, an enabled unit waits for the network."""
    facts = boot_facts(host_boot_facts, host)
    names = [
        unit.name
        for unit in value_of(facts.units)
        if unit.name.endswith(".service")
        and unit.active == "active"
        and NETWORK_ONLINE_TARGET in unit.after
    ]
    if not names:
        pytest.skip(
            f"no running service starts after {NETWORK_ONLINE_TARGET} ({facts.units.source})"
        )
    _expect_network_wait(
        facts, _uplink_configs(host, facts, inventory), names, [], allow_hotplug=True
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_ssh_waits_for_its_address(host: str, host_boot_facts: BootFactsByHost) -> None:
    """If sshd listens only on specific addresses, one of them is up before sshd starts.

    Loopback addresses do not count. Debian's ssh.service exits if it cannot bind any address, and
    is not restarted.

    Notes: For an address from systemd-networkd or NetworkManager, the last boot must show that it
    comes up in time. Otherwise the result is unproven.
    """
    facts = boot_facts(host_boot_facts, host)
    lines = value_of(facts.sshd_listen_addresses)
    if not lines:
        pytest.skip(f"sshd listens on all addresses ({facts.sshd_listen_addresses.source})")
    units = {unit.name: unit for unit in value_of(facts.units)}
    by_socket = "ssh.socket" in units and units["ssh.socket"].active == "active"
    if SSH not in units or by_socket:
        pytest.skip(
            f"sshd is socket-activated or does not run as Debian's {SSH} ({facts.units.source})"
        )
    cards = {address: card for card in value_of(facts.nics) for address in card.addresses}
    # Other machines cannot reach sshd on a loopback address.
    lines = tuple(line for line in lines if not _is_loopback(line.text))
    late = {
        line: cards[line.text]
        for line in lines
        if line.text in cards and not is_interface_up_before_unit(cards[line.text], facts, SSH)
    }
    if (
        not late
        or len(late) < len(lines)
        or value_of(facts.nonlocal_bind_ip_versions)
        or value_of(facts.sshd_unit_waits_and_retries)
    ):
        return
    names = ", ".join(dict.fromkeys(card.name for card in late.values()))
    earlier = units_ordered_before(units.values(), SSH)
    own = [
        name
        for name in earlier
        if name in units and units[name].file.startswith(CUSTOM_UNIT_DIRECTORIES)
    ]
    if own:
        raise Unproven(
            f"cannot tell whether unit {', '.join(sorted(own))} waits for interface {names}"
        )
    # A NIC other than a tunnel may get its address in time, as it did at the last boot.
    beside = all(card.kind not in TUNNEL_INTERFACE_KINDS for card in late.values())
    if beside and has_started_around_target_time(units[SSH], units.get(NETWORK_TARGET)):
        return
    quick = [
        card.name
        for line, card in late.items()
        if line.text not in card.leased
        and not (
            card.kind in TUNNEL_INTERFACE_KINDS and interface_configuration(card, facts) is None
        )
    ]
    if quick:
        raise Unproven(
            f"{facts.units.source}: sshd may start before interface {quick[0]} has its address"
        )
    expect(
        False,
        f"sshd listens only on {', '.join(line.text for line in lines)} but starts before {names} "
        "is up, so ssh may be unreachable after a reboot",
        evidence=(*cite_lines(host, lines), facts.units.source),
        # The policy always includes every other one.
        fix=retry_start(SSH, policy="always", is_daemon=not units[SSH].has_side_effects),
    )


def _is_loopback(text: str) -> bool:
    return text == "localhost" or (is_ip_address(text) and ip_address(text).is_loopback)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_servers_wait_for_their_address(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """Every address on which a server listens is up before that server starts.

    Tunnel addresses, bridges that another program creates, and floating addresses (VRRP) can come
    up late. A web server, database, DNS server or MQTT broker then fails to start or does not
    listen there, unless ``ip_nonlocal_bind`` is set.

    Notes: Covers nginx, Apache, lighttpd, HAProxy, Caddy, PostgreSQL (which starts, but never
    listens on the late address), MariaDB, MySQL, Redis, Valkey, Mosquitto, unbound, dnsmasq with
    ``bind-interfaces``, and custom socket units without ``FreeBind=``. dnsmasq and unbound may also
    name an interface. A server that systemd restarts until the address is up passes. The address of
    a NIC that nothing waits for is unproven, unless it came up in time at the last boot. A server
    in a Docker container fails the check if it listens on the container's dynamic address and has
    that address in its arguments, environment or configuration files. Not checked: other programs,
    such as Samba and Prometheus exporters. BIND picks up new addresses by itself.
    """
    facts = boot_facts(host_boot_facts, host)
    bound = value_of(facts.address_bound_services)
    _expect_static_container_addresses(facts)
    if bound:
        _expect_addresses_up_before_servers(host, facts, inventory)
    listening = [it for it in value_of(facts.docker).containers if it.listens]
    if unknown := [it.name for it in listening if "unknown" in it.listens.values()]:
        raise Unproven(
            f"a server in {', '.join(unknown)} listens on the container's dynamic address, and its "
            "configuration could not be searched for that address"
        )
    if not bound and not listening:
        pytest.skip(
            f"no server listens on a specific address ({facts.address_bound_services.source})"
        )


def _expect_static_container_addresses(facts: HostBootFacts) -> None:
    """Fail the check for container servers bound to an address that Docker may reassign."""
    docker = facts.docker.value
    wrong = [
        f"a server in {item.name} is configured to listen on {address}, which Docker may give to "
        "another container after a reboot"
        for item in (docker.containers if docker else ())
        for address, origin in item.listens.items()
        if origin == "written" and not (item.is_temporary or item.one_off)
    ]
    expect(
        not wrong,
        "; ".join(wrong),
        evidence=facts.docker.source,
        fix="make the server listen on 0.0.0.0, or give the container a static address on a "
        "user-defined network (--ip, or ipv4_address in Compose)",
    )


def _expect_addresses_up_before_servers(
    host: str, facts: HostBootFacts, inventory: Inventory
) -> None:
    """Fail the check for host servers that start before their address or interface exists."""
    bound = value_of(facts.address_bound_services)
    units = {unit.name: unit for unit in value_of(facts.units)}
    cards = {
        canonical_address(key): card
        for card in value_of(facts.nics)
        for key in (*card.addresses, card.name, *card.other_names)
    }
    moving = virtual_addresses_of(inventory, host)
    keepalived = units.get("keepalived.service")
    allowed = value_of(facts.nonlocal_bind_ip_versions)
    late, beside, absent = [], [], []
    for line in bound:
        card, unit = cards.get(canonical_address(line.address)), units.get(line.unit)
        if unit is None or unit.active != "active" or (unit.retries and not line.lasts):
            continue
        by_address = is_ip_address(line.address)
        if by_address and (6 if ":" in line.address else 4) in allowed:
            continue
        moves = keepalived is not None and keepalived.active == "active"
        if card is None:
            if not (line.lasts or moves or line.address in moving or _is_loopback(line.address)):
                absent.append(line)
            continue
        made = card.kind in TUNNEL_INTERFACE_KINDS or bool(units_creating_interface(card))
        if line.address in moving or (moves and line.address in card.alone and not made):
            late.append(line)
        elif not is_interface_up_before_unit(card, facts, line.unit):
            # The last boot shows whether the address is up in time. For a tunnel it shows only that
            # it was up in time once.
            in_time = (
                has_started_around_target_time(unit, units.get(NETWORK_TARGET)) and not line.lasts
            )
            if made and not in_time:
                late.append(line)
            elif made or (unit.after and not in_time and not _is_loopback(line.address)):
                beside.append((line, card.name))
    expect(
        not absent,
        "; ".join(
            f"{it.unit} is configured to listen on {it.address}, which this host does not have"
            for it in absent
        ),
        evidence=(*cite_lines(host, absent), facts.nics.source),
        fix=edit_lines_command(
            absent, "correct the listen address, or add it to the network configuration"
        ),
    )
    waits = {name for line in late for name in units_ordered_before(units.values(), line.unit)}
    own = [
        name
        for name in waits
        if name in units and units[name].file.startswith(CUSTOM_UNIT_DIRECTORIES)
    ]
    if late and own:
        description = (
            f"cannot tell whether unit {', '.join(sorted(own))} waits for address {late[0].address}"
        )
        raise Unproven(f"{facts.units.source}: {description}")
    expect(
        not late,
        "; ".join(
            f"{line.unit} listens on {line.address}, which may not be up when the service starts "
            "at boot"
            for line in late
        ),
        evidence=(*cite_lines(host, late), facts.nics.source),
        fix=join_fixes(_late_address_fixes(late)),
    )
    if beside:
        description = "; ".join(
            f"{line.unit} may start before {name} has "
            + ("an address" if name == line.address else line.address)
            for line, name in beside
        )
        raise Unproven(f"{facts.units.source}: {description}")


def _late_address_fixes(late: list[AddressBoundService]) -> Iterator[str]:
    """Yield the fixes that let these servers start before their address or interface is up."""
    addresses = [line.address for line in late if is_ip_address(line.address)]
    yield from map(allow_nonlocal_bind, sorted({6 if ":" in text else 4 for text in addresses}))
    for unit in dict.fromkeys(line.unit for line in late if line.address not in addresses):
        if unit == "dnsmasq.service":
            find = "grep -rns ^bind-interfaces /etc/dnsmasq.conf /etc/dnsmasq.d"
            yield with_shell_comment(find, "replace it with bind-dynamic")
        else:
            yield retry_start(unit)
