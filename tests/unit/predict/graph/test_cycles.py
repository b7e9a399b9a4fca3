"""What waits for itself is found, with the lines that make it so; and what breaks it."""

from dataclasses import replace

import pytest

from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.precondition_facts import HaManagedGuest, HaManagerState
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.predict.graph.cycles import (
    BootDependencyCycle,
    find_boot_dependency_cycles,
    parts_that_never_start,
)
from blackstart.predict.graph.outlook import analyse_boot_graph
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import (
    NAS_NAME,
    by_name,
    fstab,
    inputs,
    lost,
    seen,
    with_fstab,
    with_guest,
)


def found(given: BootGraphInputs) -> tuple[BootDependencyCycle, ...]:
    return find_boot_dependency_cycles(graph_sites.graph(given))


def only_its_own(given: BootGraphInputs) -> BootGraphInputs:
    """pve1 asks one resolver, which is its own guest."""
    names = replace(given.names["pve1"], resolvers=seen(("10.0.0.50",), "ssh pve1: resolv.conf"))
    return replace(given, names={**given.names, "pve1": names})


INCIDENT = only_its_own(by_name(inputs(3), "pve1"))


def test_boot_deadlock_is_found_when_only_a_guest_of_the_host_resolves_its_nas_name() -> None:
    (cycle,) = found(INCIDENT)
    assert cycle.deadlock
    assert cycle.parts == (
        *("mount/pve1-vms", "boot/pve1", "start/maas", "guest/maas", "dns/maas"),
        f"name/{NAS_NAME} for pve1",
    )
    assert cycle.evidence == (
        f"pve1:/etc/fstab:7: {NAS_NAME}:/export/vms /mnt/nas/vms nfs defaults,_netdev",
        "inventory: dns.servers.maas.guest maas; api GET cluster/resources: maas is on pve1",
    )
    assert cycle.fix == (
        f"in pve1:/etc/fstab:7, replace the name {NAS_NAME} with its IP address, and add nofail"
    )


def test_boot_deadlock_blocks_all_guests_of_the_affected_host_but_not_the_other_host() -> None:
    graph = graph_sites.graph(INCIDENT)
    assert {"guest/maas", "guest/docker1", "compose/web", "dhcp/maas"} <= parts_that_never_start(
        graph
    )
    assert {"guest/dns2", "dns/dns2", "mount/pve2-vms"} <= graph.starting()


BROKEN_BY = {
    "nofail": with_fstab(INCIDENT, pve1=fstab("_netdev,nofail", NAS_NAME)),
    "an address": with_fstab(INCIDENT, pve1=fstab("_netdev")),
    "the host's own table": replace(
        INCIDENT,
        names={
            **INCIDENT.names,
            "pve1": replace(INCIDENT.names["pve1"], table=seen({NAS_NAME: "/etc/hosts:2"})),
        },
    ),
    "a second resolver elsewhere": by_name(inputs(3), "pve1"),
    "the guest being elsewhere": with_guest(INCIDENT, "maas", node=seen("pve2", "api")),
}


@pytest.mark.parametrize("name", BROKEN_BY)
def test_nfs_boot_deadlock_disappears_with_nofail_an_ip_or_an_independent_resolver(
    name: str,
) -> None:
    assert found(BROKEN_BY[name]) == ()
    assert "guest/maas" in graph_sites.graph(BROKEN_BY[name]).starting()


def test_two_boot_deadlocks_are_found_when_two_hosts_need_each_others_dns_guest() -> None:
    both = found(by_name(inputs(3), "pve1", "pve2"))
    assert [cycle.parts[0] for cycle in both] == ["mount/pve1-vms", "mount/pve2-vms"]


def test_two_deadlocking_fstab_entries_are_reported_as_two_separate_cycles() -> None:
    more = (f"{NAS_NAME}:/export/iso", "/mnt/iso", "nfs", "_netdev")
    given = with_fstab(INCIDENT, pve1=fstab("_netdev", NAS_NAME, more))
    assert [cycle.evidence[0].split()[0] for cycle in found(given)] == [
        "pve1:/etc/fstab:7:",
        "pve1:/etc/fstab:8:",
    ]


def test_boot_deadlock_is_found_when_a_host_requires_an_nfs_mount_from_its_own_guest() -> None:
    (cycle,) = found(with_fstab(inputs(3), pve1=fstab("_netdev", "10.0.0.50")))
    assert cycle.parts == ("mount/pve1-vms", "boot/pve1", "start/maas", "guest/maas")
    assert cycle.evidence[0].startswith("pve1:/etc/fstab:7: 10.0.0.50:/export/vms")
    assert "nofail" in cycle.fix


