"""Would a boot bring back what was set by hand on a running host?

Reads /var/lib/systemd/linger, users' cgroups, iSCSI records and sessions, ``zfs get``, /proc/sys,
``ip route``, ``iptables -t nat -S``, ``firewall-cmd``, ``ss -ltnp``, and files and scripts in /etc.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from shlex import quote

import pytest

from blackstart.checking import (
    HostBoots,
    HostView,
    boot_facts,
    cited,
    expect,
    has_own_kernel,
    value_of,
)
from blackstart.checking.packages import saving_rules
from blackstart.errors import Unproven
from blackstart.model import mounting
from blackstart.model.host_boot import FstabLine, HostBootFacts
from blackstart.model.host_by_hand import IscsiSession
from blackstart.model.host_storage import Mounted
from blackstart.model.host_units import OWNERS, TRUENAS

pytestmark = pytest.mark.check

KUBELET = "kubelet.service"
REQUIRES = "x-systemd.requires="
NUMBER = re.compile(r"\d+$")


def _may_act_at_boot(facts: HostBootFacts) -> list[str]:
    """Units of the owner that a boot starts, and that have ended: they may have done it."""
    return [
        unit.name
        for unit in value_of(facts.units)
        if unit.file.startswith(OWNERS)
        and unit.wanted_by
        and (unit.active != "active" or unit.sub == "exited")
    ]


@pytest.mark.claim(severity="critical", breaks="boot")
def test_docker_of_a_user_starts_at_boot(host: str, host_boots: HostBoots) -> None:
    """A user whose own Docker runs (rootless mode) lingers: without it Docker starts at the next
    login, and ends with the last one (loginctl(1), enable-linger)."""
    boot = HostView(host_boots, host)
    users = boot.rootless
    if not users:
        boot.skip("no user has a Docker of their own")
    wrong = [str(user) for user, lingers in users.items() if not lingers]
    boot.expect(
        not wrong,
        f"Docker of user {', '.join(wrong)} ends with their last login, and no boot starts it",
        fix=f"loginctl enable-linger {' '.join(wrong)}",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_iscsi_disks_are_logged_in_at_boot(host: str, host_boots: HostBoots) -> None:
    """Every iSCSI target whose disk fstab mounts is logged in at boot (``node.startup``): Debian
    writes ``manual`` for each one that is found. Without ``_netdev`` a boot waits for the disk
    before it has a network."""
    facts = boot_facts(host_boots, host)
    has_own_kernel(facts)
    sessions = value_of(facts.iscsi)
    if not sessions:
        pytest.skip(f"no iSCSI session ({facts.iscsi.source})")
    links = value_of(facts.links)
    root = mounting.on_top(value_of(facts.mounted), "/")
    # The initrd has logged in to the one that has the root.
    sessions = tuple(it for it in sessions if root is None or not _is_on(root, it, links))
    wrong, early = {}, []
    for line in value_of(facts.fstab):
        item = mounting.on_top(value_of(facts.mounted), line.path)
        if item is None or not mounting.at_boot(line):
            continue
        for session in sessions:
            if not _is_on(item, session, links):
                continue
            if session.startup == "manual":
                wrong[line.path] = (line, session)
            elif session.startup == "automatic" and _is_too_early(line) and line not in early:
                early.append(line)
    expect(
        not wrong,
        "; ".join(f"{path} is on {it.target}, a login by hand" for path, (_, it) in wrong.items()),
        evidence=(
            *(f"ssh {host}: {line.where}" for line, _ in wrong.values()),
            facts.iscsi.source,
        ),
        fix="; ".join(
            dict.fromkeys(
                f"iscsiadm -m node -T {session.target} -o update -n node.startup -v automatic"
                for _, session in wrong.values()
            )
        ),
    )
    expect(
        not early,
        "; ".join(f"{line.path} is on an iSCSI disk, and lacks _netdev" for line in early),
        evidence=(*cited(host, early), facts.iscsi.source),
        fix="add _netdev to its options in /etc/fstab, then: systemctl daemon-reload",
    )


def _is_on(item: Mounted, session: IscsiSession, links: Mapping[str, str]) -> bool:
    """Whether this is mounted from a disk of the session."""
    disk = links.get(item.source, item.source)
    real = {links.get(path, path) for path in session.disks}
    return bool({item.source, disk, NUMBER.sub("", disk)} & {*session.disks, *real})


def _is_too_early(line: FstabLine) -> bool:
    """Whether a boot waits for it before the network is there."""
    return mounting.is_required(line) and "_netdev" not in line.options


def _with_the_root(item: Mounted, facts: HostBootFacts) -> bool:
    """Whether it is the root or a part of it, which the initrd mounts."""
    root = mounting.on_top(value_of(facts.mounted), "/")
    return root is not None and f"{item.source}/".startswith(f"{root.source}/")


@pytest.mark.claim(severity="critical", breaks="data")
def test_datasets_are_mounted_at_boot(host: str, host_boots: HostBoots) -> None:
    """No mounted ZFS dataset has ``canmount=noauto`` (zfsprops(7)): it was mounted by hand, and a
    boot does not.

    Notes: The root is exempt.
    """
    facts = boot_facts(host_boots, host)
    has_own_kernel(facts)
    left_out = value_of(facts.unmounted_datasets)
    units = value_of(facts.units)
    started = {unit.where for unit in units if unit.wanted_by} | {
        line.path for line in value_of(facts.fstab) if mounting.at_boot(line)
    }
    wrong = [
        item
        for item in value_of(facts.mounted)
        if item.fstype == "zfs"
        and item.source in left_out
        # A login mounts those of people (pam_zfs_key(8)).
        and not item.target.startswith("/home/")
        and item.target not in started
        and not _with_the_root(item, facts)
    ]
    if wrong and (scripts := _may_act_at_boot(facts)):
        raise Unproven(f"whether {', '.join(scripts)} mounts {wrong[0].source} is not seen")
    expect(
        not wrong,
        f"mounted by hand: {', '.join(item.source for item in wrong)}",
        evidence=(facts.unmounted_datasets.source, facts.mounted.source),
        fix="; ".join(f"zfs set canmount=on {quote(item.source)}" for item in wrong),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_units_that_mounts_require_exist(host: str, host_boots: HostBoots) -> None:
    """Every unit that fstab names with ``x-systemd.requires=`` exists. mount(8) ignores the option;
    a boot does not mount what lacks a required unit."""
    boot = HostView(host_boots, host)
    needed = [
        (line, option.removeprefix(REQUIRES))
        for line in boot.fstab
        for option in line.options
        if option.startswith(REQUIRES) and mounting.at_boot(line)
    ]
    if not needed:
        pytest.skip(f"no {REQUIRES} in {boot.facts.fstab.source}")
    gone = {unit.name for unit in boot.units if unit.load == "not-found"}
    wrong = [(line, name) for line, name in needed if name in gone]
    boot.expect(
        not wrong,
        "; ".join(f"{line.path} requires {name}, which does not exist" for line, name in wrong),
        lines=[line for line, _ in wrong],
        fix="write the unit's present name there, then: systemctl daemon-reload",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_kubelet_starts_without_swap(host: str, host_boots: HostBoots) -> None:
    """Where kubelet runs without swap space, fstab brings none back: kubelet does not start beside
    it, unless it is told to (``failSwapOn: false``)."""
    facts = boot_facts(host_boots, host)
    units = {unit.name: unit for unit in value_of(facts.units)}
    if KUBELET not in units or units[KUBELET].active != "active":
        pytest.skip(f"no {KUBELET} runs ({facts.units.source})")
    swaps = [
        unit for name, unit in units.items() if name.endswith(".swap") or name == "swap.target"
    ]
    lines = [it for it in value_of(facts.fstab) if mounting.is_swap(it) and mounting.at_boot(it)]
    off = any(unit.load == "masked" for unit in swaps)
    on = any(unit.active == "active" for unit in swaps if unit.name != "swap.target")
    expect(
        not lines or off or on or value_of(facts.bears_swap),
        "swap space is off now and on after a boot, and kubelet does not start beside it",
        evidence=(*cited(host, lines), facts.bears_swap.source),
        fix="write noauto into its options there, or: systemctl mask swap.target",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_name_is_the_written_one(host: str, host_boots: HostBoots) -> None:
    """A host has the name that a boot gives it (hostname(5)). Under another name a node of Proxmox
    VE has no guests, and Kubernetes takes it for a new one."""
    facts = boot_facts(host_boots, host)
    written, now = value_of(facts.written_name), value_of(facts.own_name).name
    plain = written.partition(".")[0].lower()
    if plain in ("", "localhost"):
        pytest.skip(
            f"no name of its own is written: DHCP may give one ({facts.written_name.source})"
        )
    expect(
        plain == now.partition(".")[0].lower(),
        f"it is called {now}, and {written} after a boot",
        evidence=(facts.own_name.source, facts.written_name.source),
        fix=f"if {now} is right: hostnamectl set-hostname {now}",
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_routing_is_written(host: str, host_boots: HostBoots) -> None:
    """A host that forwards packets does so after a boot: something sets ``ip_forward`` again.

    Notes: A file in /etc does, a program (containers, guests, firewalld, FRR), or a script that an
    enabled unit or daemon runs (OpenVPN, WireGuard, strongSwan, tinc, keepalived, pppd,
    dispatchers), except below /mnt and /media.
    """
    boot = HostView(host_boots, host)
    routing = boot.routing
    if routing == "off":
        boot.skip("it forwards no packets")
    boot.expect(
        routing == "written",
        "it forwards packets, and nothing makes it do so after a boot",
        fix="echo net.ipv4.ip_forward=1 >>/etc/sysctl.d/90-forward.conf",
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_nothing_serves_from_a_login(host: str, host_boots: HostBoots) -> None:
    """No server was started by hand.

    No program that a person started serves others after the login has ended, as with nohup, screen,
    tmux, PM2 or systemd-run: nothing starts it at boot.
    """
    boot = HostView(host_boots, host)
    found = boot.by_hand
    told = ", ".join(f"{item.name} at {item.address}" for item in found.left)
    # A boot may start the same program; its name alone does not tell.
    if found.left and (maybe := [*found.restarters, *_may_act_at_boot(boot.facts)]):
        raise Unproven(f"whether {', '.join(maybe)} starts {told} at boot is not seen")
    boot.expect(
        not found.left,
        f"started by hand, and by no boot: {told}",
        fix="write a unit for it with [Install] WantedBy=multi-user.target, and enable that",
    )


MADE = ("macvlan", "ipvlan", "vlan", "bond", "dummy", "wireguard")
SET_AGAIN = {
    "sysctl": "echo {0} >>/etc/sysctl.d/90-{1}.conf",
    "route": "write the route {0} into the configuration of its interface",
    "rule": "{2}",
    "selinux": "see what it would deny: ausearch -m AVC -ts boot; or write SELINUX=permissive into "
    "/etc/selinux/config",
    "nat": "{2}",
    "address": "write {0} into the configuration of its interface",
    "card": "write {0} into the network's configuration, with its addresses and routes",
}


@pytest.mark.claim(severity="warning", breaks="boot")
def test_settings_are_written(host: str, host_boots: HostBoots) -> None:
    """Kernel settings on which services depend, routes, NAT and interfaces that were set on the
    running host stand in a file, too.

    Notes: Covers ``vm.max_map_count``, ``vm.nr_hugepages``, ``ip_unprivileged_port_start``,
    addresses, static routes, NAT and opened ports of iptables, interfaces with an address (macvlan,
    VLAN, bridge, WireGuard) and the mode of SELinux. Scripts count as for ``routing_is_written``;
    /etc/sysctl.conf counts only with a link in sysctl.d. Not checked: other filter rules, modules
    and kernel settings, in all of which a healthy host differs from its files.
    """
    facts = boot_facts(host_boots, host)
    has_own_kernel(facts)
    found = value_of(facts.unwritten)
    if found and any(it.name == TRUENAS and it.active == "active" for it in value_of(facts.units)):
        pytest.skip("TrueNAS has its settings in a database, and sets them at boot")
    if any(item.kind == "card" for item in found):
        unwritten = _made_by_hand(facts)
        found = tuple(it for it in found if it.kind != "card" or it.text in unwritten)
    expect(
        not found,
        f"set by hand, and in no file: {'; '.join(item.text for item in found)}",
        evidence=facts.unwritten.source,
        fix="; ".join(
            dict.fromkeys(
                SET_AGAIN[it.kind].format(
                    it.text, it.text.partition("=")[0].rpartition(".")[2], saving_rules(facts)
                )
                for it in found
            )
        ),
    )


def _made_by_hand(facts: HostBootFacts) -> set[str]:
    """Interfaces with an address that no program makes: a bridge needs a port of hardware."""
    cards = value_of(facts.cards)
    bridges = {card.master for card in cards if not card.kind}
    units = {unit.name for unit in value_of(facts.units) if unit.wanted_by}
    written = {it.name for it in (*value_of(facts.interfaces), *value_of(facts.managed))}
    return {
        card.name
        for card in cards
        if card.up
        and card.addresses
        and (card.kind in MADE or (card.kind == "bridge" and card.name in bridges))
        and f"wg-quick@{card.name}.service" not in units
    } - written


@pytest.mark.claim(severity="critical", breaks="boot")
def test_firewall_lets_the_same_in(host: str, host_boots: HostBoots) -> None:
    """What firewalld lets in is permanent (firewall-cmd(1), ``--permanent``): all else is closed
    again after a boot."""
    boot = HostView(host_boots, host)
    opened = boot.opened
    boot.expect(
        not opened,
        f"closed after a boot: {', '.join(it.partition('--add-')[2] for it in opened)}",
        fix="; ".join(f"firewall-cmd --permanent {it}" for it in opened),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_units_of_users_start_at_boot(host: str, host_boots: HostBoots) -> None:
    """A service that runs in a user's own systemd is enabled there, and its user lingers: otherwise
    it starts at the next login, or not at all.

    Podman's containers and Docker of who does not linger have checks of their own.

    Notes: Not checked: users with a desktop, and timers of users.
    """
    boot = HostView(host_boots, host)
    found = boot.user_units
    if not found:
        boot.skip("no user has a service of their own")
    told = (it for it in found if it.quadlet or it.name == "docker.service")
    wrong = [it for it in found if not it.starts or not (it.lingers or it in {*told})]
    orders = [f"loginctl enable-linger {it.user}" for it in wrong if not it.lingers]
    orders += [
        f"write [Install] WantedBy=default.target into {it.name.removesuffix('.service')}.container"
        if it.quadlet
        else f"as user {it.user}: systemctl --user enable {it.name}"
        for it in wrong
        if not it.starts
    ]
    boot.expect(
        not wrong,
        "; ".join(
            f"{it.name} of user {it.user} is not enabled"
            if not it.starts
            else f"{it.name} is of user {it.user}, who does not linger"
            for it in wrong
        ),
        fix="; ".join(dict.fromkeys(orders)),
    )
