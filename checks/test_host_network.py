"""Check that a host's network is the same after a reboot.

Reads the files of ifupdown, NetworkManager (including ``ifcfg-*``), systemd-networkd and netplan,
``ip addr``, ``bridge vlan show``, and /etc/resolv.conf or the servers behind its stub resolver.
"""

import re
from ipaddress import ip_address, ip_network
from pathlib import PurePosixPath
from shlex import quote

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    cite_lines,
    expect,
    has_independent_resolver,
    value_of,
)
from blackstart.facts import HostBootFacts, InterfaceConfig, Inventory, LoadedSystemdUnit, Nic
from blackstart.helpers.boot import (
    CUSTOM_UNIT_DIRECTORIES,
    IFUPDOWN_UNIT,
    NETWORK_MANAGER_UNIT,
    NETWORKD_UNIT,
    TRUENAS_MIDDLEWARE_UNIT,
    commands_run_at_boot,
)
from blackstart.helpers.findings import (
    edit_file_command,
    join_fixes,
    with_shell_comment,
)
from blackstart.helpers.network import (
    address_map,
    canonical_address,
    interface_autostart_fix,
    persist_address_fix,
    vlan_differences,
)
from blackstart.helpers.storage import visible_mount_at

pytestmark = pytest.mark.check

MAX_LINK_ERRORS = 10
"""The error limit for one link since it came up. Unplugging causes a few, a bad cable hundreds."""

NIC_NAME = re.compile(r"(en[a-z]\w*\d|eth\d|wl|ww|ib|nic\d)")
"""Names of physical NICs, which no configuration can create (systemd.net-naming-scheme(7))."""
FIXED = re.compile(r"enx[0-9a-f]{12}")
"""NIC names that are derived from the MAC address, as for USB adapters."""
OTHER_NETWORK_MANAGERS = (
    *(NETWORK_MANAGER_UNIT, TRUENAS_MIDDLEWARE_UNIT, "connman.service", "wicked.service"),
    *("wickedd.service", "iwd.service", "ifplugd.service", "rc-local.service"),
)
"""Services other than ifupdown, systemd-networkd and dhcpcd that may assign addresses at boot."""
DHCPCD = "dhcpcd.service"
CONFIGURES = re.compile(r"ifup|ifconfig|dhc|netctl|network")
"""Matches template units that configure the interface given as their instance name."""
NO_ADDRESS = re.compile(r"ifup@|wpa_supplicant|hostapd|.*wait-online")
"""Per-interface units that assign no address, or only the one in /etc/network/interfaces."""
BRING_UP = {
    "ifup": {"--force", "-a"},
    "nmcli": {"connection", "con", "c", "device", "dev", "d", "up", "connect", "id", "uuid"},
    "ip": {"link", "l", "addr", "address", "a", "set", "add", "dev", "up"},
}
"""Programs that bring an interface up, with their arguments that are not interface names."""
RECURSIVE = re.compile(
    r"(named(-chroot)?|bind9|unbound|kresd@.*|knot-resolver|pdns-recursor)\.service"
)
FORWARDING = re.compile(
    r"(dnsmasq|pihole-FTL|AdGuardHome|dnscrypt-proxy|stubby|blocky|coredns)\.service"
)
"""DNS servers that need an upstream resolver, unlike the ``RECURSIVE`` ones."""
PRIVATE_NETWORKS = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16")


def _is_proxmox(facts: HostBootFacts) -> bool:
    return "pve-cluster.service" in (facts.unit_file_states.value or {})


def _configured_interfaces(facts: HostBootFacts) -> tuple[InterfaceConfig, ...]:
    """Return the interfaces that the active network managers configure. Skips the check if none."""
    found = value_of(facts.ifupdown_interfaces)
    if managed := value_of(facts.networkd_and_nm_interfaces):
        active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
        found += tuple(stanza for stanza in managed if stanza.by in active)
    if not found:
        pytest.skip(
            "another program manages the network: no interface is configured in "
            f"{facts.ifupdown_interfaces.source} or {facts.networkd_and_nm_interfaces.source}"
        )
    # The NIC list may be unavailable; a host without bridges does not need it.
    real = {other: card.name for card in facts.nics.value or () for other in card.other_names}
    return tuple(
        stanza.model_copy(
            update={
                "name": real.get(stanza.name, stanza.name),
                "ports": tuple(real.get(port, port) for port in stanza.ports),
            }
        )
        for stanza in found
    )


