"""Check that the host and its services are still reachable after a reboot.

Reads ``sshd -T``, the login's key files, the live firewall rules and WireGuard peers, and the
nftables, ufw, iptables and WireGuard files that are loaded at boot.
"""

import pytest

from blackstart.checking import BootFactsByHost, HostBootView, Unproven
from blackstart.helpers.boot import config_files_changed_since_start
from blackstart.helpers.findings import (
    NEEDS_ROOT_REASON,
    edit_file_command,
    join_fixes,
    needs_root_cause,
)
from blackstart.helpers.network import (
    describe_firewall_rule,
    describe_unsaved_wireguard_peer,
    save_firewall_rules_fixes,
    save_wireguard_peer_fix,
)

pytestmark = pytest.mark.check

ALLOW_TRAFFIC = (
    "allow that traffic; if the change is intended, load the file from a console, and then restart "
    "Docker and libvirt, because loading it can delete their rules"
)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_ssh_login_survives_a_reboot(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The sshd configuration on disk still accepts the login that blackstart uses.

    Notes: Evaluates ``sshd -T`` for the login's user and source address, including ``Match``
    blocks: listen addresses and ports, ``PermitRootLogin``, allowed and denied users and groups,
    authentication methods, and the key files and their permissions. On the host itself, the
    recent logins in its journal are evaluated instead. Not checked: other users' logins, key
    algorithms, and the ports of a socket unit.
    """
    boot = HostBootView(host_boot_facts, host)
    login = boot.ssh_login_after_reboot
    if login.state == "absent":
        boot.skip("no login has gone through an sshd that systemd starts")
    if login.state == "invalid":
        boot.skip("the sshd configuration is invalid; see services_accept_their_settings")
    if login.state == "unprivileged":
        raise Unproven(f"sshd -T {NEEDS_ROOT_REASON}", because=needs_root_cause(host))
    changed = (
        it
        for unit in ("ssh.service", "sshd.service")
        for it in config_files_changed_since_start(boot.facts, unit)
    )
    note = (
        f"correct {', '.join(it.setting for it in login.obstacles)}; if the change is intended, "
        "reload sshd and test the new login while a session is still open"
    )
    files = [it for it in changed if "sshd_config" in it] or ["/etc/ssh/sshd_config"]
    boot.expect(
        not login.obstacles,
        f"after a reboot, ssh would refuse {login.user} from {login.source}: "
        + "; ".join(it.problem for it in login.obstacles),
        fix=join_fixes(edit_file_command(it, note) for it in files),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_saved_firewall_accepts_the_same_connections(
    host: str, host_boot_facts: BootFactsByHost
) -> None:
    """The firewall rules loaded at boot accept every connection that the live rules accept.

    This covers blackstart's own ssh login, each listening port, each port that a container
    publishes, and traffic that the host forwards to its uplink.

    Notes: Supports nftables, ufw and saved iptables rules; forwarding is checked only with
    nftables. An nftables file is loaded into an empty network namespace. Only definite differences
    are reported, because a rule that cannot be interpreted may or may not match. If a script also
    adds rules, the result is unproven.
    """
    boot = HostBootView(host_boot_facts, host)
    firewalls = boot.saved_firewalls
    if not firewalls:
        boot.skip("no file of firewall rules is loaded at boot")
    wrong = [it for it in firewalls if it.blocked and not it.scripts]
    boot.expect(
        not wrong,
        "; ".join(
            f"after a reboot, the firewall rules in {it.file} would block {', '.join(it.blocked)}"
            for it in wrong
        ),
        fix=join_fixes(edit_file_command(it.file, ALLOW_TRAFFIC) for it in wrong),
    )
    doubts = [
        f"{it.file} was not compared with the live firewall: {it.unchecked}"
        if it.unchecked
        else f"{it.file} would block {', '.join(it.blocked)}, unless {', '.join(it.scripts)} "
        "allows that traffic at boot"
        for it in firewalls
        if it.unchecked or it.blocked
    ]
    if doubts:
        unprivileged = all(it.unchecked == NEEDS_ROOT_REASON for it in firewalls)
        raise Unproven("; ".join(doubts), because=needs_root_cause(host) if unprivileged else None)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_blocked_ports_stay_blocked(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No listening port is blocked only by a firewall rule that is not saved.

    Notes: Applies to tables that are loaded from a file at boot. Rules of boot scripts and known
    programs are exempt, and so are bans of single addresses. If the table has no file, or another
    script may add the rule, ``settings_are_written`` warns instead.
    """
    boot = HostBootView(host_boot_facts, host)
    if not boot.saved_firewalls:
        boot.skip("no file of firewall rules is loaded at boot")
    rules = [it for it in boot.unsaved_firewall_rules if it.exposes_a_port]
    ports = dict.fromkeys(port for it in rules for port in it.opens)
    boot.expect(
        not rules,
        f"after a reboot, the firewall would no longer block {', '.join(ports)}: "
        + "; ".join(f"{describe_firewall_rule(it)} is not in {it.file}" for it in rules),
        fix=join_fixes(save_firewall_rules_fixes(rules, boot.facts)),
    )
    if unchecked := next((it for it in boot.saved_firewalls if it.unchecked), None):
        raise Unproven(
            f"{unchecked.file} was not compared with the live firewall: {unchecked.unchecked}"
        )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_wireguard_peers_are_saved(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Every WireGuard peer is in its interface's configuration, with all its allowed addresses.

    A peer that was added with ``wg set`` can no longer connect after a reboot.

    Notes: Reads the files of wg-quick, systemd-networkd and NetworkManager, without their private
    keys. Exempt are interfaces without such a file or with ``SaveConfig``, and peers that a boot
    script or a known management daemon adds. If another script may add the peer,
    ``settings_are_written`` warns instead. Not checked: hosts without wg(8).
    """
    boot = HostBootView(host_boot_facts, host)
    peers = [it for it in boot.unsaved_wireguard_peers if not it.doubt]
    boot.expect(
        not peers,
        "; ".join(
            f"{describe_unsaved_wireguard_peer(it)} is not in {it.file}, so a reboot removes it"
            for it in peers
        ),
        fix=join_fixes(map(save_wireguard_peer_fix, peers)),
    )