def on_a_store_by_name(name: str, **changes: str) -> BootGraphInputs:
    store = ProxmoxStorageConfig(name="nfs", kind="nfs", path="/mnt/pve/nfs", servers=(NAS_NAME,))
    given = only_its_own(with_guest(inputs(7), name, scsi0="nfs:1/disk.raw", **changes))
    return replace(given, stores=seen((store, *graph_sites.STORES), "api GET storage"))


def test_boot_deadlock_is_found_when_the_dns_guest_disk_is_on_nfs_mounted_by_name() -> None:
    (cycle,) = found(on_a_store_by_name("maas"))
    assert cycle.deadlock
    assert set(cycle.parts) >= {"store/nfs on pve1", "start/maas", "guest/maas", "dns/maas"}
    assert cycle.fix == (
        f"define store/nfs on pve1 with the IP address of {NAS_NAME} instead of its name"
    )


def test_guest_ordered_before_the_dns_guest_that_its_storage_needs_never_starts() -> None:
    given = on_a_store_by_name("docker1", startup="order=0")
    (cycle,) = found(given)
    assert not cycle.deadlock
    assert cycle.parts[:2] == ("start/docker1", "start/maas")
    assert parts_that_never_start(graph_sites.graph(given)) == {
        "start/docker1",
        "guest/docker1",
        "compose/web",
    }
    assert found(on_a_store_by_name("docker1")) == (), "in its turn, all is well"


def test_guest_with_onboot_off_fails_the_boot_analysis_but_does_not_block_later_guests() -> None:
    given = with_guest(inputs(3), "maas", onboot=seen(False, "api GET config"))
    graph = graph_sites.graph(given)
    assert graph.by_id["start/maas"].never == "onboot is 0, so its node does not start it"
    assert "start/docker1" in graph.starting()
    assert analyse_boot_graph(graph, given.inventory).verdict is Verdict.FAIL


def test_ha_managed_guest_starts_in_the_boot_graph_even_with_onboot_off() -> None:
    managed = (HaManagedGuest(sid="vm:100", node="pve1", state="started"),)
    whole = HaManagerState(managed=managed, maintenance=(), disarmed=False)
    off = with_guest(inputs(3), "maas", onboot=seen(False, "api GET config"))
    assert "guest/maas" in graph_sites.graph(replace(off, high_availability=seen(whole))).starting()
    unread = graph_sites.graph(replace(off, high_availability=lost("api GET ha")))
    assert "guest/maas" in unread.starting()
    assert {gap.part for gap in unread.unknown} == {it for it in unread.by_id if "start/" in it}


def test_start_order_of_an_ha_managed_guest_does_not_create_a_boot_cycle() -> None:
    """The local resource manager starts them once their node has started all the others."""
    given = on_a_store_by_name("docker1", startup="order=0")
    assert len(found(given)) == 1
    for managed in ("vm:102", "vm:100"):
        item = HaManagedGuest(sid=managed, node="pve1", state="started")
        whole = HaManagerState(managed=(item,), maintenance=(), disarmed=False)
        assert found(replace(given, high_availability=seen(whole))) == ()


@pytest.mark.parametrize("changes", [{"requested": "stopped"}, {"state": "error"}])
def test_guest_with_ha_state_stopped_or_error_never_starts_in_the_boot_graph(
    changes: dict[str, str],
) -> None:
    item = HaManagedGuest.model_validate(
        {"sid": "vm:100", "node": "pve1", "state": "started", **changes}
    )
    whole = HaManagerState(managed=(item,), maintenance=(), disarmed=False)
    graph = graph_sites.graph(replace(inputs(3), high_availability=seen(whole)))
    assert (
        graph.by_id["start/maas"].never
        == f"its high availability state is {next(iter(changes.values()))}"
    )


@pytest.mark.parametrize(
    ("given", "verdict"),
    [
        (inputs(3), Verdict.PASS),
        (INCIDENT, Verdict.FAIL),
        (with_fstab(inputs(3), pve1=None), Verdict.UNPROVEN),
        (with_fstab(INCIDENT, pve2=None), Verdict.FAIL),
        (replace(inputs(3), stores=lost()), Verdict.UNPROVEN),
    ],
)
def test_boot_analysis_passes_if_healthy_fails_on_deadlock_and_is_unproven_without_fstab(
    given: BootGraphInputs, verdict: Verdict
) -> None:
    assert analyse_boot_graph(graph_sites.graph(given), given.inventory).verdict is verdict
