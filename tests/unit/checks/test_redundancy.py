"""The check of groups shown green, red once for each thing that is shared, and unproven."""

from dataclasses import replace
from typing import Any

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.site.redundancy import declared_guest_clusters
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode, K3sServer
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.predict.graph.outlook import analyse_boot_graph
from tests.support.checks.check_runner import checks_in
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import inputs, lost, seen, with_fstab, with_guest

CHECK = checks_in("test_redundancy")["group_survives_any_one_loss"]
K3S_FAILS = "Found: group k3s has a single point of failure: it needs"


def said(given: BootGraphInputs, group: str = "dns", **changes: Any) -> str:
    """What the check has against a group."""
    with pytest.raises((Found, Unproven)) as error:
        CHECK(group, graph_sites.graph(given), changes.get("inventory", given.inventory))
    return f"{type(error.value).__name__}: {error.value}"


def test_redundancy_check_passes_when_two_dns_guests_share_no_dependency() -> None:
    given = inputs(3)
    for group in ("dns", "never-down/household-dns"):
        CHECK(group, graph_sites.graph(given), given.inventory)


def test_dns_redundancy_is_not_checked_when_one_dns_server_is_outside_the_site() -> None:
    site = inputs(3).inventory
    assert site.dns is not None
    router = site.dns.servers["maas"].model_copy(update={"host": None})
    dns = site.dns.model_copy(update={"servers": {**site.dns.servers, "router": router}})
    assert "dns" in declared_guest_clusters(site)
    assert "dns" not in declared_guest_clusters(site.model_copy(update={"dns": dns}))


def test_redundancy_check_blames_the_shared_node_and_not_its_local_storage() -> None:
    told = said(with_guest(inputs(3), "dns2", node=seen("pve1", "api")))
    assert told.startswith(
        "Found: group dns has a single point of failure: it needs 1 of 2 members; without "
        "node/pve1 it loses guest/dns2, guest/maas ("
    )
    assert "store/local" not in told.partition(" (")[0]


def test_redundancy_check_blames_the_shared_nas_and_not_its_mounts() -> None:
    given = with_guest(inputs(3), "maas", scsi0="nas-vms:1/x.raw")
    told = said(with_guest(given, "dns2", scsi0="nas-vms:2/x.raw"))
    assert told.partition(" (")[0].endswith("without node/nas1 it loses guest/dns2, guest/maas")


def test_redundancy_check_fails_for_a_shared_undeclared_storage_server() -> None:
    store = ProxmoxStorageConfig(name="both", kind="nfs", shared=True, servers=("10.0.0.99",))
    stores = seen((*graph_sites.STORES, store), "api GET storage")
    given = with_guest(replace(inputs(3), stores=stores), "maas", scsi0="both:1/x.raw")
    told = said(with_guest(given, "dns2", scsi0="both:2/x.raw"))
    assert "without outside/10.0.0.99 it loses guest/dns2, guest/maas" in told


def test_redundancy_check_fails_when_one_node_holds_the_k3s_majority() -> None:
    told = said(inputs(7), "k3s")
    assert told.startswith(f"{K3S_FAILS} 2 of 3 members; without node/pve2 it loses guest/k3s1")


def test_redundancy_check_is_unproven_when_fstab_is_unreadable() -> None:
    given = with_fstab(inputs(3), pve1=lost("ssh pve1: /etc/fstab", "no route to host"))
    assert said(given).startswith("Unproven: ")
    assert "no route to host" in said(given)


def test_redundancy_check_is_unproven_when_it_is_unknown_which_node_runs_a_guest() -> None:
    told = said(with_guest(inputs(3), "dns2", node=lost("api GET cluster/resources", "403 no")))
    assert told == (
        "Unproven: start/dns2: could not read which node starts it (403 no) (api GET "
        "cluster/resources)"
    )


def test_redundancy_check_is_unproven_when_the_redundant_guests_do_not_autostart() -> None:
    given = with_guest(inputs(3), "maas", onboot=seen(False, "api"))
    given = with_guest(given, "dns2", onboot=seen(False, "api"))
    assert said(given) == (
        "Unproven: too few of the redundant guests dns2, maas would start at all, even "
        "without a failure"
    )


def test_redundancy_check_is_unproven_for_a_k3s_server_declared_only_by_ip() -> None:
    given = inputs(7)
    assert given.inventory.k3s is not None
    k3s = given.inventory.k3s.model_copy(update={"servers": ("10.0.0.9:6443", "k3s1")})
    told = said(given, "k3s", inventory=given.inventory.model_copy(update={"k3s": k3s}))
    assert told == (
        "Unproven: cannot tell where member 10.0.0.9:6443 of group k3s runs; list the guest "
        "that it runs on in the "
        "inventory instead"
    )


def with_etcd_on(*members: str, readable: bool = True) -> BootGraphInputs:
    """Three servers of k3s, two of them on pve2."""
    given = inputs(7)
    assert given.inventory.k3s is not None
    names, unknown = given.inventory.k3s.servers, lost("api", "401 Unauthorized")
    roles = {name: ("control-plane", *["etcd"] * (name in members)) for name in names}
    nodes = tuple(
        K3sNode(name=it, ready=True, why="", addresses=(), roles=roles[it]) for it in names
    )
    server = K3sServer(address="192.0.2.1", failing=unknown, carried=unknown, verified=unknown)
    k3s = K3sFacts(
        version=unknown,
        nodes=seen(nodes, "api") if readable else unknown,
        servers=dict.fromkeys(names, server),
    )
    return replace(given, facts=given.facts.model_copy(update={"k3s": k3s}))


def test_k3s_with_an_external_database_counts_as_available_with_only_one_server() -> None:
    given = with_etcd_on()
    CHECK("k3s", graph_sites.graph(given), given.inventory)
    pairs = analyse_boot_graph(graph_sites.graph(given), given.inventory).pairs
    assert [it.needed for it in pairs if it.name == "k3s"] == [1]


def test_k3s_majority_counts_only_etcd_members() -> None:
    assert said(with_etcd_on("k3s1", "k3s2", "k3s3"), "k3s").startswith(f"{K3S_FAILS} 2 of 3")
    assert said(with_etcd_on("k3s1"), "k3s").startswith(f"{K3S_FAILS} 1 of 1")


def test_k3s_redundancy_is_unproven_when_the_datastore_is_unknown() -> None:
    assert said(with_etcd_on(readable=False), "k3s").startswith("Unproven: ")