def _bridge_ports(facts: HostBootFacts) -> list[tuple[InterfaceConfig, str]]:
    found = [(stanza, port) for stanza in _configured_interfaces(facts) for port in stanza.ports]
    if not found:
        pytest.skip(
            f"no bridge or bond with ports is configured in {facts.ifupdown_interfaces.source} or "
            f"{facts.networkd_and_nm_interfaces.source}"
        )
    return found


def _has_only_stale_port_file(stanza: InterfaceConfig, facts: HostBootFacts) -> bool:
    """Return whether a bridge's missing port is only a leftover file for a replaced NIC."""
    cards = value_of(facts.nics)
    now = {card.name for card in cards if card.master == stanza.name and not card.kind}
    bridges = {card.name for card in cards if card.kind == "bridge"}
    return (
        stanza.by != IFUPDOWN_UNIT
        and stanza.name in bridges
        and bool(now)
        and now <= {*stanza.ports}
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_no_network_change_is_staged(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No untested network change is waiting to be applied at the next boot.

    This covers Proxmox VE's interfaces.new (pvenetcommit.service), and netplan files that were
    changed but not applied.
    """
    boot = HostBootView(host_boot_facts, host)
    boot.expect(
        not boot.has_pending_network_config,
        "the next boot would apply a changed, untested network configuration",
        fix="apply the change while you are present, or revert it, under System > Network in the "
        "node's web interface"
        if _is_proxmox(boot.facts)
        else "apply the change in /etc/netplan from a console, or revert it"
        if any("netplan-" in it.file for it in boot.facts.networkd_and_nm_interfaces.value or ())
        else "compare the changed file with the live network, and apply it while you are present",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_generated_network_is_read(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The cluster's software-defined network (SDN) configuration is loaded at boot.

    Notes: Not checked: pending SDN changes, which need an additional privilege to list (pvesdn(1)).
    """
    facts = boot_facts(host_boot_facts, host)
    generated = value_of(facts.sdn_interfaces_sourced)
    if generated == "none":
        pytest.skip(f"no SDN configuration was generated ({facts.sdn_interfaces_sourced.source})")
    expect(
        generated == "read",
        "the cluster's SDN networks are not created at boot, so guests on them would not start",
        evidence=(facts.sdn_interfaces_sourced.source, facts.ifupdown_interfaces.source),
        fix=edit_file_command(
            "/etc/network/interfaces", "add the line 'source /etc/network/interfaces.d/*'"
        ),
    )


def _nics_configured_by_hand(facts: HostBootFacts) -> tuple[Nic, ...]:
    """Return the NICs that have an address although no file configures one.

    The result is empty if something other than files, such as a custom unit, may have set it.
    """
    units = value_of(facts.units)
    active = {unit.name for unit in units if unit.active == "active"}
    # A custom unit that has exited may have set the address.
    scripts = [
        unit
        for unit in units
        if unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        and (unit.sub == "exited" or (unit.sub == "dead" and unit.wanted_by))
    ]
    files = (*value_of(facts.ifupdown_interfaces), *value_of(facts.networkd_and_nm_interfaces))
    programs = {stanza.by for stanza in files} | {IFUPDOWN_UNIT, DHCPCD}
    # With an NFS root, the kernel or initrd configured the network (ip= on the command line).
    root = visible_mount_at(facts.mounted.value or (), "/")
    booted = root is not None and root.fstype.startswith("nfs")
    if (
        not active & programs
        or (scripts and not _missing_configured_nics(facts))
        or booted
        or active & {*OTHER_NETWORK_MANAGERS}
    ):
        return ()
    written = {stanza.name for stanza in files if stanza.by in active}
    return tuple(
        card
        for card in value_of(facts.nics)
        if card.up
        and NIC_NAME.match(card.name)
        and not (card.kind or card.master or written & {card.name, *card.other_names})
        and any(":" not in it and not it.startswith("169.254.") for it in card.addresses)
        and (DHCPCD not in active or card.dhcpcd_ignores)
        and not any(_unit_configures_nic(unit, card) for unit in units)
    )


def _missing_configured_nics(facts: HostBootFacts) -> list[str]:
    """Return the NICs that ifupdown is configured to bring up but that do not exist."""
    there = {name for card in value_of(facts.nics) for name in (card.name, *card.other_names)}
    return [
        stanza.name
        for stanza in value_of(facts.ifupdown_interfaces)
        if stanza.auto
        and NIC_NAME.match(stanza.name)
        and stanza.name.partition(".")[0] not in there
    ]


def _unconfigured_nic_fix(card: Nic, facts: HostBootFacts) -> str:
    """Return the fix for a NIC that no file configures, possibly because a name is wrong."""
    missing = _missing_configured_nics(facts)
    if stanza := next(
        (it for it in value_of(facts.ifupdown_interfaces) if it.name in missing), None
    ):
        return edit_file_command(
            stanza, f"replace {stanza.name} with {card.name}, or configure {card.name}"
        )
    return with_shell_comment(
        f"ip address show dev {quote(card.name)}",
        "configure it in a file that is read at boot; source-directory (interfaces(5)) skips file "
        "names with a dot, and [Match] (systemd.network(5)) needs the current name or MAC address",
    )


def _unit_configures_nic(unit: LoadedSystemdUnit, card: Nic) -> bool:
    """Return whether this unit starts at boot or from udev and assigns the NIC's address."""
    template, _, instance = unit.name.removesuffix(".service").partition("@")
    if instance not in (card.name, *card.other_names) or NO_ADDRESS.match(unit.name):
        return False
    started = bool(unit.wanted_by) and unit.load == "loaded" and unit.active != "failed"
    leased = all(it in card.leased for it in card.addresses if ":" not in it)
    return started and (bool(CONFIGURES.search(template)) or (leased and unit.sub == "running"))


def _is_brought_up_by_script(name: str, file: str, facts: HostBootFacts) -> bool:
    """Return whether a boot script brings up this interface, by its name or its profile's name.

    Raises ``Unproven`` if a script brings up an interface whose name is in a variable.
    """
    by_daemon = next(card.by_daemon for card in value_of(facts.nics) if card.name == name)
    if by_daemon:
        return True
    wanted = (f" {name} ", f" {PurePosixPath(file).stem} ")
    for act in commands_run_at_boot(value_of(facts.boot_commands), value_of(facts.units)):
        said = f" {' '.join(act.words)} "
        if act.program in BRING_UP and any(word in said for word in wanted):
            return True
        if act.program in BRING_UP and {*act.words} <= BRING_UP[act.program]:
            raise Unproven(f"cannot tell whether {act.file} brings {name} up at boot")
    if by_daemon is None:
        raise Unproven(
            f"cannot tell whether a daemon or its script brings interface {name} up at boot"
        )
    return False


def _is_unused_nic(stanza: InterfaceConfig, facts: HostBootFacts) -> bool:
    """Return whether a NIC is up but unused. NetworkManager brings up links without a profile."""
    card = next(card for card in value_of(facts.nics) if card.name == stanza.name)
    used = card.kind or card.master or any(not it.startswith("fe80:") for it in card.addresses)
    return stanza.by == NETWORK_MANAGER_UNIT and not used


def _interfaces_configured_only_in_run(
    declared: tuple[InterfaceConfig, ...], facts: HostBootFacts
) -> list[InterfaceConfig]:
    """Return the interfaces in use whose only configuration is a volatile file under /run."""
    lasting = {stanza.name for stanza in declared if stanza.fate == "stays" and stanza.auto}
    cards = {it.name: it for it in value_of(facts.nics) if it.up and it.name not in lasting}
    found = []
    for stanza in declared:
        card = cards.get(stanza.name)
        if stanza.fate == "stays" or card is None or card.by_daemon:
            continue
        # Tunnels are created by their programs, and NetworkManager uses DHCP on a wired NIC that
        # has no profile.
        by_itself = card.kind not in ("", "bridge", "bond", "vlan") or (
            stanza.by == NETWORK_MANAGER_UNIT
            and card.name.startswith(("en", "eth"))
            and not card.kind
            and any(":" not in it for it in card.leased)
        )
        if "netplan-" in stanza.file or not by_itself:
            found.append(stanza)
    return found


def _persist_config_fix(stanza: InterfaceConfig) -> str:
    """Return instructions for making a network configuration file under /run persistent."""
    if "netplan-" in stanza.file:
        return f"add {stanza.name} to a .yaml file in /etc/netplan"
    place = PurePosixPath("/etc", *PurePosixPath(stanza.file).parts[2:-1])
    virtual = stanza.by == NETWORKD_UNIT and (stanza.ports or stanza.vlan_id is not None)
    files = f"{stanza.file} and its .netdev file" if virtual else stanza.file
    return f"copy {files} to {place}/, with the same owner and mode"


@pytest.mark.claim(severity="critical", breaks="boot")
def test_interface_that_is_up_comes_up_again(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every interface that is up now also comes up at boot, by itself or with its parent.

    A configuration file under /run counts only if it is generated again at boot, as netplan does
    from /etc/netplan.

    Notes: ifupdown needs ``auto`` or ``allow-ovs`` for the interface, its bridge or its VLAN.
    NetworkManager needs a profile with autoconnect. systemd-networkd must not have
    ``ActivationPolicy=manual``. If only these programs configure the network, each NIC with an
    address needs a file. Instead, the interface may be brought up by a boot script (``ifup``,
    ``nmcli connection up``, ``ip link set``), FRR, Quagga, a unit for that NIC that starts at boot
    or from udev, or dhcpcd (unless dhcpcd.conf excludes it). The kernel command line also generates
    files under /run. Not checked: networks managed by wicked or connman.
    """
    facts = boot_facts(host_boot_facts, host)
    for card in _nics_configured_by_hand(facts):
        expect(
            _is_brought_up_by_script(card.name, card.name, facts),
            f"interface {card.name} will lose {card.addresses[0]} at the next boot: no "
            "file configures it"
            + "".join(
                f"; {name} is configured but does not exist"
                for name in _missing_configured_nics(facts)
            ),
            evidence=(
                facts.nics.source,
                facts.ifupdown_interfaces.source,
                facts.networkd_and_nm_interfaces.source,
            ),
            fix=_unconfigured_nic_fix(card, facts),
        )
    declared = _configured_interfaces(facts)
    up = {card.name for card in value_of(facts.nics) if card.up}
    auto = {stanza.name for stanza in declared if stanza.auto}
    # ifupdown brings ports up with their bridge; for other managers `auto` covers that.
    carried = {
        name
        for stanza in declared
        if stanza.by == IFUPDOWN_UNIT
        for port in (*stanza.ports, stanza.raw)
        for name in (port, port.partition(".")[0])
    }
    wrong = [
        stanza
        for stanza in declared
        if stanza.name in up - auto - carried
        and not _is_unused_nic(stanza, facts)
        and not _is_brought_up_by_script(stanza.name, stanza.file, facts)
    ]
    expect(
        not wrong,
        f"up now, but will stay down after a reboot: {', '.join(stanza.name for stanza in wrong)}",
        evidence=cite_lines(host, wrong),
        fix=join_fixes(map(interface_autostart_fix, wrong)),
    )
    passing = _interfaces_configured_only_in_run(declared, facts)
    gone = [stanza for stanza in passing if stanza.fate == "gone"]
    expect(
        not gone,
        f"the configuration of {', '.join(it.name for it in gone)} exists only under /run, which "
        "is emptied at boot",
        evidence=cite_lines(host, gone),
        fix="; ".join(dict.fromkeys(map(_persist_config_fix, gone))),
    )
    if passing:
        raise Unproven(
            f"cannot tell whether the network file {passing[0].file} is generated again at boot"
        )


def _address_users(host: str, facts: HostBootFacts, inventory: Inventory) -> dict[str, str]:
    """Map each IP address that is in use to a description of what depends on it."""
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    machine = inventory.nodes.get(host) or inventory.guests.get(host)
    users = {it: "a server listens on it" for card in value_of(facts.nics) for it in card.served}
    users |= {str(machine.address): f"it is the address of {host}"} if machine else {}
    users |= {line.text: "sshd listens on it" for line in value_of(facts.sshd_listen_addresses)}
    for item in value_of(facts.docker).containers:
        if item.state == "running":
            users |= dict.fromkeys(item.addresses, f"{item.name} publishes a port on it")
    for line in value_of(facts.address_bound_services):
        if line.unit in active:
            users[line.address] = f"{line.unit} listens on it ({line.where})"
    return {canonical_address(address): user for address, user in users.items()}


@pytest.mark.claim(severity="critical", breaks="address")
def test_addresses_in_use_are_configured(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """No service depends on an IP address that was added by hand and is lost at boot.

    Notes: The address must be in the network configuration, or be added by a boot script or a
    failover daemon. A mention in any other file does not count. An unused address is only a warning
    (``settings_are_written``).
    """
    boot = HostBootView(host_boot_facts, host)
    boot.skip_in_container()
    added = [item.text for item in boot.unsaved_settings if item.kind == "address"]
    if added and any(
        unit.name == TRUENAS_MIDDLEWARE_UNIT and unit.active == "active" for unit in boot.units
    ):
        boot.skip("TrueNAS keeps its IP addresses in a database, which this check does not read")
    users = _address_users(host, boot.facts, inventory) if added else {}
    lost = {text: users.get(canonical_address(text.partition("/")[0])) for text in added}
    boot.expect(
        not any(lost.values()),
        "; ".join(
            f"IP address {text} was added by hand and will be gone after a reboot, but {user}"
            for text, user in lost.items()
            if user
        ),
        fix=join_fixes(persist_address_fix(it, boot.facts) for it, user in lost.items() if user),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_bridge_ports_exist(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every port of a bridge or bond exists.

    With a missing port, the bridge comes up but is not connected.
    """
    boot = HostBootView(host_boot_facts, host)
    ports = _bridge_ports(boot.facts)
    there = {card.name for card in boot.nics}
    made = {
        stanza.name
        for stanza in _configured_interfaces(boot.facts)
        if stanza.ports or stanza.vlan_id is not None or not NIC_NAME.match(stanza.name)
    }
    wrong = [
        (stanza, port)
        for stanza, port in ports
        # eno1.100 is created from eno1 on demand (interfaces(5), vlan).
        if port not in made
        and not {port, port.partition(".")[0]} & there
        and not _has_only_stale_port_file(stanza, boot.facts)
    ]
    boot.expect(
        not wrong,
        "; ".join(
            f"{stanza.name} is configured with port {port}, which does not exist, so that "
            "link is down after a reboot"
            for stanza, port in wrong
        ),
        lines=[stanza for stanza, _ in wrong],
        fix="correct the port in the network configuration; to list the NIC names: ip -br link",
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_bridge_ports_are_pinned(machine: str, host_boot_facts: BootFactsByHost) -> None:
    """The name of every NIC in a bridge or bond is pinned by a ``.link`` file.

    Otherwise the name depends on the NIC's slot, and can change with new memory, firmware or a new
    kernel (systemd.link(5)). Virtual machines are exempt, because the hypervisor keeps each NIC in
    its slot.

    Notes: A udev rule also passes, and so does a configuration that selects the NIC by MAC address.
    Not checked: the copy in the initrd, which takes seconds to unpack.
    """
    facts = boot_facts(host_boot_facts, machine)
    if facts.is_virtual_machine.value:
        pytest.skip(
            "this is a virtual machine, whose NICs keep their slots "
            f"({facts.is_virtual_machine.source})"
        )
    ports = {port.partition(".")[0] for _, port in _bridge_ports(facts)}
    pinned = {*value_of(facts.pinned_interface_names)}
    pinned |= {stanza.name for stanza in _configured_interfaces(facts) if stanza.by_mac}
    hardware = {card.name for card in value_of(facts.nics) if not card.kind}
    loose = sorted(it for it in (ports & hardware) - pinned if not FIXED.fullmatch(it))
    expect(
        not loose,
        f"the NIC name of bridge or bond port {', '.join(loose)} is not pinned, and may change "
        "with new hardware or a new kernel",
        evidence=(facts.pinned_interface_names.source, facts.ifupdown_interfaces.source),
        fix=_pin_nic_names_fix(loose, facts),
    )


def _pin_nic_names_fix(names: list[str], facts: HostBootFacts) -> str:
    macs = {card.name: card.mac for card in value_of(facts.nics)}
    # The kernel may already have given an ethN name to another NIC by then (systemd.link(5)).
    new = {name: re.sub("^eth", "lan", name) for name in names}
    files = "; ".join(
        f"put [Match] PermanentMACAddress={macs[name] or 'MAC'} and [Link] Name={new[name]} in "
        f"/etc/systemd/network/10-{new[name]}.link"
        + f", and rename {name} to {new[name]} in the network configuration"
        * (new[name] != name)
        for name in names
    )
    advice = f"{files}, then rebuild the initrd"
    if _is_proxmox(facts):
        advice += "; since Proxmox VE 9, its tool pve-network-interface-pinning can do this"
    return advice


@pytest.mark.claim(
    severity="critical", breaks="address", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_vlans_are_as_written(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The VLANs on each bridge match the network configuration.

    Changes that were made by hand are lost at boot.

    Notes: Ports are compared only if their own configuration lists VLANs.
    """
    facts = boot_facts(host_boot_facts, host)
    declared = _configured_interfaces(facts)
    cards = value_of(facts.nics)
    aware = any(stanza.vlan_aware for stanza in declared)
    bridging = value_of(facts.bridge_port_vlans) if aware else {}
    wrong = [
        (stanza, text)
        for stanza in declared
        for text in vlan_differences(stanza, declared, cards, bridging)
    ]
    files = dict.fromkeys(
        "/etc/netplan" if "netplan-" in stanza.file else stanza.file for stanza, _ in wrong
    )
    expect(
        not wrong,
        "; ".join(text for _, text in wrong),
        evidence=(
            *dict.fromkeys(f"ssh {host}: {stanza.where}" for stanza, _ in wrong),
            facts.nics.source,
            facts.bridge_port_vlans.source,
        ),
        fix=f"put the intended VLANs in {', '.join(files)}, and apply the change from a console, "
        "because the host and its guests may lose their links",
    )


@pytest.mark.claim(severity="warning", breaks="redundancy")
def test_bonds_have_their_links(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every port of a bond has a link.

    A bond keeps working on its other ports, so the loss of one goes unnoticed.
    """
    boot = HostBootView(host_boot_facts, host)
    bonds = {card.name for card in boot.nics if card.kind == "bond"}
    if not bonds:
        boot.skip("there is no bond")
    down = [card for card in boot.nics if card.master in bonds and not card.up]
    boot.expect(
        not down,
        "; ".join(f"port {card.name} of the bond {card.master} is down" for card in down),
        fix="check the cable and the switch port; to show the links: ip -br link",
        items=(card.name for card in down),
    )


@pytest.mark.claim(
    severity="warning", breaks="redundancy", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_links_are_free_of_errors(machine: str, host_boot_facts: BootFactsByHost) -> None:
    """No NIC has more than a few link errors.

    Many errors indicate a bad cable, connector or switch port.

    Notes: The limit is 10 for each NIC since it came up.
    """
    boot = HostBootView(host_boot_facts, machine)
    boot.skip_in_container()
    wrong = [
        f"NIC {card.name} has {card.errors} errors"
        for card in boot.nics
        if not card.kind and card.errors > MAX_LINK_ERRORS
    ]
    boot.expect(
        not wrong,
        "; ".join(wrong),
        fix="change the cable or switch port, then check whether the count still grows: ip -s -s "
        "link",
    )


@pytest.mark.claim(severity="warning", breaks="address")
def test_resolver_is_not_a_guest_of_its_own(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """The host has a DNS resolver that is neither the host itself nor one of its guests.

    A DNS server on the host that starts at boot also passes if it needs no upstream resolver, or if
    the host is the router.

    Notes: BIND, Unbound, Knot and PowerDNS need no upstream resolver.
    """
    facts = boot_facts(host_boot_facts, host)
    servers = value_of(facts.resolvers)
    value_of(facts.nics)
    owners = {server: address_map(inventory).machine_at(server) for server in servers}
    labels = [
        server if name in (None, host) else f"{name} at {server}" for server, name in owners.items()
    ]
    expect(
        has_independent_resolver(facts, inventory, host) or _has_self_sufficient_resolver(facts),
        "the host cannot resolve names while it boots: its only DNS resolvers are itself or its "
        f"own guests ({', '.join(labels)})"
        if servers
        else "the host has no DNS resolver configured, so it cannot resolve names",
        evidence=facts.resolvers.source,
        fix="add a resolver that is up while this host boots, such as the router",
    )


def _has_self_sufficient_resolver(facts: HostBootFacts) -> bool:
    own = {"::1", *(address for card in value_of(facts.nics) for address in card.addresses)}
    if not any(it in own or it.startswith("127.") for it in value_of(facts.resolvers)):
        return False
    started = [
        unit.name
        for unit in value_of(facts.units)
        if unit.active == "active" and (unit.wanted_by or unit.enabled == "enabled")
    ]
    return any(map(RECURSIVE.match, started)) or (
        any(map(FORWARDING.match, started)) and _is_router(facts)
    )


def _is_router(facts: HostBootFacts) -> bool:
    """Return whether the host looks like a router.

    It does if it has a PPP link, or is on two networks and one is public or it forwards between
    them.
    """
    cards = value_of(facts.nics)
    wired = {card.master for card in cards if not card.kind}
    sides = [
        any(ip_address(address) in ip_network(it) for it in PRIVATE_NETWORKS)
        for card in cards
        if card.kind in ("", "vlan") or card.name in wired
        for address in [it for it in card.addresses if ":" not in it][:1]
    ]
    return any(card.name.startswith("ppp") for card in cards) or (
        len(sides) > 1 and (not all(sides) or facts.ip_forwarding.value == "written")
    )


@pytest.mark.claim(severity="warning", breaks="redundancy")
def test_host_has_a_second_resolver(
    host: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """A host whose DNS resolver is a machine of this site has a second resolver.

    Otherwise it cannot resolve names while that machine reboots. A router or a provider's resolver
    is enough by itself, because blackstart never takes these down.
    """
    boot = HostBootView(host_boot_facts, host)
    servers = {canonical_address(server) for server in boot.resolvers}
    own = {host, *inventory.guests_of(host)}
    owners = {address_map(inventory).machine_at(server) for server in servers}
    if len(servers) == 1 and owners <= own - {host}:
        boot.skip("resolver_is_not_a_guest_of_its_own reports a resolver in the host's own guest")
    ours = [name for name in owners if name and name not in own]
    if len(servers) < 2 and not ours:
        description = f"{boot.facts.resolvers.source}: {', '.join(servers) or 'none'}"
        pytest.skip(
            f"the host does not use another machine of the site as its resolver ({description})"
        )
    boot.expect(
        len(servers) > 1,
        f"the only DNS resolver is {', '.join(ours)} ({', '.join(servers)}), so name resolution "
        "fails while that machine is down",
        fix="add a second nameserver to whatever generates /etc/resolv.conf (interfaces, "
        "netplan, DHCP)",
        touches=tuple(ours),
    )
