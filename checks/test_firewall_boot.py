"""Check that the saved firewall loads at boot, and then admits the ssh login in use.

Replays the ``nft``, ``iptables`` and ``ipset`` commands of the units that start at boot, in an
empty network namespace. The host's own rules do not change, and no script is executed.
"""

import pytest

from blackstart.checking import BootFactsByHost, HostBootView

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="boot")
def test_firewall_loads_and_admits_ssh(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The saved firewall loads at boot, and admits blackstart's ssh login and its replies.

    A file is rejected as a whole if it needs an interface or an IP set that appears only later, as
    ``iif wg0`` does. The host then runs without those rules.

    Notes: Covers nftables, netfilter-persistent, the iptables and ipset services, their drop-ins,
    and custom units that call these tools directly. Not checked: scripts, template units, the files
    of ufw and firewalld, iptables' other tables than ``filter`` for the login, and IPv6 neighbour
    discovery.
    """
    boot = HostBootView(host_boot_facts, host)
    # services_accept_their_settings reports the files that do not load even now.
    active = {unit.name for unit in boot.facts.units.value or () if unit.active == "active"}
    reported = active & {*(boot.facts.config_errors.value or ())}
    problems = [
        problem
        for problem in boot.firewall_boot_problems
        if not problem.doubt and not (problem.kind == "load" and problem.unit in reported)
    ]
    boot.expect(
        not problems,
        "; ".join(problem.problem for problem in problems),
        fix="; ".join(problem.advice for problem in problems),
        items=(problem.unit for problem in problems),
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_firewall_boot_is_predictable(host: str, host_boot_facts: BootFactsByHost) -> None:
    """The saved firewall needs no script or lucky timing to load and to admit the ssh login.

    Notes: Reports what ``firewall_loads_and_admits_ssh`` has found but cannot be certain of.
    """
    boot = HostBootView(host_boot_facts, host)
    problems = [problem for problem in boot.firewall_boot_problems if problem.doubt]
    boot.expect(
        not problems,
        "; ".join(f"{problem.problem} (uncertain: {problem.doubt})" for problem in problems),
        fix="; ".join(f"unless a reboot proves it harmless, {item.advice}" for item in problems),
        items=(problem.unit for problem in problems),
    )
