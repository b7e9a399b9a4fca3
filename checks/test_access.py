"""Could the host and its services still be reached after a reboot?

Reads ``sshd -T``, the login's key files, the live firewall rules, and the files of nftables, ufw
and iptables that a boot loads.
"""

from __future__ import annotations

import pytest

from blackstart.checking import HostBoots, HostView
from blackstart.errors import Unproven
from blackstart.model.cause import only_root
from blackstart.model.host_services import NEEDS_ROOT

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="boot")
def test_ssh_login_survives_a_reboot(host: str, host_boots: HostBoots) -> None:
    """sshd's configuration on disk accepts the login through which the host was read.

    Notes: Evaluates ``sshd -T`` for the login's user and source address, ``Match`` blocks included:
    listen addresses and ports, ``PermitRootLogin``, allowed and denied users and groups,
    authentication methods, and the key files with their permissions. Not checked: other users'
    logins, key algorithms, and the ports of a socket unit.
    """
    boot = HostView(host_boots, host)
    login = boot.ssh_login
    if login.state == "absent":
        boot.skip("the host was not read through an sshd that systemd starts")
    if login.state == "invalid":
        boot.skip("sshd rejects its configuration, which services_accept_their_settings reports")
    if login.state == "unprivileged":
        raise Unproven(f"sshd -T {NEEDS_ROOT}", because=only_root(host))
    boot.expect(
        not login.obstacles,
        f"after a reboot, ssh would refuse {login.user} from {login.source}: "
        + "; ".join(it.problem for it in login.obstacles),
        fix="in /etc/ssh/sshd_config or sshd_config.d, correct "
        f"{', '.join(it.setting for it in login.obstacles)}; if the change is intended, "
        "reload sshd and test the new login while this one is still open",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_saved_firewall_accepts_the_same_connections(host: str, host_boots: HostBoots) -> None:
    """The firewall rules that a boot loads accept every connection that the live rules accept: this
    ssh login, each listening port, and what the host forwards to its uplink.

    Notes: Covers nftables, ufw and saved iptables rules; forwarding only with nftables. A file of
    nftables is loaded into an empty network namespace. Only a certain difference counts: a rule
    that is not understood may match or not. If a script adds rules too, the result is unproven.
    """
    boot = HostView(host_boots, host)
    firewalls = boot.firewalls
    if not firewalls:
        boot.skip("a boot loads no file of firewall rules")
    wrong = [it for it in firewalls if it.blocked and not it.scripts]
    boot.expect(
        not wrong,
        "; ".join(
            f"after a reboot, the firewall rules of {it.file} would block {', '.join(it.blocked)}"
            for it in wrong
        ),
        fix=f"allow that in {', '.join(it.file for it in wrong)}; if the change is intended, load "
        "the file now, from a console or with a second login open",
    )
    doubts = [
        f"{it.file} was not compared with the live firewall: {it.unchecked}"
        if it.unchecked
        else f"{it.file} would block {', '.join(it.blocked)}, unless {', '.join(it.scripts)} "
        "allows that at boot"
        for it in firewalls
        if it.unchecked or it.blocked
    ]
    if doubts:
        unprivileged = all(it.unchecked == NEEDS_ROOT for it in firewalls)
        raise Unproven("; ".join(doubts), because=only_root(host) if unprivileged else None)
