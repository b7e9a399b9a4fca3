"""The boot graph of sites, link by link: each says what waits for what, and how that is known."""

from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.model.hosts.boot import EtcHostsLine, HostBootFacts
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.outages.boot_graph import BootDependency, BootDependencyKind, BootGraph
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import unknown_record
from blackstart.predict.graph.builder import HostNameResolution, boot_inputs
from blackstart.reports.boot_graph.labels import title
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import (
    by_name,
    fstab,
    inputs,
    lost,
    seen,
    unreadable,
    with_fstab,
    with_guest,
)

GOLDEN = Path(__file__).parent / "golden"


def link(graph: BootGraph, before: str, after: str) -> BootDependency:
    (found,) = (item for item in graph.links if (item.before, item.after) == (before, after))
    return found


def linked(graph: BootGraph, before: str, after: str) -> bool:
    return any((item.before, item.after) == (before, after) for item in graph.links)


def written(graph: BootGraph) -> str:
    """A graph as its golden file has it: a line a link, then what could not be seen."""
    lines = []
    for item in graph.links:
        kind = f"{item.kind} +{item.delay_s:.0f}s" if item.delay_s else item.kind
        said = " | ".join((item.why, *item.evidence))
        lines.append(f"{item.before} -> {item.after} [{kind}] {said}")
    return "\n".join([*lines, *(f"unknown {gap}" for gap in graph.unknown), ""])


SITES = {
    "three-guests": inputs(3),
    "by-name": by_name(inputs(3), "pve1", "pve2"),
    "on-the-nas": with_guest(inputs(7), "docker1", scsi0="nas-vms:102/vm-102-disk-0.qcow2,size=8G"),
    "nothing-read": replace(
        with_fstab(unreadable(inputs(3), "maas"), pve1=None, pve2=lost("ssh pve2: /etc/fstab")),
        stores=lost("api GET storage", "403"),
        names={},
    ),
}


@pytest.mark.parametrize("name", SITES)
def test_boot_dependency_graph_of_sample_sites_matches_the_golden_files(name: str) -> None:
    golden = GOLDEN / f"{name}.txt"
    assert golden.exists(), f"write {golden} by hand, after reading what it should say"
    assert written(graph_sites.graph(SITES[name])) == golden.read_text()


def test_every_edge_of_the_boot_dependency_graph_cites_its_source() -> None:
    for given in SITES.values():
        assert all(item.evidence and all(item.evidence) for item in graph_sites.graph(given).links)


@pytest.mark.parametrize(
    ("options", "kind"),
    [
        ("defaults,_netdev", BootDependencyKind.NEEDS),
        ("defaults,_netdev,nofail", BootDependencyKind.WANTS),
        ("defaults,bg", BootDependencyKind.WANTS),
        ("defaults,x-systemd.automount", BootDependencyKind.WANTS),
    ],
)
def test_node_boot_requires_an_nfs_mount_unless_it_has_nofail_bg_or_automount(
    options: str, kind: BootDependencyKind
) -> None:
    graph = graph_sites.graph(with_fstab(inputs(), pve1=fstab(options)))
    found = link(graph, "mount/pve1-vms", "boot/pve1")
    assert found.kind is kind
    assert found.evidence == (
        f"pve1:/etc/fstab:7: 10.0.0.20:/export/vms /mnt/nas/vms nfs {options}",
    )


def test_boot_of_a_host_that_is_not_a_hypervisor_also_depends_on_its_nfs_mounts() -> None:
    given = with_fstab(inputs(), nas1=fstab("defaults,_netdev", "10.0.0.11"))
    plain = given.inventory.nodes["nas1"].model_copy(update={"role": "host"})
    inventory = given.inventory.model_copy(
        update={"nodes": {**given.inventory.nodes, "nas1": plain}}
    )
    graph = graph_sites.graph(replace(given, inventory=inventory))
    assert title(graph.by_id["boot/nas1"]) == "nas1 has booted"
    assert title(graph.by_id["boot/pve1"]) == "pve1 starts guests"
    assert link(graph, "mount/nas1:/mnt/nas/vms", "boot/nas1").kind is BootDependencyKind.NEEDS


def test_noauto_mount_does_not_block_boot_and_is_listed_as_unknown_in_the_boot_graph() -> None:
    graph = graph_sites.graph(with_fstab(inputs(), pve1=fstab("noauto")))
    assert not linked(graph, "mount/pve1-vms", "boot/pve1")
    assert [gap.part for gap in graph.unknown] == ["mount/pve1-vms"]


