"""Check that running services rely on nothing that the next boot resets.

Reads the permissions and times of sockets, devices and directories in /run, the groups and open
files of services, the mounts and addresses of containers, udev's database, ``ss -ltnp``, crontabs
and boot scripts.
"""

from collections.abc import Mapping

import pytest

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.facts import HostState
from blackstart.helpers.boot import (
    expect_no_lost_changes,
    expect_no_lost_settings,
    expect_no_manual_servers,
    state_of,
)
from blackstart.helpers.docker import find_dynamic_address_uses
from blackstart.observe.hoststate.diagnosing.container_addresses import RESERVE_ADDRESSES

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="boot")
def test_services_rely_on_no_unsaved_change(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No service or container relies on a permission, directory, group or path that a boot resets.

    A common example is ``chmod 666`` on Docker's socket or on a USB stick's serial port.

    Notes: Covers the permissions of sockets and devices, links in /dev, directories in /run that
    hold a service's socket or PID file, groups that a service's user has left, open files that its
    user may no longer write, and bind mounts and devices of containers that are gone from the host.
    A change passes if the last boot made it, or if a boot script repeats it. Not checked: rootless
    containers' permissions, and programs that do not run at the moment.
    """
    expect_no_lost_changes(host, host_boot_facts, host_states, certain=True)


@pytest.mark.claim(severity="warning", breaks="boot")
def test_services_rely_on_no_doubtful_change(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No service or container relies on a change that a boot may reset.

    These are the cases of ``services_rely_on_no_unsaved_change`` in which a program may repeat the
    change itself, or may not need it.
    """
    expect_no_lost_changes(host, host_boot_facts, host_states, certain=False)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_settings_in_use_survive_a_reboot(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """The next boot keeps the network, mount, kernel and Docker settings that are in use.

    An edit that was never applied takes effect at the next boot, and a setting that was made by
    hand is lost.

    Notes: Compares the edited files of ifupdown, systemd-networkd, NetworkManager and wg-quick,
    sysctl.d, fstab and Docker's daemon.json with the running system. A route, NAT rule, sysctl or
    line of /etc/hosts that is not saved counts if a service, mount or VPN is seen to use it. Not
    checked: interfaces without a static IPv4 address, and the settings of other services.
    """
    expect_no_lost_settings(host, host_boot_facts, host_states, certain=True)


@pytest.mark.claim(severity="warning", breaks="boot")
def test_saved_settings_are_in_effect(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """The next boot applies no untested network, kernel or Docker setting.

    These are the cases of ``settings_in_use_survive_a_reboot`` in which the new value may be
    harmless, such as another name server or MTU.
    """
    expect_no_lost_settings(host, host_boot_facts, host_states, certain=False)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_nothing_serves_from_a_login(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No server was started by hand, unless a working ``@reboot`` job starts it too.

    A server that was left running with nohup, screen, tmux, PM2 or systemd-run is not started at
    boot.

    Notes: A job is resolved as cron would run it: in its user's home, with cron's PATH or that of
    the crontab, and through ``cd``, ``&&`` and shell scripts. If another job or a unit might start
    the server, the result is unproven without blocking. Not checked: UDP and loopback servers.
    """
    expect_no_manual_servers(host, host_boot_facts, host_states)


@pytest.mark.claim(severity="critical", breaks="boot")
def test_containers_are_not_reached_by_dynamic_addresses(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No container, proxy or NAT rule names an address that Docker or Podman has chosen.

    Containers get their addresses in the order in which they start, which differs between boots.

    Notes: Covers containers' environments and commands, and the upstreams in the configuration of
    web servers. The only container on a network keeps the first address. If a program such as
    docker-gen may rewrite the address, the result is unproven without blocking.
    """
    try:
        state = state_of(host, boot_facts(host_boot_facts, host), host_states)
        value_of(state.engines)
    except Unproven as error:
        raise Unproven(error.problem, because=error.because, blocks=False) from None
    uses = find_dynamic_address_uses(state)
    certain = [use for use in uses if not use.doubt]
    problem = "; ".join(
        f"{use.user} reaches container {use.container} at {use.address}, which is not fixed and "
        f"can change at a boot{f', unless {use.doubt}' if use.doubt else ''}"
        for use in certain or uses
    )
    fix = "; ".join(
        f"give {name} a fixed address, or reach it by its name or by a published port"
        for name in dict.fromkeys(use.container for use in certain or uses)
    )
    items = (use.item for use in certain)
    expect(not certain, problem, evidence=state.engines.source, fix=fix, items=items)
    if uses:
        raise Unproven(problem, fix=fix, blocks=False)


@pytest.mark.claim(severity="warning", breaks="boot")
def test_fixed_container_addresses_stay_free(
    host: str, host_boot_facts: BootFactsByHost, host_states: Mapping[str, HostState]
) -> None:
    """No container's fixed address is one that Docker may give to another container first.

    At boot, Docker starts all containers at once, and ignores ``depends_on``. Those without a fixed
    address take the lowest ones of their network's range.
    """
    state = state_of(host, boot_facts(host_boot_facts, host), host_states)
    exposed = [item for item in value_of(state.engines).values() if item.contested_addresses]
    expect(
        not exposed,
        "; ".join(
            f"container {item.name} does not start if another one takes its fixed address "
            f"{', '.join(item.contested_addresses)} first"
            for item in exposed
        ),
        evidence=f"ssh {host}: docker network inspect",
        fix=RESERVE_ADDRESSES,
        items=(item.name for item in exposed),
    )
