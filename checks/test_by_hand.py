"""Check that changes made by hand on a running host survive a reboot.

Reads /var/lib/systemd/linger, users' cgroups, iSCSI records and sessions, ``zfs get``, /proc/sys,
``ip route``, ``ip rule``, the firewall, and files and scripts in /etc.
"""

import re
from collections.abc import Mapping

import pytest

from blackstart.checking import (
    BootFactsByHost,
    HostBootView,
    Unproven,
    boot_facts,
    cite_lines,
    expect,
    skip_if_container,
    value_of,
)
from blackstart.facts import (
    FstabLine,
    HostBootFacts,
    IscsiSession,
    MountedFilesystem,
)
from blackstart.helpers.boot import CUSTOM_UNIT_DIRECTORIES, TRUENAS_MIDDLEWARE_UNIT, enable_linger
from blackstart.helpers.findings import (
    DAEMON_RELOAD_COMMAND,
    Fix,
    edit_file_command,
    edit_lines_command,
    join_fixes,
    save_iptables_rules_fix,
)
from blackstart.helpers.network import (
    describe_firewall_rule,
    describe_unsaved_wireguard_peer,
    persist_address_fix,
    persist_sysctl_fix,
    save_firewall_rules_fixes,
    save_wireguard_peer_fix,
)
from blackstart.helpers.storage import (
    is_mounted_automatically,
    is_required_for_boot,
    is_swap,
    visible_mount_at,
)

pytestmark = pytest.mark.check

KUBELET = "kubelet.service"
REQUIRES = "x-systemd.requires="
NUMBER = re.compile(r"\d+$")


def _finished_custom_units(facts: HostBootFacts) -> list[str]:
    """Return the custom units that ran at boot and have exited; these may have made any change."""
    return [
        unit.name
        for unit in value_of(facts.units)
        if unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        and unit.wanted_by
        and (unit.active != "active" or unit.sub == "exited")
    ]


@pytest.mark.claim(severity="critical", breaks="boot")
def test_docker_of_a_user_starts_at_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every user who runs rootless Docker has lingering enabled.

    Otherwise that Docker starts only when the user logs in, and stops at the last logout
    (loginctl(1), enable-linger).
    """
    boot = HostBootView(host_boot_facts, host)
    users = boot.rootless_docker_lingers
    if not users:
        boot.skip("no user runs rootless Docker")
    wrong = [str(user) for user, lingers in users.items() if not lingers]
    boot.expect(
        not wrong,
        f"rootless Docker of user {', '.join(wrong)} will not start at boot, and stops at the "
        "last logout: lingering is off",
        fix=join_fixes(map(enable_linger, wrong)),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_iscsi_disks_are_logged_in_at_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """At boot, the host logs in to every iSCSI target that has a disk in fstab.

    Debian sets ``node.startup`` to ``manual`` for each discovered target. The fstab entry also
    needs ``_netdev``, or the boot waits for the disk before the network is up.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    sessions = value_of(facts.iscsi)
    if not sessions:
        pytest.skip(f"there is no iSCSI session ({facts.iscsi.source})")
    links = value_of(facts.device_links)
    root = visible_mount_at(value_of(facts.mounted), "/")
    # The initrd logs in to the target that holds the root file system.
    sessions = tuple(
        it for it in sessions if root is None or not _is_on_iscsi_session(root, it, links)
    )
    wrong, early = {}, []
    for line in value_of(facts.fstab):
        item = visible_mount_at(value_of(facts.mounted), line.path)
        if item is None or not is_mounted_automatically(line):
            continue
        for session in sessions:
            if not _is_on_iscsi_session(item, session, links):
                continue
            if session.startup == "manual":
                wrong[line.path] = (line, session)
            elif (
                session.startup == "automatic"
                and _is_required_before_network(line)
                and line not in early
            ):
                early.append(line)
    expect(
        not wrong,
        "; ".join(
            f"{path} will not be mounted at boot: its iSCSI target {it.target} is logged in to by "
            "hand"
            for path, (_, it) in wrong.items()
        ),
        evidence=(
            *(f"ssh {host}: {line.where}" for line, _ in wrong.values()),
            facts.iscsi.source,
        ),
        fix="; ".join(
            dict.fromkeys(
                f"set node.startup to automatic in the iSCSI node record of {session.target}"
                for _, session in wrong.values()
            )
        ),
    )
    expect(
        not early,
        "; ".join(
            f"{line.path} is on an iSCSI disk but lacks _netdev, so the boot waits for it before "
            "the network is up"
            for line in early
        ),
        evidence=(*cite_lines(host, early), facts.iscsi.source),
        fix=edit_lines_command(
            early, "add _netdev to the mount options", then=DAEMON_RELOAD_COMMAND
        ),
    )