def test_bind_or_nested_mount_depends_on_the_mount_beneath_it() -> None:
    bind = ("/mnt/nas/vms/x", "/srv/x", "none", "bind")
    below = ("10.0.0.20:/export/more", "/mnt/nas/vms/more", "nfs", "nofail")
    given = with_fstab(inputs(), pve1=fstab("nofail", "10.0.0.20", bind, below))
    graph = graph_sites.graph(with_guest(given, "maas", mp0="/srv/x,mp=/x"))
    assert linked(graph, "mount/pve1-vms", "mount/pve1:/srv/x")
    assert linked(graph, "mount/pve1-vms", "mount/pve1:/mnt/nas/vms/more")
    assert linked(graph, "mount/pve1:/srv/x", "start/maas")


def test_mount_by_a_hostname_listed_in_etc_hosts_does_not_depend_on_dns() -> None:
    given = by_name(inputs(), "pve1")
    table = HostNameResolution(
        table=seen({"nas1.lab.test": "/etc/hosts:3"}), resolvers=seen(("10.0.0.50",))
    )
    graph = graph_sites.graph(replace(given, names={**given.names, "pve1": table}))
    assert not [part for part in graph.by_id if part.startswith("name/")]
    assert linked(graph, "node/nas1", "mount/pve1-vms")


@pytest.mark.parametrize("server", ["nas1.lab.test", "nas1", "NAS1"])
def test_short_or_uppercase_nfs_server_name_is_resolved_within_the_site_domain(server: str) -> None:
    graph = graph_sites.graph(with_fstab(inputs(), pve1=fstab("_netdev", server)))
    assert linked(graph, "name/nas1.lab.test for pve1", "mount/pve1-vms")
    assert linked(graph, "dns/maas", "name/nas1.lab.test for pve1")
    assert linked(graph, "node/nas1", "mount/pve1-vms")


def test_hostname_lookup_does_not_depend_on_a_dns_server_that_lacks_the_record() -> None:
    given = by_name(inputs(), "pve1")
    names = {**given.facts.dns_answers, "maas/nas1.lab.test": seen((), "dns maas")}
    facts = given.facts.model_copy(update={"dns_answers": names})
    graph = graph_sites.graph(replace(given, facts=facts))
    assert not linked(graph, "dns/maas", "name/nas1.lab.test for pve1")
    assert linked(graph, "dns/dns2", "name/nas1.lab.test for pve1")
    assert "name/nas1.lab.test for pve1" not in {gap.part for gap in graph.unknown}


@pytest.mark.parametrize("resolvers", [seen(("127.0.0.53",)), seen(()), lost(), None])
def test_boot_graph_assumes_the_declared_dns_servers_when_host_resolvers_are_unknown(
    resolvers: object,
) -> None:
    given = by_name(inputs(), "pve1")
    names = dict(given.names)
    if resolvers is None:
        del names["pve1"]
    else:
        names["pve1"] = replace(names["pve1"], resolvers=resolvers)  # type: ignore[arg-type]
    graph = graph_sites.graph(replace(given, names=names))
    assert linked(graph, "dns/maas", "name/nas1.lab.test for pve1")
    assert "name/nas1.lab.test for pve1" in {gap.part for gap in graph.unknown}


def test_dependency_on_an_undeclared_dns_server_is_reported_as_unknown() -> None:
    given = by_name(inputs(), "pve1")
    names = replace(given.names["pve1"], resolvers=seen(("192.0.2.1",), "resolv.conf"))
    graph = graph_sites.graph(replace(given, names={**given.names, "pve1": names}))
    assert linked(graph, "outside/192.0.2.1", "name/nas1.lab.test for pve1")
    (gap,) = graph.unknown
    assert "192.0.2.1 is not a declared DNS server" in gap.what


def test_proxmox_nfs_storage_depends_on_its_server_and_on_resolving_its_name() -> None:
    given = with_guest(inputs(), "docker1", scsi0="nas-nfs:102/x.qcow2")
    store = ProxmoxStorageConfig(
        name="nas-nfs", kind="nfs", path="/mnt/pve/nas-nfs", servers=("nas1.lab.test",)
    )
    graph = graph_sites.graph(
        replace(given, stores=seen((store, *graph_sites.STORES), "api GET storage"))
    )
    assert linked(graph, "node/nas1", "store/nas-nfs on pve1")
    assert linked(graph, "name/nas1.lab.test for pve1", "store/nas-nfs on pve1")
    assert linked(graph, "store/nas-nfs on pve1", "start/docker1")


def test_guest_disk_on_undefined_storage_is_reported_as_an_unknown_boot_dependency() -> None:
    graph = graph_sites.graph(with_guest(inputs(), "docker1", scsi0="gone:102/x.qcow2"))
    assert [str(gap) for gap in graph.unknown] == [
        "store/gone on pve1: no storage named gone is defined (api GET storage)"
    ]


