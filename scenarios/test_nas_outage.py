"""A NAS becomes unavailable: do its clients and their containers recover by themselves?

During the outage a hard mount hangs and a soft one fails; both are acceptable. The outage outlasts
the clients' timeouts and a reboot of the NAS, as far as the consent allows.
"""

import pytest

from blackstart import (
    Drill,
    block_ports_on_nas,
    default_invariants,
    has_booted,
    reboot,
    stop_nas_file_server,
    unexport_nas_shares,
)


def boots_without_it(drill: Drill, client: str) -> None:
    """Assert that a client finishes booting within its budget although the NAS is down."""
    budget_s = drill.inventory.nodes[client].boot_budget
    drill.hold_until(lambda: has_booted(drill.site, client), budget_s)
    assert has_booted(drill.site, client), (
        f"{client} did not finish booting within {budget_s:.0f} s while the NAS was down"
    )


@pytest.mark.drill(fault="nas-stop", serving="nas", budget="8m", duration="auto")
def test_nas_stops(drill: Drill, target_host: str) -> None:
    """The file servers are stopped and started; their clients then recover by themselves."""
    with drill.fault(stop_nas_file_server(target_host)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="nas-block", serving="nas", budget="8m", duration="auto")
def test_nas_is_cut_off(drill: Drill, target_host: str) -> None:
    """Packets to the file servers are dropped, as by a broken switch; their clients recover."""
    with drill.fault(block_ports_on_nas(target_host)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="nas-stale", serving="nfs", budget="8m", duration="auto")
def test_nas_handles_go_stale(drill: Drill, target_host: str) -> None:
    """The NFS exports are removed and restored; stale handles become valid again by themselves."""
    with drill.fault(unexport_nas_shares(target_host)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="nas-block", serving="nfs", budget="12m")
def test_nas_is_away_while_a_client_boots(drill: Drill, target_host: str) -> None:
    """A client that reboots while the NAS is down finishes booting, and mounts the NAS later."""
    inventory = drill.inventory
    clients = [
        mount.host
        for mount in inventory.mounts.values()
        if (mount.server, mount.protocol) == (target_host, "nfs")
        and mount.host in inventory.nodes
        and mount.host != target_host
        and target_host not in inventory.guests_of(mount.host)
    ]
    if not clients:
        pytest.skip(f"no other node has a declared NFS mount from {target_host}")
    booting = next((it for it in clients if "reboot" in inventory.may_break(it)), clients[0])
    with drill.fault(block_ports_on_nas(target_host), reboot(booting)):
        drill.recovers(*default_invariants(drill.inventory))
        boots_without_it(drill, booting)