def _is_on_iscsi_session(
    item: MountedFilesystem, session: IscsiSession, links: Mapping[str, str]
) -> bool:
    """Return whether this mount is on a disk of the iSCSI session."""
    disk = links.get(item.source, item.source)
    real = {links.get(path, path) for path in session.disks}
    return bool({item.source, disk, NUMBER.sub("", disk)} & {*session.disks, *real})


def _is_required_before_network(line: FstabLine) -> bool:
    """Return whether the boot waits for this fstab entry before the network is up."""
    return is_required_for_boot(line) and "_netdev" not in line.options


def _is_in_root_dataset(item: MountedFilesystem, facts: HostBootFacts) -> bool:
    """Return whether this is the root dataset or one of its children, which the initrd mounts."""
    root = visible_mount_at(value_of(facts.mounted), "/")
    return root is not None and f"{item.source}/".startswith(f"{root.source}/")


@pytest.mark.claim(severity="critical", breaks="data")
def test_datasets_are_mounted_at_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No mounted ZFS dataset has ``canmount=noauto``.

    Such a dataset was mounted by hand and is not mounted at boot (zfsprops(7)).

    Notes: The root file system is exempt.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    left_out = value_of(facts.datasets_not_mounted_at_boot)
    units = value_of(facts.units)
    started = {unit.where for unit in units if unit.wanted_by} | {
        line.path for line in value_of(facts.fstab) if is_mounted_automatically(line)
    }
    wrong = [
        item
        for item in value_of(facts.mounted)
        if item.fstype == "zfs"
        and item.source in left_out
        # Home directories are mounted at login (pam_zfs_key(8)).
        and not item.target.startswith("/home/")
        and item.target not in started
        and not _is_in_root_dataset(item, facts)
    ]
    if wrong and (scripts := _finished_custom_units(facts)):
        raise Unproven(f"cannot tell whether {', '.join(scripts)} mounts {wrong[0].source} at boot")
    expect(
        not wrong,
        f"ZFS dataset {', '.join(item.source for item in wrong)} will not be mounted at boot: it "
        "has canmount=noauto",
        evidence=(facts.datasets_not_mounted_at_boot.source, facts.mounted.source),
        fix=f"give {', '.join(item.source for item in wrong)} the property canmount=on, unless "
        "another dataset has the same mount point",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_units_that_mounts_require_exist(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every unit that fstab names in ``x-systemd.requires=`` exists.

    mount(8) ignores this option, so mounting by hand works. At boot, systemd skips a mount whose
    required unit is missing.
    """
    boot = HostBootView(host_boot_facts, host)
    needed = [
        (line, option.removeprefix(REQUIRES))
        for line in boot.fstab
        for option in line.options
        if option.startswith(REQUIRES) and is_mounted_automatically(line)
    ]
    if not needed:
        pytest.skip(f"no entry in {boot.facts.fstab.source} uses {REQUIRES}")
    gone = {unit.name for unit in boot.units if unit.load == "not-found"}
    wrong = [(line, name) for line, name in needed if name in gone]
    boot.expect(
        not wrong,
        "; ".join(
            f"{line.path} will not be mounted at boot: it requires {name}, which does not exist"
            for line, name in wrong
        ),
        lines=[line for line, _ in wrong],
        fix=edit_lines_command(
            (line for line, _ in wrong), "correct the unit name", then=DAEMON_RELOAD_COMMAND
        ),
        items=(line.path for line, _ in wrong),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_kubelet_starts_without_swap(host: str, host_boot_facts: BootFactsByHost) -> None:
    """If kubelet is running with swap off, fstab does not turn swap on at boot.

    kubelet refuses to start with swap on, unless it has ``failSwapOn: false``.
    """
    facts = boot_facts(host_boot_facts, host)
    units = {unit.name: unit for unit in value_of(facts.units)}
    if KUBELET not in units or units[KUBELET].active != "active":
        pytest.skip(f"{KUBELET} is not running ({facts.units.source})")
    swaps = [
        unit for name, unit in units.items() if name.endswith(".swap") or name == "swap.target"
    ]
    lines = [it for it in value_of(facts.fstab) if is_swap(it) and is_mounted_automatically(it)]
    off = any(unit.load == "masked" for unit in swaps)
    on = any(unit.active == "active" for unit in swaps if unit.name != "swap.target")
    expect(
        not lines or off or on or value_of(facts.kubelet_allows_swap),
        "swap is off now but will be on after a reboot, and kubelet refuses to start with swap on",
        evidence=(*cite_lines(host, lines), facts.kubelet_allows_swap.source),
        fix=edit_lines_command(lines, "add noauto to the options of each swap entry"),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_name_is_the_written_one(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The current hostname is the one that is configured for the next boot.

    Under a different name, a Proxmox VE node loses its guests, and Kubernetes treats the host as a
    new node (hostname(5)).
    """
    facts = boot_facts(host_boot_facts, host)
    written, now = value_of(facts.configured_hostname), value_of(facts.hostname_resolution).name
    plain = written.partition(".")[0].lower()
    if plain in ("", "localhost"):
        pytest.skip(
            "no static hostname is configured, so DHCP may assign one "
            f"({facts.configured_hostname.source})"
        )
    expect(
        plain == now.partition(".")[0].lower(),
        f"the hostname is {now} now, but will be {written} after a reboot",
        evidence=(facts.hostname_resolution.source, facts.configured_hostname.source),
        fix=edit_file_command("/etc/hostname", f"put {now} there, if that is the correct name"),
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_routing_is_written(host: str, host_boot_facts: BootFactsByHost) -> None:
    """If the host forwards packets now, something enables ``ip_forward`` again at boot.

    Notes: This can be a file in /etc, a program (a container engine, a hypervisor, firewalld, FRR),
    or a script run by an enabled unit or daemon (OpenVPN, WireGuard, strongSwan, tinc, keepalived,
    pppd, network dispatchers). Scripts under /mnt and /media do not count.
    """
    boot = HostBootView(host_boot_facts, host)
    routing = boot.ip_forwarding
    if routing == "off":
        boot.skip("the host does not forward packets")
    boot.expect(
        routing == "written",
        "IP forwarding is on now, but nothing turns it on again after a reboot",
        fix=_sysctl_fix("net.ipv4.ip_forward=1"),
    )


def _sysctl_fix(setting: str) -> str:
    name, _, value = setting.partition("=")
    # The unsaved rules omit some tables, so only a boot shows that the forwarding rules return.
    return persist_sysctl_fix(name, value, loses_filter=True)


VIRTUAL_KINDS = ("macvlan", "ipvlan", "vlan", "bond", "dummy", "wireguard")
PERSIST_ADVICE = {
    "route": ("ip route", "add the route {}, with its metric, to the configuration of its NIC"),
    "selinux": (
        "ausearch -m AVC -ts boot",
        "check what SELinux would deny, or set SELINUX=permissive in /etc/selinux/config",
    ),
    "policy": ("ip rule", "add the policy rules and their routes to the network configuration"),
    "card": ("ip address", "add {} to the network configuration, with its addresses and routes"),
    "mtu": ("ip link", "add {} to the network configuration"),
    "resolver": ("cat /etc/resolv.conf", "add the name server to the network configuration"),
}
"""For each kind of setting, the command that shows it and the instruction."""


def _describe_setting(text: str) -> str:
    return re.sub(r"^ip -([46]) (rule|route) add ", r"the IPv\1 \2 ", text)


def _persist_setting_fix(kind: str, text: str, facts: HostBootFacts) -> str:
    if kind == "address":
        return persist_address_fix(text, facts)
    if kind == "sysctl":
        return _sysctl_fix(text)
    if kind in ("rule", "nat"):
        return save_iptables_rules_fix(facts)
    command, note = PERSIST_ADVICE[kind]
    return Fix.advice(note.format(text), command, needs_root=kind == "selinux")


@pytest.mark.claim(severity="warning", breaks="boot")
def test_settings_are_written(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Kernel settings, routes, firewall rules and interfaces that were set at run time are also
    saved in a file.

    Notes: Covers ``vm.max_map_count``, ``vm.nr_hugepages``, ``ip_unprivileged_port_start``,
    ``ip_nonlocal_bind``, IPv6 forwarding, proxy ARP and NDP, addresses, static and policy routes,
    NAT and filter rules, interfaces that have an address (macvlan, VLAN, bridge, WireGuard) and the
    SELinux mode, as well as jumbo frames, and name servers that resolvconf or NetworkManager would
    remove. Scripts count as they do for ``routing_is_written``. /etc/sysctl.conf counts only if
    sysctl.d links to it. Not checked: modules, other kernel settings, and iptables chains that are
    in no file, because these differ from the files on healthy hosts too.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    found = value_of(facts.unsaved_settings)
    if found and any(
        it.name == TRUENAS_MIDDLEWARE_UNIT and it.active == "active" for it in value_of(facts.units)
    ):
        pytest.skip("TrueNAS keeps its settings in a database and applies them at boot")
    if any(item.kind == "card" for item in found):
        unwritten = _unconfigured_virtual_interfaces(facts)
        found = tuple(it for it in found if it.kind != "card" or it.option or it.text in unwritten)
    if facts.unsaved_firewall_rules.value:  # it has the same NAT rules, with more detail
        found = tuple(it for it in found if it.kind != "nat")
    rules = [it for it in facts.unsaved_firewall_rules.value or () if not it.exposes_a_port]
    peers = [it for it in facts.unsaved_wireguard_peers.value or () if it.doubt]
    lost = [*(_describe_setting(item.text) for item in found), *map(describe_firewall_rule, rules)]
    lost += {f"the block of {', '.join(it.opens)}" for it in rules if it.opens}
    lost += [f"{describe_unsaved_wireguard_peer(it)}, unless {it.doubt} adds it" for it in peers]
    fixes = [
        _persist_setting_fix(
            "policy" if item.is_policy else item.option or item.kind, item.text, facts
        )
        for item in found
    ]
    fixes += [*save_firewall_rules_fixes(rules, facts), *map(save_wireguard_peer_fix, peers)]
    sources = (
        (found, facts.unsaved_settings),
        (rules, facts.unsaved_firewall_rules),
        (peers, facts.unsaved_wireguard_peers),
    )
    expect(
        not lost,
        f"set by hand, and lost at the next boot: {'; '.join(lost)}",
        evidence=tuple(fact.source for items, fact in sources if items),
        fix=join_fixes(fixes),
    )
    value_of(facts.unsaved_firewall_rules)
    value_of(facts.unsaved_wireguard_peers)


def _unconfigured_virtual_interfaces(facts: HostBootFacts) -> set[str]:
    """Return the virtual interfaces that have an address but no configuration.

    A bridge counts only if it has a physical port.
    """
    cards = value_of(facts.nics)
    bridges = {card.master for card in cards if not card.kind}
    units = {unit.name for unit in value_of(facts.units) if unit.wanted_by}
    written = {
        it.name
        for it in (
            *value_of(facts.ifupdown_interfaces),
            *value_of(facts.networkd_and_nm_interfaces),
        )
    }
    return {
        card.name
        for card in cards
        if card.up
        and card.addresses
        and (card.kind in VIRTUAL_KINDS or (card.kind == "bridge" and card.name in bridges))
        and f"wg-quick@{card.name}.service" not in units
    } - written


@pytest.mark.claim(severity="critical", breaks="boot")
def test_firewall_lets_the_same_in(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Everything that firewalld allows now is also in its permanent configuration.

    Ports and services that were opened without ``--permanent`` are closed again after a reboot
    (firewall-cmd(1)).
    """
    boot = HostBootView(host_boot_facts, host)
    opened = boot.unsaved_firewalld_openings
    boot.expect(
        not opened,
        "firewalld allows these only until the next boot: "
        f"{', '.join(it.partition('--add-')[2] for it in opened)}",
        fix=Fix.advice(
            "unless they are meant to be temporary, add them to the permanent configuration of "
            "their zones, together with any unsaved rule, source or interface that restricts them",
            "firewall-cmd --list-all-zones",
        ),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_units_of_users_start_at_boot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every running systemd user service is enabled, and its user has lingering enabled.

    Otherwise the service starts only at the user's next login, or not at all. Separate checks cover
    Podman containers and rootless Docker.

    Notes: Not checked: users with a desktop session, and user timers.
    """
    boot = HostBootView(host_boot_facts, host)
    found = boot.user_units
    if not found:
        boot.skip("no systemd user service is running")
    description = (it for it in found if it.quadlet or it.name == "docker.service")
    wrong = [it for it in found if not it.starts or not (it.lingers or it in {*description})]
    fixes = [enable_linger(str(unit.user)) for unit in wrong if not unit.lingers]
    fixes += [
        Fix.advice(
            "add [Install] WantedBy=default.target to "
            f"{unit.name.removesuffix('.service')}.container"
        )
        if unit.quadlet
        else Fix.advice(f"log in as user {unit.user}, and enable the user unit {unit.name}")
        for unit in wrong
        if not unit.starts
    ]
    boot.expect(
        not wrong,
        "; ".join(
            f"{it.name} of user {it.user} will not start at boot: it is not enabled"
            if not it.starts
            else f"{it.name} of user {it.user} will not start at boot: the user has lingering off"
            for it in wrong
        ),
        fix=join_fixes(fixes),
        items=(f"{it.user}/{it.name}" for it in wrong),
    )