def test_guests_start_by_order_then_by_vmid_and_those_without_an_order_start_last() -> None:
    given = with_guest(inputs(7), "maas", startup="up=5")  # no order
    given = with_guest(given, "vault", startup="order=3")
    graph = graph_sites.graph(with_guest(given, "k3s2", startup="3"))
    turns = [
        (item.before, item.after) for item in graph.links if item.kind is BootDependencyKind.AFTER
    ]
    assert [pair for pair in turns if graph.by_id[pair[0]].host == "pve1"] == [
        ("start/docker1", "start/k3s2"),
        ("start/k3s2", "start/vault"),
        ("start/vault", "start/maas"),
    ]


def test_migrated_guest_depends_on_its_current_node_rather_than_the_declared_one() -> None:
    graph = graph_sites.graph(with_guest(inputs(), "maas", node=seen("pve2", "api GET resources")))
    assert linked(graph, "boot/pve2", "start/maas")
    assert graph.by_id["guest/maas"].host == "pve2"
    assert linked(graph, "store/local on pve2", "start/maas")


def test_guest_on_a_node_missing_from_the_inventory_has_an_unknown_boot_dependency() -> None:
    graph = graph_sites.graph(with_guest(inputs(), "maas", node=seen("pve9", "api")))
    assert linked(graph, "outside/pve9", "start/maas")
    assert "start/maas" in {gap.part for gap in graph.unknown}


def test_guest_declared_off_and_its_compose_project_never_start_in_the_boot_graph() -> None:
    document = graph_sites.document(3, 2)
    document["guests"]["docker1"]["running"] = False
    graph = graph_sites.graph(inputs(guests=document["guests"]))
    assert graph.by_id["guest/docker1"].never == "the inventory declares this guest as not running"
    assert "compose/web" not in graph.ready()


def test_compose_project_that_runs_directly_on_a_node_depends_on_that_node() -> None:
    project = {"guest": "pve1", "directory": "/opt/web", "services": ["web"]}
    found = inputs(compose={"web": {**project, "sentinel": "/opt/web/data"}})
    graph = graph_sites.graph(found)
    assert linked(graph, "node/pve1", "compose/web")
    assert graph.by_id["compose/web"].host == "pve1"


def test_hostname_listed_twice_in_etc_hosts_is_attributed_to_its_first_line() -> None:
    lines = tuple(
        EtcHostsLine(file="/etc/hosts", line=number, address="10.0.0.20", names=("NAS1.lab.test",))
        for number in (3, 9)
    )
    boot = unknown_record(HostBootFacts, "ssh pve1", "closed").model_copy(
        update={"hosts_file": seen(lines, "ssh pve1: /etc/hosts")}
    )
    given = inputs()
    found = boot_inputs(given.inventory, given.facts, {"pve1": boot}, None)
    assert found.names["pve1"].table.value == {"nas1.lab.test": "/etc/hosts:3"}
    assert found.fstab["pve1"].error == "closed"
    assert found.stores.value is None


@pytest.mark.parametrize(("login", "unseen"), [("none", set()), (None, {"node/nas1"})])
def test_nas_declared_without_ssh_is_assumed_to_have_no_boot_dependencies(
    login: str | None, unseen: set[str]
) -> None:
    whole = graph_sites.document(3, 2)
    whole["nodes"]["nas1"] |= {"ssh": login} if login else {}
    inventory = Inventory.model_validate(whole)
    given = with_fstab(replace(inputs(3), inventory=inventory), nas1=lost("ssh nas1: /etc/fstab"))
    found = graph_sites.graph(given).unknown
    assert {gap.part for gap in found} == unseen


def test_libvirt_guests_have_no_start_order_and_depend_on_the_mount_with_their_image() -> None:
    given = inputs(3)
    nodes = {
        name: node.model_copy(update={"api": "libvirt" if node.api else None})
        for name, node in given.inventory.nodes.items()
    }
    guests = {
        name: guest.model_copy(update={"vmid": None})
        for name, guest in given.inventory.guests.items()
    }
    inventory = given.inventory.model_copy(update={"nodes": nodes, "guests": guests})
    given = with_guest(given, "docker1", scsi0="/mnt/nas/vms/docker1.qcow2")
    given = with_guest(given, "dns2", onboot=seen(False, "ssh pve2: virsh"))
    graph = graph_sites.graph(replace(given, inventory=inventory, high_availability=None))
    assert linked(graph, "mount/pve1-vms", "start/docker1")
    assert graph.by_id["start/dns2"].never == "autostart is off, so its node does not start it"
    assert not [item for item in graph.links if item.kind is BootDependencyKind.AFTER]
